package quorate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/quorate/quorate/client/go/internal/formats"
)

// lastEventTime only increases, so that the keys of one process sort in order even if the clock is set back.
var lastEventTime atomic.Int64

// StreamPrefix returns the prefix of the keys of a stream's events, for [Prefix] and [Touching].
func StreamPrefix(stream string) string { return "events/" + stream + "/" }

// Append adds 1 to 4,096 events to a stream in one transaction, under keys that it generates. The operations of the result have the
// keys, in the order of the events. With an [IdempotencyKey], a repeated call returns the first result.
func (l *Ledger) Append(ctx context.Context, stream string, events [][]byte, opts ...WriteOption) (*Committed, error) {
	isForbidden := func(r rune) bool { return r == '/' || unicode.IsControl(r) }
	if stream == "" || len(stream) > 128 || !utf8.ValidString(stream) || strings.ContainsFunc(stream, isForbidden) {
		return nil, invalid("a stream name must have 1 to 128 bytes of UTF-8, without slashes or control characters")
	}
	if len(events) < 1 || len(events) > formats.MaxOperations {
		return nil, invalid("one call takes 1 to %d events, not %d", formats.MaxOperations, len(events))
	}
	ctx, cancel := l.client.withTimeout(ctx)
	defer cancel()
	// A key never depends on its event, because keys remain when values are erased.
	prefix := StreamPrefix(stream)
	batch := fmt.Sprintf("%s%014x%x", prefix, nextEventTime(), randomBytes(6))
	writes := make([]Write, len(events))
	for i, event := range events {
		writes[i] = Write{Key: fmt.Sprintf("%s%03x", batch, i), Value: event}
	}
	committed, err := l.Commit(ctx, writes, opts...)
	reused, ok := errors.AsType[*RejectedError](err)
	if !ok || reused.Reason != reasonKeyReused {
		return committed, err
	}
	// The first call generated other keys. With those, Commit decides whether the request is the same.
	first, err := l.SingleLedger().Transaction(ctx, reused.Index, WithoutValues())
	if err != nil {
		return nil, fmt.Errorf("%w; %w", err, ErrOutcomeUnknown)
	}
	if len(first.Operations) != len(writes) {
		return nil, reused
	}
	for i, op := range first.Operations {
		if writes[i].Key = op.Key; !strings.HasPrefix(op.Key, prefix) {
			return nil, reused
		}
	}
	// The precondition keeps a false claim by the leader from making this call overwrite another transaction's events.
	return l.Commit(ctx, writes, append(opts[:len(opts):len(opts)], IfRevision(writes[0].Key, 0))...)
}

func nextEventTime() int64 {
	for {
		last := lastEventTime.Load()
		if next := max(last+1, time.Now().UnixMicro()); lastEventTime.CompareAndSwap(last, next) {
			return next
		}
	}
}
