package notary_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/notary"
)

const retractionsKey = "_privileged/notary/retractions"

func (f fixture) put(key, value string, opts ...quorate.WriteOption) *quorate.Committed {
	f.Helper()
	committed, err := f.ledger.Put(f.Context(), key, []byte(value), opts...)
	ok(f.T, err)
	return committed
}

func (f fixture) erase(key string, revision uint64) {
	f.Helper()
	f.run("erase", key, "--revision", fmt.Sprint(revision), "--i-understand", key)
}

func (f fixture) retract(transaction uint64) *quorate.Committed {
	return f.put(retractionsKey, fmt.Sprintf(`{"transactions":[[%d,%[1]d]],"facts":[]}`, transaction))
}

func (f fixture) file(name, contents string) string {
	path := filepath.Join(f.TempDir(), name)
	ok(f.T, os.WriteFile(path, []byte(contents), 0o600))
	return path
}

func record(digest notary.Digest, status notary.Verdict, metadata string) string {
	return fmt.Sprintf(`{"Name":"n","Kind":"file","Size":1,"Hash":"%s","Status":%q,"Metadata":{%s}}`, digest, status, metadata)
}

func wantError(t *testing.T, err, target error, words string) {
	t.Helper()
	if !errors.Is(err, target) || !strings.Contains(err.Error(), words) {
		t.Fatalf("the error is %v, want %v with %q", err, target, words)
	}
}

// randomWrite applies one random operation to an artifact or to its only possible alias. It returns the transaction, if it wrote one.
func (f fixture) randomWrite(random *rand.Rand, writer *quorate.Ledger, own, alias notary.Digest, earlier []*quorate.Committed) *quorate.Committed {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	entryKey := "notary/digest/" + own.String()
	var opts []quorate.WriteOption
	if random.IntN(2) == 0 {
		opts = append(opts, quorate.Amending(own.String(), alias.String(), entryKey))
	}
	if random.IntN(12) == 0 {
		opts = append(opts, quorate.ExpiresAt(time.Now().Add(time.Hour)))
	}
	// An unmarked put has the authority of its author, who is either an administrator or a writer.
	authority := quorate.Authority(random.IntN(3))
	opts = append(opts, quorate.Marking(authority, own.String(), alias.String(), entryKey))
	author := f
	if authority == quorate.NoAuthority && random.IntN(2) == 0 {
		author.ledger = writer
	}
	listed := fmt.Sprintf(`"hash:%s"`, alias)
	switch operation := random.IntN(20); {
	case operation < 7:
		status := notary.Verdict(pick("trusted", "trusted", "trusted", "trusted", "untrusted", "unsupported", "junk"))
		return author.put(own.String(), record(own, status, pick("", fmt.Sprintf(`"image.manifest":"sha256:%s"`, alias))), opts...)
	case operation < 9:
		return author.put(alias.String(), record(alias, notary.Verdict(pick("trusted", "untrusted", "unsupported", "junk")), ""), opts...)
	case operation < 13:
		entry := fmt.Sprintf(`{"refers_to":[%s],"known_as":[%s],"restated":[%s]}`, pick("", listed), pick("", listed), pick("", "", listed))
		return author.put(entryKey, pick(entry, entry, entry, "junk"), opts...)
	case operation < 15:
		committed, err := f.ledger.Delete(f.Context(), pick(own.String(), alias.String(), entryKey))
		if !errors.Is(err, quorate.ErrNotFound) {
			ok(f.T, err)
		}
		return committed
	case operation < 16:
		f.put(retractionsKey, fmt.Sprintf(`{"transactions":[],"facts":[{"key":%q,"fact":{"alias":%s}}]}`, pick(own.String(), entryKey), listed))
	case operation < 19:
		return f.retract(earlier[random.IntN(len(earlier))].Index)
	default:
		chosen := earlier[random.IntN(len(earlier))]
		tx, err := f.ledger.Transaction(f.Context(), chosen.Index)
		ok(f.T, err)
		if op := tx.Operations[0]; op.HasValue && op.Key != retractionsKey {
			f.erase(op.Key, op.Revision)
		}
	}
	return nil
}

