package quorate

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// The cluster recognises a repeated request until a time that the request states.
const (
	minDeduplication = time.Minute
	// maxDeduplication keeps within the cluster's default limit even if the clocks differ.
	maxDeduplication = 15*time.Minute - clockSkew
	clockSkew        = time.Minute
)

// Committed is a transaction that this client has sent, and that is proven to be in the log. Its values share memory with those that
// were passed in.
type Committed struct {
	Transaction
	// Repeated is true if the leader reports that an earlier attempt had already committed the transaction.
	Repeated bool

	proven     *formats.Transaction
	checkpoint *formats.Checkpoint
}

// Receipt returns a file that proves the transaction offline, to [VerifyReceipt] or `quorate verify`.
func (c *Committed) Receipt() ([]byte, error) { return c.proven.Receipt(c.checkpoint) }

// Put sets a key to a value. See [Ledger.Commit].
func (l *Ledger) Put(ctx context.Context, key string, value []byte, opts ...WriteOption) (*Committed, error) {
	return l.Commit(ctx, []Write{{Key: key, Value: value}}, opts...)
}

// Delete removes a key, and keeps its history. It fails with [ErrNotFound] if the key was never written or is already deleted.
func (l *Ledger) Delete(ctx context.Context, key string, opts ...WriteOption) (*Committed, error) {
	return l.Commit(ctx, []Write{{Key: key, Delete: true}}, opts...)
}

// Commit applies 1 to 4,096 writes of distinct keys atomically, and returns once they are certified. It follows the leader and
// retries until the deadline, but for at most 7 minutes, and the transaction is applied at most once. After an error, nothing was
// written unless the error matches [ErrOutcomeUnknown]. If the trust store fails after the transaction is proven, the call succeeds
// and logs a warning; later calls on the ledger then fail with [ErrTrustStore] until the checkpoint can be stored.
//
// The client signs the transaction with its API key, its login, or its Ed25519 or ECDSA P-256 certificate, so that no node can forge
// a write in its name.
func (l *Ledger) Commit(ctx context.Context, writes []Write, opts ...WriteOption) (*Committed, error) {
	ctx, cancel := l.client.withTimeout(ctx)
	defer cancel()
	// This leaves the caller time to repeat a request that the cluster still recognises.
	ctx, cancel = context.WithTimeout(ctx, maxDeduplication/2)
	defer cancel()
	request, err := l.newRequest(ctx, writes, opts)
	if err != nil {
		return nil, err
	}
	// This detects a policy for another cluster before anything is written.
	s, err := l.beginTrusting(ctx)
	if err != nil {
		return nil, err
	}
	// Otherwise a client could write for ever without protection against a rollback.
	if err := s.chain.CatchUp(ctx); err != nil {
		return nil, s.chainError(ctx, err)
	}
	call, signed := &routing.Call{Route: routing.Leader}, &signedRequest{Request: request}
	committed, err := l.commit(ctx, call, signed)
	if signed.mayHaveRacedUpgrade(err) {
		committed, err = l.commit(ctx, call, signed)
	}
	if err != nil && call.MayHaveRun && !isDecided(err) {
		return nil, fmt.Errorf("%w; %w", err, ErrOutcomeUnknown)
	}
	return committed, err
}

func isDecided(err error) bool {
	rejected, ok := errors.AsType[*RejectedError](err)
	return ok && routing.IsDecision(rejected.Reason)
}

func (l *Ledger) newRequest(ctx context.Context, writes []Write, opts []WriteOption) (*formats.Request, error) {
	var o writeOptions
	for _, apply := range opts {
		apply(&o)
	}
	window := maxDeduplication
	if o.idempotencyKey == nil {
		deadline, _ := ctx.Deadline()
		o.idempotencyKey, window = randomBytes(16), max(minDeduplication, 2*time.Until(deadline))
	}
	request := &formats.Request{
		Origin: l.origin(), IdempotencyKey: o.idempotencyKey, NotAfter: uint64(time.Now().Add(window).UnixMicro()),
		Writes: make([]formats.Write, len(writes)), Preconditions: o.preconditions,
	}
	for i := range writes {
		var err error
		if request.Writes[i], err = writes[i].operation(&o); err != nil {
			return nil, err
		}
	}
	return request, nil
}

