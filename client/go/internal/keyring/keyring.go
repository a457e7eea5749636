// Package keyring holds a client's CA certificates and identity, and reloads those that come from files.
package keyring

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// reloadInterval limits how long replaced credentials stay in use. Waiting for a refusal would not do, because a node serves a
// revoked key as anonymous wherever anonymous access is allowed.
const reloadInterval = time.Second

// Config lists the credentials. Any of them can be nil, and at most one of APIKey, KeyPair and Certificate is set.
type Config struct {
	CA, APIKey *Source
	// KeyPair has a certificate chain and its private key.
	KeyPair     *Source
	Certificate *tls.Certificate
	Logger      *slog.Logger
}

// Keyring returns the last valid credentials. It is safe for concurrent use.
type Keyring struct {
	logger *slog.Logger
	latest atomic.Pointer[Credentials]
	// loaded is when the files were last read. It is nil if there are none.
	loaded atomic.Pointer[time.Time]

	mu    sync.Mutex
	parts []*part
}

// part is reloaded on its own, so that a damaged CA file does not hold back a new key.
type part struct {
	Source
	name string
	set  func(*Credentials, []string) error
	// problem is the last error, which is logged only once.
	problem string
}

// New parses the credentials.
func New(config Config) (*Keyring, error) {
	k, first := &Keyring{logger: config.Logger}, &Credentials{certificate: config.Certificate, Signer: newSigner(config.Certificate)}
	for _, p := range []struct {
		source *Source
		name   string
		set    func(*Credentials, []string) error
	}{
		{config.APIKey, "API key", (*Credentials).setAPIKey},
		{config.KeyPair, "client certificate", (*Credentials).setKeyPair},
		{config.CA, "CA certificate", (*Credentials).setCA},
	} {
		if p.source == nil {
			continue
		}
		if err := p.set(first, p.source.Texts); err != nil {
			return nil, fmt.Errorf("loading the %s%s: %w", p.name, p.source.origin(), err)
		}
		if p.source.Locate != nil {
			k.parts = append(k.parts, &part{Source: *p.source, name: p.name, set: p.set})
			k.loaded.Store(new(time.Now()))
		}
	}
	k.latest.Store(first)
	return k, nil
}

// Latest returns the credentials without reading any file. The pointer changes only when they do.
func (k *Keyring) Latest() *Credentials { return k.latest.Load() }

// Current returns the credentials for a new request. One caller per interval reloads them first.
func (k *Keyring) Current() *Credentials {
	if at := k.loaded.Load(); at != nil && time.Since(*at) >= reloadInterval && k.loaded.CompareAndSwap(at, new(time.Now())) {
		k.Reload()
	}
	return k.Latest()
}

// Reload reads the files now.
func (k *Keyring) Reload() {
	k.mu.Lock()
	defer k.mu.Unlock()
	old := k.Latest()
	next := *old
	for _, p := range k.parts {
		if err := p.reload(&next); err == nil {
			p.problem = ""
		} else if err.Error() != p.problem {
			p.problem = err.Error()
			k.logger.Warn("quorate: cannot reload the "+p.name+", so the previous one stays in use", "error", err)
		}
	}
	if next != *old {
		k.latest.Store(&next)
	}
}

func (p *part) reload(into *Credentials) error {
	paths, err := p.Locate()
	if err != nil {
		return err
	}
	if err := p.load(paths, into); err != nil {
		return fmt.Errorf("%s: %w", strings.Join(paths, ", "), err)
	}
	return nil
}

func (p *part) load(paths []string, into *Credentials) error {
	texts, err := readTexts(paths)
	if err != nil || slices.Equal(texts, p.Texts) {
		return err
	}
	if err := checkPEM(texts[0]); err != nil {
		return err
	}
	if err := p.set(into, texts); err != nil {
		return err
	}
	p.Texts = texts
	return nil
}
