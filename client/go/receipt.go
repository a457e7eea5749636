package quorate

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/verify"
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
// receipt may omit operations and values, and does not show that a value is still current.
func VerifyReceipt(receipt, policy []byte) (Transaction, error) {
	parsed, checkpoint, err := openReceipt(receipt, policy)
	if err != nil {
		return Transaction{}, err
	}
	tx, err := parsed.VerifyTransaction(checkpoint)
	var result Transaction
	if err == nil {
		result, err = newTransaction(tx, checkpoint)
	}
	if err != nil {
		return Transaction{}, &VerificationError{Err: err}
	}
	return result, nil
}

// VerifyStateReceipt verifies what a state receipt proves about a key at its checkpoint, without network access.
func VerifyStateReceipt(receipt, policy []byte, key string) (Entry, Checkpoint, error) {
	parsed, checkpoint, err := openReceipt(receipt, policy)
	if err != nil {
		return Entry{}, Checkpoint{}, err
	}
	write, state, err := parsed.VerifyState(checkpoint, key)
	if err != nil {
		return Entry{}, Checkpoint{}, &VerificationError{Err: err}
	}
	return newEntry(key, verify.Reading{Write: write, Expired: write != nil && write.IsExpired(state.Time)}), newCheckpoint(checkpoint), nil
}

func openReceipt(receipt, policyFile []byte) (*formats.Receipt, *formats.Checkpoint, error) {
	policy, err := formats.ParsePolicy(policyFile)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: trust policy: %w", ErrInvalidArgument, err)
	}
	parsed, err := formats.ParseReceipt(receipt)
	if err != nil {
		return nil, nil, &VerificationError{Err: err}
	}
	checkpoint, err := policy.Certify(parsed.Note)
	if err != nil {
		return nil, nil, &VerificationError{Err: err}
	}
	return parsed, checkpoint, nil
}
