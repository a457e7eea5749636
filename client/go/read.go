package quorate

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// ReadOption modifies a read. A call ignores the options that do not name it. Versions takes those of History.
type ReadOption func(*readOptions)

type readOptions struct {
	at                     *uint64
	pageSize               uint32
	reverse, withoutValues bool
	prefix                 string
	forVerdict, withAbsent bool
}

func newReadOptions(opts []ReadOption) (o readOptions) {
	for _, apply := range opts {
		apply(&o)
	}
	return o
}

// AsOf makes Get, GetMany, Scan and History read the ledger as it was at this log index.
func AsOf(index uint64) ReadOption { return func(o *readOptions) { o.at = &index } }

// ForVerdict applies the age limit of [WithMaxAge] to Get, GetMany, Scan and History, unless they read the past.
func ForVerdict() ReadOption { return func(o *readOptions) { o.forVerdict = true } }

// PageSize sets how many results Scan and History fetch at once, from 1 to 1,000. The default is 100.
func PageSize(size uint32) ReadOption { return func(o *readOptions) { o.pageSize = size } }

// Reverse makes Scan list keys in descending order, and History list the oldest write first.
func Reverse() ReadOption { return func(o *readOptions) { o.reverse = true } }

// WithAbsent makes Scan also list the keys that are deleted or have expired.
func WithAbsent() ReadOption { return func(o *readOptions) { o.withAbsent = true } }

// WithoutValues makes Transaction and Subscribe omit values, which the role auditor may not read.
func WithoutValues() ReadOption { return func(o *readOptions) { o.withoutValues = true } }

// Touching makes Subscribe deliver only the transactions that have an operation on a key with this prefix.
func Touching(prefix string) ReadOption { return func(o *readOptions) { o.prefix = prefix } }

// Get reads a key. A key without a value is not an error: see [Entry.Exists].
func (l *Ledger) Get(ctx context.Context, key string, opts ...ReadOption) (Entry, error) {
	_, _, reading, err := l.get(ctx, key, newReadOptions(opts))
	if err != nil {
		return Entry{}, err
	}
	return newEntry(key, reading), nil
}

func (l *Ledger) get(ctx context.Context, key string, o readOptions) (s *session, got *pb.GetResponse, reading verify.Reading, err error) {
	s, got, snapshot, err := readState(ctx, l, o.at, o.forVerdict,
		func(ctx context.Context, node pb.LedgerClient, s *session, opt grpc.CallOption) (*pb.GetResponse, error) {
			return node.Get(ctx, &pb.GetRequest{Ledger: l.name, Key: []byte(key), Options: s.readOptions(o.at)}, opt)
		})
	if err != nil {
		return nil, nil, reading, err
	}
	if reading, err = snapshot.Get(key, got.StateProof, got.Item); err != nil {
		return nil, nil, verify.Reading{}, s.reject(err)
	}
	return s, got, reading, nil
}

// GetMany reads 1 to 1,000 distinct keys under one checkpoint, and returns an entry for each, in order.
func (l *Ledger) GetMany(ctx context.Context, keys []string, opts ...ReadOption) ([]Entry, error) {
	o := newReadOptions(opts)
	encoded := make([][]byte, len(keys))
	for i, key := range keys {
		encoded[i] = []byte(key)
	}
	s, got, snapshot, err := readState(ctx, l, o.at, o.forVerdict,
		func(ctx context.Context, node pb.LedgerClient, s *session, opt grpc.CallOption) (*pb.GetManyResponse, error) {
			return node.GetMany(ctx, &pb.GetManyRequest{Ledger: l.name, Keys: encoded, Options: s.readOptions(o.at)}, opt)
		})
	if err != nil {
		return nil, err
	}
	if len(got.Answers) != len(keys) {
		return nil, s.reject(fmt.Errorf("it has %d results for %d keys", len(got.Answers), len(keys)))
	}
	entries := make([]Entry, len(keys))
	for i, answer := range got.Answers {
		reading, err := snapshot.Get(keys[i], answer.GetStateProof(), answer.GetItem())
		if err != nil {
			return nil, s.reject(err)
		}
		entries[i] = newEntry(keys[i], reading)
	}
	return entries, nil
}

// readState sends a read, and returns the snapshot under which the caller must verify the response: the ledger as of at, or the
// current state if at is nil.
func readState[R response](ctx context.Context, l *Ledger, at *uint64, forVerdict bool, send sender[R]) (*session, R, *verify.Snapshot, error) {
	ctx, cancel := l.client.withTimeout(ctx)
	defer cancel()
	need := currentState
	if forVerdict && at == nil {
		need = stateForVerdict
	}
	s, got, err := checkedExchange(ctx, l, need, send)
	if err != nil {
		return nil, got, nil, err
	}
	if at == nil {
		if err := s.checkCurrent(ctx, forVerdict); err != nil {
			return nil, got, nil, s.reject(err)
		}
	}
	proof := got.GetCheckpoint()
	snapshot, err := verify.Latest(s.policy.DiscountFutureTimes(s.checkpoint, unixNow()), proof)
	switch {
	case err != nil, at == nil:
	case *at == snapshot.Index():
		snapshot, err = snapshot.AsOf(*at, proof.CommitLeaf, proof.CommitPath)
	case *at > snapshot.Index():
		err = fmt.Errorf("its checkpoint does not cover log index %d", *at)
	default:
		if snapshot, err = s.rewind(ctx, snapshot, *at); err != nil {
			return nil, got, nil, err
		}
	}
	if err != nil {
		return nil, got, nil, s.reject(err)
	}
	erasures, err := s.trailErasures(ctx, verify.MissingValues(got))
	return s, got, snapshot.WithTrailErasures(erasures), err
}

// rewind fetches the leaf at an earlier index, whose time decides what had expired then.
func (s *session) rewind(ctx context.Context, latest *verify.Snapshot, index uint64) (*verify.Snapshot, error) {
	var leaf *pb.InclusionProofResponse
	replica, err := s.ledger.client.pool.Do(ctx, &routing.Call{
		Send: func(ctx context.Context, node pb.LedgerClient, opt grpc.CallOption) (err error) {
			leaf, err = node.InclusionProof(ctx, &pb.InclusionProofRequest{Ledger: s.ledger.name, Index: index, Size: s.checkpoint.Size}, opt)
			return err
		},
	})
	if err != nil {
		return nil, s.explain(ctx, err)
	}
	snapshot, err := latest.AsOf(index, leaf.Leaf, leaf.Path)
	if err != nil {
		s.replica = replica
		return nil, s.reject(err)
	}
	return snapshot, nil
}
