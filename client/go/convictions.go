package quorate

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/trust"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

const (
	// convictionTimeout limits the submission of evidence, and the wait for a cosignature that replaces a convicted node's.
	convictionTimeout = 3 * time.Second
	cosignaturePause  = 50 * time.Millisecond
)

// loadConvictions reads the stored convictions of a policy's replicas.
func (t *memberTracker) loadConvictions(policy *formats.Policy) error {
	for _, key := range policy.Replicas() {
		evidence, err := t.store.Load(key.Name(), trust.Conviction)
		if err != nil {
			return err
		}
		if evidence != nil {
			t.convicted.Store(key, evidence)
		}
	}
	return nil
}

// convict verifies evidence, and returns the keys that it convicts.
func (t *memberTracker) convict(ctx context.Context, evidence []byte) []formats.Key {
	guilty := t.current.Load().Convicts(evidence)
	for _, key := range guilty {
		if _, isKnown := t.convicted.LoadOrStore(key, evidence); !isKnown {
			// If this fails, the next process learns of the conviction from the replicas.
			_ = t.store.Update(ctx, key.Name(), trust.Conviction, func([]byte) ([]byte, error) { return evidence, nil })
		}
	}
	return guilty
}

// convictListed verifies the evidence that a replica has listed, and returns the evidence that the replica lacks.
func (t *memberTracker) convictListed(ctx context.Context, listed []string) (lacking [][]byte) {
	replicas := t.current.Load().Policy.Replicas()
	var confirmed []formats.Key
	for _, evidence := range listed[:min(len(listed), len(replicas))] {
		confirmed = append(confirmed, t.convict(ctx, []byte(evidence))...)
	}
	for _, key := range replicas {
		if evidence, ok := t.convicted.Load(key); ok && !slices.Contains(confirmed, key) {
			lacking = append(lacking, evidence.([]byte))
		}
	}
	return lacking
}

// report submits evidence that this client has found. It waits for the replicas, because the process may exit on the error.
func (t *memberTracker) report(evidence []byte) {
	ctx, cancel := context.WithTimeout(context.Background(), convictionTimeout)
	defer cancel()
	isNew := func(key formats.Key) bool {
		_, isKnown := t.convicted.Load(key)
		return !isKnown
	}
	if slices.ContainsFunc(t.current.Load().Convicts(evidence), isNew) {
		t.convict(ctx, evidence)
		t.onAll(ctx, func(ctx context.Context, replica *routing.Replica) { submit(ctx, replica, evidence) })
	}
}

// exchangeEvidence regularly compares convictions with all replicas. The one that the client usually asks may be the culprit.
func (t *memberTracker) exchangeEvidence(ctx context.Context) {
	var previous *memberCheck
	for routing.Sleep(ctx, membersInterval); ctx.Err() == nil; routing.Sleep(ctx, membersInterval) {
		// An idle client makes no calls.
		if t.last.Load() == previous {
			continue
		}
		previous = t.last.Load()
		t.onAll(ctx, func(ctx context.Context, replica *routing.Replica) {
			page, _ := replica.ListEpochs(ctx, &pb.ListEpochsRequest{FromEpoch: t.current.Load().Epoch + 1})
			for _, evidence := range t.convictListed(ctx, page.GetEvidence()) {
				submit(ctx, replica, evidence)
			}
		})
	}
}

// submit ignores failures, because the replicas forward evidence to each other, and exchangeEvidence tries again.
func submit(ctx context.Context, replica *routing.Replica, evidence []byte) {
	_, _ = replica.SubmitEvidence(ctx, &pb.SubmitEvidenceRequest{Evidence: string(evidence)})
}

func (t *memberTracker) onAll(ctx context.Context, call func(context.Context, *routing.Replica)) {
	ctx, cancel := context.WithTimeout(ctx, convictionTimeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, replica := range t.pool.All(ctx) {
		calls.Go(func() { call(ctx, replica) })
	}
	calls.Wait()
}

func (t *memberTracker) withoutConvicted(signed string) string {
	for key := range t.convicted.Range {
		signed = formats.WithoutSigner(signed, key.(formats.Key))
	}
	return signed
}

// certifyWithoutConvicted checks a note against the policy, without counting convicted nodes. A replica responds with the first
// signatures that suffice, so if one of those is a convicted node's, all replicas are asked for the others.
func (s *session) certifyWithoutConvicted(ctx context.Context, proof *pb.CheckpointProof) (*formats.Checkpoint, error) {
	members := s.ledger.client.members
	signed := proof.GetNote()
	checkpoint, err := s.certify(members.withoutConvicted(signed))
	if !errors.Is(err, formats.ErrNoQuorum) {
		return checkpoint, err
	}
	wanted, invalid := s.certify(signed)
	if invalid != nil {
		return nil, err
	}
	// A fork remains a fork after one of its signers is convicted, because this client may be on the wrong side of it.
	if s.base != nil {
		if err := formats.CheckConsistency(s.base, wanted.Note, proof.Consistency); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first sync.Once
	members.onAll(ctx, func(ctx context.Context, replica *routing.Replica) {
		request := s.checkpointRequest(nil)
		request.Size = wanted.Size
		for ; ctx.Err() == nil; routing.Sleep(ctx, cosignaturePause) {
			response, _ := replica.GetCheckpoint(ctx, request)
			found, invalid := s.certify(members.withoutConvicted(response.GetCheckpoint().GetNote()))
			if invalid == nil && found.Tree == wanted.Tree {
				first.Do(func() { checkpoint, err = found, nil })
				cancel()
			}
		}
	})
	return checkpoint, err
}
