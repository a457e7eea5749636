package notary

import (
	"encoding/json"
	"maps"
	"slices"

	quorate "github.com/quorate/quorate/client/go"
)

// retractionsKey is privileged, so nodes accept its values only from a principal that may lift a refusal.
const retractionsKey = "_privileged/notary/retractions"

// fact is something that can count against an artifact, and the ledger key whose history states it.
type fact struct{ key, kind, value string }

func aliasFact(key string, alias identity) fact   { return fact{key, "alias", alias.String()} }
func documentFact(key string, digest Digest) fact { return fact{key, "document", digest.String()} }
func erasureFact(key string) fact                 { return fact{key: key, kind: "erasure"} }

// retraction is one decision. It covers only what was written before it.
type retraction struct {
	index uint64
	// bounds has the first and the last log index of each range of transactions, in ascending order.
	bounds []uint64
	facts  []fact
}

// retractions has the decisions that are in force in a ledger.
type retractions struct {
	ofTransactions []retraction
	// facts has the log index of the latest retraction of each fact.
	facts map[fact]uint64
	// hasUnreadable reports that a retraction is erased or unreadable. It may have covered any trusted record.
	hasUnreadable bool
}

func newRetractions(history []quorate.Version) (*retractions, error) {
	all := &retractions{facts: map[fact]uint64{}}
	// Newest first, because a retraction can cover the transaction of an earlier one.
	for _, write := range slices.Backward(history) {
		if write.State == quorate.Deleted || all.covers(write.Index) {
			continue
		}
		if !json.Valid(write.Value) {
			all.hasUnreadable = true
			continue
		}
		parsed, ok := parseRetraction(write)
		if !ok {
			return nil, ambiguous(write)
		}
		if len(parsed.bounds) > 0 {
			all.ofTransactions = append(all.ofTransactions, parsed)
		}
		for _, fact := range parsed.facts {
			all.facts[fact] = max(all.facts[fact], write.Index)
		}
	}
	return all, nil
}

func (r *retractions) covers(transaction uint64) bool {
	_, isCovered := r.firstCoveredWith(transaction)
	return isCovered
}

// firstCoveredWith returns the beginning of a retracted range of transactions that contains this one.
func (r *retractions) firstCoveredWith(transaction uint64) (first uint64, ok bool) {
	for _, decision := range r.ofTransactions {
		position, isBound := slices.BinarySearch(decision.bounds, transaction)
		if transaction < decision.index && (isBound || position%2 == 1) {
			return decision.bounds[position-position%2], true
		}
	}
	return 0, false
}

// coversFact reports whether a fact that arose at this log index was retracted afterwards.
func (r *retractions) coversFact(f fact, since uint64) bool { return since < r.facts[f] }

// dropsAliasSince reports whether any stored alias of an artifact was retracted after this log index.
func (r *retractions) dropsAliasSince(digest Digest, since uint64) bool {
	keys := []string{digest.String(), digestIdentity(digest).aliasKey()}
	for f, index := range r.facts {
		if f.kind == "alias" && since < index && slices.Contains(keys, f.key) {
			return true
		}
	}
	return false
}

// remaining returns the writes of a history that are not retracted.
func (r *retractions) remaining(history []quorate.Version) []quorate.Version {
	return slices.DeleteFunc(slices.Clone(history), func(write quorate.Version) bool { return r.covers(write.Index) })
}

// decodeExactly is like decodeFields for an object that must have all of these fields and no others.
func decodeExactly(value []byte, fields map[string]any) bool {
	var all map[string]json.RawMessage
	return json.Unmarshal(value, &all) == nil && len(all) == len(fields) && decodeFields(value, fields, slices.Collect(maps.Keys(fields))...)
}

// parseRetraction accepts only the form that clients write.
func parseRetraction(write quorate.Version) (retraction, bool) {
	// The pointers distinguish null from 0.
	var ranges [][]*uint64
	var facts []json.RawMessage
	if !decodeExactly(write.Value, map[string]any{"transactions": &ranges, "facts": &facts}) {
		return retraction{}, false
	}
	parsed := retraction{index: write.Index}
	for _, pair := range ranges {
		if len(pair) != 2 || slices.Contains(pair, nil) {
			return retraction{}, false
		}
		parsed.bounds = append(parsed.bounds, *pair[0], *pair[1])
	}
	for _, raw := range facts {
		fact, ok := parseFact(raw)
		if !ok {
			return retraction{}, false
		}
		parsed.facts = append(parsed.facts, fact)
	}
	return parsed, slices.IsSorted(parsed.bounds)
}

func parseFact(value []byte) (fact, bool) {
	var key, text string
	var stated json.RawMessage
	switch {
	case !decodeExactly(value, map[string]any{"key": &key, "fact": &stated}):
		return fact{}, false
	case decodeExactly(stated, map[string]any{"document": &text}):
		return fact{key, "document", text}, true
	case decodeExactly(stated, map[string]any{"alias": &text}):
		alias, err := parseIdentity(text)
		return aliasFact(key, alias), err == nil
	}
	return erasureFact(key), string(stated) == `"erasure"`
}

// encodeAliasRetraction returns the retraction of aliases under each of these keys.
func encodeAliasRetraction(aliases []identity, keys ...string) []byte {
	var facts []any
	for _, key := range keys {
		for _, alias := range aliases {
			facts = append(facts, map[string]any{"key": key, "fact": map[string]identity{"alias": alias}})
		}
	}
	return encode(map[string]any{"transactions": []any{}, "facts": facts})
}
