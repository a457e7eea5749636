package quorate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// acceptanceTimeout is how long the other nodes have to prove an acceptance, once one has proven that the restore was pending.
const acceptanceTimeout = time.Second

var restoreKeys = []string{formats.RestoreKey, formats.CosignersKey}

// AwaitsAcceptance reports whether the cluster was restored or recovered, and no administrator has accepted yet what it may have
// lost. It needs no role. If no node proves the result, the error is [ErrUnavailable].
//
// Only a pending restore can change, so the proof needs no age limit, and a client that has seen any other makes no further calls.
func (c *Client) AwaitsAcceptance(ctx context.Context) (bool, error) {
	if c.isRestoreSettled.Load() {
		return false, nil
	}
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	if c.renewer != nil {
		c.renewer.Wait(ctx)
	}
	for {
		policy, err := c.members.policy(ctx)
		if err == nil {
			err = c.members.loadConvictions(policy)
		}
		if err != nil {
			return false, err
		}
		isPending, unproven := c.surveyRestore(ctx, policy)
		if unproven == nil {
			return isPending, nil
		}
		if c.pool.IsClosed() {
			return false, ErrClosed
		}
		if changed, _ := c.members.hasChanged(ctx, policy, time.Now()); !changed {
			return false, fmt.Errorf("%w: no node proves whether the cluster was restored: %w", ErrUnavailable, unproven)
		}
	}
}

// surveyRestore asks all nodes. One proof decides.
func (c *Client) surveyRestore(ctx context.Context, policy *formats.Policy) (isPending bool, unproven error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		replica  *routing.Replica
		response *pb.GetManyResponse
		err      error
	}
	replicas := c.pool.All(ctx)
	results := make(chan result, len(replicas))
	for _, replica := range replicas {
		go func() {
			response, err := replica.GetMany(ctx, &pb.GetManyRequest{
				Ledger: formats.SystemLedger, Keys: [][]byte{[]byte(restoreKeys[0]), []byte(restoreKeys[1])},
				Options: &pb.ReadOptions{Prove: true, Consistency: &pb.ReadOptions_MaxStalenessMs{MaxStalenessMs: math.MaxUint64}},
			})
			results <- result{replica, response, err}
		}()
	}
	unproven = errors.New("no node responded")
	for range replicas {
		r := <-results
		if r.err != nil {
			unproven = exported(routing.NewFailure(r.replica, r.err))
			continue
		}
		switch awaits, err := c.verifyRestore(policy, r.response); {
		case err != nil:
			unproven = fmt.Errorf("%s: %w", r.replica.Address, err)
		case !awaits:
			c.isRestoreSettled.Store(true)
			return false, nil
		case !isPending:
			isPending = true
			defer time.AfterFunc(acceptanceTimeout, cancel).Stop()
		}
	}
	if isPending {
		return true, nil
	}
	return false, unproven
}

func (c *Client) verifyRestore(policy *formats.Policy, response *pb.GetManyResponse) (isPending bool, err error) {
	checkpoint, err := policy.CertifySystem(c.members.withoutConvicted(response.GetCheckpoint().GetNote()))
	if err != nil {
		return false, err
	}
	snapshot, err := verify.Latest(checkpoint, response.Checkpoint)
	if err != nil {
		return false, err
	}
	if len(response.Answers) != len(restoreKeys) {
		return false, fmt.Errorf("it has %d results for %d keys", len(response.Answers), len(restoreKeys))
	}
	var values [][]byte
	for i, answer := range response.Answers {
		reading, err := snapshot.Get(restoreKeys[i], answer.GetStateProof(), answer.GetItem())
		if err != nil {
			return false, err
		}
		values = append(values, newEntry(restoreKeys[i], reading).Value)
	}
	return formats.AwaitsAcceptance(c.cluster, values[0], values[1])
}
