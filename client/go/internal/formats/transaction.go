package formats

import (
	"errors"
	"fmt"
	"unicode/utf8"
)

// TransactionProof is a transaction as a response or a receipt presents it. Nothing in it is verified.
type TransactionProof struct {
	Index          uint64
	Leaf           []byte
	Path           [][]byte
	Operations     []RevealedOperation
	Meta, MetaSalt []byte
}

// RevealedOperation is an operation with its inclusion path under the ops_root of its transaction.
type RevealedOperation struct {
	Operation []byte
	Position  uint64
	Path      [][]byte
	// The contents are absent if they have no salt.
	Contents
}

// Transaction is a transaction whose operations, contents and metadata match its leaf.
type Transaction struct {
	*TransactionLeaf
	Index uint64
	// Operations has the revealed operations in order, including those of reserved kinds.
	Operations []Write
	// Author is empty if the metadata was not revealed.
	Author string
	// IsDeclaredUnsigned reports that the author's credential was exempt from signing.
	IsDeclaredUnsigned bool

	proof                     *TransactionProof
	signature, batchSignature []byte
}

// Verify checks the transaction and its inclusion in a tree.
func (p *TransactionProof) Verify(tree Tree) (*Transaction, error) {
	if err := tree.CheckInclusion(p.Index, p.Leaf, p.Path); err != nil {
		return nil, err
	}
	return p.Open()
}

// Open checks everything against the leaf. The caller must have proven that the leaf is in the log.
func (p *TransactionProof) Open() (*Transaction, error) {
	leaf, err := ParseTransactionLeaf(p.Leaf)
	if err == nil {
		tx := &Transaction{TransactionLeaf: leaf, Index: p.Index, proof: p}
		if err = errors.Join(tx.openOperations(), tx.openMeta()); err == nil {
			return tx, nil
		}
	}
	return nil, fmt.Errorf("transaction %d: %w", p.Index, err)
}

// omitsPaths reports whether all operations are revealed without paths, which responses may do (5).
func (t *Transaction) omitsPaths() bool {
	for _, revealed := range t.proof.Operations {
		if len(revealed.Path) != 0 {
			return false
		}
	}
	return len(t.proof.Operations) == int(t.OpCount)
}

func (t *Transaction) openOperations() error {
	tree, omitsPaths := Tree{uint64(t.OpCount), t.OpsRoot}, t.omitsPaths()
	var rebuilt Frontier
	for i := range t.proof.Operations {
		revealed := &t.proof.Operations[i]
		if revealed.Position >= tree.Size || (i > 0 && revealed.Position <= t.proof.Operations[i-1].Position) {
			return errors.New("its operations are out of order")
		}
		if omitsPaths {
			rebuilt.Append(revealed.Operation)
		} else if tree.CheckInclusion(revealed.Position, revealed.Operation, revealed.Path) != nil {
			return fmt.Errorf("operation %d does not belong to it", revealed.Position)
		}
		write, err := revealed.open(t.Index)
		if err != nil {
			return err
		}
		t.Operations = append(t.Operations, write)
	}
	if omitsPaths && rebuilt.Tree() != tree {
		return errors.New("its operations do not match its leaf")
	}
	return nil
}

func (r *RevealedOperation) open(index uint64) (Write, error) {
	op, err := ParseOperation(r.Operation)
	write := Write{Operation: op, Index: index}
	if err == nil && len(r.Salt)+len(r.Attributes)+len(r.Value) > 0 {
		err = write.Reveal(&r.Contents)
	}
	return write, err
}

func (t *Transaction) openMeta() error {
	meta, salt := t.proof.Meta, t.proof.MetaSalt
	if len(meta)+len(salt) == 0 {
		return nil
	}
	if len(salt) != SaltLen || metaDigest(salt, meta) != t.MetaDigest {
		return errors.New("its metadata does not match its leaf")
	}
	// Metadata that cannot be decoded is still what the log holds. It has no author.
	fields, err := decode(meta, bytesField, bytesField, ignoredField, ignoredField, ignoredField, ignoredField, bytesField, numberField)
	if err == nil && len(fields[1].bytes) <= 255 && utf8.Valid(fields[1].bytes) {
		t.Author, t.IsDeclaredUnsigned = string(fields[1].bytes), fields[8].number != 0
		t.signature, t.batchSignature = fields[2].bytes, fields[7].bytes
	}
	return nil
}

// MetaSalt returns the verified salt of the metadata. It is empty if the metadata was not revealed.
func (t *Transaction) MetaSalt() []byte { return t.proof.MetaSalt }

// IsComplete reports whether all operations are revealed.
func (t *Transaction) IsComplete() bool { return len(t.Operations) == int(t.OpCount) }

// On returns the revealed operation on a key, or nil.
func (t *Transaction) On(key string) *Write {
	for i := range t.Operations {
		if t.Operations[i].Key == key {
			return &t.Operations[i]
		}
	}
	return nil
}
