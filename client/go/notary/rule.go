package notary

import (
	"slices"

	quorate "github.com/quorate/quorate/client/go"
)

// search finds every record that counts for an artifact (docs/verdicts.md). It has a fixed depth, so that an untrust cannot spread
// to an unrelated artifact through a name that both share. Its result is final only if no keys are missing.
type search struct {
	view   view
	digest Digest

	// own is the verdict for the artifact's own key. Only this can be Trusted.
	own    Verdict
	record *Record
	// withdrawal is the most severe verdict under another identity, or Trusted if there is none.
	withdrawal  Verdict
	withdrawnAs identity

	missing []string
	// damaged has the keys of the alias entries that are unreadable.
	damaged []string
}

func (v view) newSearch(digest Digest) *search {
	return &search{view: v, digest: digest, withdrawal: Trusted}
}

func (v view) search(digest Digest) *search {
	s := v.newSearch(digest)
	s.own, s.record = s.readRecord(digest)
	// A commit can have two records. Removing the one that the Python package reads ends the trust in both.
	for _, linked := range s.record.wrapperKey() {
		verdict, _ := s.readRecord(linked.key)
		if s.own == Trusted && verdict == Unknown && v[linked.key.String()].Revision > 0 {
			s.withdraw(linked, Unknown)
		}
	}
	own := digestIdentity(digest)
	for _, subject := range append([]identity{own}, s.readAliases(own).RefersTo...) {
		identities := []identity{subject}
		if subject.kind != commitKind {
			_, record := s.readRecord(subject.key)
			identities = append(identities, record.identities(subject.key)...)
		}
		if subject.kind == digestKind {
			identities = append(identities, s.readAliases(subject).KnownAs...)
		}
		for _, identity := range identities {
			s.check(identity)
		}
	}
	return s
}

// result returns the verdict over all identities, given the one for the artifact's own record, and the identity that decided it.
func (s *search) result(own Verdict) (Verdict, string) {
	if s.withdrawal.severity() > own.severity() {
		return s.withdrawal, s.withdrawnAs.String()
	}
	return own, ""
}

// check looks at the record of an identity, and at those of its other spellings.
func (s *search) check(checked identity) {
	s.checkRecord(checked)
	for _, other := range s.readAliases(checked).RefersTo {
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
	if verdict, _ := s.readRecord(checked.key); verdict != Unknown {
		s.withdraw(checked, verdict)
	}
}

func (s *search) withdraw(as identity, verdict Verdict) {
	if verdict.severity() > s.withdrawal.severity() {
		s.withdrawal, s.withdrawnAs = verdict, as
	}
}

func (s *search) read(key string) stored {
	found, ok := s.view[key]
	if !ok {
		s.missing = append(s.missing, key)
		found.last.State = quorate.NeverWritten
	}
	return found
}

// readRecord returns the verdict for one key alone, and its last record if that is readable.
func (s *search) readRecord(digest Digest) (Verdict, *Record) {
	found := s.read(digest.String())
	switch found.last.State {
	case quorate.NeverWritten:
		return Unknown, nil
	case quorate.Erased:
		// Nothing shows whether the erased record was an untrust.
		return Untrusted, nil
	}
	record := parseRecord(digest, found.last.Value)
	if record == nil {
		return Invalid, nil
	}
	// Removing a record ends trust, but never an untrust.
	if record.Index = found.last.Index; !found.Exists() && record.status != Untrusted {
		return Unknown, record
	}
	return record.status, record
}

func (s *search) readAliases(of identity) aliases {
	key := of.aliasKey()
	last := s.read(key).last
	if entry, ok := parseAliases(last.Value); ok || last.State == quorate.NeverWritten {
		return entry
	}
	// The entry may have pointed to an untrust.
	s.withdraw(of, Invalid)
	if !slices.Contains(s.damaged, key) {
		s.damaged = append(s.damaged, key)
	}
	return aliases{}
}
