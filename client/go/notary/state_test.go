package notary

import (
	"testing"

	quorate "github.com/quorate/quorate/client/go"
)

func TestAnErasureThroughATrailFollowsEveryWriteOfTheLedger(t *testing.T) {
	erased := quorate.Version{Entry: quorate.Entry{State: quorate.Erased, Index: 1, ErasedBy: 3}}
	later := []quorate.Version{{Entry: quorate.Entry{State: quorate.Present, Index: 5}}}
	if !wasLastValue(erased, later) {
		t.Error("a put after the erasure has replaced the value")
	}
	if erased.ErasedInTrail = true; wasLastValue(erased, later) {
		t.Error("a log index of the control ledger is compared with one of the rotated ledger")
	}
}
