package quorate

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// An idle node sends a message every 5 seconds, and renews cosignatures that are 10 seconds old.
const (
	// quietStream is how long a stream may be silent before the other nodes are asked about its node.
	quietStream = 6 * time.Second
	// staleStream is how long a node may send neither entries nor newer cosignatures before the client leaves it.
	staleStream = 30 * time.Second
	// staleCluster is the same for all nodes together, and ends the subscription.
	staleCluster = time.Minute
)

// Subscribe delivers the transactions from a log index on: first the existing ones, and then each new one once it is certified. Each
// comes exactly once and in order, also across a failover. To resume, subscribe from the last index plus one.
//
// The iterator ends only with an error: the context's, [ErrUnavailable] after a minute without any sign of a quorum, or another one
// that retrying cannot resolve. After a rotation, that is [ErrRotated], which follows the last transaction of the first ledger.
func (l *Ledger) Subscribe(ctx context.Context, from uint64, opts ...ReadOption) iter.Seq2[Transaction, error] {
	return func(yield func(Transaction, error) bool) {
		s := subscription{ledger: l, options: newReadOptions(opts), feed: verify.NewFeed(from), yield: yield, progressed: time.Now()}
		for {
			err := s.follow(ctx)
			switch {
			case errors.Is(err, errStopped):
				return
			case ctx.Err() != nil:
				err = ctx.Err()
			case errors.Is(err, routing.ErrOutdated):
				continue
			case errors.Is(err, ErrUnavailable) && time.Since(s.progressed) < staleCluster:
				routing.Sleep(ctx, 100*time.Millisecond)
				continue
			}
			yield(Transaction{}, err)
			return
		}
	}
}

var (
	errStopped = errors.New("the caller has stopped iterating")
	errStale   = errors.New("it has sent no recent checkpoint")
)

type subscription struct {
	ledger  *Ledger
	options readOptions
	feed    *verify.Feed
	yield   func(Transaction, error) bool
	// pending has transactions that are verified but not delivered, because proving an erasure can fail and be retried.
	pending []*formats.Transaction
	// signed is the latest quorum time so far, and progressed is when that or the position last advanced.
	signed     uint64
	progressed time.Time
	// hasBegun is set by the first message. From then on, the rest of the ledger is delivered even after a rotation.
	hasBegun bool
}

// follow reads the stream of one node until it fails.
func (s *subscription) follow(ctx context.Context) error {
	streamCtx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	var stream pb.Ledger_SubscribeClient
	closeStream := func() {}
	openCtx, cancel := context.WithTimeout(ctx, s.ledger.client.options.Timeout)
	ledger := s.ledger
	if s.hasBegun {
		ledger = ledger.SingleLedger()
	}
	session, message, err := checkedExchange(openCtx, ledger, anyState,
		func(attempt context.Context, node pb.LedgerClient, session *session, _ grpc.CallOption) (first *pb.SubscribeResponse, err error) {
			// An earlier attempt may have opened a stream for the cosignatures of former members.
			closeStream()
			lifetime, cancel := context.WithCancel(streamCtx)
			closeStream = cancel
			// The stream outlives the attempt once its first message has arrived.
			defer context.AfterFunc(attempt, cancel)()
			stream, first, err = s.open(lifetime, node, session)
			return first, err
		})
	cancel()
	for opened := time.Now(); err == nil; {
		if s.hasBegun && len(message.Entries) == 0 && s.feed.Next() >= session.checkpoint.Size {
			if err = s.checkRotation(ctx); err != nil {
				break
			}
		}
		s.hasBegun = true
		if err = s.deliver(ctx, session, message); err != nil {
			break
		}
		if s.progressed.After(opened) {
			opened = s.progressed
		}
		if message, err = s.receive(streamCtx, abort, session, stream, time.Until(opened.Add(staleStream))); err == nil {
			err = s.advance(ctx, session, message.Checkpoint)
		} else if ctx.Err() == nil {
			s.ledger.client.pool.Avoid(routing.AnyNode, session.replica)
		}
	}
	return err
}

