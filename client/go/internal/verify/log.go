package verify

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/client/go/internal/formats"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

func contents(content *pb.Content) formats.Contents {
	return formats.Contents{Salt: content.GetSalt(), Attributes: content.GetAttributes(), Value: content.GetValue()}
}

func transaction(tree formats.Tree, wire *pb.Transaction) (*formats.Transaction, error) {
	if wire == nil {
		return nil, errors.New("a transaction is missing from the response")
	}
	proof := &formats.TransactionProof{Index: wire.Index, Leaf: wire.Leaf, Path: wire.Path, Meta: wire.Meta, MetaSalt: wire.MetaSalt}
	for _, op := range wire.Operations {
		proof.Operations = append(proof.Operations, formats.RevealedOperation{
			Operation: op.GetOperation(), Position: uint64(op.GetPosition()), Path: op.GetPath(), Contents: contents(op.GetContent()),
		})
	}
	return proof.Verify(tree)
}

// Transaction verifies a transaction that must have all its operations.
func Transaction(tree formats.Tree, wire *pb.Transaction) (*formats.Transaction, error) {
	tx, err := transaction(tree, wire)
	if err == nil && !tx.IsComplete() {
		return nil, fmt.Errorf("operations of transaction %d are missing from the response", tx.Index)
	}
	return tx, err
}

// writeIn verifies a transaction that must write this key.
func writeIn(tree formats.Tree, wire *pb.Transaction, key string) (*formats.Write, *formats.Transaction, error) {
	tx, err := transaction(tree, wire)
	if err != nil {
		return nil, nil, err
	}
	write := tx.On(key)
	if write == nil || !write.IsWrite() {
		return nil, nil, fmt.Errorf("transaction %d does not write key %q", tx.Index, key)
	}
	return write, tx, nil
}

// erasure verifies that a transaction erased the value of a put, and returns its log index.
func erasure(tree formats.Tree, put *formats.Write, wire *pb.Transaction) (uint64, error) {
	if wire != nil {
		tx, err := transaction(tree, wire)
		if err != nil {
			return 0, err
		}
		op := tx.On(put.Key)
		if op != nil && op.Kind == formats.Erase && op.PrevIndex == put.Index && op.Revision == put.Revision && op.Index > put.Index {
			return op.Index, nil
		}
	}
	return 0, fmt.Errorf("the value of key %q at log index %d is missing, and nothing proves that it was erased", put.Key, put.Index)
}

// ErrOtherWrites means that the request's idempotency key belongs to a transaction whose digests differ from those that were sent.
var ErrOtherWrites = errors.New("the transaction does not have the writes that were sent")

// Commit verifies that a response proves this request. An earlier call's transaction counts if the cluster still had to recognise it
// at the time since. With [ErrOtherWrites], Commit also returns the transaction.
func Commit(tree formats.Tree, request *formats.Request, since uint64, response *pb.CommitResponse) (*formats.Transaction, error) {
	tx, err := Transaction(tree, response.Transaction)
	if err != nil {
		return nil, err
	}
	isInTime := tx.NotAfter == request.NotAfter || (response.Known && tx.NotAfter >= since)
	// A request that is known may first have been sent without a key, but never by another principal.
	isOwn := request.Author == "" || tx.Author == request.Author || (response.Known && tx.Author == "anonymous")
	if !isInTime || !isOwn || tx.RequestID != formats.RequestID(tx.Author, request.IdempotencyKey) {
		return nil, fmt.Errorf("transaction %d belongs to another request", tx.Index)
	}
	if len(tx.Operations) != len(request.Writes) {
		return tx, ErrOtherWrites
	}
	for i, sent := range request.Writes {
		got := &tx.Operations[i]
		sent.Revision, sent.PrevIndex = got.Revision, got.PrevIndex
		if got.Operation != sent.Operation {
			return tx, ErrOtherWrites
		}
		got.Contents = sent.Contents
	}
	return tx, nil
}

// Feed verifies the messages of a subscription. It keeps the edge of the tree, so a node that takes over must continue exactly the
// log that was read so far.
type Feed struct {
	from uint64
	edge *formats.Frontier
}

// NewFeed starts at this log index.
func NewFeed(from uint64) *Feed { return &Feed{from: from} }

// Next returns the log index of the next leaf.
func (f *Feed) Next() uint64 {
	if f.edge == nil {
		return f.from
	}
	return f.edge.Size()
}

// Add verifies the next message, and returns its transactions. The feed must not be used after an error.
func (f *Feed) Add(tree formats.Tree, message *pb.SubscribeResponse) (transactions []*formats.Transaction, err error) {
	if f.edge == nil {
		if f.edge, err = formats.NewFrontier(f.from, message.Edge); err != nil {
			return nil, err
		}
	}
	for _, entry := range message.Entries {
		index := f.edge.Size()
		f.edge.Append(entry.GetLeaf())
		if !formats.IsTransaction(entry.GetLeaf()) {
			continue
		}
		proof := &formats.TransactionProof{Index: index, Leaf: entry.Leaf, Meta: entry.Meta, MetaSalt: entry.MetaSalt}
		for i, op := range entry.Operations {
			revealed := formats.RevealedOperation{Operation: op, Position: uint64(i)}
			if i < len(entry.Contents) {
				revealed.Contents = contents(entry.Contents[i])
			}
			proof.Operations = append(proof.Operations, revealed)
		}
		tx, err := proof.Open()
		if err != nil {
			return nil, err
		}
		if !tx.IsComplete() {
			return nil, fmt.Errorf("operations of transaction %d are missing from the stream", index)
		}
		transactions = append(transactions, tx)
	}
	if f.edge.Size() > 0 {
		if err := tree.CheckExtends(f.edge.Tree(), message.Path); err != nil {
			return nil, fmt.Errorf("the leaves of the stream are not those of the log: %w", err)
		}
	}
	return transactions, nil
}
