package formats

import (
	"errors"
	"fmt"
	"math"

	"golang.org/x/mod/sumdb/tlog"
)

const maxDepth = 9 * MaxKeyLen

// bitString is the first n bits of a key (2.1).
type bitString struct {
	key string
	n   int
}

func bitsOf(key string) bitString { return bitString{key, 9*len(key) + 1} }

// at returns bit i. Each byte of the key contributes a 1 and its 8 bits, and a 0 ends the string.
func (b bitString) at(i int) int {
	switch position, bit := i/9, i%9; {
	case position == len(b.key):
		return 0
	case bit == 0:
		return 1
	default:
		return int(b.key[position]>>(8-bit)) & 1
	}
}

// flipLast returns the string with its last bit inverted, which is the prefix of the other side of a branch.
func (b bitString) flipLast() bitString {
	switch position, bit := (b.n-1)/9, (b.n-1)%9; {
	case position == len(b.key):
		return bitString{b.key + "\x00", b.n}
	case bit == 0:
		return bitString{b.key[:position], b.n}
	default:
		return bitString{b.key[:position] + string([]byte{b.key[position] ^ 1<<(8-bit)}), b.n}
	}
}

// compare compares two strings over their common length.
func compare(a, b bitString) int {
	same := 0
	for same < min(len(a.key), len(b.key)) && a.key[same] == b.key[same] {
		same++
	}
	for i := 9 * same; i < min(a.n, b.n); i++ {
		if x, y := a.at(i), b.at(i); x != y {
			return x - y
		}
	}
	return 0
}

// Query selects keys of the state tree (2.3).
type Query struct {
	lo, hi bitString
	// The end of a range is not in the result, although its bits are not disjoint from the query.
	excludesHi bool
}

// KeyQuery selects one key.
func KeyQuery(key string) Query { return Query{lo: bitsOf(key), hi: bitsOf(key)} }

// RangeQuery selects the keys from first up to but excluding end. An empty end means that there is no upper bound.
func RangeQuery(first, end string) Query {
	if end == "" {
		return Query{lo: bitsOf(first)}
	}
	return Query{lo: bitsOf(first), hi: bitsOf(end), excludesHi: true}
}

func (q Query) isDisjoint(prefix bitString) bool {
	return compare(prefix, q.lo) < 0 || compare(prefix, q.hi) > 0
}

func (q Query) contains(key string) bool {
	return !q.isDisjoint(bitsOf(key)) && (!q.excludesHi || key != q.hi.key)
}

func stateLeafHash(index uint64, operation []byte) Hash {
	inner := tlog.RecordHash(operation)
	return hash([]byte{2}, be.AppendUint64(nil, index), inner[:])
}

func branchHash(depth int, left, right Hash) Hash {
	return hash([]byte{3, byte(depth >> 8), byte(depth)}, left[:], right[:])
}

// State is the state of a ledger at a certified checkpoint.
type State struct {
	Root Hash
	// Time decides which values have expired, in microseconds since the Unix epoch (5).
	Time uint64
}

// State verifies the commit leaf that ends the checkpoint's log.
func (c *Checkpoint) State(leaf []byte, path [][]byte) (State, error) {
	index := c.Size - 1
	if err := c.CheckInclusion(index, leaf, path); err != nil {
		return State{}, err
	}
	commit, err := ParseCommitLeaf(leaf)
	if err != nil {
		return State{}, err
	}
	if commit.FirstIndex > index || index-commit.FirstIndex != uint64(commit.TxCount) {
		return State{}, fmt.Errorf("the commit leaf does not belong at log index %d", index)
	}
	const micros = 1_000_000
	return State{commit.StateRoot, max(commit.Time, min(c.expiryTime, math.MaxUint64/micros)*micros)}, nil
}

// Verify checks a state proof (2.4), and returns the latest write of every key that the query selects, in ascending order.
func (s State) Verify(query Query, proof []byte) ([]Write, error) {
	selected, _, err := s.verify(query, proof)
	if err != nil {
		return nil, fmt.Errorf("the state proof is invalid: %w", err)
	}
	return selected, nil
}

