package notary

import (
	"context"
	"slices"

	quorate "github.com/quorate/quorate/client/go"
)

// keysPerRead keeps a response within the message limit even if alias entries are large.
const keysPerRead = 100

// stored is the verified state of a key.
type stored struct {
	quorate.Entry
	// last is the current value or, for a key that is deleted or expired, the last one in its history.
	last quorate.Entry
}

// view is the part of a ledger that has been read, by key.
type view map[string]stored

// read adds keys to the view.
func (v view) read(ctx context.Context, ledger *quorate.Ledger, keys []string, opts ...quorate.ReadOption) error {
	for batch := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(keys))), keysPerRead) {
		entries, err := ledger.GetMany(ctx, batch, opts...)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			last, err := lastValue(ctx, ledger, entry)
			if err != nil {
				return err
			}
			v[entry.Key] = stored{entry, last}
		}
	}
	return nil
}

// lastValue looks behind a deletion or an expiry, neither of which lifts an untrust.
func lastValue(ctx context.Context, ledger *quorate.Ledger, entry quorate.Entry) (quorate.Entry, error) {
	if entry.State != quorate.Deleted && entry.State != quorate.Expired {
		return entry, nil
	}
	for write, err := range ledger.History(ctx, entry.Key, quorate.AsOf(entry.Index), quorate.PageSize(2)) {
		if err != nil || write.State != quorate.Deleted {
			return write, err
		}
	}
	return quorate.Entry{Key: entry.Key, State: quorate.NeverWritten}, nil
}

// judge reads keys until the view has every one that counts for the artifact.
func (v view) judge(ctx context.Context, ledger *quorate.Ledger, digest Digest, opts ...quorate.ReadOption) (*search, error) {
	for {
		s := v.search(digest)
		if len(s.missing) == 0 {
			return s, nil
		}
		if err := v.read(ctx, ledger, s.missing, opts...); err != nil {
			return nil, err
		}
	}
}
