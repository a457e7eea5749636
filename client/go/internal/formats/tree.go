// Package formats implements docs/reference/formats.md, whose section numbers the comments cite. It performs no I/O and reads no clock.
//
// It shares no code with the Rust implementation, so that each checks the other.
package formats

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"golang.org/x/mod/sumdb/tlog"
)

// Hash is a SHA-256 hash.
type Hash = tlog.Hash

// maxSize is the largest tree for which the arithmetic of the package tlog terminates.
const maxSize = 1 << 62

func hash(parts ...[]byte) Hash {
	var buffer [256]byte
	input := buffer[:0]
	for _, part := range parts {
		input = append(input, part...)
	}
	return sha256.Sum256(input)
}

// Tree is the size and root of a log tree (1.1).
type Tree struct {
	Size uint64
	Root Hash
}

func parsePath(encoded [][]byte) ([]Hash, error) {
	path := make([]Hash, len(encoded))
	for i, b := range encoded {
		if len(b) != tlog.HashSize {
			return nil, fmt.Errorf("a hash in a proof has %d bytes", len(b))
		}
		path[i] = Hash(b)
	}
	return path, nil
}

// CheckInclusion verifies that the tree has this leaf at this index.
func (t Tree) CheckInclusion(index uint64, leaf []byte, encodedPath [][]byte) error {
	path, err := parsePath(encodedPath)
	if err != nil {
		return err
	}
	if t.Size > maxSize || tlog.CheckRecord(path, int64(t.Size), t.Root, int64(index), tlog.RecordHash(leaf)) != nil {
		return fmt.Errorf("the inclusion proof of leaf %d in the tree of size %d is invalid", index, t.Size)
	}
	return nil
}

// CheckExtends verifies that old is a prefix of the tree.
func (t Tree) CheckExtends(old Tree, encodedPath [][]byte) error {
	path, err := parsePath(encodedPath)
	if err != nil {
		return err
	}
	if t.Size > maxSize || tlog.CheckTree(path, int64(t.Size), t.Root, int64(old.Size), old.Root) != nil {
		return fmt.Errorf("the consistency proof from size %d to size %d is invalid", old.Size, t.Size)
	}
	return nil
}

// prefixRoot returns the root that a consistency proof shows for the first leaves of the tree. If size is a power of two, the proof
// omits that root, and there is no result.
func (t Tree) prefixRoot(size uint64, encodedPath [][]byte) (Hash, bool) {
	path, err := parsePath(encodedPath)
	if err != nil || len(path) == 0 {
		return Hash{}, false
	}
	skipped := bits.TrailingZeros64(size)
	node, last, root := (size-1)>>skipped, (t.Size-1)>>skipped, path[0]
	for _, sibling := range path[1:] {
		if node&1 == 1 || node == last {
			root = tlog.NodeHash(sibling, root)
			for node&1 == 0 && node != 0 {
				node, last = node>>1, last>>1
			}
		}
		node, last = node>>1, last>>1
	}
	return root, t.CheckExtends(Tree{size, root}, encodedPath) == nil
}

// Frontier is the right edge of a log tree, to which leaves can be appended. The zero value is the empty tree.
type Frontier struct {
	size uint64
	// The roots of the complete subtrees, largest first.
	peaks []Hash
}

// NewFrontier returns the edge of a tree of this size.
func NewFrontier(size uint64, encodedPeaks [][]byte) (*Frontier, error) {
	peaks, err := parsePath(encodedPeaks)
	if err != nil {
		return nil, err
	}
	if len(peaks) != bits.OnesCount64(size) {
		return nil, errors.New("the edge of the tree has the wrong number of hashes")
	}
	return &Frontier{size, peaks}, nil
}

// Size returns the number of leaves.
func (f *Frontier) Size() uint64 { return f.size }

// Append adds a leaf.
func (f *Frontier) Append(leaf []byte) {
	node := tlog.RecordHash(leaf)
	for size := f.size; size&1 == 1; size >>= 1 {
		last := len(f.peaks) - 1
		node, f.peaks = tlog.NodeHash(f.peaks[last], node), f.peaks[:last]
	}
	f.size, f.peaks = f.size+1, append(f.peaks, node)
}

// Tree returns the current size and root.
func (f *Frontier) Tree() Tree {
	if f.size == 0 {
		return Tree{0, hash()}
	}
	last := len(f.peaks) - 1
	root := f.peaks[last]
	for _, peak := range slices.Backward(f.peaks[:last]) {
		root = tlog.NodeHash(peak, root)
	}
	return Tree{f.size, root}
}

// inclusionPaths returns the path of each leaf in the tree of these leaves.
func inclusionPaths(leaves [][]byte) ([][][]byte, error) {
	var stored []Hash
	reader := tlog.HashReaderFunc(func(indexes []int64) ([]Hash, error) {
		hashes := make([]Hash, len(indexes))
		for i, index := range indexes {
			hashes[i] = stored[index]
		}
		return hashes, nil
	})
	for i, leaf := range leaves {
		hashes, err := tlog.StoredHashes(int64(i), leaf, reader)
		if err != nil {
			return nil, err
		}
		stored = append(stored, hashes...)
	}
	paths := make([][][]byte, len(leaves))
	for i := range leaves {
		path, err := tlog.ProveRecord(int64(len(leaves)), int64(i), reader)
		if err != nil {
			return nil, err
		}
		for _, sibling := range path {
			paths[i] = append(paths[i], sibling[:])
		}
	}
	return paths, nil
}
