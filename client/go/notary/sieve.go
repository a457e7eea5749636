package notary

import (
	"strings"

	quorate "github.com/quorate/quorate/client/go"
)

// sieve selects the writes of one key that a verdict depends on. It takes them newest first.
//
// A retracted write states nothing, but can show that a later one only copied something from it.
type sieve struct {
	view *view
	// needsPrevious reports that the last put was a value of an alias entry, which states only what it adds to the one before it.
	needsPrevious bool
	// copied has the SBOMs that a withdrawal names, and may have copied from a record that has not been seen yet.
	copied map[sbom]bool
}

// keeps reports whether the next older write must be kept.
func (s *sieve) keeps(write quorate.Version) bool {
	counts := !s.view.retractions.covers(write.Index)
	if len(s.view.retractions.ofTransactions) == 0 || write.State == quorate.Deleted {
		return counts
	}
	isSource := false
	if digest, isRecord := fromHex(write.Key); isRecord {
		isSource = s.followCopies(digest, write, counts)
	} else if strings.HasPrefix(write.Key, "notary/digest/") || strings.HasPrefix(write.Key, "notary/name/") {
		isSource, s.needsPrevious = s.needsPrevious, counts
	}
	return counts || isSource
}

// followCopies reports whether a withdrawal may have copied an SBOM from this record.
func (s *sieve) followCopies(digest Digest, write quorate.Version, counts bool) (isSource bool) {
	// If a source is too large to decode, the SBOM counts as the withdrawal's own. That only leaves the artifact undecided.
	if (!counts && len(s.copied) == 0) || decodedSize(write.Key, write.Value) > int(s.view.room) {
		return false
	}
	record := parseRecord(digest, write.Value)
	if counts && record != nil {
		record = record.withoutInherited()
	}
	for _, file := range record.sboms() {
		if counts && record.status.isWithdrawn() {
			s.copied[file] = true
		} else if s.copied[file] {
			delete(s.copied, file)
			isSource = true
		}
	}
	return isSource
}

// skipsTo returns an earlier log index if no write from there up to the last one that was taken, at index, can be kept.
func (s *sieve) skipsTo(index uint64) (first uint64, ok bool) {
	first, ok = s.view.retractions.firstCoveredWith(index)
	return first, ok && 0 < first && first < index && !s.needsPrevious && len(s.copied) == 0
}
