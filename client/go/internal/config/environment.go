package config

import (
	"cmp"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/keyring"
)

// variable treats a blank value as unset, because CI systems set undefined variables to the empty string.
func variable(name string) string {
	if value := os.Getenv(name); strings.TrimSpace(value) != "" {
		return value
	}
	return ""
}

// checkNotBlank rejects the blank variables that would weaken a check, or change where or as whom a call is made, if they counted as unset.
func (s *Settings) checkNotBlank() error {
	for name, isOverridden := range map[string]bool{
		"QUORATE_POLICY": s.Policies != nil, "QUORATE_TRUST_DIR": s.TrustDir != "", "QUORATE_KNOWN_ONLY": s.KnownOnly,
		"QUORATE_CONFIG": false, "QUORATE_CONTEXT": s.Context != "", "QUORATE_ENDPOINTS": s.Endpoints != nil || s.Context != "",
		"QUORATE_LEDGER": false, "QUORATE_AS": s.Principal != "",
		"QUORATE_API_KEY": s.hasIdentity(), "QUORATE_API_KEY_FILE": s.hasIdentity(),
		"QUORATE_CERT": s.hasIdentity(), "QUORATE_CERT_KEY": s.hasIdentity(),
	} {
		if _, isSet := os.LookupEnv(name); isSet && !isOverridden && variable(name) == "" {
			return fmt.Errorf("%s is set, but empty; give it a value or unset it", name)
		}
	}
	return nil
}

// checkOneIdentity rejects two variables that each name a credential, unless an option replaces them.
func (s *Settings) checkOneIdentity() error {
	names := slices.DeleteFunc([]string{"QUORATE_API_KEY", "QUORATE_API_KEY_FILE", "QUORATE_CERT"},
		func(name string) bool { return variable(name) == "" })
	if len(names) > 1 && !s.hasIdentity() {
		return fmt.Errorf("%s and %s are both set, and each says who is calling; unset one", names[0], names[1])
	}
	return nil
}

func (s *Settings) hasIdentity() bool { return s.APIKey != nil || s.Certificate != nil }

// ReadEnvironment fills the settings that are unset from the environment variables, and then from the saved context.
func (s *Settings) ReadEnvironment() error {
	if err := errors.Join(s.checkNotBlank(), s.checkOneIdentity(), s.readScalars()); err != nil {
		return err
	}
	saved, err := loadContext(ContextsFile(), cmp.Or(s.Context, variable("QUORATE_CONTEXT")))
	if err != nil {
		return err
	}
	var policyFiles []string
	if list := variable("QUORATE_POLICY"); list != "" {
		policyFiles = strings.Split(strings.TrimRight(list, ", \t\r\n"), ",")
	}
	if err := s.readFiles(policyFiles, variable("QUORATE_CACERT")); err != nil {
		return err
	}
	if s.Endpoints == nil {
		s.Endpoints = SplitEndpoints(variable("QUORATE_ENDPOINTS"))
	}
	if len(s.Endpoints) == 0 {
		s.Endpoints = saved.Endpoints
	} else if s.isAnotherCluster(saved) {
		// Credentials, policies and ledgers belong to one cluster. A trust store and a CA can serve several.
		saved = savedContext{TrustDir: saved.TrustDir, CACert: saved.CACert}
	}
	usesSavedCA := s.CA == nil
	if err := s.readFiles(saved.Policy, saved.CACert); err != nil {
		return err
	}
	if usesSavedCA {
		saved.follow(s.CA, func(c savedContext) []string { return []string{c.CACert} })
	}
	s.Ledger = cmp.Or(s.Ledger, saved.Ledger)
	s.Plaintext = s.Plaintext || saved.Plaintext
	if s.TrustDir = cmp.Or(s.TrustDir, variable("QUORATE_TRUST_DIR"), saved.TrustDir); s.TrustDir == "" {
		s.TrustDir, s.isDefaultTrustDir = userPath("XDG_STATE_HOME", ".local/state", "trust"), true
	}
	return s.readIdentity(saved)
}

func (s *Settings) readScalars() (err error) {
	s.Ledger = variable("QUORATE_LEDGER")
	s.Principal = cmp.Or(s.Principal, variable("QUORATE_AS"))
	s.EvidenceDir = cmp.Or(s.EvidenceDir, variable("QUORATE_EVIDENCE_DIR"))
	switch value := variable("QUORATE_KNOWN_ONLY"); {
	case value == "true":
		s.KnownOnly = true
	case value != "false" && value != "" && !s.KnownOnly:
		return fmt.Errorf("QUORATE_KNOWN_ONLY must be true or false, not %q", value)
	}
	if value := variable("QUORATE_MAX_AGE"); value != "" && s.MaxAge == 0 {
		if s.MaxAge = parseDuration(value); s.MaxAge <= 0 {
			return fmt.Errorf("QUORATE_MAX_AGE must be a duration above zero, such as 30s or 5m, not %q", value)
		}
	}
	if value := variable("QUORATE_TIMEOUT"); value != "" && s.Timeout == 0 {
		if s.Timeout = parseDuration(value); s.Timeout <= 0 {
			return fmt.Errorf("QUORATE_TIMEOUT must be a duration above zero, such as 500ms, 10s or 1h30m, not %q", value)
		}
	}
	return nil
}

