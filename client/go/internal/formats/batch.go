package formats

import (
	"bytes"
	"slices"
)

// The limits of a batch, which is a Merkle tree of requests whose root has one signature (1.12).
const (
	NonceLen     = 16
	maxBatchPath = 8
)

// BatchLeaf returns the leaf of the request. The nonce must be random, so that the paths of other requests reveal nothing about it.
func (r *Request) BatchLeaf(nonce []byte) Hash {
	return batchLeaf(nonce, r.Origin, r.digest(), r.NotAfter, r.writeDigests())
}

// Batch returns the bytes to sign for 1 to 256 leaves, and the path of each. A hash without a sibling moves up unchanged.
func Batch(leaves []Hash) (message []byte, paths [][]byte) {
	paths = make([][]byte, len(leaves))
	level := leaves
	for height := 0; len(level) > 1; height++ {
		for i := range paths {
			if sibling := i>>height ^ 1; sibling < len(level) {
				paths[i] = append(paths[i], level[sibling][:]...)
			}
		}
		var parents []Hash
		for children := range slices.Chunk(level, 2) {
			parent := children[0]
			if len(children) == 2 {
				parent = batchNode(parent, children[1])
			}
			parents = append(parents, parent)
		}
		level = parents
	}
	return batchMessage(level[0]), paths
}

// digest covers the parts of a request that its transaction does not show.
func (r *Request) digest() Hash {
	preconditions := r.preconditionsDigest()
	return hash([]byte("request\n"), preconditions[:], r.IdempotencyKey)
}

func batchLeaf(nonce []byte, origin string, request Hash, notAfter uint64, writes []byte) Hash {
	originHash, subject := hash([]byte(origin)), hash([]byte("writes\n"), request[:], be.AppendUint64(nil, notAfter), writes)
	return hash([]byte("leaf\n"), nonce, originHash[:], subject[:])
}

// batchNode sorts the children, so a path needs no positions.
func batchNode(one, other Hash) Hash {
	if bytes.Compare(one[:], other[:]) > 0 {
		one, other = other, one
	}
	return hash([]byte("node\n"), one[:], other[:])
}

// batchRoot follows a path of concatenated hashes from a leaf.
func batchRoot(leaf Hash, path []byte) (root Hash, isWellFormed bool) {
	if len(path)%hashLen != 0 || len(path) > maxBatchPath*hashLen {
		return Hash{}, false
	}
	root = leaf
	for sibling := range slices.Chunk(path, hashLen) {
		root = batchNode(root, Hash(sibling))
	}
	return root, true
}

func batchMessage(root Hash) []byte { return append([]byte("quorate-request/v2\n"), root[:]...) }
