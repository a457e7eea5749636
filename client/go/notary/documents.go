package notary

import (
	"context"
	"fmt"
	"slices"
	"strings"

	quorate "github.com/quorate/quorate/client/go"
)

// findDocument describes an SBOM or an attestation of the artifact, or an erased value that may have named one. It returns an empty
// string if there is none. The search must be complete.
func (s *search) findDocument(ctx context.Context, otherDigests []string) (string, error) {
	identities := slices.Clone(s.identities)
	for _, identity := range s.identities {
		identities = append(identities, identity.implied()...)
	}
	subjects := slices.Clone(otherDigests)
	for _, identity := range distinct(identities) {
		if document := s.view.findAttached(identity); document != "" {
			return document, nil
		}
		switch identity.kind {
		case commitKind:
			subjects = append(subjects, identity.commit)
			continue
		case digestKind:
			subjects = append(subjects, identity.key.String())
		}
		subjects = append(subjects, s.view.records[identity.key].otherDigests...)
	}
	for _, subject := range slices.Compact(slices.Sorted(slices.Values(subjects))) {
		if document, err := s.view.findAttested(ctx, subject); document != "" || err != nil {
			return document, err
		}
	}
	return "", nil
}

func (v *view) findAttached(of identity) string {
	keys := []string{of.aliasKey()}
	if of.kind != commitKind {
		if sboms := v.records[of.key].sboms; len(sboms) > 0 {
			return "the attached SBOM " + sboms[0].digest.String()
		}
		keys = append(keys, of.key.String())
	}
	for _, key := range keys {
		history := v.retractions.remaining(v.histories[key])
		for i, write := range history {
			if write.State != quorate.Erased || v.retractions.coversFact(erasureFact(key), erasedAt(write)) {
				continue
			}
			// A lift that replaces a value after its erasure accepts the loss.
			isReplaced := slices.ContainsFunc(history[i+1:], func(later quorate.Version) bool { return replacesWith(later, quorate.Lift) })
			if !isReplaced || !wasLastValue(write, history) {
				return fmt.Sprintf("an erased value under %s, which may have named an SBOM", key)
			}
		}
	}
	return ""
}

func (v *view) findAttested(ctx context.Context, subject string) (string, error) {
	prefix := "attestation/" + subject + "/"
	for entry, err := range v.ledger.Scan(ctx, quorate.Prefix(prefix), quorate.WithAbsent(), quorate.ForVerdict()) {
		if err != nil {
			return "", err
		}
		digest, _ := fromHex(strings.TrimPrefix(entry.Key, prefix))
		if entry.Key != prefix+digest.String() {
			continue
		}
		history, err := v.readHistory(ctx, entry)
		if err != nil {
			return "", err
		}
		for _, write := range v.retractions.remaining(history) {
			if write.State != quorate.Deleted && !v.retractions.coversFact(documentFact(entry.Key, digest), write.Index) {
				return "the attestation " + digest.String(), nil
			}
		}
	}
	return "", nil
}
