package notary

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	quorate "github.com/quorate/quorate/client/go"
)

const (
	// While this key exists, the ledger lifts an untrust only on request.
	explicitRetrustKey = "notary/explicit-retrust"
	// One of the conflicting writers succeeds in each round, so this is also how many can be served at once.
	maxConflicts = 256
)

// ErrRetrustRequired means that nothing was written, because the ledger lifts an untrust only with [Retrust].
var ErrRetrustRequired = errors.New("the ledger requires an explicit retrust")

// ErrLiftDenied means that nothing was written, because the record would lift a refusal and the caller may not do that: its role is
// builder, or the cluster is hardened and its key is not a signing key. The error wraps the node's [*quorate.RejectedError].
var ErrLiftDenied = errors.New("the caller may not lift a refusal")

// The reasons with which nodes enforce seals (docs/programs.md).
const (
	reasonSealed            = "sealed"
	reasonAmendmentRequired = "amendment_required"
	reasonSignatureRequired = "admin_signature_required"
)

// Artifact is what [Notarize] records. Only the digest is required.
type Artifact struct {
	Digest Digest
	Name   string
	Size   uint64
	// Signer is a claim, which nothing checks.
	Signer string
	// Metadata may have the key "purl". The artifact then fails if that package URL is untrusted.
	Metadata map[string]string
}

// Notarized is the result of [Notarize].
type Notarized struct {
	*quorate.Committed
	// LiftedUntrust reports that the record replaced an untrust. It is always false for a principal that may not read the ledger.
	LiftedUntrust bool
}

// Option modifies [Notarize].
type Option func(*options)

type options struct {
	retrust bool
	reason  string
}

// Retrust lifts an untrust deliberately, like `quorate notarize --retrust`.
func Retrust() Option { return func(o *options) { o.retrust = true } }

// Reason states why the artifact is trusted, for example after an untrust. It is stored as the metadata "status.reason".
func Reason(text string) Option { return func(o *options) { o.reason = text } }

// Notarize records an artifact as trusted, replacing any earlier status. [Authenticate] still refuses the artifact if another of
// its identities is untrusted.
//
// The role builder suffices unless the artifact is untrusted or unsupported. Lifting that needs the role notary or writer and, in a
// hardened cluster, a signing key. Otherwise, the error is [ErrLiftDenied].
func Notarize(ctx context.Context, ledger *quorate.Ledger, artifact Artifact, opts ...Option) (*Notarized, error) {
	var o options
	for _, apply := range opts {
		apply(&o)
	}
	if artifact.Digest == (Digest{}) {
		return nil, fmt.Errorf("%w: the artifact has no digest", quorate.ErrInvalidArgument)
	}
	record := artifact.encode(o.reason)
	for conflicts := 0; ; conflicts++ {
		v := newView(ledger)
		err := v.begin(ctx, artifact.Digest, explicitRetrustKey, sealKey(artifact.Digest))
		if errors.Is(err, quorate.ErrDenied) {
			return notarizeUnread(ctx, ledger, artifact.Digest, record)
		}
		if err != nil {
			return nil, err
		}
		notarized, err := v.notarize(ctx, artifact.Digest, record, o.retrust)
		if !errors.Is(err, quorate.ErrPreconditionFailed) || conflicts == maxConflicts {
			return notarized, err
		}
	}
}

func (a Artifact) encode(reason string) []byte {
	kind, metadata := "file", map[string]string{}
	if a.Name == "" {
		kind = "hash"
	}
	maps.Copy(metadata, a.Metadata)
	if reason != "" {
		metadata["status.reason"] = reason
	}
	return encode(struct {
		Name, Kind   string
		Size         uint64
		Hash, Signer string
		Metadata     map[string]string
		Status       Verdict
	}{cmp.Or(a.Name, a.Digest.String()), kind, a.Size, a.Digest.String(), a.Signer, metadata, Trusted})
}

// encode is for values that consist of strings and integers, which always have an encoding.
func encode(value any) []byte {
	encoded, _ := json.Marshal(value)
	return encoded
}

var asJSON = quorate.ContentType("application/json")

// notarizeUnread is for the role writer, which cannot look for an untrust, but can test the ledger's setting with a precondition.
func notarizeUnread(ctx context.Context, ledger *quorate.Ledger, digest Digest, record []byte) (*Notarized, error) {
	committed, err := ledger.Put(ctx, digest.String(), record, asJSON, quorate.IfAbsent(explicitRetrustKey))
	if errors.Is(err, quorate.ErrPreconditionFailed) {
		return nil, fmt.Errorf("%w, and this principal may not read it to check for an untrust; it needs the role notary", ErrRetrustRequired)
	}
	if err != nil {
		// An unsigned write is rejected if the record is sealed. In a signed ledger, the remedy is the same.
		return nil, explain(err, digest, true)
	}
	return &Notarized{Committed: committed}, nil
}

func (v *view) notarize(ctx context.Context, digest Digest, record []byte, retrust bool) (*Notarized, error) {
	s, err := v.judge(ctx, digest)
	if err != nil {
		return nil, err
	}
	setting := v.current[explicitRetrustKey]
	if verdict, _ := s.result(s.own.verdict()); verdict.isUntrusted() && !retrust && (setting.Exists() || setting.State == quorate.Erased) {
		return nil, fmt.Errorf("%w: sha256:%s has the verdict %s", ErrRetrustRequired, digest, verdict)
	}
	p := newPlan(s, record, retrust)
	// Replacing a trusted record allows the old one to be erased later. A caller that may not replace it amends it instead.
	committed, err := p.commit(ctx, p.replacesRecord)
	if reason := rejection(err); p.replacesRecord && !p.lifts && (reason == reasonAmendmentRequired || reason == reasonSignatureRequired) {
		committed, err = p.commit(ctx, false)
	}
	if err != nil {
		return nil, explain(err, digest, p.lifts)
	}
	return &Notarized{committed, s.own.status.isUntrusted()}, nil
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
	const needsSigningKey = "the Go client signs only with a signing key, which `quorate access key NAME --sign` creates"
	switch reason := rejection(err); {
	case reason == reasonSealed, reason == reasonAmendmentRequired && lifts:
		return fmt.Errorf("%w of sha256:%s: that needs the role notary: %w", ErrLiftDenied, digest, err)
	case reason == reasonSignatureRequired && lifts:
		return fmt.Errorf("%w of sha256:%s: a hardened cluster requires a signature, and %s: %w", ErrLiftDenied, digest, needsSigningKey, err)
	case reason == reasonSignatureRequired:
		return fmt.Errorf("%s: %w", needsSigningKey, err)
	}
	return err
}
