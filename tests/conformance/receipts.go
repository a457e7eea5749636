package main

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"filippo.io/torchwood"
	quorate "github.com/quorate/quorate/client/go"
	"golang.org/x/mod/sumdb/tlog"
	"google.golang.org/protobuf/encoding/protowire"
)

// checkReceipts verifies every receipt with torchwood and the policy, and what is in it with the Go client.
func checkReceipts(out *outcome, cases *Cases, keys *keys) {
	for _, receipt := range cases.Receipts {
		out.must("torchwood", "receipt: "+receipt.Name, byTorchwood(receipt, keys))
		out.must("client", "receipt: "+receipt.Name, byClient(receipt, keys))
		lines := strings.Split(receipt.File, "\n")
		for n, line := range lines {
			if line == "" {
				continue
			}
			bad := receipt
			bad.File = hurtLine(receipt.File, n)
			// Whoever reads receipts needs both: the file is C2SP's, what is in its extra line is Quorate's.
			err := errors.Join(byTorchwood(bad, keys), byClient(bad, keys))
			out.mustNot("both", fmt.Sprintf("receipt: %s, line %d altered", receipt.Name, n+1), err)
		}
		plantExtra(out, receipt, keys)
	}
	for n, receipt := range cases.Receipts {
		other := cases.Receipts[(n+1)%len(cases.Receipts)]
		if other.File == receipt.File {
			continue
		}
		swapped := other
		swapped.Key, swapped.Value = receipt.Key, receipt.Value
		out.mustNot("client", "receipt: "+other.Name+", given for "+receipt.Name, byClient(swapped, keys))
	}
}

// plantExtra alters single characters all over the extra line: contents, salts, paths, operations, proofs.
func plantExtra(out *outcome, receipt Receipt, keys *keys) {
	lines := strings.Split(receipt.File, "\n")
	const places = 40
	refused := 0
	for place := range places {
		line := []byte(lines[1])
		at := len("extra ") + (len(line)-len("extra ")-4)*place/places
		if line[at] == 'A' {
			line[at] = 'B'
		} else {
			line[at] = 'A'
		}
		bad := receipt
		changed := append([]string(nil), lines...)
		changed[1] = string(line)
		bad.File = strings.Join(changed, "\n")
		if byClient(bad, keys) != nil {
			refused++
		}
	}
	what := fmt.Sprintf("receipt: %s, extra line altered at %d places", receipt.Name, places)
	if refused != places {
		out.mustNot("client", fmt.Sprintf("%s: %d accepted", what, places-refused), nil)
		return
	}
	out.mustNot("client", what, errors.New("all refused"))
}

// byTorchwood takes the leaf from the extra line, which torchwood leaves to the application, and has the rest verified.
func byTorchwood(receipt Receipt, keys *keys) error {
	extra, err := torchwood.ProofExtraData([]byte(receipt.File))
	if err != nil {
		return err
	}
	// The leaf is the first field, whose tag has one byte.
	leaf, _ := protowire.ConsumeBytes(extra[min(1, len(extra)):])
	return torchwood.VerifyProof(keys.policy, tlog.RecordHash(leaf), []byte(receipt.File))
}

// byClient verifies the whole receipt, and compares what it shows with what it must.
func byClient(receipt Receipt, keys *keys) error {
	key, err := hex.DecodeString(receipt.Key)
	if err != nil {
		return err
	}
	file := []byte(receipt.File)
	tx, notTransaction := quorate.VerifyReceipt(file, keys.file)
	for _, op := range tx.Operations {
		if op.Key == string(key) && op.HasValue {
			return shows(op.Value, true, receipt.Value)
		}
	}
	entry, _, notState := quorate.VerifyStateReceipt(file, keys.file, string(key))
	if notState != nil {
		return errors.Join(notTransaction, notState)
	}
	return shows(entry.Value, entry.Exists(), receipt.Value)
}

func shows(value []byte, exists bool, want *string) error {
	if exists != (want != nil) || (exists && hex.EncodeToString(value) != *want) {
		return errors.New("it shows another value")
	}
	return nil
}
