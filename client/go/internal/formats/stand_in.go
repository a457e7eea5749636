package formats

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// standInKeyLen is the part of a put's key that its stand-in has.
const standInKeyLen = 768

// PutID identifies a put within its ledger. The digest distinguishes it from a put that takes the same place after a restore.
type PutID struct {
	Index  uint64
	Key    string
	Digest Hash
}

// ControlLedger returns the ledger that can record erasures for this one (9). It reports false if the name cannot belong to a trail.
func ControlLedger(ledger string) (string, bool) {
	trail, _ := splitTrail(ledger)
	return trail + controlSuffix, IsTrailName(trail)
}

// StandInPrefix returns how the key that stands in for the put begins in the control ledger.
func (p PutID) StandInPrefix(ledger string) string {
	return fmt.Sprintf("trail/erased/%s/%s/%d/", p.Key[:min(len(p.Key), standInKeyLen)], ledger, p.Index)
}

// HasStandIn reports whether a key of the control ledger stands in for the put. A transaction names a key only once, so the put's
// position need not be known.
func (p PutID) HasStandIn(ledger, key string) bool {
	prefix := p.StandInPrefix(ledger)
	digits, _, _ := strings.Cut(strings.TrimPrefix(key, prefix), "/")
	position, err := strconv.ParseUint(digits, 10, 32)
	return err == nil && key == fmt.Sprintf("%s%d/%s", prefix, position, hex.EncodeToString(p.Digest[:]))
}
