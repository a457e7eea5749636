package routing

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"

	"github.com/quorate/quorate/client/go/internal/keyring"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

const (
	// slowCall is how long an attempt runs before the other nodes are asked about its node, and the interval between such checks.
	slowCall = 500 * time.Millisecond
	// minRead is the least time that an attempt to read gets.
	minRead = time.Second
)

// Call is a request that is safe to send more than once.
type Call struct {
	Route Route
	Send  func(context.Context, pb.LedgerClient, grpc.CallOption) error
	// IsOutdated, if set, is asked while an attempt is slow. It can end the call with [ErrOutdated].
	IsOutdated func(context.Context) bool
	// MayHaveRun is set once an attempt has succeeded, or has ended without a statement that it had no effect.
	MayHaveRun bool
	// Credentials are those of the latest attempt. They are set before Send is called.
	Credentials *keyring.Credentials
}

// adopt switches to other credentials if that is safe, and reports whether it did. The cluster deduplicates per principal, so a
// write that may have been committed could be applied again under another identity.
func (c *Call) adopt(credentials *keyring.Credentials) bool {
	if credentials == c.Credentials || (c.Route == Leader && c.MayHaveRun && !credentials.HasSameIdentity(c.Credentials)) {
		return false
	}
	c.Credentials = credentials
	return true
}

// Do repeats a call until it succeeds or is refused, or until the context ends. It returns the replica that responded. A refusal is
// a [*Failure].
func (p *Pool) Do(ctx context.Context, call *Call) (*Replica, error) {
	var last *Failure
	var hopeless []*Replica
	// leader is the replica to which another one last referred this call, and advice is set while it is unavailable.
	var leader *Replica
	var advice string
	for attempts := 1; ctx.Err() == nil; attempts++ {
		call.adopt(p.config.Keyring.Current())
		replica, count := p.pick(call.Route)
		err := p.attempt(ctx, call, replica, count > 1)
		if p.IsClosed() {
			return nil, ErrClosed
		}
		failure, ok := errors.AsType[*Failure](err)
		if !ok {
			return replica, err
		}
		// The error that names the missing cosigners says more than the timeouts that follow it.
		if last == nil || (ctx.Err() == nil && last.Detail.Reason != "not_certified") {
			last = failure
		}
		if failure.blamesCredentials() {
			if p.config.Keyring.Reload(); call.adopt(p.config.Keyring.Latest()) {
				hopeless = nil
				continue
			}
		}
		if replica == leader && ctx.Err() == nil {
			advice = failure.leaderAdvice()
		}
		pause := backoffAfter(attempts-count, 250*time.Millisecond)
		switch reaction := failure.reaction(); {
		case reaction == giveUp || (call.Route == Leader && failure.IsBehind()):
			return nil, failure
		case errors.Is(ctx.Err(), context.Canceled):
			// That is not the replica's fault, so it keeps the other calls.
		case reaction == backOff && call.Route == Leader:
			pause = backoffAfter(attempts, time.Second)
		case reaction == followLeader:
			if detail := failure.Detail; detail.Leader == 0 || !p.followLeader(ctx, replica, detail.Leader, detail.LeaderAddress) {
				p.Avoid(call.Route, replica)
			} else {
				leader, _ = p.pick(call.Route)
			}
		case reaction == tryAnotherOnce:
			if !slices.Contains(hopeless, replica) {
				hopeless = append(hopeless, replica)
			}
			if len(hopeless) >= count {
				return nil, refusal(failure)
			}
			p.Avoid(call.Route, replica)
		default:
			if reaction == tryAnother && attempts%count == 0 {
				p.ask(ctx)
			}
			p.Avoid(call.Route, replica)
		}
		Sleep(ctx, pause)
	}
	return nil, fmt.Errorf("%w%s", unavailable(ctx.Err(), last), advice)
}

func refusal(failure *Failure) error {
	if isUntrustedCertificate(failure) {
		return fmt.Errorf("%w: %s; check that the CA certificate belongs to this cluster", ErrUnavailable, failure)
	}
	return failure
}

func (p *Pool) attempt(ctx context.Context, call *Call, replica *Replica, hasOthers bool) error {
	// A node can respond to surveys and still withhold a read, so it does not get all of the time.
	if deadline, ok := ctx.Deadline(); ok && hasOthers && call.Route == AnyNode {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, max(minRead, time.Until(deadline)/2))
		defer cancel()
	}
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	defer p.Watch(ctx, call, replica, slowCall, abort).Stop()

	var connection peer.Peer
	err := call.Send(ctx, pb.NewLedgerClient(channel{p, replica, call.Credentials}), grpc.Peer(&connection))
	if err == nil {
		call.MayHaveRun = true
		return nil
	}
	failure := NewFailure(replica, err)
	// A write can need a read for its proof. The node that serves it must not be able to report the write as refused.
	if call.Route != Leader && IsDecision(failure.Detail.Reason) {
		failure.Detail.Reason = ""
	}
	if wasSent := connection.Addr != nil; wasSent && !failure.Detail.NoEffect {
		call.MayHaveRun = true
	}
	switch cause := context.Cause(ctx); {
	case failure.Code != codes.Canceled:
	case errors.Is(cause, ErrOutdated):
		return cause
	case errors.Is(cause, errStranded):
		failure.Message = cause.Error()
	}
	return failure
}

// Watch begins after a delay to check whether a call should stop waiting for a replica, and then calls abort. The checks end with
// the context.
func (p *Pool) Watch(ctx context.Context, call *Call, replica *Replica, delay time.Duration, abort func(error)) *time.Timer {
	// The checks can outlast the attempt, after which the caller may change the call.
	route, isOutdated := call.Route, call.IsOutdated
	return time.AfterFunc(delay, func() {
		for ctx.Err() == nil {
			if p.isStranded(ctx, route, replica) {
				abort(errStranded)
			} else if isOutdated != nil && isOutdated(ctx) {
				abort(ErrOutdated)
			}
			Sleep(ctx, slowCall)
		}
	})
}

// backoffAfter doubles with each failure. It is random so that concurrent calls do not retry in step.
func backoffAfter(failures int, limit time.Duration) time.Duration {
	if failures <= 0 {
		return 0
	}
	pause := min(5*time.Millisecond<<min(failures, 10), limit)
	return pause/2 + rand.N(pause/2)
}

// Sleep waits for a duration, or until the context ends.
func Sleep(ctx context.Context, duration time.Duration) {
	select {
	case <-time.After(duration):
	case <-ctx.Done():
	}
}
