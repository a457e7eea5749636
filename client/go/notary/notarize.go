package notary

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	quorate "github.com/quorate/quorate/client/go"
)

// One of the conflicting writers succeeds in each round, so this is also how many can be served at once.
const maxConflicts = 256

// reasonName is the metadata that says why a status was given.
const reasonName = "status.reason"

// ErrRetrustRequired means that nothing was written, because the artifact is untrusted or unsupported. Only [Retrust] lifts that.
var ErrRetrustRequired = errors.New("lifting a refusal requires an explicit retrust")

// ErrLiftDenied means that nothing was written, because the record would lift a refusal and the caller may not do that: its role is
// builder, or the cluster is hardened without signed writes and its key is not a signing key. The error wraps the node's
// [*quorate.RejectedError].
var ErrLiftDenied = errors.New("the caller may not lift a refusal")

// The reasons with which nodes enforce seals (docs/reference/messages.md).
const (
	reasonSealed            = "sealed"
	reasonAmendmentRequired = "amendment_required"
	reasonSignatureRequired = "admin_signature_required"
)

const reasonAnswerTooLarge = "answer_too_large"

// Artifact is what [Notarize] records. Only the digest is required. For a file, start with [IdentifyFile].
type Artifact struct {
	Digest Digest
	Name   string
	Size   uint64
	// Signer is a claim, which nothing checks.
	Signer string
	// Metadata may have the key "purl". The artifact then fails if that package URL is untrusted.
	Metadata map[string]string

	// These are set by [IdentifyFile].
	otherDigests []string
	mayBePackage bool
}

// Notarized is the result of [Notarize].
type Notarized struct {
	*quorate.Committed
	// LiftedUntrust reports that the record replaced an untrust.
	LiftedUntrust bool
}

// Option modifies [Notarize].
type Option func(*options)

type options struct {
	retrust bool
	reason  string
}

// Retrust lifts an untrust or the status unsupported, like `quorate notarize --retrust`.
func Retrust() Option { return func(o *options) { o.retrust = true } }

// Reason states why the artifact is trusted, for example after an untrust. It is stored as the metadata "status.reason".
func Reason(text string) Option { return func(o *options) { o.reason = text } }

// Notarize records an artifact as trusted, which needs the role builder or notary. The approval adds to an earlier record: it keeps
// the name, the size, and the metadata that it does not replace.
//
// If the artifact is unsupported, or untrusted under any identity, the error is [ErrRetrustRequired]. With [Retrust], lifting that
// needs the role notary. Otherwise, the error is [ErrLiftDenied]. An advisory is never lifted, so [Authenticate] may still refuse the
// artifact. A credential that is declared unsigned cannot notarize, and gets [quorate.ErrDenied]. The memory limit of
// [Authenticate] applies.
func Notarize(ctx context.Context, ledger *quorate.Ledger, artifact Artifact, opts ...Option) (*Notarized, error) {
	var o options
	for _, apply := range opts {
		apply(&o)
	}
	if artifact.Digest == (Digest{}) {
		return nil, fmt.Errorf("%w: the artifact has no digest", quorate.ErrInvalidArgument)
	}
	for conflicts := 0; ; conflicts++ {
		notarized, err := newView(ledger).notarize(ctx, artifact, o)
		if !errors.Is(err, quorate.ErrPreconditionFailed) || conflicts == maxConflicts {
			return notarized, err
		}
	}
}

// approval is a trusted record as it is stored.
type approval struct {
	Name, Kind    string
	Size          json.RawMessage
	Hash, Signer  string
	Metadata      map[string]json.RawMessage
	Status        Verdict
	Digests       []string `json:",omitempty"`
	Inherited     []string `json:",omitempty"`
	UnreadPackage bool     `json:",omitempty"`
}

func (a Artifact) approval(reason string) *approval {
	record := &approval{
		Name: a.Name, Kind: "file", Size: encode(a.Size), Hash: a.Digest.String(), Signer: a.Signer,
		Metadata: map[string]json.RawMessage{}, Status: Trusted, Digests: a.otherDigests, UnreadPackage: a.mayBePackage,
	}
	if a.Name == "" {
		record.Name, record.Kind = record.Hash, "hash"
	}
	for name, value := range a.Metadata {
		record.Metadata[name] = encode(value)
	}
	if reason != "" {
		record.Metadata[reasonName] = encode(reason)
	}
	return record
}

