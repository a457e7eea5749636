package quorate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/trust"
	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

const (
	membersInterval = time.Minute
	// membersRetry replaces membersInterval after a check that no node responded to.
	membersRetry   = 10 * time.Second
	membersTimeout = 3 * time.Second
	// exemptField is the number of the field that stores memberTracker.exemptUntil after the proofs.
	exemptField = 100
)

// memberTracker follows the changes of the cosigner set, each of which both the old and the new members must have signed.
type memberTracker struct {
	pool   *routing.Pool
	store  trust.Store
	origin string

	current atomic.Pointer[formats.Membership]
	last    atomic.Pointer[memberCheck]
	// convicted maps the formats.Key of each convicted node to the evidence against it.
	convicted sync.Map

	checking lock
	// proofs lead from the original policy to the current membership. They are guarded by checking.
	proofs []*pb.EpochProof
	// exemptUntil is the last epoch that an earlier release followed, when weaker sets needed no approval. Later stored proofs are not
	// exempt, because a client with a weaker policy may have stored them.
	exemptUntil uint64
}

type memberCheck struct {
	began time.Time
	// unanswered is why no node responded, or nil.
	unanswered error
}

// newMemberTracker verifies the stored proofs again, so the store is not trusted with who the members are.
func newMemberTracker(policy *formats.Policy, pool *routing.Pool, store trust.Store) (*memberTracker, error) {
	t := &memberTracker{pool: pool, store: store, origin: policy.Cluster + "/" + formats.SystemLedger, checking: newLock()}
	membership := formats.NewMembership(policy)
	t.current.Store(membership)
	if !membership.CanChange() {
		t.checking = nil
		return t, nil
	}
	file, err := store.Load(t.origin, trust.Epochs)
	if err != nil {
		return nil, err
	}
	var stored pb.ListEpochsResponse
	if err = proto.Unmarshal(file, &stored); err == nil {
		t.exemptUntil = storedExemption(&stored)
		membership, t.proofs, err = follow(membership, stored.Epochs, t.exemptUntil)
	}
	// A weaker set is reported when the cluster is asked for that change.
	if err != nil && !errors.Is(err, formats.ErrWeakerSet) {
		return nil, store.Damaged(t.origin, trust.Epochs, err)
	}
	if t.exemptUntil == math.MaxUint64 {
		t.exemptUntil = membership.Epoch
	}
	t.use(membership)
	return t, nil
}

// storedExemption returns the last exempt epoch, or math.MaxUint64 if an earlier release stored all the proofs.
func storedExemption(stored *pb.ListEpochsResponse) uint64 {
	unknown := stored.ProtoReflect().GetUnknown()
	if len(unknown) == 0 {
		return math.MaxUint64
	}
	number, kind, size := protowire.ConsumeTag(unknown)
	if number != exemptField || kind != protowire.VarintType {
		return 0
	}
	epoch, _ := protowire.ConsumeVarint(unknown[size:])
	return epoch
}

// follow verifies changes, and returns those from the policy's own epoch on. With an error, it returns what came before it.
func follow(m *formats.Membership, proofs []*pb.EpochProof, exemptUntil uint64) (_ *formats.Membership, followed []*pb.EpochProof, err error) {
	for _, proof := range proofs {
		next, err := verify.Epoch(m, proof, m.Epoch < exemptUntil)
		if _, listsSystem := m.Policy.Log(formats.SystemLedger); err != nil && !listsSystem {
			// Such a client stays with the last proven set, and works for as long as enough of its members sign.
			continue
		}
		if err != nil {
			return m, followed, err
		}
		m = next
		if m.Epoch != 0 {
			// No signature covers this field, and a false one would make the stored proofs look newer than all later ones.
			proof.Epoch = m.Epoch
			followed = append(followed, proof)
		}
	}
	return m, followed, nil
}

func (t *memberTracker) use(membership *formats.Membership) {
	t.current.Store(membership)
	t.pool.SetMembers(membership.Members, membership.Former)
}

// policy returns the policy for the current members, after asking for changes if that is due.
func (t *memberTracker) policy(ctx context.Context) (*formats.Policy, error) {
	interval := membersInterval
	if last := t.last.Load(); last != nil && last.unanswered != nil {
		interval = membersRetry
	}
	// If no node responds, the call that follows reports it.
	_, err := t.checkSince(ctx, time.Now().Add(-interval))
	return t.current.Load().Policy, err
}

