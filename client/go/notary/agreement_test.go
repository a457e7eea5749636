package notary_test

import (
	"archive/zip"
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	"github.com/quorate/quorate/client/go/notary"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

func (f fixture) identify(path string) notary.Artifact {
	f.Helper()
	a, err := notary.IdentifyFile(path)
	ok(f.T, err)
	return a
}

func (f fixture) wheel(name string) string {
	var archive bytes.Buffer
	writer := zip.NewWriter(&archive)
	metadata, err := writer.Create(name + "-1.0.dist-info/METADATA")
	ok(f.T, err)
	fmt.Fprintf(metadata, "Metadata-Version: 2.1\nName: %s\nVersion: 1.0\n", name)
	ok(f.T, writer.Close())
	return f.file(name+"-1.0-py3-none-any.whl", archive.String())
}

// sbomOf returns an SBOM whose only component is the file with these contents.
func sbomOf(contents string) string {
	const format = `{"bomFormat":"CycloneDX","components":[{"name":%q,"hashes":[{"alg":"SHA-256","content":"%x"}]}]}`
	return fmt.Sprintf(format, contents, sha256.Sum256([]byte(contents)))
}

// attestBySHA512 stores an SBOM as an attestation that names a file only by its SHA-512.
func (f fixture) attestBySHA512(contents, sbom string) {
	const format = `{"_type":"https://in-toto.io/Statement/v1","subject":[{"name":"s","digest":{"sha512":"%x"}}],` +
		`"predicateType":"https://cyclonedx.org/bom","predicate":%s}`
	f.run("attest", f.file("statement.json", fmt.Sprintf(format, sha512.Sum512([]byte(contents)), sbom)))
}

// answer is the status that the command line gives, and whether Go gives it too.
type answer struct {
	status    notary.Verdict
	isDecided bool
}

// wantAnswers asks both clients about each file, and about its digest.
func (f fixture) wantAnswers(want map[string]answer) {
	f.Helper()
	paths := slices.Sorted(maps.Keys(want))
	names := slices.Clone(paths)
	for _, path := range paths {
		names = append(names, "hash:"+f.identify(path).Digest.String())
	}
	for i, status := range f.statuses(names...) {
		path := paths[i%len(paths)]
		got := f.verdict(f.identify(path).Digest)
		if i < len(paths) {
			got = f.outcome(notary.AuthenticateFile(f.Context(), f.ledger, path))
		}
		if expected := want[path]; status != expected.status || (expected.isDecided && got != status) || (!expected.isDecided && got != undecided) {
			f.Errorf("%s (%s): the command line says %s and Go says %s, want %+v", filepath.Base(path), names[i], status, got, expected)
		}
	}
}

// evidence records an artifact of each kind, and returns the answers about them.
func (f fixture) evidence() map[string]answer {
	files, want, writer := map[string]string{}, map[string]answer{}, f.as("writer")
	for name, expected := range map[string]answer{
		"trusted": {notary.Trusted, true}, "untrusted": {notary.Untrusted, true}, "unsupported": {notary.Unsupported, true},
		"lifted": {notary.Trusted, true}, "unknown": {notary.Unknown, true},
		"library": {notary.Untrusted, false}, "nested": {notary.Untrusted, false}, "sound": {notary.Trusted, false},
		"attested": {notary.Untrusted, false}, "blocked": {notary.Untrusted, true}, "in-range": {notary.Untrusted, false},
		"forged": {notary.Unknown, true}, "forged-lift": {notary.Untrusted, true}, "overwritten": {notary.Trusted, true},
		"unmarked": {notary.Trusted, true}, "unmarked-lift": {notary.Untrusted, true}, "reported": {notary.Untrusted, true},
	} {
		files[name] = f.file(name, name)
		want[files[name]] = expected
	}
	f.run("notarize", files["trusted"], files["untrusted"], files["unsupported"], files["overwritten"], files["reported"])
	f.run("untrust", files["untrusted"], files["lifted"], "--reason", "it leaks keys")
	f.run("unsupport", files["unsupported"])
	f.run("notarize", files["lifted"], "--retrust")
	for name, component := range map[string]string{"library": "untrusted", "nested": "library", "sound": "trusted"} {
		f.run("notarize", files[name], "--sbom", f.file("sbom.json", sbomOf(component)))
	}
	f.notarize(f.identify(files["attested"]))
	f.attestBySHA512("attested", sbomOf("untrusted"))
	for name, versions := range map[string]string{"blocked": "*", "in-range": "<2"} {
		f.notarize(artifact(name, map[string]string{"purl": "pkg:npm/" + name + "@1.0.0"}))
		f.run("untrust", "pkg:npm/"+name+"@"+versions, "--advisory", "DEMO-"+name, "--reason", "malware")
	}
	put := func(ledger *quorate.Ledger, name string, statuses ...notary.Verdict) {
		for _, status := range statuses {
			digest := artifact(name, nil).Digest
			_, err := ledger.Put(f.Context(), digest.String(), []byte(record(digest, status, "")))
			ok(f.T, err)
		}
	}
	put(writer, "forged", notary.Trusted)
	f.run("untrust", files["forged-lift"])
	put(writer, "forged-lift", notary.Trusted)
	put(writer, "overwritten", "junk")
	put(writer, "reported", notary.Untrusted)
	put(f.ledger, "unmarked", notary.Trusted)
	put(f.ledger, "unmarked-lift", notary.Untrusted, notary.Trusted)

	sound, covered := f.wheel("sound"), f.wheel("covered")
	f.run("notarize", sound, covered)
	f.run("untrust", "pkg:pypi/covered@1.0")
	want[sound], want[covered] = answer{notary.Trusted, true}, answer{notary.Untrusted, true}
	return want
}

func TestGoAndTheCommandLineAgree(t *testing.T) {
	old := testcluster.Start(t, 1)
	f := inCluster(t, old)
	want := f.evidence()
	f.wantAnswers(want)
	_, err := notary.Authenticate(t.Context(), f.ledger, artifact("untrusted", nil).Digest)
	wantError(t, err, notary.ErrNotTrusted, "it leaks keys")
	_, err = notary.Authenticate(t.Context(), f.ledger, artifact("blocked", nil).Digest)
	wantError(t, err, notary.ErrNotTrusted, `"DEMO-blocked": "malware"`)

	f = inCluster(t, old.Restore())
	pending := maps.Clone(want)
	for path, expected := range pending {
		if expected.status != notary.Untrusted {
			pending[path] = answer{notary.Unknown, expected.isDecided}
		}
	}
	f.wantAnswers(pending)
	// This client has neither a role on the system ledger nor its key.
	reader, err := quorate.New(quorate.WithEndpoints(f.cluster.Endpoints()...), quorate.WithPolicy(f.cluster.Read("client/default.policy")),
		quorate.WithCA(f.cluster.Read("client/authority.crt")), f.newKey("deploy", "reader"))
	ok(t, err)
	defer reader.Close()
	_, err = notary.Authenticate(t.Context(), reader.DefaultLedger(), artifact("trusted", nil).Digest)
	wantError(t, err, notary.ErrNotTrusted, "quorate backup accept")
	hiding := altering(t, "default", func(reply any) {
		if response, isRead := reply.(*pb.GetManyResponse); isRead {
			response.Answers[0].Item = nil
		}
	})
	_, err = notary.Authenticate(t.Context(), hiding, artifact("trusted", nil).Digest)
	wantError(t, err, quorate.ErrUnavailable, "whether the cluster was restored")

	f.cluster.Run("backup", "accept", "--reason", "nothing was lost")
	f.wantAnswers(want)
}

// altering returns a ledger whose responses are changed before the client verifies them.
func altering(t *testing.T, ledger string, alter func(reply any)) *quorate.Ledger {
	return connect(t, ledger, quorate.WithDialOptions(grpc.WithUnaryInterceptor(
		func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			err := invoke(ctx, method, request, reply, conn, opts...)
			if err == nil {
				alter(reply)
			}
			return err
		})))
}

