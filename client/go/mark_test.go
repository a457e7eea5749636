package quorate

import "testing"

// A node of this release stamps every transaction, so no cluster of the other tests has one without a stamp.
func TestOnlyATransactionWithoutAStampLiftsWithoutAMark(t *testing.T) {
	for salt, want := range map[string]Authority{
		"0123456789aqmrk\x01": NoAuthority, "0123456789aqmrk\x02": Approve, "0123456789abcdef": Lift, "qmrk\x010123456789a": Lift,
	} {
		if got := unmarkedAuthority([]byte(salt)); got != want {
			t.Errorf("the salt %q gives the authority %d, want %d", salt, got, want)
		}
	}
}