// hasChanged reports whether a policy has been replaced, by a check that began at the given time or later.
func (t *memberTracker) hasChanged(ctx context.Context, policy *formats.Policy, since time.Time) (bool, error) {
	check, err := t.checkSince(ctx, since)
	if t.current.Load().Policy != policy {
		return true, nil
	}
	return false, errors.Join(err, check.unanswered)
}

// awaitChange asks several times, because the proof of a change is available a moment after the first checkpoints that only the new
// members have signed.
func (t *memberTracker) awaitChange(ctx context.Context, policy *formats.Policy) (changed bool, err error) {
	for _, pause := range []time.Duration{0, 100 * time.Millisecond, 300 * time.Millisecond, 600 * time.Millisecond} {
		routing.Sleep(ctx, pause)
		if changed, err = t.hasChanged(ctx, policy, time.Now()); changed || err != nil || t.checking == nil {
			break
		}
	}
	return changed, err
}

// checkSince asks the cluster for changes, unless another call has done so since the given time.
func (t *memberTracker) checkSince(ctx context.Context, since time.Time) (memberCheck, error) {
	if t.checking == nil {
		return memberCheck{}, nil
	}
	if last := t.last.Load(); last != nil && last.began.After(since) {
		return *last, nil
	}
	if err := t.checking.acquire(ctx); err != nil {
		return memberCheck{}, err
	}
	defer t.checking.release()
	if last := t.last.Load(); last != nil && last.began.After(since) {
		return *last, nil
	}
	check := memberCheck{began: time.Now()}
	err := t.fetch(ctx)
	if errors.Is(err, ErrUnverified) || errors.Is(err, ErrTrustStore) || (err != nil && ctx.Err() != nil) {
		return memberCheck{}, err
	}
	if errors.Is(err, ErrUnavailable) {
		check.unanswered = err
	}
	t.last.Store(&check)
	return check, nil
}

func (t *memberTracker) fetch(ctx context.Context) error {
	// The limit is for all pages together, because a node can invent any number of epochs before the policy's own.
	limited, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	for from := t.current.Load().Epoch + 1; ; {
		var page *pb.ListEpochsResponse
		replica, err := t.pool.Do(limited, &routing.Call{
			Send: func(ctx context.Context, node pb.LedgerClient, opt grpc.CallOption) (err error) {
				page, err = node.ListEpochs(ctx, &pb.ListEpochsRequest{FromEpoch: from}, opt)
				return err
			},
		})
		if err != nil || len(page.Epochs) == 0 {
			t.convictListed(limited, page.GetEvidence())
			return exported(err)
		}
		last := page.Epochs[len(page.Epochs)-1].GetEpoch()
		membership, followed, err := follow(t.current.Load(), page.Epochs, 0)
		if errors.Is(err, formats.ErrWeakerSet) {
			return &VerificationError{Endpoint: replica.Address, Err: err}
		}
		if err == nil && last < from {
			err = fmt.Errorf("it ends before the requested epoch %d", from)
		}
		if errors.Is(err, formats.ErrNoQuorum) {
			err = fmt.Errorf("%w; a policy that requires a witness or more than a majority may need to be exported again", err)
		}
		if err != nil {
			t.pool.Avoid(routing.AnyNode, replica)
			return &VerificationError{Endpoint: replica.Address, Err: fmt.Errorf("the change of the members is not proven: %w", err)}
		}
		if len(followed) > 0 {
			if err := t.save(ctx, append(t.proofs, followed...)); err != nil {
				return err
			}
			t.use(membership)
		}
		from = last + 1
	}
}

// save stores the proofs, unless another process has stored later ones.
func (t *memberTracker) save(ctx context.Context, proofs []*pb.EpochProof) error {
	err := t.store.Update(ctx, t.origin, trust.Epochs, func(old []byte) ([]byte, error) {
		var stored pb.ListEpochsResponse
		if proto.Unmarshal(old, &stored) == nil && len(stored.Epochs) > 0 &&
			stored.Epochs[len(stored.Epochs)-1].GetEpoch() >= proofs[len(proofs)-1].GetEpoch() {
			return nil, nil
		}
		file, err := proto.Marshal(&pb.ListEpochsResponse{Epochs: proofs})
		return protowire.AppendVarint(protowire.AppendTag(file, exemptField, protowire.VarintType), t.exemptUntil), err
	})
	if err == nil {
		t.proofs = proofs
	}
	return err
}
