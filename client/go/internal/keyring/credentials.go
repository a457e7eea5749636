package keyring

import (
	"crypto/tls"
	"crypto/x509"
	"errors"

	"github.com/quorate/quorate/client/go/internal/apikey"
)

// Credentials are the trusted CAs and the client's identity at one time. They never change once a [Keyring] has returned them.
type Credentials struct {
	// Key is nil unless the identity is an API key.
	Key *apikey.Key
	// Signer is nil unless the identity can sign writes.
	Signer *Signer

	roots       *x509.CertPool
	certificate *tls.Certificate
}

// IsAnonymous reports whether the client presents no key.
func (c *Credentials) IsAnonymous() bool { return c.certificate == nil }

// TLS returns the TLS configuration, which is nil without a CA certificate.
func (c *Credentials) TLS() *tls.Config {
	if c.roots == nil {
		return nil
	}
	config := &tls.Config{RootCAs: c.roots, MinVersion: tls.VersionTLS12}
	if c.certificate != nil {
		// The field Certificates would not do: crypto/tls withholds a certificate whose issuer the server has not named.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.certificate, nil }
	}
	return config
}

// HasSameIdentity reports whether the credentials differ at most in their CAs.
func (c *Credentials) HasSameIdentity(other *Credentials) bool {
	return c.certificate == other.certificate
}

// The setters leave the credentials unchanged if they fail.

func (c *Credentials) setCA(texts []string) error {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(texts[0])) {
		return errors.New("the CA file contains no PEM certificate")
	}
	c.roots = roots
	return nil
}

func (c *Credentials) setAPIKey(texts []string) error {
	key, err := apikey.Parse(texts[0])
	if err != nil {
		return err
	}
	certificate, err := key.Certificate()
	if err == nil {
		c.Key, c.certificate, c.Signer = key, certificate, newSigner(certificate)
	}
	return err
}

func (c *Credentials) setKeyPair(texts []string) error {
	pair, err := tls.X509KeyPair([]byte(texts[0]), []byte(texts[1]))
	if err == nil {
		c.certificate, c.Signer = &pair, newSigner(&pair)
	}
	return err
}
