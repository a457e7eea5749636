package formats

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const receiptHeader = "c2sp.org/tlog-proof@v1"

// Receipt is a parsed receipt file (4.1). Nothing in it is verified.
type Receipt struct {
	TransactionProof
	StateProof []byte
	Note       string
}

// ParseReceipt decodes a file.
func ParseReceipt(file []byte) (*Receipt, error) {
	proof, note, _ := strings.Cut(RestoreText(file), "\n\n")
	lines := strings.Split(proof, "\n")
	if len(lines) < 3 || len(lines) > 3+64 || lines[0] != receiptHeader {
		return nil, errors.New("the file is not a receipt")
	}
	extraText, hasExtra := strings.CutPrefix(lines[1], "extra ")
	indexText, hasIndex := strings.CutPrefix(lines[2], "index ")
	extra, extraOK := parseBase64(extraText)
	index, indexOK := parseDecimal(indexText)
	if !hasExtra || !extraOK || !hasIndex || !indexOK {
		return nil, errors.New("the extra line or the index line is malformed")
	}
	r := &Receipt{TransactionProof: TransactionProof{Index: index}, Note: note}
	for _, line := range lines[3:] {
		sibling, ok := parseBase64(line)
		if !ok {
			return nil, errors.New("a line of the inclusion path is not base64")
		}
		r.Path = append(r.Path, sibling)
	}
	return r, r.parseExtra(extra)
}

func (r *Receipt) parseExtra(extra []byte) error {
	fields, err := decodeCanonical(extra, bytesField, repeatedField, bytesField, bytesField, bytesField)
	if err != nil {
		return err
	}
	r.Leaf, r.Meta, r.MetaSalt, r.StateProof = fields[1].bytes, fields[3].bytes, fields[4].bytes, fields[5].bytes
	for _, encoded := range fields[2].list {
		op, err := decodeCanonical(encoded, bytesField, numberField, repeatedField, bytesField, bytesField, bytesField)
		if err != nil {
			return err
		}
		contents := Contents{op[4].bytes, op[5].bytes, op[6].bytes}
		r.Operations = append(r.Operations, RevealedOperation{op[1].bytes, op[2].number, op[3].list, contents})
	}
	return nil
}

// Encode returns the file.
func (r *Receipt) Encode() []byte {
	var operations [][]byte
	for _, op := range r.Operations {
		operations = append(operations, encode(field{bytes: op.Operation}, field{number: op.Position}, field{list: op.Path},
			field{bytes: op.Salt}, field{bytes: op.Attributes}, field{bytes: op.Value}))
	}
	extra := encode(field{bytes: r.Leaf}, field{list: operations}, field{bytes: r.Meta}, field{bytes: r.MetaSalt},
		field{bytes: r.StateProof})
	file := fmt.Appendf(nil, "%s\nextra %s\nindex %d\n", receiptHeader, base64.StdEncoding.EncodeToString(extra), r.Index)
	for _, sibling := range r.Path {
		file = append(base64.StdEncoding.AppendEncode(file, sibling), '\n')
	}
	return append(append(file, '\n'), r.Note...)
}

// Receipt returns the receipt of a complete transaction that was verified under this checkpoint.
func (t *Transaction) Receipt(checkpoint *Checkpoint) ([]byte, error) {
	leaves := make([][]byte, len(t.Operations))
	for i := range t.Operations {
		leaves[i] = t.Operations[i].Encode()
	}
	paths, err := inclusionPaths(leaves)
	if err != nil {
		return nil, err
	}
	r := Receipt{TransactionProof: *t.proof, Note: checkpoint.Signed}
	r.Operations = make([]RevealedOperation, len(leaves))
	for i, write := range t.Operations {
		r.Operations[i] = RevealedOperation{Operation: leaves[i], Position: uint64(i), Path: paths[i]}
		if write.Contents != nil {
			r.Operations[i].Contents = *write.Contents
		}
	}
	return r.Encode(), nil
}

// VerifyTransaction checks a transaction receipt under its certified note.
func (r *Receipt) VerifyTransaction(checkpoint *Checkpoint) (*Transaction, error) {
	tx, err := r.Verify(checkpoint.Tree)
	if err != nil {
		return nil, err
	}
	if len(r.StateProof) != 0 || (tx.OpCount > 1 && tx.omitsPaths()) {
		return nil, errors.New("a transaction receipt must have the path of each operation, and no state proof")
	}
	return tx, nil
}

// VerifyState checks a state receipt under its certified note, for one key. It returns the key's latest write, or nil if the key was
// never written.
func (r *Receipt) VerifyState(checkpoint *Checkpoint, key string) (*Write, State, error) {
	if r.Index != checkpoint.Size-1 || len(r.Meta)+len(r.MetaSalt) != 0 {
		return nil, State{}, errors.New("a state receipt must be for the last leaf, and have no metadata")
	}
	state, err := checkpoint.State(r.Leaf, r.Path)
	if err != nil {
		return nil, State{}, err
	}
	selected, revealed, err := state.verify(KeyQuery(key), r.StateProof)
	if err != nil {
		return nil, State{}, fmt.Errorf("the state proof is invalid for key %q: %w", key, err)
	}
	var result *Write
	if len(selected) > 0 {
		result = &selected[0]
	}
	for i := range r.Operations {
		op := &r.Operations[i]
		found := slices.IndexFunc(revealed, func(leaf stateLeaf) bool { return slices.Equal(leaf.operation, op.Operation) })
		if found < 0 || op.Position != 0 || len(op.Path) != 0 || len(op.Salt) == 0 {
			return nil, State{}, errors.New("the values of a state receipt must be those of its proof, in order")
		}
		write, err := op.open(revealed[found].index)
		if err != nil {
			return nil, State{}, err
		}
		if revealed = revealed[found+1:]; write.Key == key {
			result = &write
		}
	}
	if result != nil && result.Kind == Put && result.Contents == nil && !result.IsExpired(state.Time) {
		return nil, State{}, fmt.Errorf("the receipt does not contain the value of key %q", key)
	}
	return result, state, nil
}
