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

// SingleMessage returns the bytes to sign for a batch that has only this request, and so an empty path. The nonce must be random.
func (r *Request) SingleMessage(nonce []byte) []byte {
	return batchMessage(batchLeaf(nonce, r.Origin, r.digest(), r.NotAfter, r.writeDigests()))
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

// batchRoot follows a path of concatenated hashes from a leaf. Children are sorted, so the path needs no positions.
func batchRoot(leaf Hash, path []byte) (root Hash, isWellFormed bool) {
	if len(path)%hashLen != 0 || len(path) > maxBatchPath*hashLen {
		return Hash{}, false
	}
	root = leaf
	for sibling := range slices.Chunk(path, hashLen) {
		smaller, larger := root[:], sibling
		if bytes.Compare(smaller, larger) > 0 {
			smaller, larger = larger, smaller
		}
		root = hash([]byte("node\n"), smaller, larger)
	}
	return root, true
}

func batchMessage(root Hash) []byte { return append([]byte("quorate-request/v2\n"), root[:]...) }
