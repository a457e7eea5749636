package quorate

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// The limits of a membership file (docs/reference/formats.md, section 4.5).
const (
	maxMembershipBytes  = 16 << 20
	maxMembershipEpochs = 1000
)

// Signers verifies receipts offline with a policy, and with the same rule for each later cosigner set that a membership file proves.
// See docs/ranges.md for the limits. It is safe for concurrent use.
type Signers struct {
	// policies begins with the given one.
	policies []*formats.Policy
	// refusal is why a change in the file was not followed, or nil.
	refusal error
}

// NewSigners follows the changes in a membership file, which need not be trusted and may be nil. `quorate policy membership` writes
// the file. A change that does not verify ends the chain; the sets before it still count.
func NewSigners(policy, membershipFile []byte) (*Signers, error) {
	given, err := formats.ParsePolicy(policy)
	if err != nil {
		return nil, fmt.Errorf("%w: trust policy: %w", ErrInvalidArgument, err)
	}
	var file pb.ListEpochsResponse
	if len(membershipFile) > maxMembershipBytes || proto.Unmarshal(membershipFile, &file) != nil || len(file.Epochs) > maxMembershipEpochs {
		return nil, invalid("the membership file is malformed or too large")
	}
	s := &Signers{policies: []*formats.Policy{given}}
	membership := formats.NewMembership(given)
	if !membership.CanChange() {
		return s, nil
	}
	for _, proof := range file.Epochs {
		if membership, s.refusal = verify.Epoch(membership, proof, false); s.refusal != nil {
			break
		}
		if membership.Epoch != 0 {
			s.policies = append(s.policies, membership.Policy)
		}
	}
	return s, nil
}

// VerifyReceipt is like the function [VerifyReceipt].
func (s *Signers) VerifyReceipt(receipt []byte) (result Transaction, _ error) {
	err := s.verify(receipt, func(parsed *formats.Receipt, checkpoint *formats.Checkpoint) error {
		tx, err := parsed.VerifyTransaction(checkpoint)
		if err == nil {
			result, err = newTransaction(tx, checkpoint)
		}
		return err
	})
	if err != nil {
		return Transaction{}, &VerificationError{Err: err}
	}
	return result, nil
}

// VerifyStateReceipt is like the function [VerifyStateReceipt].
func (s *Signers) VerifyStateReceipt(receipt []byte, key string) (entry Entry, at Checkpoint, _ error) {
	err := s.verify(receipt, func(parsed *formats.Receipt, checkpoint *formats.Checkpoint) error {
		write, state, err := parsed.VerifyState(checkpoint, key)
		if err == nil {
			entry = newEntry(key, verify.Reading{Write: write, Expired: write != nil && write.IsExpired(state.Time)})
			at = newCheckpoint(checkpoint)
		}
		return err
	})
	if err != nil {
		return Entry{}, Checkpoint{}, &VerificationError{Err: err}
	}
	return entry, at, nil
}

// verify certifies a receipt's checkpoint, and checks the rest of the receipt with contents.
func (s *Signers) verify(receipt []byte, contents func(*formats.Receipt, *formats.Checkpoint) error) error {
	parsed, err := formats.ParseReceipt(receipt)
	if err != nil {
		return err
	}
	var noQuorum error
	for _, policy := range s.policies {
		checkpoint, err := policy.Certify(parsed.Note)
		if err == nil {
			return contents(parsed, checkpoint)
		}
		if !errors.Is(err, formats.ErrNoQuorum) {
			return err
		}
		noQuorum = err
	}
	if s.refusal != nil {
		noQuorum = fmt.Errorf("%w; the membership file: %w", noQuorum, s.refusal)
	}
	unknown := formats.UnknownNodes(parsed.Note, s.policies)
	if len(unknown) == 0 {
		return noQuorum
	}
	// An altered receipt is reported as such, whoever signed it.
	checkpoint, err := s.policies[0].Uncosigned(parsed.Note)
	if err == nil {
		err = contents(parsed, checkpoint)
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%w: %s; %w", ErrUnknownSigners, strings.Join(unknown, ", "), noQuorum)
}
