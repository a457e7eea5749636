package trust

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/mod/sumdb/tlog"

	"github.com/quorate/quorate/client/go/internal/formats"
)

// history is a log whose leaves differ from those of other branches after a common beginning.
type history []tlog.Hash

const common, length = 10, 400

func newHistory(branch int) (h history) {
	for i := range int64(length) {
		hashes, _ := tlog.StoredHashes(i, fmt.Append(nil, i, i >= common && branch > 0), h)
		h = append(h, hashes...)
	}
	return h
}

func (h history) ReadHashes(indexes []int64) (hashes []tlog.Hash, err error) {
	for _, index := range indexes {
		hashes = append(hashes, h[index])
	}
	return hashes, nil
}

func (h history) note(size uint64) *formats.Note {
	root, _ := tlog.TreeHash(int64(size), h)
	return &formats.Note{Tree: formats.Tree{Size: size, Root: root}}
}

func (h history) path(a, b uint64) (path [][]byte) {
	proof, _ := tlog.ProveTree(int64(max(a, b)), int64(min(a, b)), h)
	for _, hash := range proof {
		path = append(path, hash[:])
	}
	return path
}

// acceptConcurrently presents checkpoints of the histories in random order, each with a valid proof from the common beginning. It
// returns how many of each history were accepted.
func acceptConcurrently(t *testing.T, seed uint64, histories ...history) *[2]atomic.Int32 {
	accepted := new([2]atomic.Int32)
	var proofs atomic.Int32
	chain, _ := LoadChain("origin", Store{}, Source{Prove: func(_ context.Context, small, large uint64) ([][]byte, string, error) {
		number := int(proofs.Add(1))
		time.Sleep(time.Duration(number%3) * 100 * time.Microsecond)
		return histories[number%len(histories)].path(small, large), "node", nil
	}})
	if _, err := chain.Accept(t.Context(), histories[0].note(common), nil, nil); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for caller := range uint64(16) {
		all.Go(func() {
			random, branch := rand.New(rand.NewPCG(seed, caller)), int(caller)%len(histories)
			h := histories[branch]
			for size := uint64(common + 1); size < length-20; size += 10 {
				base, _ := chain.Newest()
				note := h.note(size + random.Uint64N(20))
				switch _, err := chain.Accept(t.Context(), note, base, h.path(base.Size, note.Size)); {
				case err == nil:
					accepted[branch].Add(1)
				case len(histories) == 1 || !errors.As(err, new(*InconsistentError)):
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	return accepted
}

func TestConcurrentCallsAcceptOnlyOneHistory(t *testing.T) {
	left, right := newHistory(0), newHistory(1)
	for seed := range uint64(10) {
		acceptConcurrently(t, seed, left)
		if accepted := acceptConcurrently(t, seed, left, right); (accepted[0].Load() > 0) == (accepted[1].Load() > 0) {
			t.Fatalf("seed %d: accepted %d checkpoints of one history, and %d of the other", seed, accepted[0].Load(), accepted[1].Load())
		}
	}
}

func TestAProofThatIsOvertakenDoesNotLinkAFork(t *testing.T) {
	left, right := newHistory(0), newHistory(1)
	var chain *Chain
	base := left.note(common)
	chain, _ = LoadChain("origin", Store{}, Source{Prove: func(ctx context.Context, small, large uint64) ([][]byte, string, error) {
		// While this proof is in flight, a response advances the chain along the other history.
		if _, err := chain.Accept(ctx, left.note(20), base, left.path(common, 20)); err != nil {
			t.Error(err)
		}
		return right.path(small, large), "node", nil
	}})
	if _, err := chain.Accept(t.Context(), base, nil, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := chain.Accept(t.Context(), right.note(30), nil, nil); !errors.As(err, new(*InconsistentError)) {
		t.Fatal(err)
	}
}
