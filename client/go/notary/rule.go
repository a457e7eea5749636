package notary

import (
	"cmp"
	"slices"
)

// search finds every record that counts for an artifact (docs/notarizing.md). It has a fixed depth, so that an untrust cannot spread
// to an unrelated artifact through a name that both share. Its result is final only if no keys are missing.
type search struct {
	view   *view
	digest Digest

	// own is the state of the artifact's own key. Only its verdict can be Trusted.
	own *recordState
	// identities has those of the artifact itself, without other spellings and the other images of its index.
	identities []identity
	// withdrawal has the most severe verdict under another identity, or Trusted if there is none.
	withdrawal VerdictError
	// untrustedAt is the log index of the last untrust under another identity, even if it was lifted since.
	untrustedAt uint64

	missing map[string]bool
	// room is negative if the search was abandoned.
	room allowance
	// damaged has the keys of the alias entries that are unreadable.
	damaged []string
	// ambiguity is an [ErrCannotDecide] if the other clients may read one of the values differently.
	ambiguity error
}

func (v *view) newSearch(digest Digest) *search {
	return &search{view: v, digest: digest, withdrawal: VerdictError{Verdict: Trusted}, missing: map[string]bool{}, room: v.room}
}

func (v *view) search(digest Digest) *search {
	s := v.newSearch(digest)
	s.own = s.readRecord(digest)
	// A commit can have two records. Removing the one that the Python package reads ends the trust in both.
	for _, linked := range s.own.record.wrapperKey() {
		state := s.readRecord(linked.key)
		if s.own.verdict() == Trusted && state.status != Unknown && state.verdict() == Unknown {
			s.withdraw(linked, VerdictError{Verdict: Unknown})
		}
	}
	own := digestIdentity(digest)
	for _, subject := range append([]identity{own}, s.readAliases(own).RefersTo...) {
		s.identities = append(s.identities, subject)
		if subject.kind != commitKind {
			s.identities = append(s.identities, s.follow(s.readRecord(subject.key).links, identitySize)...)
		}
		if subject.kind == digestKind {
			s.identities = append(s.identities, s.follow(s.readAliases(subject).KnownAs, identitySize)...)
		}
	}
	// The first of equally severe withdrawals decides, so this is the order of the command line.
	s.identities = slices.SortedStableFunc(slices.Values(distinct(s.identities)), identity.compare)
	for _, identity := range s.identities {
		s.check(identity)
	}
	return s
}

// follow passes on stored aliases, each of which has this cost, until the search has no room left.
func (s *search) follow(stored []identity, cost int) []identity {
	if s.room = max(s.room-allowance(cost*len(stored)), -1); s.room < 0 {
		return nil
	}
	return stored
}

// result returns the verdict over all identities, which may be Trusted, and why.
func (s *search) result() *VerdictError {
	result := VerdictError{Verdict: s.own.verdict()}
	if s.withdrawal.Verdict.severity() > result.Verdict.severity() {
		result = s.withdrawal
	} else if result.Verdict.isWithdrawn() {
		result.Reason = s.own.reason()
	}
	result.Digest = s.digest
	return &result
}

// check looks at the record of an identity, and at those of its other spellings.
func (s *search) check(checked identity) {
	s.checkRecord(checked)
	for _, other := range s.follow(s.readAliases(checked).RefersTo, stepSize) {
		switch {
		case checked.kind == packageKind && other.kind == packageKind && !checked.url.Matches(other.url):
		case checked.kind == digestKind && other.kind == digestKind:
			// This is another image of the same index, unless it is a subject already.
		default:
			s.checkRecord(other)
		}
	}
	for _, implied := range checked.implied() {
		s.check(implied)
	}
}

func (s *search) checkRecord(checked identity) {
	if checked.kind == commitKind || checked.key == s.digest {
		return
	}
	state := s.readRecord(checked.key)
	s.untrustedAt = max(s.untrustedAt, state.untrustedAt)
	if state.status.isWithdrawn() {
		s.withdraw(checked, VerdictError{Verdict: state.status, Reason: state.reason()})
	}
}

func (s *search) withdraw(as identity, withdrawal VerdictError) {
	if withdrawal.Verdict.severity() > s.withdrawal.Verdict.severity() {
		s.withdrawal = withdrawal
		s.withdrawal.WithdrawnAs = as.String()
	}
}

func (s *search) readRecord(digest Digest) *recordState {
	state, ok := s.view.records[digest]
	if !ok {
		s.missing[digest.String()] = true
		return &recordState{status: Unknown}
	}
	s.ambiguity = cmp.Or(s.ambiguity, state.ambiguity)
	return state
}

func (s *search) readAliases(of identity) aliases {
	key := of.aliasKey()
	state, ok := s.view.aliases[key]
	if !ok {
		s.missing[key] = true
		return aliases{}
	}
	s.ambiguity = cmp.Or(s.ambiguity, state.ambiguity)
	// The entry may have pointed to an untrust.
	if state.isDamaged {
		s.withdraw(of, VerdictError{Verdict: Invalid, Reason: "the alias entry " + key + " was erased or overwritten, or lists too many identities"})
		s.damaged = append(s.damaged, key)
	}
	return state.aliases
}
