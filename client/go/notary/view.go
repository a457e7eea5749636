package notary

import (
	"context"
	"slices"

	quorate "github.com/quorate/quorate/client/go"
)

const (
	// keysPerRead keeps a response within the message limit even if alias entries are large.
	keysPerRead = 100
	// maxPageSize is the largest page that a node sends.
	maxPageSize = 1000
)

// view is the part of a ledger that has been read.
type view struct {
	ledger *quorate.Ledger
	opts   []quorate.ReadOption

	current map[string]quorate.Entry
	// histories has the writes of each key, oldest first.
	histories   map[string][]quorate.Version
	retractions *retractions
	records     map[Digest]*recordState
	aliases     map[string]*aliasState
	// unmarked has the authority of the puts without a mark, by transaction.
	unmarked map[uint64]quorate.Authority
}

func newView(ledger *quorate.Ledger, opts ...quorate.ReadOption) *view {
	return &view{
		ledger: ledger, opts: opts, current: map[string]quorate.Entry{}, histories: map[string][]quorate.Version{},
		records: map[Digest]*recordState{}, aliases: map[string]*aliasState{}, unmarked: map[uint64]quorate.Authority{},
	}
}

// begin makes the first read: the keys that every verdict on this digest needs, and the current state of the other keys.
func (v *view) begin(ctx context.Context, digest Digest, others ...string) (err error) {
	keys := []string{digest.String(), digestIdentity(digest).aliasKey()}
	if err := v.readCurrent(ctx, slices.Concat(keys, others, []string{retractionsKey, indexedKey, migratedKey})); err != nil {
		return err
	}
	history, err := v.readHistory(ctx, v.current[retractionsKey])
	if err != nil {
		return err
	}
	if v.retractions, err = newRetractions(history); err != nil {
		return err
	}
	return v.interpret(ctx, keys)
}

// judge reads keys until the view has every one that counts for the artifact.
func (v *view) judge(ctx context.Context, digest Digest) (*search, error) {
	for {
		s := v.search(digest)
		if len(s.missing) == 0 {
			return s, s.ambiguity
		}
		keys := slices.Compact(slices.Sorted(slices.Values(s.missing)))
		if err := v.readCurrent(ctx, keys); err != nil {
			return nil, err
		}
		if err := v.interpret(ctx, keys); err != nil {
			return nil, err
		}
	}
}

func (v *view) readCurrent(ctx context.Context, keys []string) error {
	for batch := range slices.Chunk(keys, keysPerRead) {
		entries, err := v.ledger.GetMany(ctx, batch, v.opts...)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			v.current[entry.Key] = entry
		}
	}
	return nil
}

// interpret reads the histories of records and alias entries whose current state has been read.
func (v *view) interpret(ctx context.Context, keys []string) error {
	for _, key := range keys {
		history, err := v.readResolved(ctx, v.current[key])
		if err != nil {
			return err
		}
		v.histories[key] = history
		if digest, isRecord := fromHex(key); isRecord {
			v.records[digest] = newRecordState(digest, history, v.current[key], v.retractions)
		} else {
			v.aliases[key] = newAliasState(key, history, v.retractions)
		}
	}
	return nil
}

// readResolved returns the history of a record or an alias entry. Where it matters, a put without a mark gets the authority of its
// transaction as its Mark.
func (v *view) readResolved(ctx context.Context, current quorate.Entry) ([]quorate.Version, error) {
	history, err := v.readHistory(ctx, current)
	if err != nil {
		return nil, err
	}
	isDamage := func(write quorate.Version) bool {
		_, isReadable := parseAliases(write.Value)
		return write.State != quorate.Deleted && !isReadable
	}
	// An alias counts from any writer. Only the reset of a damaged entry needs authority.
	if _, isRecord := fromHex(current.Key); !isRecord && !slices.ContainsFunc(history, isDamage) {
		return history, nil
	}
	for i, write := range history {
		if !write.Exists() || write.Mark != quorate.NoAuthority || v.retractions.covers(write.Index) {
			continue
		}
		authority, isRead := v.unmarked[write.Index]
		if !isRead {
			if authority, err = v.ledger.UnmarkedAuthority(ctx, write.Index); err != nil {
				return nil, err
			}
			v.unmarked[write.Index] = authority
		}
		history[i].Mark = authority
	}
	return history, nil
}

// readHistories reads those of these keys that the view lacks.
func (v *view) readHistories(ctx context.Context, keys []string) (err error) {
	isRead := func(key string) bool {
		_, ok := v.histories[key]
		return ok
	}
	keys = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(keys))), isRead)
	if err := v.readCurrent(ctx, keys); err != nil {
		return err
	}
	for _, key := range keys {
		if v.histories[key], err = v.readHistory(ctx, v.current[key]); err != nil {
			return err
		}
	}
	return nil
}

// readHistory returns the writes of a key up to this state, oldest first.
func (v *view) readHistory(ctx context.Context, current quorate.Entry) (history []quorate.Version, err error) {
	switch {
	case current.State == quorate.NeverWritten:
		return nil, nil
	case current.Revision == 1 && current.Exists():
		// A first write has nothing to lift, so it does not matter whether it is an amendment.
		return []quorate.Version{{Entry: current}}, nil
	}
	for write, err := range v.ledger.Versions(ctx, current.Key, quorate.AsOf(current.Index), quorate.PageSize(maxPageSize)) {
		if err != nil {
			return nil, err
		}
		history = append(history, write)
	}
	slices.Reverse(history)
	return history, nil
}
