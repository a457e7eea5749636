// Package quorate is a verifying client for Quorate, the replicated ledger database.
//
// A call returns only after its response is proven under a checkpoint that the nodes have cosigned as the trust policy requires, and
// that is consistent with every checkpoint that the client has accepted before. That includes the absence of a key, and the
// completeness of scans, histories and subscriptions. A response that fails these checks is a [*VerificationError].
//
// Start with [New] and [Client.Ledger]. The package notary adds the notarization of artifacts.
package quorate

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/keyring"
	"github.com/quorate/quorate/client/go/internal/login"
	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/trust"
)

const defaultTimeout = 10 * time.Second

// Client is a connection to one cluster. It is safe for concurrent use, and one is enough for a process.
type Client struct {
	options options
	cluster string
	pool    *routing.Pool
	store   trust.Store
	members *memberTracker
	// renewer is nil unless the API key can be that of a login.
	renewer *login.Renewer
	// ledgers maps a name to its *Ledger.
	ledgers sync.Map
	// auxiliary is the system ledger of the checks for rotations.
	auxiliary *Ledger
	// isRestoreSettled is set once it is proven that the cluster was never restored, or that its restore is accepted.
	isRestoreSettled atomic.Bool

	stop       context.CancelFunc
	background sync.WaitGroup
}

// New returns a client, which connects on its first call. It needs endpoints, a trust policy and a CA certificate, either from
// [FromEnvironment] or from [WithEndpoints], [WithPolicy] and [WithCA].
func New(opts ...Option) (*Client, error) {
	c := new(Client)
	c.options.Logger = slog.Default()
	for _, apply := range opts {
		apply(&c.options)
	}
	if err := c.open(); err != nil {
		return nil, fmt.Errorf("quorate: %w", err)
	}
	c.auxiliary = c.newLedger(formats.SystemLedger)
	c.auxiliary.isAuxiliary = true
	var ctx context.Context
	ctx, c.stop = context.WithCancel(context.Background())
	c.background.Go(func() { c.members.exchangeEvidence(ctx) })
	if c.renewer != nil {
		c.background.Go(func() { c.renewer.Run(ctx) })
	}
	if c.options.crossCheck > 0 {
		c.background.Go(func() { c.crossCheck(ctx) })
	}
	return c, nil
}

func (c *Client) open() error {
	o := &c.options
	if o.err != nil {
		return o.err
	}
	if o.readsEnvironment {
		if err := o.ReadEnvironment(); err != nil {
			return err
		}
	}
	if len(o.Policies) == 0 {
		return errNoPolicy
	}
	policy, err := formats.ParsePolicy(o.Policies...)
	if err != nil {
		return fmt.Errorf("trust policy: %w", err)
	}
	keys, err := keyring.New(o.Config)
	if err != nil {
		return err
	}
	if c.store, err = o.OpenTrustStore(); err != nil {
		return err
	}
	c.cluster, o.Timeout = policy.Cluster, cmp.Or(o.Timeout, defaultTimeout)
	c.renewer = c.newRenewer(keys)
	if o.EvidenceDir == "" && o.TrustDir != "" {
		o.EvidenceDir = filepath.Join(o.TrustDir, "..", "evidence")
	}
	c.pool, err = routing.New(routing.Config{
		Cluster: c.cluster, Endpoints: o.Endpoints, Keyring: keys, Plaintext: o.Plaintext, DialOptions: o.dialOptions,
		Logger: o.Logger,
	})
	if err != nil {
		return err
	}
	if c.members, err = newMemberTracker(policy, c.pool, c.store); err != nil {
		c.pool.Close()
	}
	return err
}

// Close closes the connections. Calls in flight fail with [ErrClosed]. Everything that a call has returned is already in the trust
// store. Close waits for an identity provider's response, so that a new refresh token is not lost.
func (c *Client) Close() error {
	c.stop()
	err := c.pool.Close()
	c.background.Wait()
	return err
}

// Ledger returns the ledger with this name. The first call on it checks that it exists.
func (c *Client) Ledger(name string) *Ledger {
	ledger, ok := c.ledgers.Load(name)
	if !ok {
		ledger, _ = c.ledgers.LoadOrStore(name, c.newLedger(name))
	}
	return ledger.(*Ledger)
}

// DefaultLedger returns the ledger "default" or, with [FromEnvironment], the one that QUORATE_LEDGER or the saved context names.
func (c *Client) DefaultLedger() *Ledger { return c.Ledger(cmp.Or(c.options.Ledger, "default")) }

// withTimeout applies the client's timeout unless the caller has set a deadline.
func (c *Client) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.options.Timeout)
}

// lock is a mutex that is held during network calls, so waiting for it ends with the context.
type lock chan struct{}

func newLock() lock { return make(lock, 1) }

func (l lock) acquire(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", ErrUnavailable, ctx.Err())
	}
}

func (l lock) release() { <-l }
