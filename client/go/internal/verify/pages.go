package verify

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/client/go/internal/formats"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

var errNoToken = errors.New("the response has no token for the next page, although the result is incomplete")

// Scan verifies the pages of a scan. It must not be used after an error.
type Scan struct {
	// First and End bound the keys that remain. An empty End means that there is no upper bound.
	First, End string
	Reverse    bool
	Done       bool
}

// Page verifies that a page is complete and begins where the previous one ended, and returns its keys in the order of the scan.
func (s *Scan) Page(snapshot *Snapshot, page *pb.ScanResponse) ([]Reading, error) {
	first, end := string(page.GetCovered().GetFirst()), string(page.GetCovered().GetEnd())
	continues := first == s.First
	if s.Reverse {
		continues = end == s.End
	}
	if !continues || first < s.First || (s.End != "" && (end == "" || end > s.End)) || (end != "" && end <= first) {
		return nil, errors.New("the page does not cover the next part of the requested range")
	}
	writes, err := snapshot.state.Verify(formats.RangeQuery(first, end), page.StateProof)
	switch s.Done = first == s.First && end == s.End; {
	case err != nil:
		return nil, err
	case !s.Done && len(page.NextPageToken) == 0:
		return nil, errNoToken
	case !s.Done && len(writes) == 0:
		// A range has endlessly many empty parts.
		return nil, errors.New("a page that is not the last one has no keys")
	}
	readings, err := snapshot.readAll(writes, page.Items)
	if err != nil {
		return nil, err
	}
	if s.Reverse {
		slices.Reverse(readings)
		s.End = first
	} else {
		s.First = end
	}
	return readings, nil
}

// History verifies the pages of a key's history. It must not be used after an error.
type History struct {
	Key         string
	OldestFirst bool
	Done        bool

	// last is the last write of the previous page.
	last *formats.Write
}

// Page verifies that a page continues the chain of writes without a gap.
func (h *History) Page(snapshot *Snapshot, page *pb.HistoryResponse) ([]Reading, error) {
	isNewest, err := h.newest(snapshot, page)
	if err != nil {
		return nil, err
	}
	readings := make([]Reading, len(page.Writes))
	for i, wire := range page.Writes {
		write, tx, err := writeIn(snapshot.tree, wire, h.Key)
		if err != nil {
			return nil, err
		}
		if !h.continuesWith(write, isNewest) || write.Index > snapshot.at {
			return nil, errOmitted(h.Key)
		}
		readings[i], h.last = Reading{Write: write, Transaction: tx}, write
		if write.Kind == formats.Put && write.Contents == nil {
			if err := snapshot.erased(&readings[i], findErasure(page.Erasures, write)); err != nil {
				return nil, err
			}
		}
	}
	if h.OldestFirst || h.last == nil {
		h.Done = isNewest(h.last)
	} else {
		h.Done = h.last.Follows(nil)
	}
	switch {
	case !h.Done && len(readings) == 0:
		return nil, errOmitted(h.Key)
	case !h.Done && len(page.NextPageToken) == 0:
		return nil, errNoToken
	}
	return readings, nil
}

func (h *History) continuesWith(write *formats.Write, isNewest func(*formats.Write) bool) bool {
	switch {
	case h.OldestFirst:
		return write.Follows(h.last)
	case h.last == nil:
		return isNewest(write)
	}
	return h.last.Follows(write)
}

// newest returns a test for the key's last write as of the snapshot. If there is none, the test holds for nil.
func (h *History) newest(snapshot *Snapshot, page *pb.HistoryResponse) (func(*formats.Write) bool, error) {
	latest, err := snapshot.latest(h.Key, page.StateProof)
	switch {
	case err != nil:
		return nil, err
	case latest == nil:
		return func(w *formats.Write) bool { return w == nil }, nil
	case latest.Index <= snapshot.at:
		return func(w *formats.Write) bool {
			return w != nil && w.Index == latest.Index && w.Operation == latest.Operation
		}, nil
	}
	next, err := snapshot.next(latest, page.SupersededBy)
	if err != nil {
		return nil, err
	}
	return next.Follows, nil
}

// findErasure selects the transaction that claims to erase a put.
func findErasure(erasures []*pb.Transaction, put *formats.Write) *pb.Transaction {
	for _, tx := range erasures {
		for _, revealed := range tx.GetOperations() {
			op, err := formats.ParseOperation(revealed.GetOperation())
			if err == nil && op.Key == put.Key && op.PrevIndex == put.Index {
				return tx
			}
		}
	}
	return nil
}
