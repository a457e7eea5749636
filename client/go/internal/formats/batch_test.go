package formats

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"slices"
	"testing"
)

func TestEachPathLeadsFromItsOwnLeafToTheRoot(t *testing.T) {
	var leaves []Hash
	for count := 1; count <= 257; count++ {
		if leaves = append(leaves, hash(be.AppendUint64(nil, uint64(count)))); count > 20 && count < 255 {
			continue
		}
		message, paths := Batch(leaves)
		for i, leaf := range leaves {
			root, isWellFormed := batchRoot(leaf, paths[i])
			// The last of 257 leaves is a child of the root. The paths of the others are too long.
			if want := count <= 256 || i == 256; (isWellFormed && bytes.Equal(batchMessage(root), message)) != want {
				t.Fatalf("leaf %d of %d: want %v", i, count, want)
			}
		}
	}
}

func TestABatchSignatureHoldsOnlyForItsTransaction(t *testing.T) {
	request := Request{
		Origin: "test.example/a/07070707/builds", IdempotencyKey: []byte("r"), NotAfter: 5,
		Writes: []Write{{Operation: Operation{Kind: Put, Key: "p"}}, {Operation: Operation{Kind: Delete, Key: "d"}}},
	}
	nonce, digest := bytes.Repeat([]byte{3}, NonceLen), request.digest()
	message, paths := Batch([]Hash{{1}, request.BatchLeaf(nonce), {2}})
	p256, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	ok(t, err)
	for algorithm, key := range map[crypto.Hash]crypto.Signer{0: ed25519.NewKeyFromSeed(make([]byte, 32)), crypto.SHA256: p256} {
		publicKey, err := x509.MarshalPKIXPublicKey(key.Public())
		ok(t, err)
		signature, err := crypto.SignMessage(key, rand.Reader, message, algorithm)
		ok(t, err)
		genuine := [][]byte{[]byte(request.Origin), digest[:], request.writeDigests(), publicKey, signature, nonce, paths[1]}
		// The receipt shows only the second write.
		signed := func(parts [][]byte) *Transaction {
			var fields []field
			for _, part := range parts {
				fields = append(fields, field{bytes: part})
			}
			return &Transaction{
				TransactionLeaf: &TransactionLeaf{NotAfter: 5, OpCount: 2}, Operations: slices.Clone(request.Writes[1:]),
				proof: &TransactionProof{Operations: []RevealedOperation{{Position: 1}}}, batchSignature: encode(fields...),
			}
		}
		if id, err := signed(genuine).Signer("builds"); err != nil || id == "" {
			t.Fatalf("got the key %q and the error %v", id, err)
		}
		refuses := func(tx *Transaction, ledger string, what ...any) {
			if _, err := tx.Signer(ledger); err == nil {
				t.Errorf("%T: accepted: %v", key, what)
			}
		}
		refuses(signed(genuine), "other", "another ledger")
		for i, part := range genuine {
			flipped := slices.Clone(part)
			flipped[0] ^= 1
			for _, forged := range [][]byte{flipped, part[:len(part)-1], append(slices.Clone(part), 0), nil} {
				refuses(signed(slices.Replace(slices.Clone(genuine), i, i+1, forged)), "builds", "field", i+1, forged)
			}
		}
		for i, forge := range []func(*Transaction){
			func(tx *Transaction) { tx.NotAfter++ },
			func(tx *Transaction) { tx.OpCount++ },
			func(tx *Transaction) { tx.Operations[0].Key = "other" },
			func(tx *Transaction) { tx.proof.Operations[0].Position = 0 },
		} {
			tx := signed(genuine)
			forge(tx)
			refuses(tx, "builds", "forgery", i)
		}
	}
}
