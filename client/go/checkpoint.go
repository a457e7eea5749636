package quorate

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// replicaTimeout is how long one node may take to send its checkpoint for a comparison.
const replicaTimeout = 3 * time.Second

// catchUpTimeout is shorter, because a node that hangs delays every verdict by this much.
const catchUpTimeout = time.Second

// Checkpoint is a root of a ledger's history and state whose cosignatures satisfy the trust policy.
type Checkpoint struct {
	Origin string
	// Size is the number of leaves in the log.
	Size uint64
	Root [32]byte
	// Time is the latest time since which a quorum has cosigned.
	Time time.Time
	// Note is the signed note (c2sp.org/tlog-checkpoint).
	Note string
}

func newCheckpoint(c *formats.Checkpoint) Checkpoint {
	checkpoint := Checkpoint{Origin: c.Origin, Size: c.Size, Root: c.Root, Note: c.Signed}
	if c.QuorumTime != 0 {
		checkpoint.Time = time.Unix(int64(c.QuorumTime), 0)
	}
	return checkpoint
}

// Checkpoint returns the latest certified checkpoint that one node has.
func (l *Ledger) Checkpoint(ctx context.Context) (Checkpoint, error) {
	ctx, cancel := l.client.withTimeout(ctx)
	defer cancel()
	s, _, err := checkedExchange(ctx, l, anyState,
		func(ctx context.Context, node pb.LedgerClient, s *session, opt grpc.CallOption) (*pb.GetCheckpointResponse, error) {
			return node.GetCheckpoint(ctx, s.checkpointRequest(s.base), opt)
		})
	if err != nil {
		return Checkpoint{}, err
	}
	return newCheckpoint(s.checkpoint), nil
}

// CatchUp asks every node for its latest checkpoint. Later reads reject any older state, so one node cannot hide a write that another
// proves. A node that is slow or proves nothing is ignored, but checkpoints that contradict each other are a [*VerificationError].
func (l *Ledger) CatchUp(ctx context.Context) error {
	ctx, cancel := l.client.withTimeout(ctx)
	defer cancel()
	if _, err := l.beginTrusting(ctx); err != nil {
		return err
	}
	nodes := l.client.pool.All(ctx)
	ctx, cancel = context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	contradictions := make([]error, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() {
			_, err := l.checkpointOf(ctx, node)
			if failed, ok := errors.AsType[*VerificationError](err); ok && failed.Evidence != nil {
				contradictions[i] = err
			}
		})
	}
	all.Wait()
	return errors.Join(contradictions...)
}

// Standing is the result of comparing one replica with the trusted history.
type Standing string

// The standings.
const (
	// Agrees means that the replica has the trusted history, or an extension of it.
	Agrees Standing = "agrees"
	// Behind means that the replica has a prefix of the trusted history.
	Behind Standing = "behind"
	// Silent means that the replica did not provide a checkpoint, or that it could not be compared.
	Silent Standing = "silent"
	// Different means that the replica's checkpoint failed verification.
	Different Standing = "different"
)

// Replica is what one node reported to [Ledger.CompareReplicas].
type Replica struct {
	Endpoint string
	Standing Standing
	// Checkpoint is set if the replica agrees or is behind, and Err otherwise.
	Checkpoint Checkpoint
	Err        error
}

// CompareReplicas asks every node for its own checkpoint, and proves that all of them belong to one history. If a response fails
// verification, the result comes with its [*VerificationError]. A replica that is silent or behind is not an error.
//
// Once two contradictory histories are both certified, every later call on the ledger fails.
func (l *Ledger) CompareReplicas(ctx context.Context) ([]Replica, error) {
	ctx, cancel := l.client.withTimeout(ctx)
	defer cancel()
	if _, err := l.client.members.checkSince(ctx, time.Now()); err != nil {
		return nil, err
	}
	s, err := l.beginTrusting(ctx)
	if err != nil {
		return nil, err
	}
	nodes := l.client.pool.All(ctx)
	replicas := make([]Replica, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() { replicas[i] = l.compare(ctx, node, s.base.Size) })
	}
	all.Wait()
	var differences, silences []error
	for _, replica := range replicas {
		if errors.Is(replica.Err, ErrUnverified) {
			differences = append(differences, replica.Err)
		} else if replica.Standing == Silent {
			silences = append(silences, replica.Err)
		}
	}
	switch {
	case differences == nil && l.client.pool.IsClosed():
		return replicas, ErrClosed
	case len(silences) == len(replicas):
		return replicas, fmt.Errorf("%w: no replica could be compared: %w", ErrUnavailable, errors.Join(append(silences, ctx.Err())...))
	}
	return replicas, errors.Join(differences...)
}

// beginTrusting begins a session that has a trusted checkpoint, and fetches the first one if necessary.
func (l *Ledger) beginTrusting(ctx context.Context) (*session, error) {
	s, err := l.begin(ctx)
	if err != nil || s.base != nil {
		return s, err
	}
	if _, err := l.SingleLedger().Checkpoint(ctx); err != nil {
		return nil, err
	}
	return l.begin(ctx)
}

func (l *Ledger) compare(ctx context.Context, node *routing.Replica, trustedSize uint64) Replica {
	checkpoint, err := l.checkpointOf(ctx, node)
	for errors.Is(err, routing.ErrOutdated) {
		checkpoint, err = l.checkpointOf(ctx, node)
	}
	replica := Replica{Endpoint: node.Address, Standing: Agrees, Checkpoint: checkpoint, Err: err}
	switch failed, _ := errors.AsType[*VerificationError](err); {
	case failed != nil && failed.Endpoint == node.Address:
		replica.Standing = Different
	case err != nil:
		replica.Standing = Silent
	case checkpoint.Size < trustedSize:
		replica.Standing = Behind
	}
	return replica
}

func (l *Ledger) checkpointOf(ctx context.Context, node *routing.Replica) (Checkpoint, error) {
	s, err := l.begin(ctx)
	if err != nil {
		return Checkpoint{}, err
	}
	s.replica = node
	limited, cancel := context.WithTimeout(ctx, replicaTimeout)
	defer cancel()
	latest, err := node.GetCheckpoint(limited, s.checkpointRequest(s.base))
	if err != nil && routing.NewFailure(node, err).IsBehind() {
		// Another node must then prove that this one's checkpoint is a prefix.
		s.base = nil
		latest, err = node.GetCheckpoint(limited, s.checkpointRequest(nil))
	}
	if err != nil {
		return Checkpoint{}, exported(routing.NewFailure(node, err))
	}
	if err := s.accept(ctx, latest.Checkpoint); err != nil {
		return Checkpoint{}, s.explain(ctx, err)
	}
	return newCheckpoint(s.checkpoint), nil
}

func (c *Client) crossCheck(ctx context.Context) {
	for routing.Sleep(ctx, c.options.crossCheck); ctx.Err() == nil; routing.Sleep(ctx, c.options.crossCheck) {
		for _, value := range c.ledgers.Range {
			ledger := value.(*Ledger)
			if ledger.certifier.Load() == nil {
				continue
			}
			if _, err := ledger.CompareReplicas(ctx); err != nil && ctx.Err() == nil {
				c.options.Logger.Error("quorate: the comparison of the replicas failed", "ledger", ledger.name, "error", err)
			}
		}
	}
}
