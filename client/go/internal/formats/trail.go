package formats

import (
	"fmt"
	"strconv"
	"strings"
)

// The names of trails (9).
const (
	controlSuffix = ".trail"
	maxTrailName  = 51
	maxTrailStep  = 100
)

// IsTrailName reports whether a ledger of this name can start a trail.
func IsTrailName(name string) bool {
	return IsLedgerName(name) && name[0] != '_' && len(name) <= maxTrailName && !strings.Contains(name+".", controlSuffix+".")
}

// FreezeKey returns the key of a ledger's freeze record in the system ledger.
func FreezeKey(ledger string) string { return "frozen/" + ledger }

// splitTrail returns the trail that a ledger's name refers to, and its number there. Any other name is the first of its own trail.
func splitTrail(ledger string) (trail string, number uint64) {
	trail, digits, _ := strings.Cut(ledger, controlSuffix+".")
	if number, err := strconv.ParseUint(digits, 10, 32); err == nil && len(digits) == 6 && number > 1 {
		return trail, number
	}
	return ledger, 1
}

// IsRotation reports whether a freeze with this reason rotates a ledger.
func IsRotation(ledger, reason string) bool {
	successor, ok := strings.CutPrefix(reason, "rotated to ")
	trail, number := splitTrail(ledger)
	nextTrail, next := splitTrail(successor)
	return ok && nextTrail == trail && next > number && next <= number+maxTrailStep
}

// IsRotationRecord is [IsRotation] for an encoded freeze record, which is nil if there is none.
func IsRotationRecord(ledger string, record []byte) (bool, error) {
	const frozen = 1
	fields, err := decode(record, bytesField, numberField, bytesField)
	if err != nil {
		return false, fmt.Errorf("the freeze record is invalid: %w", err)
	}
	return fields[2].number == frozen && IsRotation(ledger, string(fields[3].bytes)), nil
}