func TestAWithheldStampIsNotTakenForFullAuthority(t *testing.T) {
	f, forged := newFixture(t), artifact("forged", nil).Digest
	_, err := f.as("writer").Put(t.Context(), forged.String(), []byte(record(forged, notary.Trusted, "")))
	ok(t, err)
	withholding := altering(t, f.ledger.Name(), func(reply any) {
		if response, isTransaction := reply.(*pb.GetTransactionResponse); isTransaction {
			response.Transaction.Meta, response.Transaction.MetaSalt = nil, nil
		}
	})
	_, err = notary.Authenticate(t.Context(), withholding, forged)
	wantError(t, err, quorate.ErrUnverified, "metadata")
}

func TestAPackageFileNeedsAStoredIdentity(t *testing.T) {
	f := newFixture(t)
	covered, sound, named := f.wheel("covered"), f.wheel("sound"), f.wheel("named")
	f.run("untrust", "pkg:pypi/covered@1.0")
	renamed := f.identify(covered)
	renamed.Name = "innocent"
	f.notarize(renamed)
	f.notarize(notary.Artifact{Digest: f.identify(sound).Digest, Name: sound})
	if status := f.statuses(covered)[0]; status != notary.Untrusted {
		t.Fatal(status)
	}
	// A writer's harmless alias does not settle it.
	_, err := f.as("writer").Put(t.Context(), "notary/digest/"+renamed.Digest.String(), []byte(`{"refers_to":[],"known_as":["pkg:npm/a@1"]}`))
	ok(t, err)
	for _, path := range []string{covered, sound} {
		_, err := notary.AuthenticateFile(t.Context(), f.ledger, path)
		wantError(t, err, notary.ErrCannotDecide, "package file")
		f.wantUndecided(f.identify(path).Digest, "package file")
	}

	f.run("notarize", sound)
	withURL := f.identify(named)
	withURL.Metadata = map[string]string{"purl": "pkg:pypi/named@1.0"}
	f.notarize(withURL)
	f.wantAnswers(map[string]answer{sound: {notary.Trusted, true}, named: {notary.Trusted, true}})

	// Dropping the stored identity does not change what the file is.
	f.run("untrust", "pkg:pypi/sound@1.0")
	f.notarize(notary.Artifact{Digest: f.identify(sound).Digest}, notary.Retrust())
	_, err = notary.AuthenticateFile(t.Context(), f.ledger, sound)
	wantError(t, err, notary.ErrCannotDecide, "package file")
}

