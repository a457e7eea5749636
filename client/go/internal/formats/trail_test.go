package formats

import (
	"strings"
	"testing"
)

func TestOnlyALaterLedgerOfTheSameTrailIsASuccessor(t *testing.T) {
	for reason, want := range map[string]bool{
		"rotated to a.trail.000002": true, "rotated to a.trail.000101": true, "rotated to a.trail.000102": false,
		"rotated to a.trail.000001": false, "rotated to a.trail.+00002": false, "rotated to b.trail.000002": false, "000002": false,
	} {
		if IsRotation("a", reason) != want {
			t.Errorf("%q: want %v", reason, want)
		}
	}
	for name, want := range map[string]bool{
		"a.trails": true, strings.Repeat("a", 51): true, strings.Repeat("a", 52): false, "_system": false, "a.trail": false, "a.trail.000002": false,
	} {
		if IsTrailName(name) != want {
			t.Errorf("%q: want %v", name, want)
		}
	}
}
