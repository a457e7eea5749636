package quorate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// Transaction is a transaction that is proven to be in the log.
type Transaction struct {
	// Index is the position in the log. Indexes have gaps, because each block ends with a leaf that is not a transaction.
	Index uint64
	Time  time.Time
	// Author is the principal that sent the request. It is the leader's claim unless the request was signed, and is empty if the
	// metadata was not sent.
	Author string
	// SignedBy is the ID of the key whose signature was verified. It is empty if there is none. A signing key also signs Author; for
	// other keys, the replicas have checked that the key is the author's.
	SignedBy string
	// DeclaredUnsigned is true if an administrator had exempted the author's credential from signing.
	DeclaredUnsigned bool
	Operations       []Operation
	// Checkpoint is what the transaction was proven under.
	Checkpoint Checkpoint
}

// Kind is the kind of an operation.
type Kind string

// The kinds of operation.
const (
	KindPut    Kind = "put"
	KindDelete Kind = "delete"
	KindErase  Kind = "erase"
)

var kinds = map[byte]Kind{formats.Put: KindPut, formats.Delete: KindDelete, formats.Erase: KindErase}

// Operation is one operation of a transaction.
type Operation struct {
	Kind Kind
	Key  string
	// Revision is the key's new revision or, for an erase, the revision whose value was destroyed.
	Revision  uint64
	ExpiresAt time.Time
	// HasValue is false if the operation is not a put, or if its value was erased, not requested, or left out of a receipt.
	HasValue    bool
	Value       []byte
	ContentType string
	Attributes  []Attribute
	// ErasedBy is the log index of the transaction that erased the value.
	ErasedBy uint64
	// ErasedInTrail reports that the value was erased after its ledger was rotated. ErasedBy is then a log index of the trail's
	// control ledger.
	ErasedInTrail bool
}

func newTransaction(tx *formats.Transaction, checkpoint *formats.Checkpoint) (Transaction, error) {
	_, ledger := formats.SplitOrigin(checkpoint.Origin)
	signer, err := tx.Signer(ledger)
	if err != nil {
		return Transaction{}, err
	}
	t := Transaction{
		Index: tx.Index, Time: fromMicros(tx.Time), Author: tx.Author, SignedBy: signer, DeclaredUnsigned: tx.IsDeclaredUnsigned,
		Checkpoint: newCheckpoint(checkpoint),
	}
	for _, write := range tx.Operations {
		if !write.IsKnown() {
			continue
		}
		op := Operation{Kind: kinds[write.Kind], Key: write.Key, Revision: write.Revision, ExpiresAt: fromMicros(write.ExpiresAt)}
		if write.Contents != nil {
			op.HasValue, op.Value = true, write.Contents.Value
			op.ContentType, op.Attributes = decodeAttributes(write.Contents.Attributes)
		}
		t.Operations = append(t.Operations, op)
	}
	return t, nil
}

// Transaction reads the transaction at a log index. A value is missing only if its erasure is proven.
func (l *Ledger) Transaction(ctx context.Context, index uint64, opts ...ReadOption) (Transaction, error) {
	withValues := !newReadOptions(opts).withoutValues
	s, tx, err := l.transaction(ctx, index, withValues)
	if err != nil {
		return Transaction{}, err
	}
	return s.complete(ctx, tx, withValues)
}

func (l *Ledger) transaction(ctx context.Context, index uint64, withValues bool) (*session, *formats.Transaction, error) {
	ctx, cancel := l.client.withTimeout(ctx)
	defer cancel()
	s, got, err := checkedExchange(ctx, l, currentState,
		func(ctx context.Context, node pb.LedgerClient, s *session, opt grpc.CallOption) (*pb.GetTransactionResponse, error) {
			return node.GetTransaction(ctx, &pb.GetTransactionRequest{
				Ledger: l.name, Which: &pb.GetTransactionRequest_Index{Index: index}, Options: s.readOptions(nil), Contents: withValues,
			}, opt)
		})
	if err != nil {
		return nil, nil, err
	}
	tx, err := verify.Transaction(s.checkpoint.Tree, got.Transaction)
	if err == nil && tx.Index != index {
		err = fmt.Errorf("it has transaction %d instead of %d", tx.Index, index)
	}
	// Metadata is never erased. Without its stamp, the puts would seem to have full authority.
	if err == nil && len(tx.MetaSalt()) == 0 {
		err = fmt.Errorf("the metadata of transaction %d is missing", index)
	}
	if err != nil {
		return nil, nil, s.reject(err)
	}
	return s, tx, nil
}

// complete converts a verified transaction. The log alone does not show why a value is missing, so the key's history must supply
// either the value or the proof of its erasure.
func (s *session) complete(ctx context.Context, tx *formats.Transaction, withValues bool) (Transaction, error) {
	t, err := newTransaction(tx, s.checkpoint)
	if err != nil {
		return Transaction{}, s.reject(err)
	}
	for i := range t.Operations {
		op := &t.Operations[i]
		if !withValues || op.Kind != KindPut || op.HasValue {
			continue
		}
		var entry Entry
		for entry, err = range s.ledger.SingleLedger().History(ctx, op.Key, AsOf(t.Index), PageSize(1)) {
			break
		}
		if err != nil {
			return Transaction{}, err
		}
		if entry.Index != t.Index {
			return Transaction{}, s.reject(errors.New("the state of a key contradicts the log"))
		}
		op.HasValue, op.Value, op.ContentType, op.Attributes = entry.Exists(), entry.Value, entry.ContentType, entry.Attributes
		op.ErasedBy, op.ErasedInTrail = entry.ErasedBy, entry.ErasedInTrail
	}
	return t, nil
}
