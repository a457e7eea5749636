// Package notary records artifacts as trusted, and authenticates them, by their SHA-256 digest.
//
// It applies the rule of the command line and of the default gate: an artifact fails if any of its identities is untrusted, such as
// the manifest of an image or the package URL of a file. [Authenticate] gives the verdict of `quorate authenticate hash:DIGEST`, and
// [AuthenticateFile] that of `quorate authenticate FILE`.
//
// The package parses no SBOMs, attestations or package files, and orders no versions. Where a verdict depends on those, it returns
// [ErrCannotDecide] instead.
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
	// Unknown means that the artifact has no record that counts, or that a restore of the cluster is not accepted yet.
	Unknown Verdict = "unknown"
	// Invalid means that a record, an alias entry, a range or a retraction is unreadable. It may have been a reason to refuse.
	Invalid Verdict = "invalid"
	// OtherAuthor means that no approval meets a [Requirement].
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
	// Advisory is the ID of the advisory, if one decided the verdict.
	Advisory string
	// Reason is the reason that was given for an untrust, or another explanation. It may be empty, and any writer may have chosen it.
	Reason string
}

func (e *VerdictError) Error() string {
	text := fmt.Sprintf("sha256:%s has the verdict %s", e.Digest, e.Verdict)
	if e.WithdrawnAs != "" {
		text += fmt.Sprintf(", as %q", e.WithdrawnAs)
	}
	if e.Advisory != "" {
		text += fmt.Sprintf(", under the advisory %q", e.Advisory)
	}
	if e.Reason != "" {
		text += fmt.Sprintf(": %.200q", e.Reason)
	}
	return text
}

// Is matches [ErrNotTrusted].
func (e *VerdictError) Is(target error) bool { return target == ErrNotTrusted }

// Requirement is a condition on the transaction of an approval. Any approval since the artifact was last untrusted can meet it.
type Requirement func(quorate.Transaction) bool

// WrittenBy requires one of these principals as the authenticated author, like --author and --signer. What a record claims as its
// signer does not count. Neither does an author whose credential is declared unsigned.
func WrittenBy(principals ...string) Requirement {
	return func(tx quorate.Transaction) bool {
		return tx.Author != "" && !tx.DeclaredUnsigned && slices.Contains(principals, tx.Author)
	}
}

// SignedBy requires a valid signature by one of the keys with these IDs.
func SignedBy(keyIDs ...string) Requirement {
	return func(tx quorate.Transaction) bool {
		return tx.SignedBy != "" && slices.ContainsFunc(keyIDs, func(id string) bool { return strings.EqualFold(id, tx.SignedBy) })
	}
}

// Authenticate returns the record of a trusted artifact. Any other verdict is a [*VerdictError], so an artifact may be used only if
// the error is nil. A proof that is older than [quorate.WithMaxAge] allows fails verification. If you have the file, prefer
// [AuthenticateFile], which also checks what only its contents show.
//
// Unless the artifact is untrusted anyway, the error is [ErrCannotDecide] if:
//   - it has an SBOM or an attestation that is not retracted, or an erased value that may have named one;
//   - a version range names its package;
//   - it may be a package file, and no approval has stored which package it is;
//   - the ledger may hold an untrust that an earlier release stored without its aliases;
//   - a value has a JSON form that other clients may read differently.
//
// The error is also [ErrCannotDecide] if the records, alias entries and ranges of the artifact would take more than 256 MiB of memory.
func Authenticate(ctx context.Context, ledger *quorate.Ledger, digest Digest, requirements ...Requirement) (*Record, error) {
	return authenticate(ctx, ledger, Artifact{Digest: digest}, requirements)
}

// AuthenticateFile is like [Authenticate]. It also finds the attestations that name the file by another hash algorithm, and
// recognises a possible package by its contents instead of its recorded name.
func AuthenticateFile(ctx context.Context, ledger *quorate.Ledger, path string, requirements ...Requirement) (*Record, error) {
	artifact, err := IdentifyFile(path)
	if err != nil {
		return nil, err
	}
	return authenticate(ctx, ledger, artifact, requirements)
}

