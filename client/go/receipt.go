package quorate

import (
	"context"

	"github.com/quorate/quorate/client/go/internal/formats"
)

// Receipt returns a file that proves the transaction at a log index offline, with the values that the node still has.
func (l *Ledger) Receipt(ctx context.Context, index uint64) ([]byte, error) {
	s, tx, err := l.transaction(ctx, index, true)
	if err != nil {
		return nil, err
	}
	return tx.Receipt(s.checkpoint)
}

// StateReceipt returns a file that proves offline what a key holds now: its value, or that it has none.
func (l *Ledger) StateReceipt(ctx context.Context, key string) ([]byte, error) {
	s, got, reading, err := l.get(ctx, key, readOptions{})
	if err != nil {
		return nil, err
	}
	if reading.ErasedInTrail {
		control, _ := formats.ControlLedger(l.name)
		return nil, invalid("the value of key %q was erased by transaction %d of %s; use the receipt of that transaction", key, reading.ErasedBy, control)
	}
	if reading.ErasedBy != 0 {
		return nil, invalid("the value of key %q was erased by transaction %d; use the receipt of that transaction", key, reading.ErasedBy)
	}
	receipt := formats.Receipt{StateProof: got.StateProof, Note: s.checkpoint.Signed}
	receipt.Index, receipt.Leaf, receipt.Path = s.checkpoint.Size-1, got.Checkpoint.CommitLeaf, got.Checkpoint.CommitPath
	if write := reading.Write; write != nil && write.Contents != nil {
		receipt.Operations = []formats.RevealedOperation{{Operation: write.Encode(), Contents: *write.Contents}}
	}
	return receipt.Encode(), nil
}

// VerifyReceipt verifies the receipt of a transaction, without network access. The policy must be that of the receipt's ledger. A
// receipt may omit operations and values, and does not show that a value is still current. If nodes were replaced since the policy
// was made, use [Signers].
func VerifyReceipt(receipt, policy []byte) (Transaction, error) {
	signers, err := NewSigners(policy, nil)
	if err != nil {
		return Transaction{}, err
	}
	return signers.VerifyReceipt(receipt)
}

// VerifyStateReceipt verifies what a state receipt proves about a key at its checkpoint, without network access.
func VerifyStateReceipt(receipt, policy []byte, key string) (Entry, Checkpoint, error) {
	signers, err := NewSigners(policy, nil)
	if err != nil {
		return Entry{}, Checkpoint{}, err
	}
	return signers.VerifyStateReceipt(receipt, key)
}
