package formats

import (
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
)

// maxEvidence is the size limit for evidence that is sent over the network.
const maxEvidence = 32 << 10

type evidenceFile struct {
	Version     int
	Kind        string
	Notes       []string
	Blocks      []signedBlock
	Root        []byte
	Consistency [][]byte
}

type signedBlock struct {
	Cluster                       string
	Term, Height                  uint64 `json:",string"`
	Previous, Proposer, Signature []byte
	BodyHash                      []byte `json:"body_hash"`
}

// Replicas returns the keys of the policy that belong to nodes of its cluster.
func (p *Policy) Replicas() []Key {
	return slices.DeleteFunc(slices.Clone(p.witnesses), func(key Key) bool { return !p.isReplica(key) })
}

// Convicts verifies an evidence file (4.2), and returns the cosigner keys of the replicas that it proves guilty. Invalid evidence
// and disagreements convict nobody.
func (m *Membership) Convicts(evidence []byte) (guilty []Key) {
	var file evidenceFile
	if len(evidence) > maxEvidence || json.Unmarshal(evidence, &file) != nil || file.Version != 1 {
		return nil
	}
	if file.Kind == "equivocation" && len(file.Blocks) == 2 {
		return m.equivocator(file.Blocks[0], file.Blocks[1])
	}
	if len(file.Notes) != 2 {
		return nil
	}
	small, smallErr := OpenNote(file.Notes[0], m.Policy.Replicas())
	large, largeErr := OpenNote(file.Notes[1], m.Policy.Replicas())
	if smallErr != nil || largeErr != nil || small.Origin != large.Origin {
		return nil
	}
	if ledger, isOwn := strings.CutPrefix(small.Origin, m.Policy.Cluster+"/"); !isOwn || !IsLedgerName(ledger) {
		return nil
	}
	for _, ofSmall := range small.cosignatures {
		if ofLarge, ok := large.cosignatureOf(ofSmall.key); ok && file.contradicts(small, large, ofSmall.time > ofLarge.time) {
			guilty = append(guilty, ofSmall.key)
		}
	}
	return guilty
}

// contradicts reports whether no honest node signs both notes.
func (f *evidenceFile) contradicts(small, large *Note, smallIsLater bool) bool {
	switch f.Kind {
	case Fork:
		return small.Size == large.Size && small.Root != large.Root
	case Rollback:
		return small.Size < large.Size && smallIsLater
	case Rewrite:
		return small.Size < large.Size && len(f.Root) == len(Hash{}) && Hash(f.Root) != small.Root &&
			large.CheckExtends(Tree{small.Size, Hash(f.Root)}, f.Consistency) == nil
	}
	return false
}

func (m *Membership) equivocator(a, b signedBlock) []Key {
	if a.Cluster != b.Cluster || a.Term != b.Term || a.Height != b.Height {
		return nil
	}
	for _, member := range m.Members {
		first, firstOK := a.verify(m.Policy.Cluster, member)
		second, secondOK := b.verify(m.Policy.Cluster, member)
		if firstOK && secondOK && first != second {
			return []Key{member.key}
		}
	}
	return nil
}

// verify returns the hash of a block, and whether this member of this cluster has signed it.
func (b signedBlock) verify(cluster string, member Member) (Hash, bool) {
	id, err := hex.DecodeString(b.Cluster)
	if err != nil || len(id) != 16 || !strings.HasSuffix(cluster, "/"+b.Cluster[:8]) || len(b.Previous) != len(Hash{}) ||
		len(b.BodyHash) != len(Hash{}) || string(b.Proposer) != member.blockKey || !isStrictPoint(b.Proposer) {
		return Hash{}, false
	}
	sum := hash([]byte("quorate-block/v1\n"), id, be.AppendUint64(nil, b.Term), be.AppendUint64(nil, b.Height), b.Previous, b.BodyHash)
	return sum, verifyStrictly(b.Proposer, sum[:], b.Signature)
}

// WithoutSigner removes the signature lines of a key from a note.
func WithoutSigner(signed string, key Key) string {
	isSigner := func(line string) bool { return strings.HasPrefix(line, "— "+key.name+" ") }
	return strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(signed)), isSigner), "")
}
