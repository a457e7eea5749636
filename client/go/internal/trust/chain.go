package trust

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/client/go/internal/formats"
)

// maxLinked bounds the checkpoints that are remembered. A forgotten one is proven again if it recurs.
const maxLinked = 128

// InconsistentError means that a checkpoint is not proven to belong to the trusted history.
type InconsistentError struct {
	// Endpoint is the node that sent an additional proof, if that proof is what failed.
	Endpoint string
	Err      error
}

func (e *InconsistentError) Error() string { return e.Err.Error() }
func (e *InconsistentError) Unwrap() error { return e.Err }

// Source is what a chain needs from its client.
type Source struct {
	// Keys returns the keys that may have signed a stored checkpoint.
	Keys func() []formats.Key
	// Prove fetches a consistency proof.
	Prove func(ctx context.Context, small, large uint64) (path [][]byte, endpoint string, err error)
}

// Chain is the trusted history of one ledger. A checkpoint is linked once it is proven to be a prefix of the newest one, which only
// ever moves to an extension of itself. All linked checkpoints are therefore consistent with each other.
type Chain struct {
	origin string
	store  Store
	source Source

	// saving is held while the store is written. It is a channel so that waiting can be cancelled.
	saving chan struct{}
	// stored is the checkpoint that the store was last seen to hold. It is linked.
	stored atomic.Pointer[formats.Note]
	// owed is the size of a checkpoint that could not be stored when it was accepted.
	owed atomic.Uint64

	mu     sync.Mutex
	newest *formats.Note
	linked map[uint64]*formats.Note
	// ahead is the largest checkpoint that waits to become the newest.
	ahead *formats.Note
	// proving has a channel for each proof in flight, under the size that it links, or under 0 if it advances the newest checkpoint.
	proving map[uint64]chan struct{}
	// broken is set once two certified histories are known. There is no way to tell which one is right.
	broken error
}

// LoadChain starts from the stored checkpoint, if there is one.
func LoadChain(origin string, store Store, source Source) (*Chain, error) {
	c := &Chain{
		origin: origin, store: store, source: source, saving: make(chan struct{}, 1),
		linked: map[uint64]*formats.Note{}, proving: map[uint64]chan struct{}{},
	}
	signed, err := store.Load(origin, Checkpoint)
	if err != nil || signed == nil {
		return c, err
	}
	note, err := c.openStored(signed)
	if err != nil {
		return nil, err
	}
	c.add(note)
	c.stored.Store(note)
	return c, nil
}

// openStored does not apply the policy, which may have changed since the note was accepted.
func (c *Chain) openStored(signed []byte) (*formats.Note, error) {
	note, err := formats.OpenNote(string(signed), c.source.Keys())
	if err == nil && (note.Origin != c.origin || !note.IsSigned()) {
		err = errors.New("it is not a checkpoint of this ledger that a known key has signed")
	}
	if err != nil {
		return nil, c.store.Damaged(c.origin, Checkpoint, err)
	}
	return note, nil
}

// Newest returns the largest linked checkpoint, or nil before the first one.
func (c *Chain) Newest() (*formats.Note, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.newest, c.broken
}