// stateLeaf is a leaf that a proof reveals. The operation is decoded only if the query selects it.
type stateLeaf struct {
	index     uint64
	operation []byte
	key       string
}

func (s State) verify(query Query, proof []byte) (selected []Write, revealed []stateLeaf, err error) {
	if string(proof) == "\x00" && s.Root == (Hash{}) {
		return nil, nil, nil
	}
	r := &proofReader{rest: proof, query: query}
	tree, err := r.tree(-1)
	switch {
	case err != nil:
		return nil, nil, err
	case len(r.rest) != 0:
		return nil, nil, errors.New("it has trailing bytes")
	case tree.key == "":
		return nil, nil, errors.New("it prunes the whole tree")
	case tree.hash != s.Root:
		return nil, nil, errors.New("it does not lead to the state root")
	}
	for _, leaf := range r.leaves {
		if !query.contains(leaf.key) {
			continue
		}
		op, err := ParseOperation(leaf.operation)
		if err != nil {
			return nil, nil, err
		}
		if !op.IsWrite() {
			return nil, nil, errors.New("it reveals an operation that is neither a put nor a delete")
		}
		selected = append(selected, Write{Operation: op, Index: leaf.index})
	}
	return selected, r.leaves, nil
}

// subtree is a part of a proof, with one of the keys that it reveals. The key is empty if the subtree is pruned.
type subtree struct {
	hash Hash
	key  string
}

type proofReader struct {
	rest   []byte
	query  Query
	leaves []stateLeaf
}

func (r *proofReader) take(n int) (b []byte) {
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

// tree reads a subtree whose branches are deeper than above. That bounds the recursion by maxDepth.
func (r *proofReader) tree(above int) (subtree, error) {
	switch n := len(r.rest); {
	case n >= 33 && r.rest[0] == 1:
		return subtree{hash: Hash(r.take(33)[1:])}, nil
	case n >= 13 && r.rest[0] == 2:
		head := r.take(13)
		return r.leaf(be.Uint64(head[1:]), be.Uint32(head[9:]))
	case n >= 3 && r.rest[0] == 3:
		depth := int(be.Uint16(r.take(3)[1:]))
		if depth <= above || depth > maxDepth {
			return subtree{}, errors.New("a branch has an impossible depth")
		}
		return r.branch(depth)
	}
	return subtree{}, errors.New("it is truncated, or has an unknown tag")
}

func (r *proofReader) leaf(index uint64, size uint32) (subtree, error) {
	if size <= operationHeadLen || size > operationHeadLen+MaxKeyLen || int(size) > len(r.rest) ||
		int(size) != operationHeadLen+int(be.Uint16(r.rest[61:])) {
		return subtree{}, errors.New("an operation has the wrong length")
	}
	operation := r.take(int(size))
	key := string(operation[operationHeadLen:])
	r.leaves = append(r.leaves, stateLeaf{index, operation, key})
	return subtree{stateLeafHash(index, operation), key}, nil
}

func (r *proofReader) branch(depth int) (subtree, error) {
	var sides [2]subtree
	var key string
	for side := range sides {
		child, err := r.tree(depth)
		if err != nil {
			return subtree{}, err
		}
		sides[side] = child
		if child.key == "" {
			continue
		}
		bits := bitsOf(child.key)
		if depth >= bits.n || bits.at(depth) != side || (key != "" && compare(bitString{key, depth}, bits) != 0) {
			return subtree{}, errors.New("a key is in the wrong subtree")
		}
		key = child.key
	}
	if key == "" {
		return subtree{}, errors.New("a branch reveals no key")
	}
	if (sides[0].key == "" || sides[1].key == "") && !r.query.isDisjoint(bitString{key, depth + 1}.flipLast()) {
		return subtree{}, errors.New("it prunes a subtree that may contain requested keys")
	}
	return subtree{branchHash(depth, sides[0].hash, sides[1].hash), key}, nil
}
