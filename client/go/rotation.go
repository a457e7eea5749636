package quorate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

const (
	// rotationReuse is how long a read can miss a rotation. A check for every read would double the load on the nodes.
	rotationReuse = time.Second
	// suspectAge is the age from which a proof may be a replay from before the rotation.
	suspectAge = time.Minute
	// denialKept is how long an anonymous client that was denied the system ledger does not ask for it again.
	denialKept = time.Minute
	// claimTimeout is how long to wait for each further node while there is no majority.
	claimTimeout = time.Second
)

// freshness is what a call requires of the check for a rotation. It is never more than the call requires of its own ledger.
type freshness int

const (
	// anyState needs no quorum.
	anyState freshness = iota
	currentState
	stateForVerdict
)

// rotationChecks are the checks that a ledger was not rotated, which its reads share.
type rotationChecks struct {
	mu       sync.Mutex
	latest   [stateForVerdict + 1]*rotationCheck
	isProven bool
	deniedAt time.Time
}

type rotationCheck struct {
	started time.Time
	done    chan struct{}
	err     error
}

// checkedExchange is [exchange] for a read. The check for a rotation runs beside it, so it adds no round trip.
func checkedExchange[R response](ctx context.Context, l *Ledger, need freshness, send sender[R]) (*session, R, error) {
	wait := l.checkRotation(need)
	s, got, err := exchange(ctx, l, new(routing.Call), send)
	if errors.Is(err, ErrUnverified) {
		return nil, got, err
	}
	// What the first ledger of a trail lacks, a later one may have.
	if failed := wait(ctx); failed != nil && (err == nil || errors.Is(failed, ErrRotated)) {
		return nil, got, failed
	}
	return s, got, err
}

// checkRotation starts or joins a check, and returns the function that waits for its result.
func (l *Ledger) checkRotation(need freshness) func(context.Context) error {
	if l.isSingle {
		return func(context.Context) error { return nil }
	}
	checks := &l.rotation
	checks.mu.Lock()
	defer checks.mu.Unlock()
	if checks.isProven {
		return func(context.Context) error { return l.rotatedError() }
	}
	if check := checks.latest[need]; check != nil && time.Since(check.started) < rotationReuse && check.err == nil {
		return check.wait
	}
	check := &rotationCheck{started: time.Now(), done: make(chan struct{})}
	checks.latest[need] = check
	// It does not use the caller's context, because other reads may wait for it.
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), l.client.options.Timeout)
		defer cancel()
		err := l.requireUnrotated(ctx, need)
		checks.mu.Lock()
		defer checks.mu.Unlock()
		check.err = err
		close(check.done)
	}()
	return func(ctx context.Context) error {
		err := check.wait(ctx)
		// The caller's deadline can be later than the client's timeout.
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			err = l.requireUnrotated(ctx, need)
		}
		return err
	}
}

func (c *rotationCheck) wait(ctx context.Context) error {
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return fmt.Errorf("%w: no node showed in time whether the ledger was rotated: %w", ErrUnavailable, ctx.Err())
	}
}

func (l *Ledger) rotatedError() error {
	return fmt.Errorf("%w: %s has several ledgers, and this call reads only one; name a later ledger, or use SingleLedger", ErrRotated, l.name)
}

func (l *Ledger) requireUnrotated(ctx context.Context, need freshness) error {
	policy, err := l.client.members.policy(ctx)
	if err != nil {
		return err
	}
	var denial error
	_, listsSystem := policy.Log(formats.SystemLedger)
	hasOnlyWitnesses := len(policy.Replicas()) == 0 && len(policy.Demand().Witnesses) > 0
	// A proof of any age would show no more than the claims of a majority.
	if need != anyState && listsSystem && !hasOnlyWitnesses && !l.wasDenied() {
		isRotated, err := l.proveRotation(ctx, readOptions{forVerdict: need == stateForVerdict})
		if isRotated {
			l.rotation.mu.Lock()
			defer l.rotation.mu.Unlock()
			l.rotation.isProven = true
			return l.rotatedError()
		}
		if !l.noteDenial(err) {
			return err
		}
		denial = err
	}
	return l.pollRotation(ctx, len(policy.Replicas()), denial)
}

func (l *Ledger) proveRotation(ctx context.Context, o readOptions) (bool, error) {
	system, key := l.client.auxiliary, formats.FreezeKey(l.name)
	s, _, reading, err := system.get(ctx, key, o)
	// An age limit would stop clients whose clock is wrong, whereas asking the other nodes only costs time.
	if err == nil && s.demand.Cosigners > 0 && s.checkAge(suspectAge) != nil {
		if err = system.CatchUp(ctx); err == nil {
			s, _, reading, err = system.get(ctx, key, o)
		}
	}
	if err != nil || newEntry(key, reading).State == NeverWritten {
		return false, err
	}
	return l.hasRotationRecord(ctx, system, AsOf(s.checkpoint.Size-1))
}

