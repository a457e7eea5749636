package notary

import (
	"context"
	"maps"
	"slices"

	quorate "github.com/quorate/quorate/client/go"
)

const (
	// Beyond this number, the oldest stored aliases of an artifact are left to the history of its entry, unless they are withdrawn.
	maxStoredAliases = 256
	// A longer alias entry is not copied to the next value. Otherwise, a writer could block others by filling it.
	maxEntryBytes = 512 << 10
)

func sealKey(digest Digest) string { return "_seal/" + digest.String() }

// plan is the transaction that records one artifact as trusted.
type plan struct {
	view   *view
	digest Digest
	// values has the record and the alias entries, by key.
	values map[string][]byte
	// resets has the keys of the damaged alias entries that are replaced.
	resets []string
	// dropped has the stored aliases that are retracted.
	dropped []identity
	unseals bool
	// liftsRecord reports that the record needs the mark of a lift.
	liftsRecord bool
	// mustReplace reports that the record would not count as an amendment, and mayReplace that it had better not be one.
	mustReplace, mayReplace bool
	// retrusts reports that the caller has asked for a lift, whether or not there is anything to lift.
	retrusts     bool
	marksIndexed bool
}

// lifts reports whether the transaction needs the right to lift a refusal.
func (p *plan) lifts() bool { return p.liftsRecord || p.unseals || len(p.resets) > 0 }

// newPlan changes the view of the search, which must be complete.
func newPlan(s *search, record []byte, retrust bool) *plan {
	v, key := s.view, s.digest.String()
	p := &plan{view: v, digest: s.digest, values: map[string][]byte{key: record}, retrusts: retrust}
	if retrust {
		p.resets = s.damaged
		for _, key := range p.resets {
			v.aliases[key].isDamaged = false
			p.putAliases(key, v.aliases[key].aliases, nil)
		}
	}
	// One request never overrides two decisions: withdrawn aliases are dropped only if the record has no untrust to lift.
	p.storeAliases(s.own.links, parseRecord(s.digest, record), retrust && !s.own.verdict().isUntrusted())

	p.liftsRecord = s.own.needsLift || len(p.dropped) > 0
	// Nodes ignore the expiry and the erasure of a seal. A lift by a client of an earlier release leaves its seal behind.
	seal := v.current[sealKey(s.digest)].State
	p.unseals = retrust && seal != quorate.NeverWritten && seal != quorate.Deleted

	history := v.histories[key]
	p.mustReplace = p.liftsRecord || s.own.status == Invalid
	p.mayReplace = retrust || (s.own.verdict() == Trusted && replacesWith(history[len(history)-1], quorate.Approve))
	return p
}

// storeAliases copies the identities that earlier records stated to the alias entry, where clients of earlier releases look for them.
func (p *plan) storeAliases(links []identity, record *Record, dropsWithdrawn bool) {
	key := digestIdentity(p.digest).aliasKey()
	stored := p.view.aliases[key]
	// Those clients would take an amendment for a repair of the entry.
	if stored.isDamaged {
		return
	}
	knownAs := distinct(slices.Concat([]identity(stored.KnownAs), links))
	if dropsWithdrawn {
		kept := slices.DeleteFunc(slices.Clone(knownAs), p.isWithdrawn)
		p.dropped, knownAs = without(knownAs, kept), kept
	}
	// That includes the identities which the record inherits, because they must stay the claims of their first writer.
	knownAs = without(knownAs, record.identities(p.digest))
	excess := len(knownAs) - maxStoredAliases
	knownAs = slices.DeleteFunc(knownAs, func(alias identity) bool {
		if excess <= 0 || p.isWithdrawn(alias) {
			return false
		}
		excess--
		return true
	})
	if !slices.Equal(knownAs, stored.KnownAs) {
		p.putAliases(key, aliases{RefersTo: stored.RefersTo, KnownAs: knownAs}, without(knownAs, stored.KnownAs))
	}
}

// isWithdrawn reports whether this alias, taken alone, would make the artifact fail.
func (p *plan) isWithdrawn(alias identity) bool {
	alone := p.view.newSearch(p.digest)
	alone.check(alias)
	return alone.withdrawal.Verdict != Trusted
}

func (p *plan) putAliases(key string, entry aliases, added []identity) {
	if p.values[key] = encode(entry); len(p.values[key]) > maxEntryBytes {
		p.values[key] = encode(aliases{KnownAs: added})
	}
}

// commit succeeds only if the keys are unchanged since they were read, so that it never overwrites a concurrent untrust unnoticed.
// With isMinimal, it claims no more authority than the record needs to count.
func (p *plan) commit(ctx context.Context, isMinimal bool) (*quorate.Committed, error) {
	replacesRecord := p.mustReplace || (p.mayReplace && !isMinimal)
	// An erased record counts as an untrust, so only a lift lets the records before it be erased later.
	liftsRecord := p.liftsRecord || (p.retrusts && !isMinimal && p.view.current[p.digest.String()].Revision > 0)
	var writes []quorate.Write
	opts := []quorate.WriteOption{asJSON}
	for _, key := range slices.Sorted(maps.Keys(p.values)) {
		revision := p.view.current[key].Revision
		writes = append(writes, quorate.Write{Key: key, Value: p.values[key]})
		opts = append(opts, quorate.IfRevision(key, revision), quorate.Marking(quorate.Approve, key))
		if slices.Contains(p.resets, key) || (liftsRecord && key == p.digest.String()) {
			opts = append(opts, quorate.Marking(quorate.Lift, key))
		}
		replaces := slices.Contains(p.resets, key) || (replacesRecord && key == p.digest.String())
		if revision > 0 && !replaces {
			opts = append(opts, quorate.Amending(key))
		}
	}
	if p.marksIndexed {
		writes = append(writes, quorate.Write{Key: indexedKey, Value: []byte("true")})
		opts = append(opts, quorate.Marking(quorate.Approve, indexedKey), quorate.Amending(indexedKey))
	}
	if p.unseals {
		writes = append(writes, quorate.Write{Key: sealKey(p.digest), Delete: true})
	}
	if len(p.dropped) > 0 {
		retraction := encodeAliasRetraction(p.dropped, p.digest.String(), digestIdentity(p.digest).aliasKey())
		writes = append(writes, quorate.Write{Key: retractionsKey, Value: retraction})
	}
	return p.view.ledger.Commit(ctx, writes, opts...)
}
