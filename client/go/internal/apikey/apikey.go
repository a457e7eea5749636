// Package apikey reads API keys and signing keys (docs/reference/formats.md, section 1.6).
package apikey

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"strings"
	"time"
)

const (
	prefix      = "quorate_key_"
	checksumLen = 4
)

// Key is an API key. The client proves in each TLS handshake that it has the key, and never sends it.
type Key struct {
	// SignsAs is the principal of a signing key, and empty for an ordinary one.
	SignsAs string

	private ed25519.PrivateKey
}

// Parse reads the text of a key. Its errors never contain the text.
func Parse(text string) (*Key, error) {
	text, hasPrefix := strings.CutPrefix(strings.TrimSpace(text), prefix)
	digits, principal, _ := strings.Cut(text, "_signs_as_")
	decoded, err := hex.DecodeString(digits)
	if !hasPrefix || err != nil || len(decoded) != ed25519.SeedSize+checksumLen {
		return nil, errors.New("this is not an API key: expected " + prefix + " and 72 hex digits")
	}
	seed := decoded[:ed25519.SeedSize]
	if sum := sha256.Sum256([]byte(prefix + string(seed) + principal)); !bytes.Equal(sum[:checksumLen], decoded[len(seed):]) {
		return nil, errors.New("the API key was mistyped or damaged: its checksum is wrong")
	}
	return &Key{principal, ed25519.NewKeyFromSeed(seed)}, nil
}

// Sign signs a request.
func (k *Key) Sign(message []byte) []byte { return ed25519.Sign(k.private, message) }

// PublicKey returns the public key as the cluster knows it: a SubjectPublicKeyInfo in DER.
func (k *Key) PublicKey() []byte {
	der, _ := x509.MarshalPKIXPublicKey(k.private.Public())
	return der
}

// Certificate returns a self-signed certificate. Nodes use only its public key.
func (k *Key) Certificate() (*tls.Certificate, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "Quorate API key"},
		NotBefore: time.Unix(0, 0),
		NotAfter:  time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, k.private.Public(), k.private)
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: k.private}, nil
}