// addTo copies what the previous record says and this one does not.
func (a *approval) addTo(previous *Record, digest Digest) {
	// Decoded numbers could lose digits. This cannot fail for a value that was read as a record.
	var size json.RawMessage
	var metadata map[string]json.RawMessage
	decodeFields(withoutPythonisms(previous.value), map[string]any{"Size": &size, "Metadata": &metadata})
	if previous.Kind != "hash" || a.Name == a.Hash {
		a.Name = previous.Name
	}
	if previous.Kind != "hash" {
		a.Kind, a.Size = previous.Kind, size
	}
	// The numbers of two lists of SBOMs would collide. The earlier ones count anyway.
	hasSBOMs := len(parseRecord(digest, encode(a)).sboms()) > 0
	for _, name := range slices.Sorted(maps.Keys(metadata)) {
		// The manifest says which layers the previous approver has verified.
		isPersonal := strings.HasPrefix(name, "status.") || name == "image.manifest"
		if a.Metadata[name] == nil && !isPersonal && !(hasSBOMs && strings.HasPrefix(name, "sbom.")) {
			a.Metadata[name], a.Inherited = metadata[name], append(a.Inherited, name)
		}
	}
}

// encode is for values that consist of strings, integers and valid JSON, which always have an encoding.
func encode(value any) []byte {
	encoded, _ := json.Marshal(value)
	return encoded
}

var asJSON = quorate.ContentType("application/json")

// notarize makes one attempt, with a new view.
func (v *view) notarize(ctx context.Context, artifact Artifact, o options) (*Notarized, error) {
	digest := artifact.Digest
	if err := v.begin(ctx, digest, sealKey(digest)); err != nil {
		return nil, err
	}
	s, err := v.judge(ctx, digest)
	if err != nil {
		return nil, err
	}
	if !o.retrust && (s.own.needsLift || s.withdrawal.Verdict.isUntrusted()) {
		return nil, fmt.Errorf("%w: %v; if that no longer applies, pass notary.Retrust()", ErrRetrustRequired, s.standing())
	}
	record := artifact.approval(o.reason)
	if s.own.record != nil && !s.own.isRemoved {
		record.addTo(s.own.record, digest)
	}
	p := newPlan(s, encode(record), o.retrust)
	isIndexed, err := v.isIndexed(ctx)
	// This package does not write the alias entries of withdrawals, so it can vouch only for a ledger that has none.
	if err == nil && !isIndexed {
		p.marksIndexed, err = v.hasNoWithdrawal(ctx)
	}
	if err != nil {
		return nil, err
	}
	// A caller that may not replace a trusted record amends it instead.
	committed, err := p.commit(ctx, false)
	lacksAuthority := slices.Contains([]string{reasonSealed, reasonAmendmentRequired, reasonSignatureRequired}, rejection(err))
	if lacksAuthority && p.mayReplace && !p.liftsRecord {
		committed, err = p.commit(ctx, true)
	}
	if err != nil {
		return nil, explain(err, digest, p.lifts())
	}
	return &Notarized{committed, s.own.needsLift && s.own.status.isUntrusted()}, nil
}

// standing describes the withdrawal that a trusted record would contradict.
func (s *search) standing() *VerdictError {
	if s.own.needsLift {
		return &VerdictError{Digest: s.digest, Verdict: s.own.status, Reason: s.own.reason()}
	}
	withdrawal := s.withdrawal
	withdrawal.Digest = s.digest
	return &withdrawal
}

// rejection returns the reason for which a node refused a write, if it is certain that nothing was written.
func rejection(err error) string {
	if rejected, ok := errors.AsType[*quorate.RejectedError](err); ok && !errors.Is(err, quorate.ErrOutcomeUnknown) {
		return rejected.Reason
	}
	return ""
}

// explain adds the remedy to the error of a write that needs more authority.
func explain(err error, digest Digest, lifts bool) error {
	switch reason := rejection(err); {
	case reason == reasonSealed, reason == reasonAmendmentRequired && lifts:
		return fmt.Errorf("%w of sha256:%s: that needs the role notary: %w", ErrLiftDenied, digest, err)
	case reason == reasonSignatureRequired && lifts:
		return fmt.Errorf("%w of sha256:%s: %w", ErrLiftDenied, digest, err)
	}
	return err
}
