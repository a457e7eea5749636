package quorate

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/trust"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// maxCachedNotes is more than the number of checkpoints that concurrent responses refer to.
const maxCachedNotes = 64

// Ledger is one append-only ledger of a cluster. It is safe for concurrent use.
//
// Keys are strings of 1 to 1,024 arbitrary bytes.
//
// If its name is that of a trail (docs/trails.md), reads fail with [ErrRotated] within a second of the first rotation, because the
// first ledger would prove that later writes do not exist.
type Ledger struct {
	*ledgerState
	isSingle bool
}

// ledgerState is shared by all handles on a ledger.
type ledgerState struct {
	client *Client
	name   string
	// isAuxiliary marks the system ledger of the checks for rotations. They must add no requirement to a read, so it starts from the
	// trust store without changing it, and needs no external witnesses.
	isAuxiliary bool

	preparing lock
	certifier atomic.Pointer[certifier]
	rotation  rotationChecks
	// isRotated is set once the proof of an erasure has shown that.
	isRotated atomic.Bool
}

func (c *Client) newLedger(name string) *Ledger {
	return &Ledger{&ledgerState{client: c, name: name, preparing: newLock()}, !formats.IsTrailName(name)}
}

// SingleLedger returns a handle that means this one ledger, even if it is the first of a rotated trail.
func (l *Ledger) SingleLedger() *Ledger { return &Ledger{l.ledgerState, true} }

// certifier checks the checkpoints of a ledger under one membership.
type certifier struct {
	// members is the client's policy, from which policy is derived for this ledger's log.
	members, policy *formats.Policy
	demand          formats.Demand
	// The log key and the chain outlive a change of the members.
	log   formats.Key
	chain *trust.Chain

	mu    sync.Mutex
	notes map[string]func() (*formats.Checkpoint, error)
}

// Name returns the name of the ledger.
func (l *Ledger) Name() string { return l.name }

// Client returns the client that the ledger belongs to.
func (l *Ledger) Client() *Client { return l.client }

func (l *Ledger) origin() string { return l.client.cluster + "/" + l.name }

// certify verifies each note once, although many concurrent responses carry it.
func (c *certifier) certify(signed string) (*formats.Checkpoint, error) {
	c.mu.Lock()
	result := c.notes[signed]
	if result == nil {
		if len(c.notes) >= maxCachedNotes {
			clear(c.notes)
		}
		result = sync.OnceValues(func() (*formats.Checkpoint, error) { return c.policy.Certify(signed) })
		c.notes[signed] = result
	}
	c.mu.Unlock()
	return result()
}

// prepare returns the certifier for the current members.
func (l *Ledger) prepare(ctx context.Context) (*certifier, error) {
	if c := l.certifier.Load(); c == nil && !formats.IsLedgerName(l.name) {
		return nil, invalid("%q is not a ledger name: use 1 to 64 lowercase letters, digits, dots, underscores and hyphens", l.name)
	}
	if renewer := l.client.renewer; renewer != nil {
		renewer.Wait(ctx)
	}
	members, err := l.client.members.policy(ctx)
	if c := l.certifier.Load(); err != nil || (c != nil && c.members == members) {
		return c, err
	}
	if err := l.preparing.acquire(ctx); err != nil {
		return nil, err
	}
	defer l.preparing.release()
	old, members := l.certifier.Load(), l.client.members.current.Load().Policy
	if old != nil && old.members == members {
		return old, nil
	}
	if err := l.client.members.loadConvictions(members); err != nil {
		return nil, err
	}
	policy := members
	if l.isAuxiliary && len(members.Demand().Witnesses) > 0 {
		policy = members.OfReplicas()
	}
	c := &certifier{members: members, demand: policy.Demand(), notes: map[string]func() (*formats.Checkpoint, error){}}
	if old != nil {
		c.log, c.chain = old.log, old.chain
	} else if c.log, err = l.logKey(ctx, members); err != nil {
		return nil, err
	} else if c.chain, err = l.loadChain(c.log); err != nil {
		return nil, err
	}
	c.policy = policy.ForLog(c.log)
	l.certifier.Store(c)
	return c, nil
}

// logKey returns the key of the ledger's log from the policy, or else from a verified read of the system ledger.
func (l *Ledger) logKey(ctx context.Context, policy *formats.Policy) (formats.Key, error) {
	if key, ok := policy.Log(l.name); ok {
		return key, nil
	}
	if _, ok := policy.Log(formats.SystemLedger); !ok {
		return formats.Key{}, invalid("the trust policy covers neither the ledger %s nor _system; see `quorate policy export`", l.name)
	}
	entry, err := l.client.Ledger(formats.SystemLedger).Get(ctx, formats.LedgerKey(l.name))
	if err != nil {
		return formats.Key{}, fmt.Errorf("looking up the ledger %s: %w", l.name, err)
	}
	if !entry.Exists() {
		return formats.Key{}, fmt.Errorf("%w: the cluster has no ledger %s", ErrNotFound, l.name)
	}
	key, err := formats.ParseLedgerRecord(entry.Value, l.origin())
	if err != nil {
		return formats.Key{}, &VerificationError{Err: err}
	}
	return key, nil
}

func (l *Ledger) loadChain(log formats.Key) (*trust.Chain, error) {
	keys := func() []formats.Key {
		membership := l.client.members.current.Load()
		return slices.Concat(membership.Policy.ForLog(log).Keys(), membership.FormerKeys())
	}
	store := l.client.store
	store.ReadOnly = store.ReadOnly || l.isAuxiliary
	chain, err := trust.LoadChain(l.origin(), store, trust.Source{Keys: keys, Prove: l.consistencyProof})
	if err != nil {
		return nil, err
	}
	if newest, _ := chain.Newest(); newest == nil && l.client.options.KnownOnly && !l.isAuxiliary {
		return nil, fmt.Errorf("%w: it has no checkpoint of %s, and only known ledgers are accepted", ErrTrustStore, l.origin())
	}
	return chain, nil
}

func (l *Ledger) consistencyProof(ctx context.Context, small, large uint64) (path [][]byte, endpoint string, err error) {
	replica, err := l.client.pool.Do(ctx, &routing.Call{Send: func(ctx context.Context, node pb.LedgerClient, opt grpc.CallOption) error {
		proof, err := node.ConsistencyProof(ctx, &pb.ConsistencyProofRequest{Ledger: l.name, OldSize: small, NewSize: large}, opt)
		path = proof.GetPath()
		return err
	}})
	if err != nil {
		return nil, "", err
	}
	return path, replica.Address, nil
}