// hasRotationRecord reads the whole history of the ledger's freezes, because a later thaw does not undo a rotation.
func (l *Ledger) hasRotationRecord(ctx context.Context, system *Ledger, opts ...ReadOption) (bool, error) {
	for entry, err := range system.History(ctx, formats.FreezeKey(l.name), opts...) {
		if err != nil {
			return false, err
		}
		if isRotation, err := formats.IsRotationRecord(l.name, entry.Value); isRotation || err != nil {
			return isRotation, err
		}
	}
	return false, nil
}

// pollRotation asks all nodes. A majority decides, so one node can neither hide a rotation nor feign one.
func (l *Ledger) pollRotation(ctx context.Context, members int, denial error) error {
	replicas := l.client.pool.Known()
	half := max(members, len(replicas)) / 2
	claims := make(chan *bool, len(replicas))
	for _, replica := range replicas {
		// These calls outlive this function, because a node closes the connection of an anonymous client that abandons calls.
		go func() {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), l.client.options.Timeout)
			defer cancel()
			claim, err := l.claim(func(send call) error {
				if err := send(ctx, replica, grpc.EmptyCallOption{}); err != nil {
					return routing.NewFailure(replica, err)
				}
				return nil
			})
			if err != nil {
				claims <- nil
			} else {
				claims <- &claim
			}
		}()
	}
	votes := map[bool]int{}
	for pending := len(replicas); pending > 0 && max(votes[true], votes[false]) <= half; pending-- {
		select {
		case claim := <-claims:
			if claim != nil {
				votes[*claim]++
			}
		case <-time.After(claimTimeout):
			pending = 0
		}
	}
	switch {
	case votes[false] > half:
		return nil
	case votes[true] > len(replicas)/2:
		return l.rotatedError()
	case votes[true] > 0:
		return fmt.Errorf("%w: a node reports that %s was rotated, but no majority confirms or denies it", ErrUnavailable, l.name)
	case votes[false] == 0:
		// An ordinary call also waits for a node to return.
		isRotated, err := l.claim(func(send call) error {
			_, err := l.client.pool.Do(ctx, &routing.Call{Send: send})
			return err
		})
		if isRotated {
			return l.rotatedError()
		} else if err != nil {
			return err
		}
	}
	if l.client.pool.IsAnonymous() {
		return nil
	}
	// Every principal with a role may read the system ledger, so only a majority outweighs a denial that may be feigned.
	return denial
}

type call = func(context.Context, pb.LedgerClient, grpc.CallOption) error

// claim returns what one node says. The list of ledgers needs no access to the system ledger, but it can be long, so it comes second.
func (l *Ledger) claim(do func(call) error) (isRotated bool, err error) {
	if !l.wasDenied() {
		var got *pb.GetResponse
		err := exported(do(func(ctx context.Context, node pb.LedgerClient, opt grpc.CallOption) (err error) {
			got, err = node.Get(ctx, &pb.GetRequest{
				Ledger: formats.SystemLedger, Key: []byte(formats.FreezeKey(l.name)),
				Options: &pb.ReadOptions{Consistency: &pb.ReadOptions_MaxStalenessMs{MaxStalenessMs: math.MaxUint64}},
			}, opt)
			return err
		}))
		if err == nil {
			return formats.IsRotationRecord(l.name, got.GetItem().GetContent().GetValue())
		} else if !l.noteDenial(err) {
			return false, err
		}
	}
	var listed *pb.ListLedgersResponse
	err = do(func(ctx context.Context, node pb.LedgerClient, opt grpc.CallOption) (err error) {
		listed, err = node.ListLedgers(ctx, &pb.ListLedgersRequest{}, opt)
		return err
	})
	for _, info := range listed.GetLedgers() {
		if info.Name == l.name {
			isRotated = info.GetFreeze().GetFrozen() && formats.IsRotation(l.name, info.GetFreeze().GetReason())
		}
	}
	return isRotated, exported(err)
}

// noteDenial reports whether err is a denial.
func (l *Ledger) noteDenial(err error) bool {
	if !errors.Is(err, ErrDenied) {
		return false
	}
	l.rotation.mu.Lock()
	defer l.rotation.mu.Unlock()
	l.rotation.deniedAt = time.Now()
	return true
}

// wasDenied reports whether a request to the system ledger would only add another denial to the audit trail.
func (l *Ledger) wasDenied() bool {
	l.rotation.mu.Lock()
	defer l.rotation.mu.Unlock()
	return l.client.pool.IsAnonymous() && time.Since(l.rotation.deniedAt) < denialKept
}
