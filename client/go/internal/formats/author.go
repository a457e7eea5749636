package formats

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/hex"
	"fmt"
	"slices"
)

const hashLen = len(Hash{})

// These precede a public key in the DER of a SubjectPublicKeyInfo. Only one encoding is valid, so that each key has one ID.
const (
	ed25519KeyInfo = "\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00"
	p256KeyInfo    = "\x30\x59\x30\x13\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x08\x2a\x86\x48\xce\x3d\x03\x01\x07\x03\x42\x00"
)

// Signer verifies the author's signature on a transaction of this ledger, and returns the ID of the key. The ID is empty if the
// transaction is not signed.
func (t *Transaction) Signer(ledger string) (string, error) {
	var publicKey []byte
	var isValid bool
	switch {
	case len(t.signature) != 0:
		publicKey, isValid = t.verifyRequestSignature(ledger)
	case len(t.batchSignature) != 0:
		publicKey, isValid = t.verifyBatchSignature(ledger)
	default:
		return "", nil
	}
	if !isValid {
		return "", fmt.Errorf("transaction %d has an invalid signature of its author", t.Index)
	}
	id := hash(publicKey)
	return hex.EncodeToString(id[:]), nil
}

// verifyRequestSignature verifies the signature of a signing key (1.8).
func (t *Transaction) verifyRequestSignature(ledger string) (publicKey []byte, isValid bool) {
	fields, err := decode(t.signature, slices.Repeat([]fieldType{bytesField}, 5)...)
	if err != nil {
		return nil, false
	}
	origin, preconditions, writes := string(fields[1].bytes), fields[2].bytes, fields[3].bytes
	if len(preconditions) != hashLen || !t.matches(ledger, origin, writes) {
		return nil, false
	}
	publicKey = append([]byte(ed25519KeyInfo), fields[4].bytes...)
	message := signedMessage(origin, t.Author, t.RequestID, t.NotAfter, Hash(preconditions), writes)
	return publicKey, verifyClient(publicKey, message, fields[5].bytes)
}

// verifyBatchSignature verifies the signature of any other key (1.12).
func (t *Transaction) verifyBatchSignature(ledger string) (publicKey []byte, isValid bool) {
	fields, err := decode(t.batchSignature, slices.Repeat([]fieldType{bytesField}, 7)...)
	if err != nil {
		return nil, false
	}
	origin, request, writes, publicKey := string(fields[1].bytes), fields[2].bytes, fields[3].bytes, fields[4].bytes
	signature, nonce, path := fields[5].bytes, fields[6].bytes, fields[7].bytes
	if len(request) != hashLen || len(nonce) != NonceLen || !t.matches(ledger, origin, writes) {
		return nil, false
	}
	root, isWellFormed := batchRoot(batchLeaf(nonce, origin, Hash(request), t.NotAfter, writes), path)
	return publicKey, isWellFormed && verifyClient(publicKey, batchMessage(root), signature)
}

// matches reports whether a signed origin and write digests are those of the transaction. The cluster is not compared, because a
// restored one keeps the signatures of its history.
func (t *Transaction) matches(ledger, origin string, writes []byte) bool {
	if _, name := SplitOrigin(origin); name != ledger || len(writes) != hashLen*int(t.OpCount) {
		return false
	}
	for i := range t.Operations {
		if !bytes.HasPrefix(writes[hashLen*int(t.proof.Operations[i].Position):], t.Operations[i].signedDigest()) {
			return false
		}
	}
	return true
}

// verifyClient verifies a signature by an Ed25519 or ECDSA P-256 key, which is a SubjectPublicKeyInfo in DER.
func verifyClient(publicKey, message, signature []byte) bool {
	if key, ok := bytes.CutPrefix(publicKey, []byte(ed25519KeyInfo)); ok {
		return isStrictPoint(key) && verifyStrictly(key, message, signature)
	}
	point, ok := bytes.CutPrefix(publicKey, []byte(p256KeyInfo))
	key, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), point)
	digest := hash(message)
	return ok && err == nil && ecdsa.VerifyASN1(key, digest[:], signature)
}
