package notary

import (
	"context"
	"errors"

	quorate "github.com/quorate/quorate/client/go"
)

// The oldest releases wrote an untrust without the alias entries through which a check under another identity finds it. Either of
// these keys states that no such untrust is left.
const (
	indexedKey  = "notary/indexed"
	migratedKey = "_privileged/notary/migrated"
)

// maxScannedKeys bounds the search for withdrawals in a ledger that is not indexed.
const maxScannedKeys = 20_000

// recordRanges hold the keys of all records. They leave out attestation/ and events/, which can be large.
var recordRanges = [][2]string{{"0", ":"}, {"a0", "ag"}, {"b0", "bg"}, {"c0", "cg"}, {"d0", "dg"}, {"e0", "eg"}, {"f0", "fg"}}

// isIndexed reports whether every withdrawal is known to have its alias entries.
func (v *view) isIndexed(ctx context.Context) (bool, error) {
	for _, key := range []string{migratedKey, indexedKey} {
		if isSet, err := v.isSet(ctx, v.current[key]); isSet || err != nil {
			return isSet, err
		}
	}
	return false, nil
}

// isSet reports whether any write has set one of the two keys. Every verdict depends on this, and any writer can add to the history
// of indexedKey, so it holds nothing and stops at the first such write.
func (v *view) isSet(ctx context.Context, current quorate.Entry) (bool, error) {
	sets := func(write quorate.Entry) bool {
		// Any writer can put indexedKey, but not with a mark.
		return write.Exists() && (write.Key == migratedKey || write.Mark >= quorate.Approve) && !v.retractions.covers(write.Index)
	}
	if current.State == quorate.NeverWritten || sets(current) {
		return sets(current), nil
	}
	// It is usually the oldest write, so that is first read alone.
	for _, size := range []uint32{1, maxPageSize} {
		for write, err := range v.ledger.History(ctx, current.Key, quorate.AsOf(current.Index), quorate.Reverse(), quorate.PageSize(size)) {
			if err != nil || sets(write) {
				return err == nil, err
			}
			if size == 1 {
				break
			}
		}
	}
	return false, nil
}

// hasNoWithdrawal reports whether it is proven that no record of the ledger is untrusted or unsupported.
func (v *view) hasNoWithdrawal(ctx context.Context) (bool, error) {
	opts, scanned := append([]quorate.ReadOption{quorate.WithAbsent(), quorate.PageSize(maxPageSize)}, v.opts...), 0
	// Each record is released before the next one is read.
	room := v.room
	defer func() { v.room = room }()
	for _, keys := range recordRanges {
		for entry, err := range v.ledger.Scan(ctx, quorate.Range{First: keys[0], End: keys[1]}, opts...) {
			if scanned++; err != nil || scanned > maxScannedKeys {
				return false, err
			}
			digest, _ := fromHex(entry.Key)
			if entry.Key != digest.String() {
				continue
			}
			if v.room = room; decodedSize(entry.Key, entry.Value) > int(room) {
				return false, nil
			}
			// Most keys have a single trusted record, whose authority need not be read.
			if record := parseRecord(digest, entry.Value); entry.Revision == 1 && record != nil && record.status == Trusted {
				continue
			}
			history, err := v.readResolved(ctx, entry)
			if errors.Is(err, errTooLarge) {
				// That proves nothing, and must not fail a call about another artifact.
				return false, nil
			} else if err != nil {
				return false, err
			}
			if state := newRecordState(digest, history, entry, v.retractions); state.needsLift || state.ambiguity != nil {
				return false, nil
			}
		}
	}
	return true, nil
}