// AuthenticateStrict is another name for [Authenticate].
func AuthenticateStrict(ctx context.Context, ledger *quorate.Ledger, digest Digest, requirements ...Requirement) (*Record, error) {
	return Authenticate(ctx, ledger, digest, requirements...)
}

const pendingRestore = "the cluster was restored and may have lost untrusts; an administrator must run `quorate backup reconcile` " +
	"and `quorate backup accept`"

func authenticate(ctx context.Context, ledger *quorate.Ledger, artifact Artifact, requirements []Requirement) (*Record, error) {
	// This comes first, so that the reads include the untrusts that were repeated before an acceptance.
	isPending, err := ledger.Client().AwaitsAcceptance(ctx)
	if err != nil {
		return nil, err
	}
	if err := ledger.CatchUp(ctx); err != nil {
		return nil, err
	}
	v := newView(ledger, quorate.ForVerdict())
	if err := v.begin(ctx, artifact.Digest); err != nil {
		return nil, err
	}
	s, err := v.judge(ctx, artifact.Digest)
	if err != nil {
		return nil, err
	}
	if err := s.checkRanges(ctx); err != nil {
		return nil, err
	}
	result := s.result()
	if result.Verdict.isUntrusted() {
		return nil, result
	}
	if err := s.checkDecidable(ctx, artifact, result.Verdict); err != nil {
		return nil, err
	}
	if result.Verdict == Unknown {
		return nil, result
	}
	switch isMet, err := s.meets(ctx, requirements); {
	case err != nil:
		return nil, err
	case !isMet:
		return nil, &VerdictError{Digest: s.digest, Verdict: OtherAuthor, Reason: "a required approval is missing"}
	case isPending:
		return nil, &VerdictError{Digest: s.digest, Verdict: Unknown, Reason: pendingRestore}
	case result.Verdict != Trusted:
		return nil, result
	}
	return s.own.record, nil
}

// checkDecidable returns an [ErrCannotDecide] if the command line could find the artifact to be worse than its records say.
func (s *search) checkDecidable(ctx context.Context, artifact Artifact, verdict Verdict) error {
	undecided := func(format string, args ...any) error {
		return fmt.Errorf("%w on sha256:%s, because %s", ErrCannotDecide, s.digest, fmt.Sprintf(format, args...))
	}
	document, err := s.findDocument(ctx, artifact.otherDigests)
	switch {
	case err != nil:
		return err
	case document != "" && artifact.Name != "":
		return undecided("it has %s; run `quorate authenticate` on the file", document)
	case document != "":
		return undecided("it has %s; run `quorate authenticate hash:%s`", document, s.digest)
	case s.mayHideAPackage(artifact):
		return undecided("it may be a package file, and no approval says which package; run `quorate authenticate` on the file, " +
			"or store its identity with `quorate notarize`")
	}
	isComplete, err := s.view.isIndexed(ctx)
	// Otherwise, a ledger in which nothing was ever notarized would ask for a migration.
	if err == nil && !isComplete && verdict != Trusted {
		isComplete, err = s.view.hasNoWithdrawal(ctx)
	}
	if err != nil || isComplete {
		return err
	}
	return undecided("the ledger may hold an untrust that an earlier release stored under another name of it; a notary must run " +
		"`quorate notary migrate` in this ledger")
}

// meets reports whether each requirement is met by an approval that no untrust has ended.
func (s *search) meets(ctx context.Context, requirements []Requirement) (bool, error) {
	unmet := slices.Clone(requirements)
	for _, approval := range slices.Backward(s.own.approvals) {
		if len(unmet) == 0 || approval.Index <= s.untrustedAt {
			break
		}
		tx, err := s.view.ledger.Transaction(ctx, approval.Index)
		if err != nil {
			return false, err
		}
		// Otherwise the signature would not cover the record, and the state would be only the word of the nodes.
		wroteRecord := slices.ContainsFunc(tx.Operations, func(op quorate.Operation) bool {
			return op.Key == s.digest.String() && slices.Equal(op.Value, approval.value)
		})
		unmet = slices.DeleteFunc(unmet, func(isMet Requirement) bool { return wroteRecord && isMet(tx) })
	}
	return len(unmet) == 0, nil
}
