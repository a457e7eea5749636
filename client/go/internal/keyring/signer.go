package keyring

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
)

// Signer signs writes with the key that the client presents in TLS handshakes.
type Signer struct {
	// PublicKey is a SubjectPublicKeyInfo in DER.
	PublicKey []byte

	key  crypto.Signer
	hash crypto.Hash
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

// Sign can fail if the key is held elsewhere, such as in a hardware token.
func (s *Signer) Sign(message []byte) ([]byte, error) {
	return crypto.SignMessage(s.key, rand.Reader, message, s.hash)
}
