package keyring

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"runtime"
	"sync"

	"github.com/quorate/quorate/client/go/internal/formats"
)

// Each doubling halves the cost of the signature, but adds a hash to every transaction's metadata.
const maxBatch = 64

// Signer signs writes with the key that the client presents in TLS handshakes. Requests that are ready at the same moment share one
// signature, which replicas verify once per block.
type Signer struct {
	// PublicKey is a SubjectPublicKeyInfo in DER.
	PublicKey []byte

	key  crypto.Signer
	hash crypto.Hash

	mu sync.Mutex
	// open is the batch that requests join, if there is one.
	open *batch
}

type batch struct {
	// leaves grows only while the batch is open.
	leaves []formats.Hash
	paths  [][]byte
	// signature closes and signs the batch when it is first called.
	signature func() ([]byte, error)
}

// newSigner returns nil unless the certificate has a key whose signatures replicas can verify: Ed25519 or ECDSA P-256.
func newSigner(certificate *tls.Certificate) *Signer {
	if certificate == nil {
		return nil
	}
	key, ok := certificate.PrivateKey.(crypto.Signer)
	if !ok {
		return nil
	}
	signer := &Signer{key: key}
	switch public := key.Public().(type) {
	case ed25519.PublicKey:
	case *ecdsa.PublicKey:
		if public.Curve != elliptic.P256() {
			return nil
		}
		signer.hash = crypto.SHA256
	default:
		return nil
	}
	var err error
	if signer.PublicKey, err = x509.MarshalPKIXPublicKey(key.Public()); err != nil {
		return nil
	}
	return signer
}

// Sign returns the signature of a batch with this leaf, and the leaf's path. It can fail if the key is held elsewhere, such as in a
// hardware token.
func (s *Signer) Sign(leaf formats.Hash) (signature, path []byte, err error) {
	b, position := s.join(leaf)
	// Callers whose responses arrived together are woken together, and this lets them join. It takes no time if none is runnable.
	runtime.Gosched()
	if signature, err = b.signature(); err != nil {
		return nil, nil, err
	}
	return signature, b.paths[position], nil
}

func (s *Signer) join(leaf formats.Hash) (*batch, int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil || len(s.open.leaves) == maxBatch {
		b := &batch{}
		b.signature = sync.OnceValues(func() ([]byte, error) { return s.close(b) })
		s.open = b
	}
	s.open.leaves = append(s.open.leaves, leaf)
	return s.open, len(s.open.leaves) - 1
}

func (s *Signer) close(b *batch) (signature []byte, err error) {
	s.mu.Lock()
	if s.open == b {
		s.open = nil
	}
	s.mu.Unlock()
	message, paths := formats.Batch(b.leaves)
	b.paths = paths
	return crypto.SignMessage(s.key, rand.Reader, message, s.hash)
}