func (l *Ledger) commit(ctx context.Context, call *routing.Call, request *signedRequest) (*Committed, error) {
	since := uint64(time.Now().Add(-clockSkew).UnixMicro())
	writes, preconditions := encodeWrites(request.Writes), encodePreconditions(request.Preconditions)
	// A login announces its key in the system ledger before it has a principal.
	principal := l.client.options.Principal
	if l.name == formats.SystemLedger {
		principal = ""
	}
	if principal != "" {
		preconditions = append(preconditions, &pb.Precondition{Key: []byte(principal), Condition: &pb.Precondition_ActAs{ActAs: true}})
	}
	s, got, err := exchange(ctx, l, call,
		func(ctx context.Context, node pb.LedgerClient, s *session, opt grpc.CallOption) (*pb.CommitResponse, error) {
			// The key can change only while no attempt can have been committed.
			if err := request.sign(call.Credentials); err != nil {
				return nil, err
			}
			return node.Commit(ctx, &pb.CommitRequest{
				Ledger: l.name, IdempotencyKey: request.IdempotencyKey, NotAfter: request.NotAfter, Writes: writes,
				Preconditions: preconditions, Wait: pb.Wait_WAIT_CERTIFIED, TrustedSize: sizeOf(s.base),
				Signature: request.bySigningKey, AuthorSignature: request.byOtherKey,
				MinCosigners: s.demand.Cosigners, Witnesses: s.demand.Witnesses, MinWitnesses: s.demand.MinWitnesses,
			}, opt)
		})
	if err != nil {
		return nil, err
	}
	request.Author = cmp.Or(principal, request.Author)
	tx, err := verify.Commit(s.checkpoint.Tree, request.Request, since, got)
	if errors.Is(err, verify.ErrOtherWrites) && got.Known {
		// An earlier call may have sent the same values with other salts, so the digests do not decide.
		// The request is committed, so a rotation that has followed it is no reason to fail.
		if s, tx, err = l.SingleLedger().transaction(ctx, tx.Index, true); err != nil {
			return nil, err
		}
		// A value that is merely withheld must not make the same request look like another one.
		earlier, err := s.complete(ctx, tx, true)
		if err != nil {
			return nil, err
		}
		if !slices.EqualFunc(tx.Operations, request.Writes, hasSameMark) || !slices.EqualFunc(earlier.Operations, request.Writes, isSameWrite) {
			message := fmt.Sprintf("the idempotency key belongs to transaction %d, which has other writes or erased values", tx.Index)
			return nil, &RejectedError{
				Endpoint: s.replica.Address, Code: codes.InvalidArgument, Reason: reasonKeyReused, Message: message, Index: tx.Index,
			}
		}
		return &Committed{Transaction: earlier, Repeated: true, proven: tx, checkpoint: s.checkpoint}, nil
	}
	committed := &Committed{Repeated: got.Known, proven: tx, checkpoint: s.checkpoint}
	if err == nil {
		committed.Transaction, err = newTransaction(tx, s.checkpoint)
	}
	if err != nil {
		return nil, s.reject(err)
	}
	return committed, nil
}

// hasSameMark compares the marks of two puts and whether they are amendments, unless the logged one is missing its value.
func hasSameMark(logged, sent formats.Write) bool {
	return logged.Contents == nil ||
		(sent.Contents != nil && isAmendment(logged.Contents) == isAmendment(sent.Contents) && markOf(logged.Contents) == markOf(sent.Contents))
}

func isSameWrite(logged Operation, sent formats.Write) bool {
	if logged.Kind != kinds[sent.Kind] || logged.Key != sent.Key || !logged.ExpiresAt.Equal(fromMicros(sent.ExpiresAt)) {
		return false
	}
	if sent.Kind == formats.Delete {
		return true
	}
	contentType, attributes := decodeAttributes(sent.Contents.Attributes)
	return logged.HasValue && bytes.Equal(logged.Value, sent.Contents.Value) && logged.ContentType == contentType &&
		slices.Equal(logged.Attributes, attributes)
}
