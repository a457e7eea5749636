package notary

import (
	"fmt"
	"slices"

	quorate "github.com/quorate/quorate/client/go"
)

// recordState is what the history of one record's key amounts to.
type recordState struct {
	// status was decided last, and is Unknown if no write counts. Removing a record does not change it.
	status Verdict
	// record and value are those of the write that set the status. The record is nil if that is unreadable or erased.
	record    *Record
	value     []byte
	isRemoved bool
	// links and sboms have what any record has stated, unless it was retracted.
	links []identity
	sboms []sbom

	hasUnreadableRetraction bool
	ambiguity               error
}

func newRecordState(digest Digest, history []quorate.Version, current quorate.Entry, retracted *retractions) *recordState {
	state := &recordState{status: Unknown, hasUnreadableRetraction: retracted.hasUnreadable}
	for _, write := range retracted.remaining(history) {
		switch write.State {
		case quorate.Deleted:
			state.isRemoved = true
		case quorate.Erased:
			// Nothing shows whether an erased record was an untrust.
			state.status, state.record, state.value, state.isRemoved = Untrusted, nil, nil, true
		default:
			status := Invalid
			record := parseRecord(digest, write.Value)
			if record != nil {
				status, record.Index = record.status, write.Index
				state.addFacts(digest, record, retracted)
			} else if isAmbiguous(write.Value) {
				state.ambiguity = ambiguous(write)
			}
			if write.IsAmendment && state.status.isWithdrawn() && status.severity() < state.status.severity() {
				continue
			}
			state.status, state.record, state.value = status, record, write.Value
			// Only the current value is proven not to have expired.
			state.isRemoved = !write.ExpiresAt.IsZero() && !(write.Revision == current.Revision && current.Exists())
		}
	}
	state.links = distinct(state.links)
	return state
}

func (r *recordState) addFacts(digest Digest, record *Record, retracted *retractions) {
	for _, alias := range record.identities(digest) {
		if !retracted.coversFact(aliasFact(digest.String(), alias), record.Index) {
			r.links = append(r.links, alias)
		}
	}
	// A withdrawal copies the metadata of the record that it replaces. That does not attach a retracted SBOM again.
	var copied []sbom
	if record.status.isWithdrawn() {
		copied = r.record.sboms()
	}
	for _, file := range record.sboms() {
		if !slices.Contains(copied, file) && !retracted.coversFact(documentFact(digest.String(), file.digest), record.Index) {
			r.sboms = append(r.sboms, file)
		}
	}
}

// verdict returns the verdict for this key alone.
func (r *recordState) verdict() Verdict {
	switch {
	case r.isRemoved && !r.status.isUntrusted():
		return Unknown
	case r.status == Trusted && r.hasUnreadableRetraction:
		return Invalid
	}
	return r.status
}

// aliasState is what the history of an alias entry amounts to.
type aliasState struct {
	// aliases has everything that its values have listed.
	aliases
	// isDamaged reports that a value was erased, or overwritten with something else. Only a deliberate replacement ends that.
	isDamaged bool
	ambiguity error
}

// Writers copy the previous value, so an identity belongs to the write that added it, and is retracted with that write.
func newAliasState(key string, history []quorate.Version, retracted *retractions) *aliasState {
	state := &aliasState{}
	remaining := retracted.remaining(history)
	var previous aliases
	for _, write := range history {
		if write.State == quorate.Deleted {
			continue
		}
		entry, isReadable := parseAliases(write.Value)
		if !retracted.covers(write.Index) {
			state.RefersTo = append(append(state.RefersTo, without(entry.RefersTo, previous.RefersTo)...), entry.Restated...)
			for _, alias := range without(entry.KnownAs, previous.KnownAs) {
				if !retracted.coversFact(aliasFact(key, alias), write.Index) {
					state.KnownAs = append(state.KnownAs, alias)
				}
			}
			switch {
			case write.State == quorate.Erased:
				state.isDamaged = state.isDamaged || wasLastValue(write, remaining)
			case !isReadable && isAmbiguous(write.Value):
				state.ambiguity = ambiguous(write)
			case !isReadable:
				state.isDamaged = true
			case !write.IsAmendment:
				state.isDamaged = false
			}
		}
		previous = entry
	}
	state.RefersTo, state.KnownAs = distinct(state.RefersTo), distinct(state.KnownAs)
	return state
}

// wasLastValue reports whether no put of a history had replaced a value by the time that it was erased.
func wasLastValue(erased quorate.Version, history []quorate.Version) bool {
	return !slices.ContainsFunc(history, func(write quorate.Version) bool {
		return write.State != quorate.Deleted && erased.Index < write.Index && write.Index < erased.ErasedBy
	})
}

func ambiguous(write quorate.Version) error {
	return fmt.Errorf("%w: transaction %d wrote a value to %s that other clients may read differently; if it is a mistake, run "+
		"`quorate retract --transaction %[2]d`", ErrCannotDecide, write.Index, write.Key)
}
