package routing

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// Failure is the result of an attempt that did not succeed.
type Failure struct {
	Replica *Replica
	Code    codes.Code
	Message string
	// Detail is never nil. It is empty if the error did not come from a node.
	Detail *pb.ErrorDetail
}

// NewFailure interprets the error of a gRPC call.
func NewFailure(replica *Replica, err error) *Failure {
	s := status.Convert(err)
	f := &Failure{Replica: replica, Code: s.Code(), Message: s.Message(), Detail: &pb.ErrorDetail{}}
	for _, detail := range s.Details() {
		if detail, ok := detail.(*pb.ErrorDetail); ok {
			f.Detail = detail
		}
	}
	return f
}

func (f *Failure) Error() string { return f.Replica.Address + ": " + f.Message }

// IsBehind reports whether the node's log is shorter than a checkpoint that the client has.
func (f *Failure) IsBehind() bool {
	field := f.Detail.Field
	return f.Code == codes.OutOfRange && (strings.HasSuffix(field, "size") || field == "page_token")
}

// IsDecision reports whether a refusal with this reason was made at a write's position in the log. Had an earlier attempt been
// committed, the response would have been that transaction.
func IsDecision(reason string) bool {
	return reason == "precondition_failed" || reason == "delete_of_absent" || reason == "idempotency_key_reused"
}

type reaction int

const (
	giveUp reaction = iota
	followLeader
	tryAnother
	// tryAnotherOnce gives up when every replica has failed in this way.
	tryAnotherOnce
	backOff
)

func (f *Failure) reaction() reaction {
	switch {
	case f.Detail.Reason == "not_leader":
		return followLeader
	case strings.HasSuffix(f.Detail.Reason, "_too_large") || strings.Contains(f.Message, "message larger than max"):
		return giveUp
	case f.IsBehind() || isUntrustedCertificate(f):
		return tryAnotherOnce
	}
	switch f.Code {
	case codes.ResourceExhausted:
		return backOff
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled, codes.Aborted, codes.Unknown:
		return tryAnother
	case codes.Internal, codes.DataLoss:
		// Without a reason, this is how gRPC reports a stream that was reset.
		if f.Detail.Reason == "" {
			return tryAnother
		}
		return tryAnotherOnce
	}
	return giveUp
}

// leaderAdvice says what to do about this failure of a node that others name as their leader. It is empty if the node responded.
func (f *Failure) leaderAdvice() string {
	if f.reaction() != tryAnother || f.Detail.Reason != "" {
		return ""
	}
	return "; other nodes respond, but their leader is unavailable to this client: if that lasts, an administrator can move " +
		"leadership with `quorate member transfer`"
}

// blamesCredentials reports whether another identity or CA certificate could avoid the failure.
func (f *Failure) blamesCredentials() bool {
	return f.Code == codes.Unauthenticated || f.Code == codes.PermissionDenied || isUntrustedCertificate(f)
}

// isUntrustedCertificate matches text, because gRPC does not keep the error of a TLS handshake.
func isUntrustedCertificate(err error) bool {
	return err != nil && strings.Contains(err.Error(), "tls: failed to verify certificate")
}

var (
	// ErrUnavailable means that no node served a call in time.
	ErrUnavailable = errors.New("the cluster is unavailable")
	// ErrClosed means that the client was closed.
	ErrClosed = errors.New("the client is closed")
	// ErrOutdated means that [Call.IsOutdated] has ended a call.
	ErrOutdated = errors.New("the members of the cluster have changed")

	errStranded = errors.New("it does not respond, or has lost contact with the other nodes")
)

func unavailable(cause error, last *Failure) error {
	if last == nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, cause)
	}
	return fmt.Errorf("%w: %w; last error: %s", ErrUnavailable, cause, last)
}