func TestRandomHistoriesAreReadAsByTheCommandLine(t *testing.T) {
	counts := map[notary.Verdict]int{}
	// Every verdict reads all retractions, so each ledger has only a few artifacts.
	for seed := range uint64(8) {
		f, random := newFixture(t), rand.New(rand.NewPCG(seed, 0))
		writer := f.as("writer")
		var digests []notary.Digest
		for i := range 12 {
			own, alias := artifact(fmt.Sprint("own", i), nil).Digest, artifact(fmt.Sprint("alias", i), nil).Digest
			earlier := []*quorate.Committed{
				f.put(own.String(), record(own, notary.Trusted, "")), f.put(alias.String(), record(alias, notary.Untrusted, "")),
			}
			for range 2 + random.IntN(7) {
				if committed := f.randomWrite(random, writer, own, alias, earlier); committed != nil {
					earlier = append(earlier, committed)
				}
			}
			digests = append(digests, own, alias)
		}
		for _, verdict := range f.agreed(digests...) {
			counts[verdict]++
		}
	}
	delete(counts, undecided)
	if t.Log(counts); len(counts) < 5 {
		t.Fatal("some verdict did not occur")
	}
}

func TestOnlyAMarkedReplacementLiftsAWithdrawal(t *testing.T) {
	f := newFixture(t)
	app, wheel := artifact("app", nil), artifact("wheel", map[string]string{"purl": "pkg:pypi/demo@1.0"})
	key := app.Digest.String()
	for _, withdrawn := range []notary.Verdict{notary.Unsupported, notary.Untrusted} {
		f.put(key, record(app.Digest, withdrawn, ""), quorate.Amending(key))
		f.put(key, record(app.Digest, notary.Trusted, ""), quorate.Amending(key), quorate.Marking(quorate.Lift, key))
		f.put(key, record(app.Digest, notary.Trusted, ""), quorate.Marking(quorate.Approve, key))
		f.want(app.Digest, withdrawn)
	}
	f.erase(key, 6)
	f.want(app.Digest, notary.Untrusted)
	f.notarize(app, notary.Retrust())
	f.want(app.Digest, notary.Trusted)

	// Deleting the status of an alias does not lift it either.
	f.notarize(wheel)
	f.run("unsupport", "pkg:pypi/demo@1.0")
	f.run("delete", notary.Digest(sha256.Sum256([]byte("quorate package v1\npkg:pypi/demo@1.0"))).String())
	f.want(wheel.Digest, notary.Unsupported)
}

func TestARestatedAliasOutlivesTheWriteThatAddedIt(t *testing.T) {
	f := newFixture(t)
	index, image := artifact("index", nil), artifact("image", nil)
	f.notarize(index)
	f.run("untrust", "hash:"+image.Digest.String())
	key, listed := "notary/digest/"+index.Digest.String(), fmt.Sprintf(`["hash:%s"]`, image.Digest)
	added := f.put(key, `{"known_as":[],"refers_to":`+listed+`}`)
	f.put(key, `{"known_as":[],"refers_to":`+listed+`}`)
	restated := f.put(key, `{"known_as":[],"refers_to":`+listed+`,"restated":`+listed+`}`)
	f.retract(added.Index)
	f.want(index.Digest, notary.Untrusted)
	f.retract(restated.Index)
	f.want(index.Digest, notary.Trusted)
}

func TestEarlierValuesOfAnAliasEntry(t *testing.T) {
	f := newFixture(t)
	app := artifact("app", nil)
	f.notarize(app)
	f.run("untrust", "pkg:npm/bad@1")
	key, entry := "notary/digest/"+app.Digest.String(), `{"refers_to":[],"known_as":["pkg:npm/bad@1"]}`
	added := f.put(key, entry)
	f.put(key, entry, quorate.Amending(key))
	f.put(key, `{"refers_to":[],"known_as":[]}`, quorate.Amending(key))
	f.want(app.Digest, notary.Untrusted)
	// The second write only copied the alias.
	f.retract(added.Index)
	f.want(app.Digest, notary.Trusted)
	// Only the erasure of the last value damages the entry for good.
	f.erase(key, 2)
	f.want(app.Digest, undecided)
	f.run("retract", "hash:"+app.Digest.String(), "--erased")
	f.want(app.Digest, notary.Trusted)
	f.erase(key, 3)
	f.want(app.Digest, notary.Invalid)
}

func TestRetrustRetractsAnAliasWithAnEpoch(t *testing.T) {
	f := newFixture(t)
	rpm := artifact("rpm", nil)
	f.notarize(artifact("rpm", map[string]string{"purl": "pkg:rpm/alma/xz@5.6-1?epoch=1"}))
	f.run("untrust", "pkg:rpm/alma/xz@5.6-1?epoch=1")
	f.want(rpm.Digest, notary.Untrusted)
	f.notarize(rpm, notary.Retrust())
	f.want(rpm.Digest, notary.Trusted)
}

