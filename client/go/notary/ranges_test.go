package notary_test

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/quorate/quorate/client/go/notary"
)

// recorded notarizes a file with this package URL.
func (f fixture) recorded(url string) notary.Digest {
	a := artifact(url, map[string]string{"purl": url})
	f.notarize(a)
	return a.Digest
}

func (f fixture) wantUndecided(digest notary.Digest, words string) {
	f.Helper()
	_, err := notary.Authenticate(f.Context(), f.ledger, digest)
	wantError(f.T, err, notary.ErrCannotDecide, words)
}

func TestARangeCannotBeDecidedUntilItIsLifted(t *testing.T) {
	f := newFixture(t)
	inside, outside, other := f.recorded("pkg:npm/%40a/core@1.1.0"), f.recorded("pkg:npm/%40a/core@2.0.0"), f.recorded("pkg:npm/%40b/core@1.1.0")
	f.run("untrust", "pkg:npm/@a/core@<1.2.0", "--advisory", "DEMO-1")
	f.wantUndecided(inside, "DEMO-1")
	f.wantUndecided(outside, "DEMO-1")
	f.want(other, notary.Trusted)
	f.run("untrust", "hash:"+outside.String())
	f.want(outside, notary.Untrusted)

	f.run("advisory", "withdraw", "DEMO-1", "--reason", "false alarm")
	f.want(inside, notary.Trusted)
	// The earlier withdrawal does not lift a later range.
	f.run("unsupport", "pkg:npm/@a/core@*", "--advisory", "DEMO-1")
	f.want(inside, notary.Unsupported)
	f.run("advisory", "exempt", "DEMO-1", "hash:"+inside.String(), "--expires-in", "1h", "--reason", "not reachable")
	f.wantUndecided(inside, "DEMO-1")
}

func TestAnImportLiftsOnlyWhatItsRecordNoLongerLists(t *testing.T) {
	f := newFixture(t)
	kept, dropped := f.recorded("pkg:npm/kept@1.0.0"), f.recorded("pkg:npm/dropped@1.0.0")
	const affected = `{"package":{"ecosystem":"npm","name":%q},"ranges":[{"type":"SEMVER","events":[{"introduced":"0"}]}]}`
	const report = `{"id":"MAL-2026-1","aliases":["GHSA-1"],"modified":"2026-01-0%dT00:00:00Z","affected":[%s]}`
	f.run("advisory", "import", f.file("1.json", fmt.Sprintf(report, 1, fmt.Sprintf(affected+","+affected, "kept", "dropped"))))
	f.want(dropped, notary.Untrusted)
	f.run("advisory", "import", "--retrust", f.file("2.json", fmt.Sprintf(report, 2, fmt.Sprintf(affected, "kept"))))
	f.want(dropped, notary.Trusted)
	f.want(kept, notary.Untrusted)
}

func TestOnlyARetractionRemovesAValueOfRanges(t *testing.T) {
	f := newFixture(t)
	digest := f.recorded("pkg:npm/demo@1.0.0")
	key := fmt.Sprintf("notary/range/%x", sha256.Sum256([]byte("quorate name v1\nnpm/demo")))
	stated := f.put(key, `[{"advisory":"DEMO-1","package":"pkg:npm/demo","versions":"vers:npm/*","status":"untrusted"}]`)
	f.put(key, "[]")
	f.want(digest, notary.Untrusted)
	f.erase(key, 1)
	f.want(digest, notary.Invalid)
	f.retract(stated.Index)
	f.want(digest, notary.Trusted)
	f.put(key, "null")
	f.want(digest, notary.Invalid)
}
