package quorate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

const defaultMaxAge = 5 * time.Minute

// renewalPauses separate the requests for newer cosignatures.
var renewalPauses = []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, 300 * time.Millisecond, 600 * time.Millisecond, time.Second}

func unixNow() uint64 { return uint64(max(time.Now().Unix(), 0)) }

// checkCurrent rejects a response that presents an old state as the current one.
func (s *session) checkCurrent(ctx context.Context, forVerdict bool) error {
	if s.checkpoint.Size < sizeOf(s.base) {
		return fmt.Errorf("it shows the ledger at size %d, but size %d is already certified", s.checkpoint.Size, s.base.Size)
	}
	options := &s.ledger.client.options
	limit := options.freshness
	// A policy that requires no cosignature proves no time.
	if forVerdict && s.demand.Cosigners > 0 {
		maxAge := cmp.Or(options.MaxAge, limit, defaultMaxAge)
		limit = min(maxAge, cmp.Or(limit, maxAge))
	}
	if limit == 0 {
		return nil
	}
	// Nodes sign the idle system ledger less often than a busy ledger, and only on request.
	if s.ledger.isAuxiliary {
		limit = max(limit, suspectAge)
	}
	err := s.checkAge(limit)
	if err != nil && (forVerdict || s.ledger.isAuxiliary) && s.renew(ctx, limit) {
		return nil
	}
	return err
}

func (s *session) checkAge(limit time.Duration) error {
	// A longer limit is how users allow for a wrong clock, which may be wrong in either direction.
	signed, ok := s.policy.QuorumTimeUntil(s.checkpoint, unixNow()+max(uint64(limit/time.Second), formats.MaxClockSkew))
	if !ok {
		return errors.New("too many of its cosignatures are dated in the future; check this machine's clock, and run `quorate doctor`")
	}
	// Cosignatures have whole seconds, so a new one can look a second old.
	if age := time.Since(time.Unix(int64(signed), 0)); age-time.Second > limit {
		return fmt.Errorf("its cosignatures are %v old, which is more than %v; check this machine's clock too", age.Round(time.Second), limit)
	}
	return nil
}

// renew looks for fresh cosignatures on the session's checkpoint. An honest node can send stale ones too: a renewal may still be on
// its way, or one of the first cosigners may have a wrong clock.
func (s *session) renew(ctx context.Context, limit time.Duration) bool {
	s.ledger.client.pool.Avoid(routing.AnyNode, s.replica)
	for _, pause := range renewalPauses {
		routing.Sleep(ctx, pause)
		again, _, err := exchange(ctx, s.ledger, new(routing.Call),
			func(ctx context.Context, node pb.LedgerClient, next *session, opt grpc.CallOption) (*pb.GetCheckpointResponse, error) {
				request := next.checkpointRequest(next.base)
				request.Size = s.checkpoint.Size
				return node.GetCheckpoint(ctx, request, opt)
			})
		if err != nil {
			return false
		}
		if again.checkpoint.Tree == s.checkpoint.Tree && again.checkAge(limit) == nil {
			s.certifier, s.checkpoint = again.certifier, again.checkpoint
			return true
		}
	}
	return false
}
