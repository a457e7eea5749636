package login

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/gofrs/flock"

	"github.com/quorate/quorate/client/go/internal/apikey"
	"github.com/quorate/quorate/client/go/internal/formats"
)

const (
	// A login is renewed when a third of its lifetime is left, but no earlier than this.
	renewBefore = 5 * time.Minute
	// lastMoment is how long before a login's expiry calls begin to wait for its renewal.
	lastMoment = 2 * time.Second
	// The pauses are short, because timers do not advance while a machine is suspended, and a new login can replace the key.
	shortestPause, longestPause = time.Second, 30 * time.Second
	// lockTimeout is longer than a renewal with a slow token command takes.
	lockTimeout = 2 * time.Minute
)

// Config describes a client whose API key comes from a file.
type Config struct {
	Cluster, ContextsFile string
	// KeyFile returns the current path of the key.
	KeyFile func() ([]string, error)
	// Present ties the token to the key and sends it to the cluster. It returns when the login expires.
	Present func(ctx context.Context, token *Token, publicKey []byte) (time.Time, error)
	Logger  *slog.Logger
}

// Renewer keeps a client logged in, from its first call on. It does nothing if the key is not that of a login.
type Renewer struct {
	config Config
	wanted chan struct{}
	status atomic.Pointer[status]
}

// status is the result of an attempt.
type status struct {
	// readyUntil is the time, by the wall clock, until which calls need not wait.
	readyUntil time.Time
	replaced   chan struct{}
}

// ownCall marks the context of the calls that a renewal makes.
type ownCall struct{}

// NewRenewer returns a renewer whose [Renewer.Run] must be started.
func NewRenewer(config Config) *Renewer {
	r := &Renewer{config: config, wanted: make(chan struct{}, 1)}
	r.status.Store(&status{replaced: make(chan struct{})})
	return r
}

// Wait holds back the first call while a renewal is due, so that a short program does not exit in the middle of it. Later calls wait
// only if the login has expired. It leaves half of the time to the call, which may succeed without the login.
func (r *Renewer) Wait(ctx context.Context) {
	current := r.status.Load()
	if time.Now().Before(current.readyUntil) || ctx.Value(ownCall{}) != nil {
		return
	}
	select {
	case r.wanted <- struct{}{}:
	default:
	}
	limit := longestPause
	if deadline, ok := ctx.Deadline(); ok {
		limit = time.Until(deadline) / 2
	}
	select {
	case <-current.replaced:
	case <-time.After(limit):
	case <-ctx.Done():
	}
}

// Run renews the login until the context ends.
func (r *Renewer) Run(ctx context.Context) {
	// After this, no call waits.
	defer r.publish(time.Unix(latestExpiry, 0))
	ctx = context.WithValue(ctx, ownCall{}, true)
	var due <-chan time.Time
	var backoff time.Duration
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wanted:
		case <-due:
		}
		s, err := r.renewIfDue(ctx)
		pause := longestPause
		if err != nil {
			if backoff == 0 && ctx.Err() == nil {
				r.config.Logger.Warn("quorate: the login could not be renewed", "error", err)
			}
			backoff = min(max(2*backoff, shortestPause), longestPause)
			pause = backoff
		} else if backoff = 0; s != nil {
			pause = min(max(time.Until(time.UnixMicro(s.RenewAt)), shortestPause), longestPause)
		}
		due = time.After(pause)
		readyUntil := time.Now().Add(pause).UnixMicro()
		if s != nil {
			readyUntil = max(readyUntil, s.ExpiresAt-lastMoment.Microseconds())
		}
		r.publish(time.UnixMicro(readyUntil))
	}
}

func (r *Renewer) publish(readyUntil time.Time) {
	close(r.status.Swap(&status{readyUntil, make(chan struct{})}).replaced)
}

// renewIfDue returns the state of the login, even with an error. It is nil if there is no login to renew.
func (r *Renewer) renewIfDue(ctx context.Context) (*state, error) {
	// The keyring reports why the key cannot be found.
	paths, _ := r.config.KeyFile()
	if len(paths) == 0 {
		return nil, nil
	}
	keyFile := paths[0]
	s, err := loadState(statePath(keyFile, r.config.ContextsFile))
	switch {
	case errors.Is(err, fs.ErrNotExist) || (err == nil && s.Cluster == nil):
		// An earlier release saved neither the cluster nor the directory of a token command.
		return nil, nil
	case err != nil || !s.isDue():
		return s, err
	case *s.Cluster != r.config.Cluster:
		// The leader of another cluster could use the new token for a key of its own in the right one.
		return nil, fmt.Errorf("the login is for the cluster %s, and is not renewed through another", *s.Cluster)
	}
	lock := flock.New(keyFile, flock.SetFlag(os.O_RDONLY))
	waiting, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	if _, err := lock.TryLockContext(waiting, 50*time.Millisecond); err != nil {
		return s, fmt.Errorf("waiting for another process to renew it: %w", err)
	}
	defer lock.Unlock()
	if s, err = loadState(s.path); err != nil || !s.isDue() {
		return s, err
	}
	s.Problem = nil
	if err = r.renew(ctx, keyFile, s); err != nil {
		s.Problem = new(err.Error())
	}
	return s, errors.Join(err, s.save())
}

func (s *state) isDue() bool { return s.RenewAt <= time.Now().UnixMicro() }

func (r *Renewer) renew(ctx context.Context, keyFile string, s *state) error {
	file, err := os.ReadFile(keyFile)
	if err != nil {
		return err
	}
	key, err := apikey.Parse(formats.RestoreText(file))
	if err != nil {
		return err
	}
	text, err := s.nextToken(ctx, r.config.Cluster+keySuffix(key.PublicKey()))
	if err != nil {
		return err
	}
	token, err := parseToken(text)
	if err != nil {
		return err
	}
	if token.expiry*1e6 <= s.ExpiresAt {
		return errNoNewToken
	}
	// `quorate login` finds the key of a token by this name.
	s.Token = token.hash[:16]
	expiry, err := r.config.Present(ctx, token, key.PublicKey())
	if err != nil {
		return err
	}
	s.ExpiresAt, s.RenewAt = expiry.UnixMicro(), expiry.Add(-min(time.Until(expiry)/3, renewBefore)).UnixMicro()
	return nil
}
