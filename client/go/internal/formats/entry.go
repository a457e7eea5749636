package formats

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// Limits and constants of the log.
const (
	MaxKeyLen     = 1024
	MaxOperations = 4096
	SaltLen       = 16
	// NoIndex is the prev_index of a key's first write.
	NoIndex = math.MaxUint64

	operationHeadLen = 63
)

var be = binary.BigEndian

// TransactionLeaf is the leaf of one transaction (1.2).
type TransactionLeaf struct {
	Time, NotAfter                 uint64
	OpCount                        uint32
	OpsRoot, RequestID, MetaDigest Hash
}

// CommitLeaf is the leaf that ends a block (1.3).
type CommitLeaf struct {
	Time, FirstIndex uint64
	TxCount          uint32
	StateRoot        Hash
	Epoch            uint64
}

// IsTransaction reports whether a leaf has the version and type of a transaction leaf.
func IsTransaction(leaf []byte) bool { return bytes.HasPrefix(leaf, []byte{1, 1}) }

// ParseTransactionLeaf decodes a transaction leaf.
func ParseTransactionLeaf(b []byte) (*TransactionLeaf, error) {
	if !IsTransaction(b) || len(b) != 118 {
		return nil, errors.New("the leaf is not a transaction leaf")
	}
	leaf := &TransactionLeaf{
		Time: be.Uint64(b[2:]), NotAfter: be.Uint64(b[10:]), OpCount: be.Uint32(b[18:]),
		OpsRoot: Hash(b[22:54]), RequestID: Hash(b[54:86]), MetaDigest: Hash(b[86:118]),
	}
	if leaf.OpCount < 1 || leaf.OpCount > MaxOperations {
		return nil, fmt.Errorf("a transaction leaf has %d operations", leaf.OpCount)
	}
	return leaf, nil
}

// ParseCommitLeaf decodes a commit leaf.
func ParseCommitLeaf(b []byte) (*CommitLeaf, error) {
	if !bytes.HasPrefix(b, []byte{1, 2}) || len(b) != 62 {
		return nil, errors.New("the leaf is not a commit leaf")
	}
	return &CommitLeaf{
		Time: be.Uint64(b[2:]), FirstIndex: be.Uint64(b[10:]), TxCount: be.Uint32(b[18:]),
		StateRoot: Hash(b[22:54]), Epoch: be.Uint64(b[54:]),
	}, nil
}

// LeafTime returns the time of a transaction leaf or a commit leaf.
func LeafTime(b []byte) (uint64, error) {
	if leaf, err := ParseTransactionLeaf(b); err == nil {
		return leaf.Time, nil
	}
	if leaf, err := ParseCommitLeaf(b); err == nil {
		return leaf.Time, nil
	}
	return 0, errors.New("the leaf is neither a transaction leaf nor a commit leaf")
}

// RequestID identifies a request by its author and idempotency key (1.2).
func RequestID(author string, key []byte) Hash {
	return hash([]byte{6, byte(len(author))}, []byte(author), []byte{byte(len(key))}, key)
}

func metaDigest(salt, meta []byte) Hash { return hash([]byte{5}, salt, meta) }

// Contents is the data that a put wrote.
type Contents struct {
	Salt, Attributes, Value []byte
}

// Digest returns the value_digest of the contents (1.4).
func (c *Contents) Digest() Hash {
	return hash([]byte{4}, c.Salt, be.AppendUint32(nil, uint32(len(c.Attributes))), c.Attributes, c.Value)
}

// The kinds of operation. Others are reserved.
const (
	Put    = 1
	Delete = 2
	Erase  = 3
)

// Operation is one operation of a transaction (1.4).
type Operation struct {
	Kind                           byte
	Revision, PrevIndex, ExpiresAt uint64
	ValueLen                       uint32
	ValueDigest                    Hash
	Key                            string
}

// ParseOperation decodes an operation, which may be of a reserved kind.
func ParseOperation(b []byte) (Operation, error) {
	keyLen := len(b) - operationHeadLen
	if keyLen < 1 || keyLen > MaxKeyLen || keyLen != int(be.Uint16(b[61:])) {
		return Operation{}, errors.New("an operation has the wrong length")
	}
	op := Operation{
		Kind: b[0], Revision: be.Uint64(b[1:]), PrevIndex: be.Uint64(b[9:]), ExpiresAt: be.Uint64(b[17:]),
		ValueLen: be.Uint32(b[25:]), ValueDigest: Hash(b[29:61]), Key: string(b[operationHeadLen:]),
	}
	switch {
	case !op.IsKnown():
	case op.Revision == 0:
		return Operation{}, errors.New("an operation has revision 0")
	case op.Kind != Put && (op.ExpiresAt != 0 || op.ValueLen != 0 || op.ValueDigest != Hash{}):
		return Operation{}, errors.New("an operation that is not a put has a value")
	}
	return op, nil
}

// IsWrite reports whether the operation is a put or a delete.
func (o *Operation) IsWrite() bool { return o.Kind == Put || o.Kind == Delete }

// IsKnown reports whether this version defines the kind of the operation.
func (o *Operation) IsKnown() bool { return o.IsWrite() || o.Kind == Erase }

// IsExpired reports whether a put has expired at this time.
func (o *Operation) IsExpired(time uint64) bool { return o.ExpiresAt != 0 && o.ExpiresAt <= time }

// Encode returns the bytes of the operation.
func (o *Operation) Encode() []byte {
	b := append(make([]byte, 0, operationHeadLen+len(o.Key)), o.Kind)
	b = be.AppendUint64(b, o.Revision)
	b = be.AppendUint64(b, o.PrevIndex)
	b = be.AppendUint64(b, o.ExpiresAt)
	b = be.AppendUint32(b, o.ValueLen)
	b = append(b, o.ValueDigest[:]...)
	return append(be.AppendUint16(b, uint16(len(o.Key))), o.Key...)
}

// Write is an operation with its position in the log.
type Write struct {
	Operation
	Index uint64
	// Contents is nil unless [Write.Reveal] has verified them.
	Contents *Contents
}

// Reveal adds the contents of a put, provided that they match its digest.
func (w *Write) Reveal(c *Contents) error {
	if w.Kind != Put || len(c.Salt) != SaltLen || uint64(len(c.Value)) != uint64(w.ValueLen) || c.Digest() != w.ValueDigest {
		return fmt.Errorf("the value of key %q does not match its digest at log index %d", w.Key, w.Index)
	}
	w.Contents = c
	return nil
}

// Follows reports whether the write is the next one after previous, or the key's first write if previous is nil.
func (w *Write) Follows(previous *Write) bool {
	if previous == nil {
		return w.PrevIndex == NoIndex && w.Revision == 1
	}
	return w.PrevIndex == previous.Index && w.Revision == previous.Revision+1 && w.Index > previous.Index
}