func TestUnreadableRetractions(t *testing.T) {
	f := newFixture(t)
	app := artifact("app", nil)
	f.notarize(app)
	junk := f.put(retractionsKey, "junk")
	f.want(app.Digest, notary.Invalid)
	erased := f.retract(junk.Index)
	f.want(app.Digest, notary.Trusted)
	f.erase(retractionsKey, erased.Operations[0].Revision)
	f.want(app.Digest, notary.Invalid)
	f.put(retractionsKey, fmt.Sprintf(`{"transactions":[[%d,%d]],"facts":[]}`, junk.Index, erased.Index))
	f.want(app.Digest, notary.Trusted)

	// A retraction covers nothing that is written after it.
	f.put(retractionsKey, `{"transactions":[[0,1000000]],"facts":[]}`)
	f.want(app.Digest, notary.Unknown)
	f.notarize(app)
	f.want(app.Digest, notary.Trusted)
}

func TestValuesThatMayBeReadDifferentlyAreNotDecided(t *testing.T) {
	f := newFixture(t)
	app := artifact("app", nil)
	f.notarize(app)
	for key, values := range map[string][]string{
		retractionsKey: {
			`[[],[]]`, `{"Transactions":[],"facts":[]}`, `{"transactions":[],"transactions":[],"facts":[]}`, `{"transactions":null,"facts":[]}`,
			`{"transactions":[],"facts":[],"other":1}`, `{"transactions":[[null,1]],"facts":[]}`, `{"transactions":[[1,2,3]],"facts":[]}`,
			`{"transactions":[[2,1]],"facts":[]}`, `{"transactions":[],"facts":[{"key":"k","fact":{"erasure":null}}]}`,
			`{"transactions":[],"facts":[{"key":"k","fact":{"alias":"x"}}]}`,
		},
		app.Digest.String(): {
			fmt.Sprintf(`["n","file",1,"%s"]`, app.Digest),
			fmt.Sprintf(`{"Name":"n","Kind":"file","Size":1,"Hash":"%s","Status":{"trusted":null}}`, app.Digest),
		},
		"notary/digest/" + app.Digest.String(): {`[[],[]]`, `{"refers_to":[],"known_as":[],"other":` + nested(10_001) + `}`},
	} {
		for _, value := range values {
			index := f.put(key, value).Index
			_, err := notary.Authenticate(t.Context(), f.ledger, app.Digest)
			wantError(t, err, notary.ErrCannotDecide, fmt.Sprintf("--transaction %d`", index))
			f.run("retract", "--transaction", fmt.Sprint(index))
		}
	}
	f.want(app.Digest, notary.Trusted)
}

func TestABuilderRecordsButCannotLift(t *testing.T) {
	f := newFixture(t)
	builder, app := f.as("builder"), artifact("app", nil)
	build := func(a notary.Artifact, opts ...notary.Option) error {
		_, err := notary.Notarize(t.Context(), builder, a, opts...)
		return err
	}
	for _, version := range []string{"1", "2", "3"} {
		ok(t, build(artifact("app", map[string]string{"purl": "pkg:npm/app@" + version})))
	}
	// There is nothing to lift.
	ok(t, build(app, notary.Retrust()))
	f.want(app.Digest, notary.Trusted)

	hash := "hash:" + app.Digest.String()
	for verdict, withdraw := range map[notary.Verdict]func(){
		notary.Untrusted:   func() { f.run("untrust", hash) },
		notary.Unsupported: func() { f.run("unsupport", hash) },
		// This has no seal, like the withdrawals of earlier releases.
		notary.Invalid: func() {
			f.put(app.Digest.String(), record(app.Digest, notary.Untrusted, ""))
			f.put(app.Digest.String(), "junk")
		},
	} {
		withdraw()
		wantError(t, build(app), notary.ErrRetrustRequired, "Retrust")
		wantError(t, build(app, notary.Retrust()), notary.ErrLiftDenied, "role notary")
		f.want(app.Digest, verdict)
		f.notarize(app, notary.Retrust())
		ok(t, build(app))
		f.want(app.Digest, notary.Trusted)
	}

	f.run("untrust", "pkg:npm/app@1")
	wantError(t, build(app), notary.ErrRetrustRequired, "pkg:npm/app@1")
	wantError(t, build(app, notary.Retrust()), notary.ErrLiftDenied, "")
	f.want(app.Digest, notary.Untrusted)
	f.notarize(app, notary.Retrust())
	f.want(app.Digest, notary.Trusted)

	// A value that is not a record, and that hides no withdrawal, is replaced without a lift.
	f.put(app.Digest.String(), "junk")
	f.want(app.Digest, notary.Invalid)
	f.notarize(app)
	f.want(app.Digest, notary.Trusted)

	// The lift of an earlier release leaves the seal behind.
	f.put("_seal/"+app.Digest.String(), "")
	wantError(t, build(app), quorate.ErrDenied, "sealed")
	f.notarize(app, notary.Retrust())
	ok(t, build(app))
}

