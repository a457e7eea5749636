package notary

import (
	"context"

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
	for _, key := range []string{indexedKey, migratedKey} {
		history, err := v.readHistory(ctx, v.current[key])
		if err != nil {
			return false, err
		}
		for _, write := range v.retractions.remaining(history) {
			// Any writer can put the first key, but not with a mark.
			if write.Exists() && (key == migratedKey || write.Mark >= quorate.Approve) {
				return true, nil
			}
		}
	}
	return false, nil
}

// hasNoWithdrawal reports whether it is proven that no record of the ledger is untrusted or unsupported.
func (v *view) hasNoWithdrawal(ctx context.Context) (bool, error) {
	opts, scanned := append([]quorate.ReadOption{quorate.WithAbsent(), quorate.PageSize(maxPageSize)}, v.opts...), 0
	for _, keys := range recordRanges {
		for entry, err := range v.ledger.Scan(ctx, quorate.Range{First: keys[0], End: keys[1]}, opts...) {
			if scanned++; err != nil || scanned > maxScannedKeys {
				return false, err
			}
			digest, _ := fromHex(entry.Key)
			if entry.Key != digest.String() {
				continue
			}
			// Most keys have a single trusted record, whose authority need not be read.
			if record := parseRecord(digest, entry.Value); entry.Revision == 1 && record != nil && record.status == Trusted {
				continue
			}
			history, err := v.readResolved(ctx, entry)
			if err != nil {
				return false, err
			}
			if state := newRecordState(digest, history, entry, v.retractions); state.needsLift || state.ambiguity != nil {
				return false, nil
			}
		}
	}
	return true, nil
}
