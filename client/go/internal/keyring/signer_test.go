package keyring

import (
	"crypto"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"io"
	"testing"

	"github.com/quorate/quorate/client/go/internal/formats"
)

// token is a key that fails while it is unplugged.
type token struct {
	crypto.Signer
	unplugged error
}

func (t *token) Sign(random io.Reader, message []byte, opts crypto.SignerOpts) ([]byte, error) {
	if t.unplugged != nil {
		return nil, t.unplugged
	}
	return t.Signer.Sign(random, message, opts)
}

func TestABatchIsBoundedAndItsFailureDoesNotAffectTheNext(t *testing.T) {
	key := &token{ed25519.NewKeyFromSeed(make([]byte, 32)), errors.New("unplugged")}
	signer := newSigner(&tls.Certificate{PrivateKey: key})
	var full *batch
	for range maxBatch {
		full, _ = signer.join(formats.Hash{})
	}
	if _, _, err := signer.Sign(formats.Hash{1}); !errors.Is(err, key.unplugged) || len(full.leaves) != maxBatch {
		t.Fatalf("got the error %v, and a batch of %d", err, len(full.leaves))
	}

	key.unplugged = nil
	signer.join(formats.Hash{2})
	signature, path, err := signer.Sign(formats.Hash{3})
	message, _ := formats.Batch([]formats.Hash{{2}, {3}})
	if err != nil || len(path) != 32 || !ed25519.Verify(key.Public().(ed25519.PublicKey), message, signature) {
		t.Fatalf("got the path %x and the error %v", path, err)
	}
}
