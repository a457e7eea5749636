package formats

import (
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestWhichEvidenceConvicts(t *testing.T) {
	m := NewMembership(mustParse(t, majority))
	culprit := m.Policy.Replicas()[0]
	blockKey := signer{name: "blocks"}.private()
	m.Members = []Member{{ID: 1, key: culprit, blockKey: string(blockKey[32:])}}
	block := func(key ed25519.PrivateKey, term uint64, body Hash) signedBlock {
		cluster := strings.Repeat(testCluster[len(testCluster)-8:], 4)
		id, _ := hex.DecodeString(cluster)
		sum := hash([]byte("quorate-block/v1\n"), id, be.AppendUint64(nil, term), be.AppendUint64(nil, 9), make([]byte, 32), body[:])
		return signedBlock{cluster, term, 9, make([]byte, 32), blockKey[32:], ed25519.Sign(key, sum[:]), body[:]}
	}
	blocks := func(other signedBlock) evidenceFile {
		return evidenceFile{Kind: "equivocation", Blocks: []signedBlock{block(blockKey, 1, Hash{1}), other}}
	}
	notes := func(kind string, notes ...string) evidenceFile { return evidenceFile{Kind: kind, Notes: notes} }
	note := func(size uint64, root byte) string { return signedBy(noteText(size, root), node(1)) }
	foreign := func(root byte) string { return signedBy("other"+noteText(5, root), node(1)) }
	// The tree of size 2 has the leaves {1} and {2}.
	rewrite := func(signed byte, proven Hash) evidenceFile {
		leaves := [2]Hash{{1}, {2}}
		large := signedBy(fmt.Sprintf("%s\n2\n%s\n", systemLog.name, hash([]byte{1}, leaves[0][:], leaves[1][:])), node(1))
		return evidenceFile{Kind: Rewrite, Notes: []string{note(1, signed), large}, Root: proven[:], Consistency: [][]byte{leaves[1][:]}}
	}
	check := func(want []Key, files ...evidenceFile) {
		for i, file := range files {
			file.Version = 1
			evidence, err := json.Marshal(file)
			ok(t, err)
			if got := m.Convicts(evidence); !slices.Equal(got, want) {
				t.Errorf("%s %d: got %v, want %v", file.Kind, i, got, want)
			}
		}
	}
	check([]Key{culprit},
		notes(Fork, note(5, 0), note(5, 1)),
		notes(Rollback, signedBy(noteText(3, 0), node(2), node(1)), note(5, 1)),
		rewrite(7, Hash{1}),
		blocks(block(blockKey, 1, Hash{2})))
	check(nil,
		notes(Fork, note(5, 0), note(5, 0)),
		notes(Fork, note(3, 0), note(5, 1)),
		notes(Fork, note(5, 0), signedBy(noteText(5, 1), node(2))),
		notes(Fork, foreign(0), foreign(1)),
		notes(Rollback, note(3, 0), note(5, 1)),
		notes(Rollback, signedBy(noteText(5, 0), node(2), node(1)), note(3, 1)),
		rewrite(1, Hash{1}),
		rewrite(1, Hash{7}),
		blocks(block(blockKey, 1, Hash{1})),
		blocks(block(blockKey, 2, Hash{2})),
		blocks(block(external.private(), 1, Hash{2})))
}
