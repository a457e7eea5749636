package quorate

import (
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/quorate/quorate/client/go/internal/routing"
	"github.com/quorate/quorate/client/go/internal/trust"
)

// Use [errors.Is] to test for these errors.
var (
	// ErrUnverified matches every [*VerificationError].
	ErrUnverified = errors.New("verification failed")
	// ErrUnknownSigners accompanies [ErrUnverified] if a receipt is consistent, but cosigned by nodes that neither the policy nor the
	// membership file names. A forgery can fail in the same way.
	ErrUnknownSigners = errors.New("this policy does not know these signers")
	// ErrUnavailable means that no node served the call in time. If the context has ended, the error also matches the context's.
	ErrUnavailable = routing.ErrUnavailable
	// ErrOutcomeUnknown accompanies the error of a write that may have been committed. Without it, this call wrote nothing.
	// Repeat such a write only if it had an [IdempotencyKey]. Otherwise, read to find out what happened.
	ErrOutcomeUnknown = errors.New("the write may have been committed")
	// ErrPreconditionFailed means that a precondition did not hold. The [*RejectedError] says which.
	ErrPreconditionFailed = errors.New("precondition failed")
	// ErrIdempotencyKeyReused means that the idempotency key belongs to a transaction with other writes.
	ErrIdempotencyKeyReused = errors.New("idempotency key reused")
	// ErrNotFound means that there is no such ledger, transaction or log index, or no key to delete. Reading a key that has no value
	// is not an error.
	ErrNotFound = errors.New("not found")
	// ErrDenied means that the caller is not authenticated, or lacks a permission.
	ErrDenied = errors.New("access denied")
	// ErrInvalidArgument means that the request is malformed or exceeds a limit.
	ErrInvalidArgument = errors.New("invalid argument")
	// ErrTrustStore means that the trust store is damaged, locked or not writable, or does not know a ledger under [WithKnownOnly].
	ErrTrustStore = trust.ErrStore
	// ErrRotated means that a read used the name of a trail that now has several ledgers. Name a later ledger of the trail, or use
	// [Ledger.SingleLedger] for the first.
	ErrRotated = errors.New("the trail was rotated")
	// ErrClosed means that the client was closed.
	ErrClosed = routing.ErrClosed

	errNoPolicy = errors.New("no trust policy: use WithPolicy, or FromEnvironment with QUORATE_POLICY or a saved context")
)

// VerificationError means that a response or a receipt is not proven. A node may be lying, so do not ignore it or simply retry.
type VerificationError struct {
	// Endpoint is the node that sent the response. It is empty for a receipt.
	Endpoint string
	Err      error
	// Evidence is set if signed checkpoints contradict each other. It is a JSON file for `quorate evidence verify`.
	Evidence []byte
	// EvidenceFile is where the evidence was saved, if the client has a directory for it.
	EvidenceFile string
}

func (e *VerificationError) Error() string {
	text := fmt.Sprintf("verification failed: %v", e.Err)
	if e.Endpoint != "" {
		text = fmt.Sprintf("the response from %s failed verification: %v", e.Endpoint, e.Err)
	}
	if e.EvidenceFile != "" {
		text += "; the evidence is in " + e.EvidenceFile
	}
	return text
}

// Is matches [ErrUnverified], and [ErrUnknownSigners] if that is the cause.
func (e *VerificationError) Is(target error) bool {
	return target == ErrUnverified || target == ErrUnknownSigners && errors.Is(e.Err, target)
}

// RejectedError is a node's refusal of a request. Refusals are not in the log, so nothing proves them.
type RejectedError struct {
	Endpoint string
	Code     codes.Code
	// Reason is a stable identifier, such as "ledger_frozen" or "quota_exceeded". docs/reference/messages.md lists them.
	Reason  string
	Message string
	// Precondition is the position of the precondition that failed, and Revision the actual revision of its key.
	Precondition int
	Revision     uint64
	// Index is the log index of that key's latest write, or of the transaction that has used the idempotency key.
	Index uint64
}

func (e *RejectedError) Error() string {
	if e.Reason == "" {
		return fmt.Sprintf("%s rejected the request (%s): %s", e.Endpoint, e.Code, e.Message)
	}
	return fmt.Sprintf("%s rejected the request (%s): %s", e.Endpoint, e.Reason, e.Message)
}

// Is matches the errors of this package that describe the refusal.
func (e *RejectedError) Is(target error) bool {
	switch target {
	case ErrPreconditionFailed:
		return e.Reason == "precondition_failed"
	case ErrIdempotencyKeyReused:
		return e.Reason == reasonKeyReused
	case ErrNotFound:
		return e.Code == codes.NotFound || e.Code == codes.OutOfRange || e.Reason == "delete_of_absent"
	case ErrDenied:
		return e.Code == codes.PermissionDenied || e.Code == codes.Unauthenticated
	case ErrInvalidArgument:
		return e.Code == codes.InvalidArgument
	}
	return false
}

const reasonKeyReused = "idempotency_key_reused"

// exported converts a refusal to its public type, and leaves other errors as they are.
func exported(err error) error {
	f, ok := errors.AsType[*routing.Failure](err)
	if !ok {
		return err
	}
	return &RejectedError{
		Endpoint: f.Replica.Address, Code: f.Code, Reason: f.Detail.Reason, Message: f.Message,
		Precondition: int(f.Detail.GetPrecondition()), Revision: f.Detail.Revision, Index: f.Detail.GetIndex(),
	}
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalidArgument, fmt.Sprintf(format, args...))
}
