// Package config holds the settings of a client, and reads them from the environment variables and saved contexts of the command line.
package config

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/client/go/internal/apikey"
	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/trust"
)

// Settings are what both options and the environment can set. A zero field is unset.
type Settings struct {
	Context, Ledger       string
	Endpoints             []string
	Policies              [][]byte
	CA                    []byte
	APIKey                *string
	Certificate           func(*tls.CertificateRequestInfo) (*tls.Certificate, error)
	TrustDir, EvidenceDir string
	KnownOnly, Plaintext  bool
	Timeout, MaxAge       time.Duration
	Logger                *slog.Logger

	// policyDir is the directory of the first policy file.
	policyDir         string
	isDefaultTrustDir bool
}

// TLS returns the TLS configuration, which is nil without a CA certificate, and the API key if there is one.
func (s *Settings) TLS() (config *tls.Config, key *apikey.Key, err error) {
	config = &tls.Config{RootCAs: x509.NewCertPool(), GetClientCertificate: s.Certificate, MinVersion: tls.VersionTLS12}
	if s.APIKey != nil {
		if key, err = apikey.Parse(*s.APIKey); err != nil {
			return nil, nil, err
		}
		certificate, err := key.Certificate()
		if err != nil {
			return nil, nil, err
		}
		// The field Certificates would not do: crypto/tls withholds a certificate whose issuer the server has not named.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return certificate, nil }
	}
	if s.CA == nil {
		return nil, key, nil
	}
	if !config.RootCAs.AppendCertsFromPEM([]byte(formats.RestoreText(s.CA))) {
		return nil, nil, errors.New("the CA file contains no PEM certificate")
	}
	return config, key, nil
}

// certificateFiles reads the files again for each connection, so that a renewed certificate takes effect.
func certificateFiles(certFile, keyFile string) (func(*tls.CertificateRequestInfo) (*tls.Certificate, error), error) {
	if certFile == "" || keyFile == "" {
		return nil, errors.New("a client certificate needs both QUORATE_CERT and QUORATE_CERT_KEY, or cert and cert_key in the context")
	}
	// The last pair that loaded is used while the files do not match, as in the middle of a renewal.
	var last atomic.Pointer[tls.Certificate]
	load := func() error {
		files, err := readAll([]string{certFile, keyFile})
		if err != nil {
			return err
		}
		pair, err := tls.X509KeyPair([]byte(formats.RestoreText(files[0])), []byte(formats.RestoreText(files[1])))
		if err == nil {
			last.Store(&pair)
		}
		return err
	}
	if err := load(); err != nil {
		return nil, fmt.Errorf("loading the client certificate %s: %w", certFile, err)
	}
	return func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		// A pipe can be read only once.
		if info, err := os.Stat(keyFile); err == nil && info.Mode().IsRegular() {
			_ = load()
		}
		return last.Load(), nil
	}, nil
}

// OpenTrustStore opens the trust store. Only the default store may be read-only, and only if unknown ledgers are accepted.
func (s *Settings) OpenTrustStore() (trust.Store, error) {
	const consequence = "quorate: the trust store cannot be written, so the next process will not detect a rollback of what this one " +
		"has seen; set QUORATE_TRUST_DIR to a writable directory"
	switch {
	case s.TrustDir == "" && s.KnownOnly:
		return trust.Store{}, fmt.Errorf("%w: accepting only known ledgers requires a directory", trust.ErrStore)
	case s.TrustDir == "" && s.isDefaultTrustDir:
		s.Logger.Warn(consequence, "error", "HOME is not set")
		// Other processes of this user may have stored checkpoints.
		if account, err := user.Current(); err == nil && filepath.IsAbs(account.HomeDir) {
			return readOnlyStore(filepath.Join(account.HomeDir, ".local/state/quorate/trust")), nil
		}
		return trust.Store{}, nil
	case s.TrustDir == "":
		return trust.Store{}, nil
	}
	store, err := trust.Open(s.TrustDir)
	if !s.isDefaultTrustDir || s.KnownOnly || !trust.IsUnwritable(err) {
		return store, err
	}
	s.Logger.Warn(consequence, "error", err)
	return readOnlyStore(s.TrustDir), nil
}

func readOnlyStore(dir string) trust.Store {
	// A directory that this user cannot reach holds nothing that this user has stored.
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return trust.Store{}
	}
	return trust.Store{Dir: dir, ReadOnly: true}
}