var (
	durationPattern = regexp.MustCompile(`^(\d+(ms|s|m|h|d))+$`)
	daysPattern     = regexp.MustCompile(`\d{1,6}d`)
)

// parseDuration accepts the units of the command line, which include days. It returns 0 for anything else.
func parseDuration(text string) time.Duration {
	if !durationPattern.MatchString(text) {
		return 0
	}
	duration, _ := time.ParseDuration(daysPattern.ReplaceAllStringFunc(text, func(days string) string {
		number, _ := strconv.Atoi(strings.TrimSuffix(days, "d"))
		return strconv.Itoa(24*number) + "h"
	}))
	return duration
}

// readFiles loads the policies and the CA certificate, unless they are already set.
func (s *Settings) readFiles(policies []string, ca string) (err error) {
	if s.Policies == nil && len(policies) > 0 {
		if s.Policies, err = readAll(policies); err != nil {
			return fmt.Errorf("reading the policy: %w", err)
		}
		s.policyDir = filepath.Dir(strings.TrimSpace(policies[0]))
	}
	if s.CA == nil && ca != "" {
		if s.CA, err = readSource(ca); err != nil {
			return fmt.Errorf("reading the CA certificate: %w", err)
		}
	}
	return nil
}

func readAll(paths []string) (files [][]byte, err error) {
	for _, path := range paths {
		file, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			// A list may have spaces after its commas.
			file, err = os.ReadFile(strings.TrimSpace(path))
		}
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// isAnotherCluster reports whether the given policies or, without any, the given CA show that the context is for another cluster.
func (s *Settings) isAnotherCluster(saved savedContext) bool {
	if given, err := formats.ParsePolicy(s.Policies...); err == nil {
		files, _ := readAll(saved.Policy)
		if own, err := formats.ParsePolicy(files...); err == nil {
			return given.Cluster != own.Cluster
		}
	}
	if s.CA == nil {
		return false
	}
	file, _ := os.ReadFile(saved.CACert)
	given, own := certificates(s.CA.Texts[0]), certificates(formats.RestoreText(file))
	for certificate := range given {
		if own[certificate] {
			return false
		}
	}
	return len(given) > 0 && len(own) > 0
}

func certificates(text string) map[string]bool {
	found := map[string]bool{}
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		found[string(block.Bytes)] = true
	}
	return found
}

// readIdentity applies the precedence of the command line (docs/permissions.md).
func (s *Settings) readIdentity(saved savedContext) (err error) {
	cert, key := variable("QUORATE_CERT"), variable("QUORATE_CERT_KEY")
	switch {
	case s.hasIdentity():
	case cert != "" || key != "":
		err = s.readKeyPair(cmp.Or(cert, saved.Cert), cmp.Or(key, saved.CertKey))
	case variable("QUORATE_API_KEY_FILE") != "":
		err = s.readAPIKey(variable("QUORATE_API_KEY_FILE"))
	case variable("QUORATE_API_KEY") != "":
		s.APIKey = keyring.Fixed([]byte(variable("QUORATE_API_KEY")))
	case saved.APIKeyFile != "":
		err = s.readAPIKey(saved.APIKeyFile)
		saved.follow(s.APIKey, func(c savedContext) []string { return []string{c.APIKeyFile} })
	case saved.Cert != "" || saved.CertKey != "":
		err = s.readKeyPair(saved.Cert, saved.CertKey)
		saved.follow(s.KeyPair, func(c savedContext) []string { return []string{c.Cert, c.CertKey} })
	case s.policyDir != "":
		// `quorate init` and `quorate dev` write the credentials of the first client beside the policies.
		err = s.readKeyPair(filepath.Join(s.policyDir, "client.crt"), filepath.Join(s.policyDir, "client.key"))
		if errors.Is(err, fs.ErrPermission) {
			s.Logger.Warn("quorate: continuing without the client certificate beside the policy", "error", err)
			return nil
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	return err
}

func (s *Settings) readAPIKey(path string) (err error) {
	if s.APIKey, err = readSource(path); err != nil {
		return fmt.Errorf("reading the API key: %w", err)
	}
	return nil
}

func (s *Settings) readKeyPair(certFile, keyFile string) (err error) {
	if certFile == "" || keyFile == "" {
		return errors.New("a client certificate needs both QUORATE_CERT and QUORATE_CERT_KEY, or cert and cert_key in the context")
	}
	if s.KeyPair, err = readSource(certFile, keyFile); err != nil {
		return fmt.Errorf("loading the client certificate %s: %w", certFile, err)
	}
	return nil
}
