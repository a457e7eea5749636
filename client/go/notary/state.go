package notary

import (
	"fmt"
	"math"
	"slices"

	quorate "github.com/quorate/quorate/client/go"
)

// recordState is what the history of one record's key amounts to.
type recordState struct {
	// status was decided last, and is Unknown if no write counts. Removing a record does not change it.
	status Verdict
	// record is that of the write that set the status. It is nil if that is unreadable or erased.
	record    *Record
	isRemoved bool
	// needsLift reports that the last record is a withdrawal. A value that is not a record is no decision, and does not change this.
	needsLift bool
	// approvals has the trusted records since the last untrust or deletion, without what they inherited.
	approvals []*Record
	// untrustedAt is the log index of the last untrust.
	untrustedAt uint64
	// links, sboms and otherDigests have what any record has stated, unless it was retracted.
	links        []identity
	sboms        []sbom
	otherDigests []string
	// namedSBOMs also has those that are retracted.
	namedSBOMs map[sbom]bool

	hasUnreadableRetraction bool
	ambiguity               error
}

// newRecordState takes a history from [view.readResolved].
func newRecordState(digest Digest, history []quorate.Version, current quorate.Entry, retracted *retractions) *recordState {
	state := &recordState{status: Unknown, namedSBOMs: map[sbom]bool{}, hasUnreadableRetraction: retracted.hasUnreadable}
	for _, write := range history {
		record := parseRecord(digest, write.Value)
		switch {
		case retracted.covers(write.Index):
			for _, file := range record.sboms() {
				state.namedSBOMs[file] = true
			}
		case write.State == quorate.Deleted:
			state.isRemoved, state.approvals = true, nil
		case write.State == quorate.Erased:
			// Nothing shows whether an erased record was an untrust.
			state.decide(write, Untrusted, nil, true)
		default:
			status := Invalid
			if record != nil {
				status, record.Index = record.status, write.Index
				state.addFacts(digest, record.withoutInherited(), retracted)
			} else if isAmbiguous(write.Value) {
				state.ambiguity = ambiguous(write)
			}
			if state.isSetBy(write, status) {
				// Only the current value is proven not to have expired.
				state.decide(write, status, record, !write.ExpiresAt.IsZero() && !(write.Revision == current.Revision && current.Exists()))
			}
		}
	}
	state.links = distinct(state.links)
	return state
}

// isSetBy reports whether a put sets the status. Any writer can withdraw an artifact, because that only refuses.
func (r *recordState) isSetBy(put quorate.Version, status Verdict) bool {
	switch {
	case !r.status.isWithdrawn() || status.severity() >= r.status.severity():
		return status == Untrusted || status == Unsupported || put.Mark >= quorate.Approve
	case r.needsLift:
		return replacesWith(put, quorate.Lift)
	}
	return replacesWith(put, quorate.Approve)
}

// replacesWith reports whether a write is a put that replaces the previous value, with at least this authority.
func replacesWith(write quorate.Version, needed quorate.Authority) bool {
	return write.Mark >= needed && !write.IsAmendment
}

func (r *recordState) decide(write quorate.Version, status Verdict, record *Record, isRemoved bool) {
	r.status, r.record, r.isRemoved = status, record, isRemoved
	if status != Invalid {
		r.needsLift = status.isWithdrawn()
	}
	if status.isUntrusted() {
		r.untrustedAt, r.approvals = write.Index, nil
	} else if status == Trusted && !isRemoved {
		r.approvals = append(r.approvals, record.withoutInherited())
	}
}

func (r *recordState) addFacts(digest Digest, record *Record, retracted *retractions) {
	r.otherDigests = append(r.otherDigests, record.otherDigests...)
	for _, alias := range record.identities(digest) {
		if !retracted.coversFact(aliasFact(digest.String(), alias), record.Index) {
			r.links = append(r.links, alias)
		}
	}
	for _, file := range record.sboms() {
		// A withdrawal copies the metadata of the record that it replaces. That does not attach a retracted SBOM again.
		isCopied := r.namedSBOMs[file] && record.status.isWithdrawn()
		r.namedSBOMs[file] = true
		if !isCopied && !retracted.coversFact(documentFact(digest.String(), file.digest), record.Index) {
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

// reason explains a verdict that is a withdrawal.
func (r *recordState) reason() string {
	switch {
	case r.status == Trusted:
		return "a retraction cannot be read, and may cover its record"
	case r.status == Invalid:
		return fmt.Sprintf("the value at index %d is not a record of it", r.untrustedAt)
	case r.record == nil:
		return "its record was erased, and may have been an untrust"
	}
	return r.record.text(reasonName)
}

// aliasState is what the history of an alias entry amounts to.
type aliasState struct {
	// aliases has everything that its values have listed.
	aliases
	// isDamaged reports that a value was erased, or overwritten with something else. Only a lift ends that. It also reports that
	// the entry has listed too many identities, which only a retraction ends.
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
			case replacesWith(write, quorate.Lift):
				state.isDamaged = false
			}
		}
		previous = entry
		if state.count() > 2*maxIdentities && state.deduplicate() > maxIdentities {
			break
		}
	}
	if state.deduplicate() > maxIdentities {
		return &aliasState{isDamaged: true}
	}
	return state
}

// deduplicate returns the number of identities that remain.
func (a *aliasState) deduplicate() int {
	a.RefersTo, a.KnownAs = distinct(a.RefersTo), distinct(a.KnownAs)
	return a.count()
}

// erasedAt returns the place of a value's erasure in its own log, or 0. An erasure through a trail follows the whole ledger.
func erasedAt(write quorate.Version) uint64 {
	if write.ErasedInTrail {
		return math.MaxUint64
	}
	return write.ErasedBy
}

// wasLastValue reports whether no put of a history had replaced a value by the time that it was erased.
func wasLastValue(erased quorate.Version, history []quorate.Version) bool {
	return !slices.ContainsFunc(history, func(write quorate.Version) bool {
		return write.State != quorate.Deleted && erased.Index < write.Index && write.Index < erasedAt(erased)
	})
}

func ambiguous(write quorate.Version) error {
	return fmt.Errorf("%w: transaction %d wrote a value to %s that other clients may read differently; if it is a mistake, run "+
		"`quorate retract --transaction %[2]d`", ErrCannotDecide, write.Index, write.Key)
}
