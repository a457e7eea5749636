package formats

import (
	"strings"
	"testing"
)

func TestEveryFieldOfAStandInMustMatch(t *testing.T) {
	put, digest := PutID{7, "a/b", Hash{0xab}}, "ab"+strings.Repeat("0", 62)
	standIn := "trail/erased/a/b/audit/7/2/" + digest
	if !put.HasStandIn("audit", standIn) {
		t.Errorf("%s is refused", standIn)
	}
	for _, change := range [][2]string{
		{"a/b", "a/c"}, {"audit", "other"}, {"/7/", "/8/"}, {"/2/", "/02/"}, {"/2/", "/2/audit/7/2/"}, {"/ab", "/AB"}, {"/ab", "/ac"},
		{"trail/erased/a/b/audit/7/", ""},
	} {
		if key := strings.Replace(standIn, change[0], change[1], 1); put.HasStandIn("audit", key) {
			t.Errorf("%s is accepted", key)
		}
	}
	put.Key = strings.Repeat("k", MaxKeyLen)
	if !put.HasStandIn("audit", "trail/erased/"+put.Key[:768]+"/audit/7/0/"+digest) {
		t.Error("the stand-in of a long key is refused")
	}
}

func TestALaterLedgerIsRotatedWithinItsTrail(t *testing.T) {
	const ledger = "a.trail.000200"
	for successor, want := range map[string]bool{
		"a.trail.000201": true, "a.trail.000300": true, "a.trail.000301": false, ledger: false, "a.trail.000002": false, "a": false,
		"b.trail.000201": false,
	} {
		if IsRotation(ledger, "rotated to "+successor) != want {
			t.Errorf("%s: want %v", successor, want)
		}
	}
	for name, want := range map[string]bool{"a": true, ledger: true, "a.trail": false, "a.trail.000001": false, "_system": false} {
		if control, ok := ControlLedger(name); ok != want || (ok && control != "a.trail") {
			t.Errorf("%s: got %s and %v", name, control, ok)
		}
	}
}
