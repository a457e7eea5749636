package quorate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/trust"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// session is one request with its response.
type session struct {
	*certifier
	ledger *Ledger
	// base was the newest trusted checkpoint when the request was sent. It is nil before the first one.
	base *formats.Note
	// replica has responded, and checkpoint is that of its response once it is accepted.
	replica    *routing.Replica
	checkpoint *formats.Checkpoint
	// isWrite is set if the response means that the cluster has acted, so that a failure of the trust store must not hide it.
	isWrite bool
}

type (
	response interface{ GetCheckpoint() *pb.CheckpointProof }
	// sender builds and sends a request. It is called for each attempt.
	sender[R response] func(context.Context, pb.LedgerClient, *session, grpc.CallOption) (R, error)
)

func (l *Ledger) begin(ctx context.Context) (*session, error) {
	c, err := l.prepare(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{certifier: c, ledger: l}
	if s.base, err = c.chain.Newest(); err != nil {
		return nil, s.chainError(ctx, err)
	}
	return s, nil
}

// exchange sends a request, and accepts the checkpoint of the response. The caller must verify the rest of the response under it. If
// the members change meanwhile, the request is sent again for the cosignatures of the new ones.
func exchange[R response](ctx context.Context, l *Ledger, call *routing.Call, send sender[R]) (s *session, result R, err error) {
	members := l.client.members
	for {
		if s, err = l.begin(ctx); err != nil {
			return nil, result, err
		}
		current := s
		s.isWrite = call.Route == routing.Leader
		call.Send = func(ctx context.Context, node pb.LedgerClient, opt grpc.CallOption) (err error) {
			result, err = send(ctx, node, current, opt)
			return err
		}
		// A cluster that has shrunk may wait in vain for as many cosignatures as the old policy requires.
		call.IsOutdated = func(ctx context.Context) bool {
			changed, _ := members.hasChanged(ctx, current.members, time.Now().Add(-time.Second))
			return changed
		}
		if s.replica, err = l.client.pool.Do(ctx, call); err == nil {
			err = s.accept(ctx, result.GetCheckpoint())
		}
		if err == nil {
			return s, result, nil
		}
		if err = s.explain(ctx, err); !errors.Is(err, routing.ErrOutdated) {
			return nil, result, err
		}
	}
}

// uncertifiedError is a checkpoint that does not satisfy the policy.
type uncertifiedError struct {
	error
	signed string
}

// accept verifies the cosignatures of a checkpoint and its consistency with the trusted history. Pass its error to explain.
func (s *session) accept(ctx context.Context, proof *pb.CheckpointProof) (err error) {
	if s.checkpoint, err = s.certifyWithoutConvicted(ctx, proof); err != nil {
		return &uncertifiedError{err, proof.GetNote()}
	}
	unstored, err := s.chain.Accept(ctx, s.checkpoint.Note, s.base, proof.Consistency)
	switch {
	case err != nil:
		return s.chainError(ctx, err)
	case unstored != nil && s.isWrite:
		s.ledger.client.options.Logger.Warn(
			"quorate: the write is done, but its checkpoint was not stored, so the next process will not detect a rollback of it",
			"ledger", s.ledger.name, "error", unstored)
	case unstored != nil:
		return unstored
	}
	return nil
}

// explain returns the error for the caller, or [routing.ErrOutdated] if a change of the members explains the failure.
func (s *session) explain(ctx context.Context, err error) error {
	members := s.ledger.client.members
	if uncertified, ok := errors.AsType[*uncertifiedError](err); ok {
		// Even a note without a quorum is evidence against those who signed it.
		if evidence := s.chain.Contradiction(uncertified.signed); evidence != nil {
			return s.reject(evidence)
		}
		if errors.Is(uncertified.error, formats.ErrNoQuorum) {
			// No node is accused while it is unknown who the members are.
			if changed, err := members.awaitChange(ctx, s.members); changed {
				return routing.ErrOutdated
			} else if err != nil {
				return err
			}
		}
		return s.reject(uncertified.error)
	}
	failure, ok := errors.AsType[*routing.Failure](err)
	switch {
	case ok && strings.HasSuffix(failure.Detail.Field, "min_cosigners"):
		if changed, err := members.awaitChange(ctx, s.members); changed {
			return routing.ErrOutdated
		} else if err != nil {
			return err
		}
	case ok && failure.IsBehind():
		return s.rejectShorterLog(ctx, failure)
	}
	return exported(err)
}

// rejectShorterLog reports that no node has the log up to a certified checkpoint, and looks for evidence of a rollback.
func (s *session) rejectShorterLog(ctx context.Context, failure *routing.Failure) error {
	s.replica = failure.Replica
	latest, _ := s.replica.GetCheckpoint(ctx, s.checkpointRequest(nil))
	if evidence := s.chain.Contradiction(latest.GetCheckpoint().GetNote()); evidence != nil {
		return s.reject(evidence)
	}
	return s.reject(fmt.Errorf("the log is shorter than a certified checkpoint: %s", failure.Message))
}

func (s *session) chainError(ctx context.Context, err error) error {
	if inconsistent, ok := errors.AsType[*trust.InconsistentError](err); ok {
		// A false proof is the fault of the node that sent it. Evidence is against the checkpoint itself.
		blamed := *s
		if inconsistent.Endpoint != "" && !errors.As(err, new(*formats.Evidence)) {
			blamed.replica = s.ledger.client.pool.At(inconsistent.Endpoint)
		}
		return blamed.reject(inconsistent.Err)
	}
	if err == ctx.Err() {
		return fmt.Errorf("%w: waiting for another call to prove or store a checkpoint: %w", ErrUnavailable, err)
	}
	return err
}

// reject reports that the response failed verification, submits and saves any evidence, and sends later reads to another node.
func (s *session) reject(cause error) *VerificationError {
	client, err := s.ledger.client, &VerificationError{Err: cause}
	if s.replica != nil {
		err.Endpoint = s.replica.Address
		client.pool.Avoid(routing.AnyNode, s.replica)
	}
	if evidence, ok := errors.AsType[*formats.Evidence](cause); ok {
		err.Evidence = evidence.JSON()
		client.members.report(err.Evidence)
		if dir := client.options.EvidenceDir; dir != "" {
			var problem error
			if err.EvidenceFile, problem = trust.SaveEvidence(dir, evidence); problem != nil {
				client.options.Logger.Error("quorate: cannot save evidence", "error", problem, "evidence", string(err.Evidence))
			}
		}
	}
	return err
}

func sizeOf(note *formats.Note) uint64 {
	if note == nil {
		return 0
	}
	return note.Size
}

func (s *session) readOptions(at *uint64) *pb.ReadOptions {
	return &pb.ReadOptions{
		At: at, Prove: true, TrustedSize: sizeOf(s.base),
		MinCosigners: s.demand.Cosigners, Witnesses: s.demand.Witnesses, MinWitnesses: s.demand.MinWitnesses,
	}
}

// checkpointRequest asks for the latest checkpoint, with the proof of its consistency with base.
func (s *session) checkpointRequest(base *formats.Note) *pb.GetCheckpointRequest {
	request := &pb.GetCheckpointRequest{
		Ledger: s.ledger.name, TrustedSize: sizeOf(base),
		MinCosigners: s.demand.Cosigners, Witnesses: s.demand.Witnesses, MinWitnesses: s.demand.MinWitnesses,
	}
	// External witnesses are asked only on demand.
	if len(request.Witnesses) > 0 {
		request.WaitMs = 2000
	}
	return request
}
