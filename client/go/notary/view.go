package notary

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	quorate "github.com/quorate/quorate/client/go"
)

const (
	// keysPerRead keeps a response within the message limit unless the values are unusually large.
	keysPerRead = 100
	// maxPageSize is the largest page that a node sends.
	maxPageSize = 1000
	// Skipping the rest of a retracted run discards a page, so it pays only once the run has been this long.
	minSkippedBytes = 1 << 20
)

// view is the part of a ledger that has been read.
type view struct {
	ledger *quorate.Ledger
	opts   []quorate.ReadOption
	room   allowance

	current map[string]quorate.Entry
	// histories has the writes of each key that a [sieve] keeps, oldest first.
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
		room: allowance(maxMemory), retractions: &retractions{},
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
		if s.room < 0 {
			return nil, errTooLarge
		}
		if len(s.missing) == 0 {
			return s, s.ambiguity
		}
		keys := slices.Sorted(maps.Keys(s.missing))
		if err := v.readCurrent(ctx, keys); err != nil {
			return nil, err
		}
		if err := v.interpret(ctx, keys); err != nil {
			return nil, err
		}
	}
}

func (v *view) readCurrent(ctx context.Context, keys []string) error {
	for size := keysPerRead; len(keys) > 0; {
		batch := keys[:min(size, len(keys))]
		entries, err := v.ledger.GetMany(ctx, batch, v.opts...)
		if rejection(err) == reasonAnswerTooLarge && len(batch) > 1 {
			size = len(batch) / 2
			continue
		}
		if err != nil {
			return err
		}
		for _, entry := range entries {
			if err := v.room.hold(&entry); err != nil {
				return err
			}
			v.current[entry.Key] = entry
		}
		keys, size = keys[len(batch):], min(2*size, keysPerRead)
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
			continue
		}
		v.aliases[key] = newAliasState(key, history, v.retractions)
		if err := v.room.take(identitySize * v.aliases[key].count()); err != nil {
			return err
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
	if _, isRecord := fromHex(current.Key); !isRecord && !slices.ContainsFunc(v.retractions.remaining(history), isDamage) {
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

// readHistory returns the writes of a key up to this state that a [sieve] keeps, oldest first. The newest is always among them.
func (v *view) readHistory(ctx context.Context, current quorate.Entry) (history []quorate.Version, err error) {
	if current.State == quorate.NeverWritten {
		return nil, nil
	}
	writes := v.versions(ctx, current.Key, current.Index)
	if current.Revision == 1 && current.Exists() {
		// A first write has nothing to lift, so it does not matter whether it is an amendment.
		writes = func(yield func(quorate.Version, error) bool) { yield(quorate.Version{Entry: current}, nil) }
	}
	s := sieve{view: v, copied: map[sbom]bool{}}
	for writes != nil {
		unread, discarded := writes, 0
		writes = nil
		for write, err := range unread {
			if err != nil {
				return nil, err
			}
			isKept := s.keeps(write)
			if isKept {
				discarded = 0
			} else {
				discarded, write.Value = discarded+entrySize+len(write.Value), nil
			}
			if isKept || len(history) == 0 {
				if err := cmp.Or(v.room.hold(&write.Entry), v.room.take(decodedSize(write.Key, write.Value))); err != nil {
					return nil, err
				}
				history = append(history, write)
			}
			if first, ok := s.skipsTo(write.Index); ok && discarded >= minSkippedBytes && write.Revision > 1 {
				writes = v.versions(ctx, current.Key, first-1)
				break
			}
		}
	}
	slices.Reverse(history)
	return history, nil
}

// versions lists the writes of a key up to a log index, newest first.
func (v *view) versions(ctx context.Context, key string, index uint64) iter.Seq2[quorate.Version, error] {
	return v.ledger.Versions(ctx, key, quorate.AsOf(index), quorate.PageSize(maxPageSize))
}