// checkRotation precedes each heartbeat, because a rotated ledger would look idle for ever.
func (s *subscription) checkRotation(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.ledger.client.options.Timeout)
	defer cancel()
	rotated := s.ledger.checkRotation(currentState)(ctx)
	if !errors.Is(rotated, ErrRotated) {
		return rotated
	}
	// The node may be behind, and the caller takes this error for the end of the ledger. The role auditor cannot read keys.
	ledger := s.ledger.SingleLedger()
	_, err := ledger.Get(ctx, "size")
	if errors.Is(err, ErrDenied) {
		err = ledger.CatchUp(ctx)
	}
	if err != nil {
		return err
	}
	if last, err := ledger.begin(ctx); err != nil || sizeOf(last.base) > s.feed.Next() {
		return err
	}
	return rotated
}

// open starts a stream, and waits for its first message.
func (s *subscription) open(
	ctx context.Context, node pb.LedgerClient, session *session,
) (stream pb.Ledger_SubscribeClient, first *pb.SubscribeResponse, err error) {
	stream, err = node.Subscribe(ctx, &pb.SubscribeRequest{
		Ledger: s.ledger.name, From: s.feed.Next(), Contents: !s.options.withoutValues, Meta: true, Prefix: []byte(s.options.prefix),
		TrustedSize:  sizeOf(session.base),
		MinCosigners: session.demand.Cosigners, Witnesses: session.demand.Witnesses, MinWitnesses: session.demand.MinWitnesses,
	})
	if err == nil {
		first, err = stream.Recv()
	}
	return stream, first, err
}

func (s *subscription) receive(
	ctx context.Context, abort func(error), session *session, stream pb.Ledger_SubscribeClient, limit time.Duration,
) (*pb.SubscribeResponse, error) {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer s.ledger.client.pool.Watch(waiting, new(routing.Call), session.replica, quietStream, abort).Stop()
	defer time.AfterFunc(limit, func() { abort(errStale) }).Stop()
	message, err := stream.Recv()
	if err == nil {
		return message, nil
	}
	failure := routing.NewFailure(session.replica, err)
	if cause := context.Cause(ctx); cause != nil {
		failure.Message = cause.Error()
	}
	// Whatever the cause, opening the next stream shows whether it is permanent.
	return nil, fmt.Errorf("%w: %s", ErrUnavailable, failure)
}

// advance accepts the checkpoint of a later message. A message without one is proven under the previous checkpoint.
func (s *subscription) advance(ctx context.Context, session *session, proof *pb.CheckpointProof) error {
	if proof == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.ledger.client.options.Timeout)
	defer cancel()
	// A stream can last for months, during which the members whose signatures it requested may be replaced.
	if current, err := s.ledger.prepare(ctx); err != nil {
		return err
	} else if current != session.certifier {
		return routing.ErrOutdated
	}
	session.base = session.checkpoint.Note
	if err := session.accept(ctx, proof); err != nil {
		return session.explain(ctx, err)
	}
	return nil
}

func (s *subscription) deliver(ctx context.Context, session *session, message *pb.SubscribeResponse) error {
	transactions, err := s.feed.Add(session.checkpoint.Tree, message)
	if err != nil {
		return session.reject(err)
	}
	matches := func(write formats.Write) bool { return strings.HasPrefix(write.Key, s.options.prefix) }
	for s.pending = append(s.pending, transactions...); len(s.pending) > 0; s.pending = s.pending[1:] {
		if !slices.ContainsFunc(s.pending[0].Operations, matches) {
			continue
		}
		tx, err := session.complete(ctx, s.pending[0], !s.options.withoutValues)
		if err != nil {
			return err
		}
		if !s.yield(tx, nil) {
			return errStopped
		}
	}
	// This comes last, so that the time that the caller takes does not count against the node. A fresh checkpoint is no progress
	// while the node withholds its leaves.
	signed, isAtEnd := session.checkpoint.QuorumTime, s.feed.Next() == session.checkpoint.Size
	if len(message.Entries) > 0 || (isAtEnd && (signed > s.signed || signed == 0)) {
		s.signed, s.progressed = max(signed, s.signed), time.Now()
	}
	return nil
}
