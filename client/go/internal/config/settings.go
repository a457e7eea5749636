// Package config holds the settings of a client, and reads them from the environment variables and saved contexts of the command line.
package config

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/client/go/internal/keyring"
	"github.com/quorate/quorate/client/go/internal/trust"
)

// Settings are what both options and the environment can set. A zero field is unset.
type Settings struct {
	keyring.Config
	Context, Ledger       string
	Principal             string
	Endpoints             []string
	Policies              [][]byte
	TrustDir, EvidenceDir string
	KnownOnly, Plaintext  bool
	Timeout, MaxAge       time.Duration

	// policyDir is the directory of the first policy file.
	policyDir         string
	isDefaultTrustDir bool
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
