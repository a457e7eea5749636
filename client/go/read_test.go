package quorate_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	quorate "github.com/quorate/quorate/client/go"
)

// model has the writes of each key, oldest first.
type model map[string][]quorate.Entry

func (m model) history(key string, at uint64) (writes []quorate.Entry) {
	for _, write := range m[key] {
		if write.Index <= at {
			writes = append(writes, write)
		}
	}
	return writes
}

func (m model) get(key string, at uint64) quorate.Entry {
	writes := m.history(key, at)
	if len(writes) == 0 {
		return quorate.Entry{Key: key, State: quorate.NeverWritten}
	}
	entry := writes[len(writes)-1]
	entry.Time = time.Time{}
	return entry
}

func (m model) scan(keys quorate.Range, at uint64) (entries []quorate.Entry) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if entry := m.get(key, at); entry.Exists() && key >= keys.First && (keys.End == "" || key < keys.End) {
			entries = append(entries, entry)
		}
	}
	return entries
}

// These keys extend each other, and contain the lowest and highest bytes.
var awkwardKeys = []string{"\x00", "a", "a\x00", "aa", "ab", "a\xff", "a\xff\xff", "b", "é", "\xff"}

func (m model) writeRandomly(t *testing.T, ledger *quorate.Ledger, random *rand.Rand) uint64 {
	var writes []quorate.Write
	for _, i := range random.Perm(len(awkwardKeys))[:1+random.IntN(3)] {
		write := quorate.Write{Key: awkwardKeys[i], Delete: m.get(awkwardKeys[i], 1<<60).Exists() && random.IntN(3) == 0}
		if !write.Delete {
			write.Value = fmt.Append(nil, random.Int())
		}
		writes = append(writes, write)
	}
	committed := must(ledger.Commit(t.Context(), writes)).or(t)
	for _, w := range writes {
		entry := quorate.Entry{
			Key: w.Key, State: quorate.Present, Value: w.Value, Index: committed.Index, Revision: uint64(len(m[w.Key]) + 1), Time: committed.Time,
		}
		if w.Delete {
			entry.State = quorate.Deleted
		}
		m[w.Key] = append(m[w.Key], entry)
	}
	return committed.Index
}

func TestReadsMatchAModel(t *testing.T) {
	_, ledger := newLedger(t)
	ctx, random, m := t.Context(), rand.New(rand.NewPCG(1, 2)), model{}
	for range 40 {
		at := m.writeRandomly(t, ledger, random) + 1
		opts := []quorate.ReadOption{quorate.PageSize(1 + random.Uint32N(4))}
		if random.IntN(4) > 0 {
			at = random.Uint64N(at + 1)
			opts = append(opts, quorate.AsOf(at))
		}
		key := awkwardKeys[random.IntN(len(awkwardKeys))]
		equal(t, must(ledger.Get(ctx, key, opts...)).or(t), m.get(key, at))
		for i, entry := range must(ledger.GetMany(ctx, awkwardKeys, opts...)).or(t) {
			equal(t, entry, m.get(awkwardKeys[i], at))
		}
		keys := []quorate.Range{{}, {First: key}, {End: key}, quorate.Prefix(key)}[random.IntN(4)]
		entries, history := m.scan(keys, at), m.history(key, at)
		if random.IntN(2) == 0 {
			slices.Reverse(entries)
			opts = append(opts, quorate.Reverse())
		} else {
			slices.Reverse(history)
		}
		equal(t, must(collect(ledger.Scan(ctx, keys, opts...))).or(t), entries)
		equal(t, must(collect(ledger.History(ctx, key, opts...))).or(t), history)
	}

	// The pages of a scan show one moment, whatever is written between them.
	var got []quorate.Entry
	want := m.scan(quorate.Range{}, 1<<60)
	for entry, err := range ledger.Scan(ctx, quorate.Range{}, quorate.PageSize(1)) {
		got = append(got, must(entry, err).or(t))
		m.writeRandomly(t, ledger, random)
		m.writeRandomly(t, ledger, random)
	}
	equal(t, got, want)
	wantError(t, errorOf(ledger.Get(ctx, "a", quorate.AsOf(1<<40))), quorate.ErrNotFound, "")
}

func TestPrefix(t *testing.T) {
	for prefix, end := range map[string]string{"": "", "a": "b", "a\xff\xff": "b", "\xff": "", "é": "\xc3\xaa"} {
		equal(t, quorate.Prefix(prefix), quorate.Range{First: prefix, End: end})
	}
}

func TestExpiryInAnIdleLedger(t *testing.T) {
	_, ledger := newLedger(t)
	ctx := t.Context()
	put(t, ledger, "a", "stays")
	written := put(t, ledger, "b", "expires", quorate.ExpiresAt(time.Now().Add(2*time.Second)))
	eventually(t, "the value expires", func() bool { return must(ledger.Get(ctx, "b")).or(t).State == quorate.Expired })
	equal(t, len(must(collect(ledger.Scan(ctx, quorate.Range{}, quorate.PageSize(1)))).or(t)), 1)
	equal(t, string(must(collect(ledger.History(ctx, "b"))).or(t)[0].Value), "expires")
	then := must(ledger.Get(ctx, "b", quorate.AsOf(written.Index))).or(t)
	equal(t, then.Exists(), written.Time.Before(then.ExpiresAt))
}

func TestErasedValues(t *testing.T) {
	c, ledger := newLedger(t)
	ctx := t.Context()
	first := put(t, ledger, "k", "secret")
	erase(c, ledger, "k", 1)
	erased := must(ledger.Get(ctx, "k")).or(t)
	equal(t, erased, quorate.Entry{Key: "k", State: quorate.Erased, Index: first.Index, Revision: 1, ErasedBy: first.Index + 2})
	equal(t, must(collect(ledger.Scan(ctx, quorate.Range{}))).or(t), []quorate.Entry{erased})
	wantError(t, errorOf(ledger.StateReceipt(ctx, "k")), quorate.ErrInvalidArgument, "was erased")

	put(t, ledger, "k", "public")
	equal(t, must(ledger.Get(ctx, "k", quorate.AsOf(first.Index))).or(t), erased)
	equal(t, must(collect(ledger.History(ctx, "k"))).or(t)[1].ErasedBy, erased.ErasedBy)
	withoutValue := []quorate.Operation{{Kind: quorate.KindPut, Key: "k", Revision: 1, ErasedBy: erased.ErasedBy}}
	equal(t, must(ledger.Transaction(ctx, first.Index)).or(t).Operations, withoutValue)
	log := must(take(ledger.Subscribe(ctx, 0), 3)).or(t)
	equal(t, log[0].Operations, withoutValue)
	equal(t, log[1].Operations, []quorate.Operation{{Kind: quorate.KindErase, Key: "k", Revision: 1}})
}

func TestSubscribeFiltersAndFollows(t *testing.T) {
	_, ledger := newLedger(t)
	put(t, ledger, "in/0", "before the start")
	from := put(t, ledger, "in/1", "one").Index
	var got []string
	for tx, err := range ledger.Subscribe(t.Context(), from, quorate.Touching("in/")) {
		if got = append(got, string(must(tx, err).or(t).Operations[0].Value)); len(got) == 3 {
			break
		}
		put(t, ledger, "out", "filtered")
		put(t, ledger, "in/more", strings.Repeat("+", len(got)))
	}
	equal(t, got, []string{"one", "+", "++"})
	wantError(t, errorOf(take(ledger.Subscribe(t.Context(), 1000), 1)), quorate.ErrNotFound, "")
}
