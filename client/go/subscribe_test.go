package quorate

import (
	"testing"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

func TestAFreshCheckpointWithoutItsLeavesIsNoProgress(t *testing.T) {
	var log formats.Frontier
	log.Append([]byte("leaf"))
	root := log.Tree().Root
	fresh := &session{checkpoint: &formats.Checkpoint{Note: &formats.Note{Tree: log.Tree()}, QuorumTime: 1}}
	for from, edge := range [][][]byte{nil, {root[:]}} {
		s := subscription{feed: verify.NewFeed(uint64(from))}
		if err := s.deliver(t.Context(), fresh, &pb.SubscribeResponse{Edge: edge}); err != nil || s.progressed.IsZero() != (from == 0) {
			t.Errorf("from %d: progressed at %v (%v)", from, s.progressed, err)
		}
	}
}
