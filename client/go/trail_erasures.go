package quorate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/verify"
)

const concurrentLookups = 16

// trailErasures proves which of the missing values were erased through the ledger's trail (docs/reference/formats.md, section 9). Any other
// then fails verification.
func (s *session) trailErasures(ctx context.Context, missing []formats.PutID) (verify.TrailErasures, error) {
	if len(missing) == 0 {
		return nil, nil
	}
	erasures, err := s.ledger.proveErasures(ctx, missing)
	if err != nil {
		// The node may have withheld the value, although this client cannot tell.
		s.ledger.client.pool.Avoid(routing.AnyNode, s.replica)
		return nil, fmt.Errorf("%s reports that the value of key %q was erased through its trail, but the proof cannot be read: %w",
			s.replica.Address, missing[0].Key, err)
	}
	return erasures, nil
}

func (l *Ledger) proveErasures(ctx context.Context, missing []formats.PutID) (verify.TrailErasures, error) {
	name, ok := formats.ControlLedger(l.name)
	if !ok {
		return nil, nil
	}
	if isRotated, err := l.wasRotated(ctx); !isRotated {
		return nil, err
	}
	var mu sync.Mutex
	var lookups sync.WaitGroup
	var failure error
	control, erasures := l.client.Ledger(name), verify.TrailErasures{}
	for share := range slices.Chunk(missing, (len(missing)+concurrentLookups-1)/concurrentLookups) {
		lookups.Go(func() {
			for _, put := range share {
				at, err := control.standInErasure(ctx, l.name, put)
				mu.Lock()
				if at != 0 {
					erasures[put] = at
				}
				failure = cmp.Or(failure, err)
				hasFailed := failure != nil
				mu.Unlock()
				if hasFailed {
					return
				}
			}
		})
	}
	lookups.Wait()
	return erasures, failure
}

// wasRotated reports true only with a proof that satisfies the whole policy.
func (l *Ledger) wasRotated(ctx context.Context) (bool, error) {
	if l.isRotated.Load() {
		return true, nil
	}
	isRotated, err := l.hasRotationRecord(ctx, l.client.Ledger(formats.SystemLedger))
	if isRotated {
		l.isRotated.Store(true)
	}
	// A client that cannot read the system ledger still detects a withheld value if the nodes say that the ledger was not rotated.
	isClosed := errors.Is(err, ErrDenied) || errors.Is(err, ErrInvalidArgument) || errors.Is(err, ErrTrustStore)
	if isClosed && formats.IsTrailName(l.name) && l.requireUnrotated(ctx, anyState) == nil {
		return false, nil
	}
	return isRotated, err
}

// standInErasure returns the log index at which this control ledger erased the stand-in of a put, or 0.
func (l *Ledger) standInErasure(ctx context.Context, ledger string, put formats.PutID) (uint64, error) {
	for standIn, err := range l.Scan(ctx, Prefix(put.StandInPrefix(ledger)), WithAbsent()) {
		if err != nil {
			return 0, err
		}
		if !put.HasStandIn(ledger, standIn.Key) {
			continue
		}
		if standIn.State == Erased {
			return standIn.ErasedBy, nil
		}
		// A later write of the stand-in does not undo its erasure.
		for write, err := range l.History(ctx, standIn.Key) {
			if err != nil || write.State == Erased {
				return write.ErasedBy, err
			}
		}
	}
	return 0, nil
}