// Contradiction returns evidence if a note, which need not be certified, contradicts the trusted history.
func (c *Chain) Contradiction(signed string) *formats.Evidence {
	note, err := formats.OpenNote(signed, c.source.Keys())
	if err != nil || note.Origin != c.origin {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	evidence, _ := errors.AsType[*formats.Evidence](c.compare(note))
	return evidence
}

// Accept returns once a certified checkpoint is linked, and the store holds it or a later one. base was the newest checkpoint when
// the request was sent, and path is the response's consistency proof between the two.
// A failure of the store is returned as unstored: the checkpoint is then trusted only in memory, until [Chain.CatchUp] succeeds.
func (c *Chain) Accept(ctx context.Context, note, base *formats.Note, path [][]byte) (unstored, err error) {
	if err := c.linkWithPath(note, base, path); err != nil {
		return nil, err
	}
	if err := c.link(ctx, note); err != nil {
		return nil, err
	}
	if err = c.save(ctx, note.Size); !errors.Is(err, ErrStore) {
		return nil, err
	}
	c.owed.Store(note.Size)
	return err, nil
}

// CatchUp stores a checkpoint that could not be stored when it was accepted, if there is one.
func (c *Chain) CatchUp(ctx context.Context) error {
	if size := c.owed.Load(); size > 0 {
		return c.save(ctx, size)
	}
	return nil
}

// linkWithPath uses the proof in the response, which suffices unless a concurrent call has advanced the chain.
func (c *Chain) linkWithPath(note, base *formats.Note, path [][]byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.linked[note.Size] != nil || (base != c.newest && (base == nil || note.Size > base.Size)) {
		return nil
	}
	if base != nil {
		if err := formats.CheckConsistency(base, note, path); err != nil {
			return c.inconsistent("", err)
		}
	}
	c.add(note)
	return nil
}

// link fetches the proofs that a checkpoint still needs. Concurrent calls share them: one proof advances the chain to the largest
// checkpoint that is waiting, and the smaller ones are then linked to it in parallel.
func (c *Chain) link(ctx context.Context, note *formats.Note) error {
	for {
		c.mu.Lock()
		if err := c.compare(note); err != nil {
			defer c.mu.Unlock()
			return c.inconsistent("", err)
		}
		if c.broken != nil || c.linked[note.Size] != nil {
			defer c.mu.Unlock()
			return c.broken
		}
		small, large, key := note, c.newest, note.Size
		if note.Size > c.newest.Size {
			if c.ahead == nil || c.ahead.Size < note.Size {
				c.ahead = note
			}
			small, large, key = c.newest, c.ahead, 0
		}
		done, isInFlight := c.proving[key]
		if !isInFlight {
			c.proving[key] = make(chan struct{})
		}
		c.mu.Unlock()

		if !isInFlight {
			if err := c.prove(ctx, key, small, large); err != nil {
				return err
			}
			continue
		}
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (c *Chain) prove(ctx context.Context, key uint64, small, large *formats.Note) error {
	path, endpoint, err := c.source.Prove(ctx, small.Size, large.Size)
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.proving[key])
	delete(c.proving, key)
	if c.ahead == large {
		c.ahead = nil
	}
	if err != nil {
		return err
	}
	if err := formats.CheckConsistency(small, large, path); err != nil {
		return c.inconsistent(endpoint, err)
	}
	if key != 0 {
		c.add(small)
	} else if c.newest == small {
		// Otherwise a response has advanced the chain meanwhile, and nothing yet relates large to that checkpoint.
		c.add(large)
	}
	return nil
}

// compare checks a note against the linked checkpoint of its size, and against the newest one. c.mu must be held.
func (c *Chain) compare(note *formats.Note) error {
	for _, known := range []*formats.Note{c.linked[note.Size], c.newest} {
		if known != nil {
			if err := formats.CompareNotes(known, note); err != nil {
				return err
			}
		}
	}
	return nil
}

// inconsistent ends all trust in the ledger if there are two certified histories. A rollback does not: one node can add its
// signature to an old checkpoint, and must not be able to stop the client that way. c.mu must be held.
func (c *Chain) inconsistent(endpoint string, cause error) error {
	err := &InconsistentError{endpoint, cause}
	if evidence, ok := errors.AsType[*formats.Evidence](cause); ok && evidence.Kind != formats.Rollback && c.broken == nil {
		c.broken = err
	}
	return err
}

// add links a checkpoint that is proven. c.mu must be held.
func (c *Chain) add(note *formats.Note) {
	if c.newest == nil || note.Size > c.newest.Size {
		c.newest = note
	}
	if len(c.linked) >= maxLinked {
		clear(c.linked)
	}
	c.linked[note.Size], c.linked[c.newest.Size] = note, c.newest
}

// save returns once the store holds a linked checkpoint of at least this size. One write serves all calls that are waiting.
func (c *Chain) save(ctx context.Context, size uint64) error {
	isStored := func() bool {
		stored := c.stored.Load()
		return c.store.Dir == "" || (stored != nil && stored.Size >= size)
	}
	if isStored() {
		return nil
	}
	select {
	case c.saving <- struct{}{}:
		defer func() { <-c.saving }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for !isStored() {
		if err := c.swap(ctx); err != nil {
			return err
		}
	}
	return nil
}

// swap stores the newest checkpoint. If another process has stored one in the meantime, swap links that one instead.
func (c *Chain) swap(ctx context.Context) error {
	newest, err := c.Newest()
	if err != nil {
		return err
	}
	var other *formats.Note
	err = c.store.Update(ctx, c.origin, Checkpoint, func(old []byte) (_ []byte, err error) {
		if expected := c.stored.Load(); old == nil || (expected != nil && string(old) == expected.Signed) {
			return []byte(newest.Signed), nil
		}
		other, err = c.openStored(old)
		return nil, err
	})
	switch {
	case err != nil:
		return err
	case other != nil:
		// The lock is released by now, so that other processes do not wait for the network.
		if err := c.link(ctx, other); err != nil {
			return err
		}
		if !c.store.ReadOnly {
			newest = other
		}
	}
	c.stored.Store(newest)
	return nil
}
