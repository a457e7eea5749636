// Package notary records artifacts as trusted, and authenticates them, by their SHA-256 digest.
//
// It uses the records and the rule of the command line: an artifact fails if any of its identities is untrusted, such as the
// manifest of an image or the package URL of a file. [Authenticate] gives the verdict of `quorate authenticate hash:DIGEST`, or
// returns [ErrCannotDecide].
//
// The package parses no SBOMs or attestations, and evaluates no gate policy. [Authenticate] therefore passes a trusted artifact
// whose SBOM lists an untrusted component, which a gate refuses. Use [AuthenticateStrict] to detect that components were not checked.
package notary

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	quorate "github.com/quorate/quorate/client/go"
)

// Verdict is what a ledger says about an artifact. The values are those of the command line's JSON output.
type Verdict string

// The verdicts. Only Trusted permits the use of an artifact.
const (
	Trusted Verdict = "trusted"
	// Untrusted means that the artifact must not be used, or that its record was erased.
	Untrusted Verdict = "untrusted"
	// Unsupported means that the artifact is no longer maintained.
	Unsupported Verdict = "unsupported"
	// Unknown means that the artifact has no record.
	Unknown Verdict = "unknown"
	// Invalid means that a record, an alias entry, a range or a retraction is unreadable. It may have been a reason to refuse.
	Invalid Verdict = "invalid"
	// OtherAuthor means that the record does not meet a [Requirement].
	OtherAuthor Verdict = "other_author"
)

func (v Verdict) severity() int {
	switch v {
	case Trusted:
		return 0
	case Unsupported:
		return 1
	case Unknown, OtherAuthor:
		return 2
	}
	return 3
}

func (v Verdict) isUntrusted() bool { return v.severity() == Untrusted.severity() }

func (v Verdict) isWithdrawn() bool { return v == Unsupported || v.isUntrusted() }

// ErrCannotDecide means that the result depends on data that this package does not interpret. It is not a verdict, and does not
// match [ErrNotTrusted]. Do not use the artifact until the command line or a gate has passed it.
var ErrCannotDecide = errors.New("the Go client cannot decide")

// ErrNotTrusted matches every [*VerdictError].
var ErrNotTrusted = errors.New("the artifact is not trusted")

// VerdictError is a verified verdict other than [Trusted].
type VerdictError struct {
	Digest  Digest
	Verdict Verdict
	// WithdrawnAs is the other identity that decided the verdict, such as a package URL. It is empty if the artifact's own record did.
	WithdrawnAs string
}

func (e *VerdictError) Error() string {
	if e.WithdrawnAs != "" {
		return fmt.Sprintf("sha256:%s has the verdict %s, as %q", e.Digest, e.Verdict, e.WithdrawnAs)
	}
	return fmt.Sprintf("sha256:%s has the verdict %s", e.Digest, e.Verdict)
}

// Is matches [ErrNotTrusted].
func (e *VerdictError) Is(target error) bool { return target == ErrNotTrusted }

// Requirement is a condition on the transaction that wrote an artifact's latest record.
type Requirement func(quorate.Transaction) bool

// WrittenBy requires one of these principals as the author. Without a signing key, the author is the leader's claim.
func WrittenBy(principals ...string) Requirement {
	return func(tx quorate.Transaction) bool { return tx.Author != "" && slices.Contains(principals, tx.Author) }
}

// SignedBy requires a valid signature by one of the signing keys with these IDs.
func SignedBy(keyIDs ...string) Requirement {
	return func(tx quorate.Transaction) bool {
		return tx.SignedBy != "" && slices.ContainsFunc(keyIDs, func(id string) bool { return strings.EqualFold(id, tx.SignedBy) })
	}
}

// Authenticate returns the record of a trusted artifact. Any other verdict is a [*VerdictError], so an artifact may be used only if
// the error is nil. A proof that is older than [quorate.WithMaxAge] allows fails verification. It does not check the components in
// the artifact's SBOMs, and returns [ErrCannotDecide] if the verdict depends on a version range.
func Authenticate(ctx context.Context, ledger *quorate.Ledger, digest Digest, requirements ...Requirement) (*Record, error) {
	s, err := authenticate(ctx, ledger, digest, requirements)
	if err != nil {
		return nil, err
	}
	return s.own.record, nil
}

// AuthenticateStrict is like [Authenticate], but returns [ErrCannotDecide] for a trusted artifact that has an SBOM or an attestation
// under any of its identities, or an erased value that may have named one. A deleted document counts, and a retracted one does not.
//
// Like `quorate authenticate hash:DIGEST`, it cannot find an attestation that names a file only by another hash algorithm.
func AuthenticateStrict(ctx context.Context, ledger *quorate.Ledger, digest Digest, requirements ...Requirement) (*Record, error) {
	s, err := authenticate(ctx, ledger, digest, requirements)
	if err != nil {
		return nil, err
	}
	document, err := s.findDocument(ctx)
	if err != nil {
		return nil, err
	}
	if document != "" {
		return nil, fmt.Errorf("%w: sha256:%s is trusted, but it has %s; check its components with `quorate authenticate --components`",
			ErrCannotDecide, digest, document)
	}
	return s.own.record, nil
}

func authenticate(ctx context.Context, ledger *quorate.Ledger, digest Digest, requirements []Requirement) (*search, error) {
	v := newView(ledger, quorate.ForVerdict())
	if err := v.begin(ctx, digest); err != nil {
		return nil, err
	}
	s, err := v.judge(ctx, digest)
	if err != nil {
		return nil, err
	}
	if err := s.checkRanges(ctx); err != nil {
		return nil, err
	}
	own := s.own.verdict()
	if own == Trusted && len(requirements) > 0 {
		tx, err := ledger.Transaction(ctx, s.own.record.Index)
		if err != nil {
			return nil, err
		}
		// Otherwise the signature would not cover the record, and the state would be only the word of the nodes.
		wroteRecord := slices.ContainsFunc(tx.Operations, func(op quorate.Operation) bool {
			return op.Key == digest.String() && slices.Equal(op.Value, s.own.value)
		})
		if !wroteRecord || slices.ContainsFunc(requirements, func(isMet Requirement) bool { return !isMet(tx) }) {
			own = OtherAuthor
		}
	}
	if verdict, withdrawnAs := s.result(own); verdict != Trusted {
		return nil, &VerdictError{digest, verdict, withdrawnAs}
	}
	return s, nil
}
