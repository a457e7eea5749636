package formats

import (
	"encoding/json"
	"fmt"
)

// Evidence is portable proof that cosigners have signed contradictory checkpoints (4.2). It is also the error that reports them.
type Evidence struct {
	Kind string
	// Larger is the note of the larger size.
	Larger *Note

	notes       [2]string
	root        []byte
	consistency [][]byte
}

// The kinds of evidence that a client can find.
const (
	Fork         = "fork"
	Rewrite      = "rewrite"
	Rollback     = "rollback"
	Disagreement = "disagreement"
)

func (e *Evidence) Error() string {
	return fmt.Sprintf("signed checkpoints of %s contradict each other (%s)", e.Larger.Origin, e.Kind)
}

// JSON returns the contents of an evidence file.
func (e *Evidence) JSON() []byte {
	// Strings and byte slices always have an encoding.
	file, _ := json.Marshal(struct {
		Version     int       `json:"version"`
		Kind        string    `json:"kind"`
		Notes       [2]string `json:"notes"`
		Blocks      [0]string `json:"blocks"`
		Root        []byte    `json:"root"`
		Consistency [][]byte  `json:"consistency"`
	}{Version: 1, Kind: e.Kind, Notes: e.notes, Root: e.root, Consistency: append([][]byte{}, e.consistency...)})
	return append(file, '\n')
}

func bySize(a, b *Note) (small, large *Note) {
	if a.Size > b.Size {
		return b, a
	}
	return a, b
}

// CompareNotes returns an error if two notes of one log contradict each other by themselves. The error is an [*Evidence] if cosigners
// have signed both.
func CompareNotes(a, b *Note) error {
	small, large := bySize(a, b)
	if small.Size == large.Size {
		if small.Root == large.Root {
			return nil
		}
		if evidence := contradiction(Fork, small, large); evidence != nil {
			return evidence
		}
		return fmt.Errorf("%s has two roots at size %d", small.Origin, small.Size)
	}
	cluster, _ := SplitOrigin(small.Origin)
	evidence := signedByBoth(Rollback, small, large, func(ofSmall, ofLarge cosignature) bool {
		return ofSmall.time > ofLarge.time && ofSmall.key.nodeOf(cluster) != 0
	})
	if evidence != nil {
		return evidence
	}
	return nil
}

// CheckConsistency is like [CompareNotes], and also verifies the proof that the smaller tree is a prefix of the larger.
func CheckConsistency(a, b *Note, path [][]byte) error {
	small, large := bySize(a, b)
	invalid := large.CheckExtends(small.Tree, path)
	// A rewrite comes first, because it says more than the rollback that may accompany it.
	if invalid != nil && small.Size < large.Size {
		root, ok := large.prefixRoot(small.Size, path)
		if evidence := contradiction(Rewrite, small, large); ok && evidence != nil {
			evidence.root, evidence.consistency = root[:], path
			return evidence
		}
	}
	if err := CompareNotes(small, large); err != nil {
		return err
	}
	return invalid
}

// contradiction names the keys that signed both notes or, if there are none, one key of each.
func contradiction(kind string, small, large *Note) *Evidence {
	if evidence := signedByBoth(kind, small, large, func(_, _ cosignature) bool { return true }); evidence != nil {
		return evidence
	}
	if len(small.cosignatures) == 0 || len(large.cosignatures) == 0 {
		return nil
	}
	return newEvidence(Disagreement, small, large, small.cosignatures[0].line, large.cosignatures[0].line)
}

func signedByBoth(kind string, small, large *Note, isGuilty func(ofSmall, ofLarge cosignature) bool) *Evidence {
	var smallLines, largeLines string
	for _, ofSmall := range small.cosignatures {
		if ofLarge, ok := large.cosignatureOf(ofSmall.key); ok && isGuilty(ofSmall, ofLarge) {
			smallLines, largeLines = smallLines+ofSmall.line, largeLines+ofLarge.line
		}
	}
	if smallLines == "" {
		return nil
	}
	return newEvidence(kind, small, large, smallLines, largeLines)
}

// newEvidence keeps only the given signature lines, because an invalid line of another key would spoil the evidence.
func newEvidence(kind string, small, large *Note, smallLines, largeLines string) *Evidence {
	return &Evidence{Kind: kind, Larger: large, notes: [2]string{small.text + "\n" + smallLines, large.text + "\n" + largeLines}}
}
