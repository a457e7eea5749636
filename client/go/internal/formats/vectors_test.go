package formats

import (
	"bytes"
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

type hexBytes []byte

func (b *hexBytes) UnmarshalText(text []byte) (err error) {
	*b, err = hex.DecodeString(string(text))
	return err
}

type hexPath []hexBytes

func (p hexPath) bytes() (path [][]byte) {
	for _, b := range p {
		path = append(path, b)
	}
	return path
}

// The golden vectors, without the blocks' own signatures, which clients never see.
type vectors struct {
	LogKey    struct{ Vkey string } `json:"log_key"`
	Cosigners []struct{ Vkey string }
	Blocks    []struct {
		Time, Epoch uint64
		CosignTime  uint64 `json:"cosign_time"`
		Txs         []vectorTransaction
	}
	Expect []struct {
		Transactions []struct{ Leaf hexBytes }
		Commit       struct{ Leaf hexBytes }
		Note         string `json:"checkpoint_note"`
	}
	FinalStateRoot hexBytes `json:"final_state_root"`
	StateProofs    []struct {
		Kind              string
		First, End, Proof hexBytes
		Result            []struct {
			Index uint64
			Op    hexBytes
		}
	} `json:"state_proofs"`
	LogTree struct {
		Size      uint64
		Root      hexBytes
		Inclusion []struct {
			Index uint64
			Path  hexPath
		}
		Consistency []struct {
			OldSize uint64   `json:"old_size"`
			OldRoot hexBytes `json:"old_root"`
			Path    hexPath
		}
	} `json:"log_tree"`
	Receipt        string
	AbsenceReceipt struct {
		Key  hexBytes
		File string
	} `json:"absence_receipt"`
	Deep struct{ Root hexBytes }

	policy *Policy
}

type vectorTransaction struct {
	Author         string
	IdempotencyKey hexBytes `json:"idempotency_key"`
	NotAfter       uint64   `json:"not_after"`
	Meta           hexBytes
	MetaSalt       hexBytes `json:"meta_salt"`
	Ops            []struct {
		Kind                         string
		Key, Value, Attributes, Salt hexBytes
		ExpiresAt                    uint64 `json:"expires_at"`
		Revision                     uint64
	}
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func each(t *testing.T, check func(t *testing.T, v *vectors)) {
	files, err := filepath.Glob("../../../../core/tests/vectors/ledger-*.json")
	if err != nil || len(files) != 3 {
		t.Fatalf("want three vectors: %v, %v", files, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			ok(t, err)
			v := new(vectors)
			ok(t, json.Unmarshal(text, v))
			policy, group := "log "+v.LogKey.Vkey+"\n", "group nodes 2"
			for i, cosigner := range v.Cosigners {
				policy, group = policy+fmt.Sprintf("witness n%d %s\n", i, cosigner.Vkey), group+fmt.Sprint(" n", i)
			}
			v.policy, err = ParsePolicy([]byte(policy + group + "\nquorum nodes\n"))
			ok(t, err)
			check(t, v)
		})
	}
}

// replica applies transactions as the specification describes. It has the writes of each key, oldest first.
type replica map[string][]Write

// apply returns the root of the operations, or false if the transaction is rejected.
func (r replica) apply(tx vectorTransaction, index uint64) (Hash, bool) {
	var writes []Write
	var operations Frontier
	for _, asked := range tx.Ops {
		history := r[string(asked.Key)]
		op := Operation{Kind: Delete, Key: string(asked.Key), Revision: uint64(len(history) + 1), PrevIndex: NoIndex}
		if len(history) > 0 {
			op.PrevIndex = history[len(history)-1].Index
		}
		switch {
		case asked.Kind == "put":
			op.Kind, op.ExpiresAt, op.ValueLen = Put, asked.ExpiresAt, uint32(len(asked.Value))
			op.ValueDigest = (&Contents{asked.Salt, asked.Attributes, asked.Value}).Digest()
		case asked.Kind == "erase" && asked.Revision >= 1 && asked.Revision < op.Revision:
			op.Kind, op.Revision, op.PrevIndex = Erase, asked.Revision, history[asked.Revision-1].Index
		case asked.Kind == "erase" || len(history) == 0 || history[len(history)-1].Kind == Delete:
			return Hash{}, false
		}
		operations.Append(op.Encode())
		writes = append(writes, Write{Operation: op, Index: index})
	}
	for _, write := range writes {
		if write.IsWrite() {
			r[write.Key] = append(r[write.Key], write)
		}
	}
	return operations.Tree().Root, true
}

func (r replica) latest() (writes []Write) {
	for _, key := range slices.Sorted(maps.Keys(r)) {
		writes = append(writes, r[key][len(r[key])-1])
	}
	return writes
}

// fullTree returns the root of the state with these writes, and the proof that reveals all of them. The keys agree before
// this depth.
func fullTree(sorted []Write, depth int) (Hash, []byte) {
	switch len(sorted) {
	case 0:
		return Hash{}, []byte{0}
	case 1:
		op := sorted[0].Encode()
		return stateLeafHash(sorted[0].Index, op), append(be.AppendUint32(be.AppendUint64([]byte{2}, sorted[0].Index), uint32(len(op))), op...)
	}
	first, last := bitsOf(sorted[0].Key), bitsOf(sorted[len(sorted)-1].Key)
	for first.at(depth) == last.at(depth) {
		depth++
	}
	split := slices.IndexFunc(sorted, func(w Write) bool { return bitsOf(w.Key).at(depth) == 1 })
	left, leftProof := fullTree(sorted[:split], depth)
	right, rightProof := fullTree(sorted[split:], depth)
	return branchHash(depth, left, right), slices.Concat([]byte{3, byte(depth >> 8), byte(depth)}, leftProof, rightProof)
}

func TestBlocksGiveTheLeavesAndCheckpoints(t *testing.T) {
	each(t, func(t *testing.T, v *vectors) {
		var log Frontier
		state, now, known := replica{}, uint64(0), map[Hash]bool{}
		for n, block := range v.Blocks {
			now = max(now, block.Time)
			first, expect := log.Size(), v.Expect[n]
			for _, tx := range block.Txs {
				want := TransactionLeaf{
					Time: now, NotAfter: tx.NotAfter, OpCount: uint32(len(tx.Ops)),
					RequestID: RequestID(tx.Author, tx.IdempotencyKey), MetaDigest: metaDigest(tx.MetaSalt, tx.Meta),
				}
				if known[want.RequestID] {
					continue
				}
				if want.OpsRoot, known[want.RequestID] = state.apply(tx, log.Size()); !known[want.RequestID] {
					continue
				}
				leaf := expect.Transactions[log.Size()-first].Leaf
				if got, err := ParseTransactionLeaf(leaf); err != nil || *got != want {
					t.Fatalf("block %d: got %+v (%v), want %+v", n, got, err, want)
				}
				log.Append(leaf)
			}
			root, _ := fullTree(state.latest(), 0)
			want := CommitLeaf{now, first, uint32(log.Size() - first), root, block.Epoch}
			if got, err := ParseCommitLeaf(expect.Commit.Leaf); err != nil || *got != want {
				t.Fatalf("block %d: got %+v (%v), want %+v", n, got, err, want)
			}
			log.Append(expect.Commit.Leaf)
			if got, err := v.policy.Certify(expect.Note); err != nil || got.Tree != log.Tree() || got.QuorumTime != block.CosignTime {
				t.Fatalf("block %d: the checkpoint is %+v (%v)", n, got, err)
			}
		}
	})
}

func TestStateProofs(t *testing.T) {
	each(t, func(t *testing.T, v *vectors) {
		state := State{Root: Hash(v.FinalStateRoot)}
		for n, p := range v.StateProofs {
			query := KeyQuery(string(p.First))
			switch prefix := (bitString{string(p.First), 9 * len(p.First)}); p.Kind {
			case "prefix":
				query = Query{lo: prefix, hi: prefix}
			case "range":
				query = RangeQuery(string(p.First), string(p.End))
			}
			writes, err := state.Verify(query, p.Proof)
			if err != nil || len(writes) != len(p.Result) {
				t.Fatalf("proof %d has %d keys (%v), want %d", n, len(writes), err, len(p.Result))
			}
			for i, write := range writes {
				if write.Index != p.Result[i].Index || !bytes.Equal(write.Encode(), p.Result[i].Op) {
					t.Fatalf("proof %d: key %d is wrong", n, i)
				}
			}
			for i := 0; i < len(p.Proof); i += 1 + len(p.Proof)/500 {
				flipped := slices.Clone(p.Proof)
				flipped[i] ^= 1 << (i % 8)
				for _, bad := range [][]byte{flipped, p.Proof[:i]} {
					if _, err := state.Verify(query, bad); err == nil {
						t.Fatalf("proof %d is accepted although it is altered or cut at byte %d", n, i)
					}
				}
			}
		}
	})
}

func TestLogProofs(t *testing.T) {
	each(t, func(t *testing.T, v *vectors) {
		var leaves [][]byte
		for _, block := range v.Expect {
			for _, tx := range block.Transactions {
				leaves = append(leaves, tx.Leaf)
			}
			leaves = append(leaves, block.Commit.Leaf)
		}
		tree := Tree{v.LogTree.Size, Hash(v.LogTree.Root)}
		for _, p := range v.LogTree.Inclusion {
			ok(t, tree.CheckInclusion(p.Index, leaves[p.Index], p.Path.bytes()))
			if tree.CheckInclusion(p.Index+1, leaves[p.Index], p.Path.bytes()) == nil {
				t.Fatalf("the inclusion of leaf %d holds at the next index", p.Index)
			}
		}
		for _, p := range v.LogTree.Consistency {
			old := Tree{p.OldSize, Hash(p.OldRoot)}
			ok(t, tree.CheckExtends(old, p.Path.bytes()))
			isImplied := old.Size&(old.Size-1) == 0 || old.Size == tree.Size
			if root, found := tree.prefixRoot(old.Size, p.Path.bytes()); found == isImplied || (found && root != old.Root) {
				t.Fatalf("the proof from size %d shows the root %v (%v)", old.Size, root, found)
			}
			if old.Root[0] ^= 1; tree.CheckExtends(old, p.Path.bytes()) == nil {
				t.Fatalf("the consistency from size %d holds for another root", old.Size)
			}
		}
		if huge := (Tree{Size: 1<<63 - 1}); huge.CheckInclusion(0, nil, [][]byte{tree.Root[:]}) == nil {
			t.Fatal("an impossible tree is accepted")
		}
	})
}

func TestReceipts(t *testing.T) {
	each(t, func(t *testing.T, v *vectors) {
		verify := func(file, key string) (isShown bool, err error) {
			receipt, err := ParseReceipt([]byte(file))
			if err != nil {
				return false, err
			}
			checkpoint, err := v.policy.Certify(receipt.Note)
			if err != nil {
				return false, err
			}
			if key != "" {
				write, _, err := receipt.VerifyState(checkpoint, key)
				return write != nil, err
			}
			tx, err := receipt.VerifyTransaction(checkpoint)
			return err == nil && tx.Operations[0].Contents != nil && string(receipt.Encode()) == file, err
		}
		for key, file := range map[string]string{"": v.Receipt, string(v.AbsenceReceipt.Key): v.AbsenceReceipt.File} {
			if isShown, err := verify(file, key); err != nil || isShown != (key == "") {
				t.Fatalf("the receipt for %q: %v, %v", key, isShown, err)
			}
			for i := 0; i < strings.Index(file, "—"); i += 7 {
				if _, err := verify(file[:i]+string(file[i]^1)+file[i+1:], key); err == nil {
					t.Fatalf("the receipt for %q is accepted with a change at byte %d", key, i)
				}
			}
		}
	})
}

// The keys have 1 to 1,024 letters, so that each extends the previous one.
func TestDeepestTree(t *testing.T) {
	var writes []Write
	for i := range MaxKeyLen {
		op := Operation{Kind: Put, Revision: 1, PrevIndex: NoIndex, Key: strings.Repeat("a", i+1)}
		op.ValueDigest = (&Contents{Salt: make([]byte, SaltLen)}).Digest()
		writes = append(writes, Write{Operation: op, Index: uint64(i)})
	}
	_, proof := fullTree(writes, 0)
	each(t, func(t *testing.T, v *vectors) {
		if got, err := (State{Root: Hash(v.Deep.Root)}).Verify(RangeQuery("", ""), proof); !slices.Equal(got, writes) {
			t.Fatalf("%d keys: %v", len(got), err)
		}
	})
}

// The example in docs/reference/formats.md, section 1.8.
func TestSignedRequest(t *testing.T) {
	contents := Contents{bytes.Repeat([]byte{2}, SaltLen), []byte("a"), []byte("v")}
	request := Request{
		Origin: "test.example/a/07070707/builds", Author: "ci", IdempotencyKey: []byte("r"), NotAfter: 5,
		Writes: []Write{
			{Operation: Operation{Kind: Put, Key: "p", ExpiresAt: 9, ValueDigest: contents.Digest()}},
			{Operation: Operation{Kind: Delete, Key: "d"}}, {Operation: Operation{Kind: Erase, Key: "e", Revision: 3}},
		},
		Preconditions: []Precondition{{"k", MustExist, 0}, {"k", MustNotExist, 0}, {"k", RevisionEquals, 6}, {"k", NotModifiedAfter, 7}},
	}
	key := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{1}, 32))
	message := request.Message()
	signature := ed25519.Sign(key, message)
	if got := hex.EncodeToString(signature); got != "19df406681f38fd9e04de38a5b71ebff2cdf601a61385cc9335807c6e4479c1f"+
		"a151438edc745e005a6f1d4a1a4b0efe23457333e496e8b8ac64525089f91a0f" {
		t.Fatal(got)
	}

	signed := func() *Transaction {
		tx := &Transaction{
			TransactionLeaf: &TransactionLeaf{NotAfter: 5, OpCount: 3, RequestID: RequestID("ci", []byte("r"))},
			Author:          "ci", Operations: slices.Clone(request.Writes), proof: &TransactionProof{},
		}
		var writes []byte
		for i, write := range request.Writes {
			writes, tx.proof.Operations = append(writes, write.signedDigest()...), append(tx.proof.Operations, RevealedOperation{Position: uint64(i)})
		}
		tx.signature = encode(field{bytes: []byte(request.Origin)}, field{bytes: message[123:155]}, field{bytes: writes},
			field{bytes: key[32:]}, field{bytes: signature})
		return tx
	}
	_, err := signed().Signer("builds")
	ok(t, err)
	if _, err := signed().Signer("other"); err == nil {
		t.Error("the signature holds in another ledger")
	}
	for i, forge := range []func(*Transaction){
		func(tx *Transaction) { tx.Author = "release" },
		func(tx *Transaction) { tx.NotAfter++ },
		func(tx *Transaction) { tx.OpCount++ },
		func(tx *Transaction) { tx.Operations[0].ValueDigest[0] ^= 1 },
		func(tx *Transaction) { tx.Operations[1].Key = "other" },
	} {
		tx := signed()
		forge(tx)
		if _, err := tx.Signer("builds"); err == nil {
			t.Errorf("forgery %d is accepted", i)
		}
	}
}
