package quorate

import (
	"context"
	"fmt"
	"iter"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// Range is the keys from First up to but excluding End. An empty End means that there is no upper bound, so the zero value has all keys.
type Range struct {
	First, End string
}

// Prefix returns the range of the keys that begin with prefix.
func Prefix(prefix string) Range {
	for end := []byte(prefix); len(end) > 0; end = end[:len(end)-1] {
		if last := &end[len(end)-1]; *last < 0xff {
			*last++
			return Range{prefix, string(end)}
		}
	}
	return Range{First: prefix}
}

// pageToken is opaque, so a false one shows only in the next page, which another node may have sent in good faith.
type pageToken struct {
	bytes  []byte
	source string
}

func (t pageToken) reject(s *session, cause error) error {
	if t.source != "" && t.source != s.replica.Address {
		cause = fmt.Errorf("%w; the fault may lie with %s, which chose where this page begins", cause, t.source)
	}
	return s.reject(cause)
}

// Scan lists the keys of a range that have a value, or whose value was erased. All entries are as of one log index, and each page is
// proven complete before any of it is delivered. The list is complete if the iterator ends without an error.
func (l *Ledger) Scan(ctx context.Context, keys Range, opts ...ReadOption) iter.Seq2[Entry, error] {
	o := newReadOptions(opts)
	wire := &pb.KeyRange{First: []byte(keys.First)}
	if keys.End != "" {
		wire.End = []byte(keys.End)
	}
	return func(yield func(Entry, error) bool) {
		var token pageToken
		at, scan := o.at, verify.Scan{First: keys.First, End: keys.End, Reverse: o.reverse}
		send := func(ctx context.Context, node pb.LedgerClient, s *session, opt grpc.CallOption) (*pb.ScanResponse, error) {
			return node.Scan(ctx, &pb.ScanRequest{
				Ledger: l.name, Keys: &pb.ScanRequest_Range{Range: wire}, Reverse: o.reverse, Limit: o.pageSize, PageToken: token.bytes,
				Options: s.readOptions(o.at),
			}, opt)
		}
		// now is the time at which the first page of a scan of the current state judged expiry. Later pages use it too.
		var now uint64
		for !scan.Done {
			s, page, snapshot, err := readState(ctx, l, at, o.forVerdict, send)
			if err != nil {
				yield(Entry{}, err)
				return
			}
			if at == nil {
				at, now = new(snapshot.Index()), snapshot.Time()
			}
			readings, err := scan.Page(snapshot.NotBefore(now), page)
			if err != nil {
				yield(Entry{}, token.reject(s, err))
				return
			}
			for _, reading := range readings {
				entry := newEntry(reading.Write.Key, reading)
				if (entry.Exists() || entry.State == Erased || o.withAbsent) && !yield(entry, nil) {
					return
				}
			}
			token = pageToken{page.NextPageToken, s.replica.Address}
		}
	}
}

// History lists every write of a key, the latest first. Values that have expired since are included. The list is complete if the
// iterator ends without an error.
func (l *Ledger) History(ctx context.Context, key string, opts ...ReadOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for version, err := range l.Versions(ctx, key, opts...) {
			if !yield(version.Entry, err) {
				return
			}
		}
	}
}

// Version is one write in the history of a key.
type Version struct {
	Entry
	// IsAmendment reports that the write is a put that was marked with [Amending]. It is false if the value was erased.
	IsAmendment bool
}

// Versions is like [Ledger.History], and also reports which writes are amendments.
func (l *Ledger) Versions(ctx context.Context, key string, opts ...ReadOption) iter.Seq2[Version, error] {
	o := newReadOptions(opts)
	return func(yield func(Version, error) bool) {
		var token pageToken
		send := func(ctx context.Context, node pb.LedgerClient, s *session, opt grpc.CallOption) (*pb.HistoryResponse, error) {
			return node.History(ctx, &pb.HistoryRequest{
				Ledger: l.name, Key: []byte(key), OldestFirst: o.reverse, Limit: o.pageSize, PageToken: token.bytes, Options: s.readOptions(o.at),
			}, opt)
		}
		for history := (verify.History{Key: key, OldestFirst: o.reverse}); !history.Done; {
			s, page, snapshot, err := readState(ctx, l, o.at, o.forVerdict, send)
			if err != nil {
				yield(Version{}, err)
				return
			}
			readings, err := history.Page(snapshot, page)
			if err != nil {
				yield(Version{}, token.reject(s, err))
				return
			}
			for _, reading := range readings {
				if !yield(Version{newEntry(key, reading), isAmendment(reading.Write.Contents)}, nil) {
					return
				}
			}
			token = pageToken{page.NextPageToken, s.replica.Address}
		}
	}
}