func TestRetractingWhatAStolenKeyWrote(t *testing.T) {
	f := newFixture(t)
	thief, app, malware := f.as("builder"), artifact("app", nil), artifact("malware", nil)
	f.notarize(app)
	f.run("untrust", "pkg:npm/bad@1")
	var principal string
	for _, a := range []notary.Artifact{malware, artifact("app", map[string]string{"purl": "pkg:npm/bad@1"})} {
		notarized, err := notary.Notarize(t.Context(), thief, a)
		ok(t, err)
		principal = notarized.Author
	}
	f.want(app.Digest, notary.Untrusted)
	f.want(malware.Digest, notary.Trusted)
	f.run("retract", "--author", principal, "--since", "1d", "--i-understand", principal)
	f.want(app.Digest, notary.Trusted)
	f.want(malware.Digest, notary.Unknown)
}

func TestAKeyThatIsDeclaredUnsignedNeitherApprovesNorLifts(t *testing.T) {
	f := newFixture(t)
	app := artifact("app", nil)
	name := f.ledger.Name()
	unsigned, signed := connect(t, name, f.newKey("plain-"+name, "notary", "--unsigned")), f.as("notary")
	notarize := func(ledger *quorate.Ledger, opts ...notary.Option) error {
		_, err := notary.Notarize(t.Context(), ledger, app, opts...)
		return err
	}
	wantError(t, notarize(unsigned), quorate.ErrDenied, "cannot confer trust")
	f.want(app.Digest, notary.Unknown)
	f.run("untrust", "hash:"+app.Digest.String())
	wantError(t, notarize(unsigned, notary.Retrust()), quorate.ErrDenied, "lift a refusal")
	f.want(app.Digest, notary.Untrusted)
	ok(t, notarize(signed, notary.Retrust()))
	f.want(app.Digest, notary.Trusted)
}

func TestAnArtifactWithDocumentsIsNotDecided(t *testing.T) {
	f := newFixture(t)
	const contents = `{"bomFormat":"CycloneDX","components":[{"name":"a","purl":"pkg:npm/a@1"}]}`
	app, sbom := artifact("app", nil), artifact(contents, nil).Digest
	key := app.Digest.String()
	f.notarize(app)
	f.want(app.Digest, notary.Trusted)
	f.run("notarize", f.file("app", "app"), "--sbom", f.file("sbom.json", contents))
	f.notarize(app)
	f.wantUndecided(app.Digest, sbom.String())
	f.run("retract", "hash:"+key, "--document", sbom.String())
	f.want(app.Digest, notary.Trusted)

	// The erased record may have been an untrust, and it may have named an SBOM. Each needs its own decision.
	f.erase(key, 1)
	f.want(app.Digest, notary.Untrusted)
	f.notarize(app, notary.Retrust())
	f.wantUndecided(app.Digest, "erased")
	f.run("retract", "hash:"+key, "--erased")
	f.want(app.Digest, notary.Trusted)
	// A retrust settles the first in advance, even if it has nothing to lift.
	replaced := f.notarize(app).Operations[0].Revision
	f.notarize(app, notary.Retrust())
	f.erase(key, replaced)
	f.wantUndecided(app.Digest, "erased")
	f.run("retract", "hash:"+key, "--erased")
	f.want(app.Digest, notary.Trusted)

	manifest := artifact("manifest", nil).Digest
	f.notarize(artifact("app", map[string]string{"image.manifest": "sha256:" + manifest.String()}))
	f.run("attest", f.file("statement.json", fmt.Sprintf(`{"_type":"https://in-toto.io/Statement/v1",`+
		`"subject":[{"name":"m","digest":{"sha256":"%s"}}],"predicateType":"https://cyclonedx.org/bom","predicate":%s}`, manifest, contents)))
	for entry, err := range f.ledger.Scan(t.Context(), quorate.Prefix("attestation/")) {
		ok(t, err)
		f.run("delete", entry.Key)
		f.wantUndecided(app.Digest, "attestation")
		f.run("retract", "hash:"+key, "--document", filepath.Base(entry.Key))
		f.want(app.Digest, notary.Trusted)
		return
	}
	t.Fatal("the attestation is not in the index")
}