func TestEveryArchiveMayBeAPackage(t *testing.T) {
	f := newFixture(t)
	script := "#!/bin/sh\n" + strings.Repeat("#\n", 40_000)
	for contents, want := range map[string]notary.Verdict{
		"": notary.Unknown, "text": notary.Unknown, script: notary.Unknown, script + "PK\x05\x06" + strings.Repeat("\x00", 18): undecided,
		"!<arch>\n": undecided, "\xed\xab\xee\xdb": undecided, "\x1f\x8b\x08": undecided, "\x50\x2a\x4d\x18": undecided,
		strings.Repeat("\x00", 257) + "ustar": undecided,
	} {
		if got := f.outcome(notary.AuthenticateFile(t.Context(), f.ledger, f.file("file", contents))); got != want {
			t.Errorf("%.20q is %s, want %s", contents, got, want)
		}
	}
	_, err := notary.IdentifyFile(t.TempDir())
	wantError(t, err, quorate.ErrInvalidArgument, "regular file")
	if _, err := notary.IdentifyFile(filepath.Join(t.TempDir(), "missing")); !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
}

func TestAFileHasTheAttestationsOfItsOtherDigests(t *testing.T) {
	f := newFixture(t)
	app := f.notarize(artifact("app", nil))
	f.attestBySHA512("app", sbomOf("library"))
	// The record has no other digests, so only the file leads to the attestation.
	f.want(artifact("app", nil).Digest, notary.Trusted)
	_, err := notary.AuthenticateFile(t.Context(), f.ledger, f.file("app", "app"))
	wantError(t, err, notary.ErrCannotDecide, "attestation")
	if bytes.Contains(app.Operations[0].Value, []byte("Digests")) {
		t.Fatalf("%s", app.Operations[0].Value)
	}
}

func TestOnlyALedgerWithoutOldWithdrawalsIsMarkedAsIndexed(t *testing.T) {
	f := newEmptyFixture(t)
	app, image, manifest := artifact("app", nil), artifact("image", nil).Digest, artifact("manifest", nil).Digest
	f.want(app.Digest, notary.Unknown)
	f.put(app.Digest.String(), record(app.Digest, notary.Trusted, ""))
	f.put("notary/indexed", "true")
	f.wantUndecided(app.Digest, "quorate notary migrate")
	marked := f.notarize(artifact("other", nil))
	f.want(app.Digest, notary.Trusted)
	f.retract(marked.Index)
	f.wantUndecided(app.Digest, "quorate notary migrate")

	// This untrust has no alias entry, and a writer's value hides it.
	f.put(image.String(), record(image, notary.Untrusted, fmt.Sprintf(`"image.manifest":"sha256:%s"`, manifest)))
	_, err := f.as("writer").Put(t.Context(), image.String(), []byte(record(image, notary.Trusted, "")))
	ok(t, err)
	f.wantUndecided(manifest, "quorate notary migrate")
	f.notarize(notary.Artifact{Digest: manifest})
	f.wantUndecided(manifest, "quorate notary migrate")
	f.run("notary", "migrate")
	f.want(manifest, notary.Untrusted)
	f.want(app.Digest, notary.Trusted)
}

func TestAnApprovalAddsToTheRecordAsOnTheCommandLine(t *testing.T) {
	f := newFixture(t)
	digest := artifact("app", nil).Digest
	packageKey := artifact("quorate package v1\npkg:npm/app@1", nil).Digest
	first := fmt.Sprintf(`{"Name":"app","Kind":"git","Size":"2 KB","Hash":"%s","Metadata":{"build":9007199254740993,"qa":"no",`+
		`"status.reason":"first","purl":"pkg:npm/app@1"}}`, digest)
	stored := func() (record map[string]json.RawMessage) {
		entry, err := f.ledger.Get(t.Context(), digest.String())
		ok(t, errors.Join(err, json.Unmarshal(entry.Value, &record)))
		delete(record, "Signer")
		return record
	}
	built := f.put(digest.String(), first)
	f.notarize(notary.Artifact{Digest: digest, Metadata: map[string]string{"qa": "yes"}})
	own := stored()

	// What was inherited is retracted with the record that stated it.
	untrust := f.put(packageKey.String(), record(packageKey, notary.Untrusted, ""))
	f.want(digest, notary.Untrusted)
	f.retract(built.Index)
	f.want(digest, notary.Trusted)
	f.retract(untrust.Index)

	f.put(digest.String(), first)
	f.run("notarize", "hash:"+digest.String(), "--attr", "qa=yes")
	if theirs := stored(); !maps.EqualFunc(own, theirs, slices.Equal) || string(own["Inherited"]) != `["build","purl"]` {
		t.Fatalf("Go wrote %s, and the command line %s", own, theirs)
	}
}
