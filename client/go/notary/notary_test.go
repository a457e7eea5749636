package notary_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	"github.com/quorate/quorate/client/go/notary"
)

func TestMain(m *testing.M) { testcluster.Main(m, 1) }

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fixture is a ledger, with both clients.
type fixture struct {
	*testing.T
	cluster *testcluster.Cluster
	ledger  *quorate.Ledger
}

var ledgers atomic.Int32

// newFixture returns a new ledger, which its first approval has marked as indexed.
func newFixture(t *testing.T) fixture {
	f := newEmptyFixture(t)
	f.notarize(artifact("the first approval", nil))
	return f
}

// inCluster returns the default ledger of another cluster than the shared one.
func inCluster(t *testing.T, cluster *testcluster.Cluster) fixture {
	for _, variable := range cluster.Environment() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	return fixture{T: t, cluster: cluster, ledger: connect(t, "default")}
}

func newEmptyFixture(t *testing.T) fixture {
	f, name := fixture{T: t, cluster: testcluster.Shared.With(t)}, fmt.Sprint("test-", ledgers.Add(1))
	f.cluster.Run("ledger", "create", name)
	f.ledger = connect(t, name)
	return f
}

func connect(t *testing.T, ledger string, opts ...quorate.Option) *quorate.Ledger {
	client, err := quorate.New(append(opts, quorate.FromEnvironment())...)
	ok(t, err)
	t.Cleanup(func() { client.Close() })
	return client.Ledger(ledger)
}

func (f fixture) run(args ...string) string {
	f.Helper()
	return f.cluster.Run(append(args, "--ledger", f.ledger.Name())...)
}

func (f fixture) as(role string, flags ...string) *quorate.Ledger {
	return connect(f.T, f.ledger.Name(), f.newKey(role+"-"+f.ledger.Name(), role, flags...))
}

func (f fixture) newKey(principal, role string, flags ...string) quorate.Option {
	path := filepath.Join(f.TempDir(), "key")
	f.run(append([]string{"access", "add", principal, "--role", role, "--out", path}, flags...)...)
	key, err := os.ReadFile(path)
	ok(f.T, err)
	return quorate.WithAPIKey(string(key))
}

// undecided stands for [notary.ErrCannotDecide].
const undecided notary.Verdict = "undecided"

func (f fixture) verdict(digest notary.Digest, requirements ...notary.Requirement) notary.Verdict {
	f.Helper()
	return f.outcome(notary.Authenticate(f.Context(), f.ledger, digest, requirements...))
}

func (f fixture) outcome(_ *notary.Record, err error) notary.Verdict {
	f.Helper()
	if refused, isVerdict := errors.AsType[*notary.VerdictError](err); isVerdict && errors.Is(err, notary.ErrNotTrusted) {
		return refused.Verdict
	}
	if errors.Is(err, notary.ErrCannotDecide) {
		return undecided
	}
	ok(f.T, err)
	return notary.Trusted
}

// statuses returns what the command line says about these artifacts.
func (f fixture) statuses(names ...string) (statuses []notary.Verdict) {
	f.Helper()
	args := append([]string{"authenticate", "--ledger", f.ledger.Name(), "-o", "json"}, names...)
	output, _ := f.cluster.Command(testcluster.Binary(), args...).Output()
	var report struct {
		Artifacts []struct{ Status notary.Verdict }
	}
	if err := json.Unmarshal(output, &report); err != nil || len(report.Artifacts) != len(names) {
		f.Fatalf("%v: %s", err, output)
	}
	for _, artifact := range report.Artifacts {
		statuses = append(statuses, artifact.Status)
	}
	return statuses
}

// agreed returns the verdicts, which must be those of the command line. Only an erased value may be left undecided.
func (f fixture) agreed(digests ...notary.Digest) (verdicts []notary.Verdict) {
	f.Helper()
	var names []string
	for _, digest := range digests {
		names = append(names, "hash:"+digest.String())
	}
	for i, status := range f.statuses(names...) {
		record, err := notary.Authenticate(f.Context(), f.ledger, digests[i])
		verdicts = append(verdicts, f.outcome(record, err))
		isErased := verdicts[i] == undecided && status == notary.Invalid && strings.Contains(err.Error(), "an erased value")
		if verdicts[i] != status && !isErased {
			f.Errorf("artifact %d is %s (%v), but the command line says %s: %s", i, verdicts[i], err, status, f.run("history", digests[i].String()))
		}
	}
	return verdicts
}

func (f fixture) want(digest notary.Digest, verdict notary.Verdict) {
	f.Helper()
	if got := f.agreed(digest)[0]; got != verdict {
		f.Fatalf("the verdict is %s, want %s", got, verdict)
	}
}

func artifact(name string, metadata map[string]string) notary.Artifact {
	return notary.Artifact{Digest: sha256.Sum256([]byte(name)), Name: name, Metadata: metadata}
}

func (f fixture) notarize(a notary.Artifact, opts ...notary.Option) *notary.Notarized {
	f.Helper()
	notarized, err := notary.Notarize(f.Context(), f.ledger, a, opts...)
	ok(f.T, err)
	return notarized
}

func TestTheCasesThatAllInterfacesShare(t *testing.T) {
	f := newEmptyFixture(t)
	script, err := filepath.Abs("../../../tests/verdicts/cases")
	ok(t, err)
	cases := f.cluster.Command(script)
	cases.Dir, cases.Env = t.TempDir(), append(cases.Env, "QUORATE_LEDGER="+f.ledger.Name())
	checked := 0
	for line := range strings.Lines(testcluster.Output(t, cases)) {
		want, name, _ := strings.Cut(strings.TrimSpace(line), "\t")
		digest, err := notary.ParseDigest(name)
		if file, notFile := os.ReadFile(filepath.Join(cases.Dir, name)); notFile == nil {
			digest, err = sha256.Sum256(file), nil
		}
		if err != nil {
			continue
		}
		if checked++; string(f.verdict(digest)) != want {
			t.Errorf("%s is %s, want %s", name, f.verdict(digest), want)
		}
	}
	if t.Log(checked, "cases"); checked < 25 {
		t.Fail()
	}
}

func TestPackageURLsMatchAsInTheCommandLine(t *testing.T) {
	f := newFixture(t)
	table, err := os.ReadFile("testdata/urls.txt")
	ok(t, err)
	untrust, digests := []string{"untrust"}, []notary.Digest{}
	for _, line := range strings.Split(strings.TrimSpace(string(table)), "\n")[1:] {
		urls := strings.Fields(line)
		untrust = append(untrust, urls[0])
		for _, url := range urls {
			a := artifact("file of "+url, map[string]string{"purl": url})
			f.notarize(a)
			digests = append(digests, a.Digest)
		}
	}
	f.run(untrust...)
	counts := map[notary.Verdict]int{}
	for _, verdict := range f.agreed(digests...) {
		counts[verdict]++
	}
	if t.Log(counts); counts[notary.Trusted] < 25 || counts[notary.Untrusted] < 60 {
		t.Fail()
	}
}

func nested(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }

func TestMalformedRecordsAreReadAsByTheCommandLine(t *testing.T) {
	f := newFixture(t)
	var digests []notary.Digest
	for i, rest := range []string{
		`"Size":1,"Other":null}`, `"Size":1,"Status":"untrusted","status":"trusted"}`, `"Size":1,"Status":"untrusted","Status":"trusted"}`,
		`"Size":1,"Status":"Trusted"}`, `"Size":1,"Status":null}`, `"Size":-1}`, `"Size":1.5}`, `"size":1}`, `"Size":1} x`,
		`"Size":1,"Signer":"NaN \"NaN","Metadata":{"a":[-Infinity]}}`, `"Size":1,"Metadata":[]}`, "\"Size\":1,\"Signer\":\"\xff\"}",
		`"Size":1,"Metadata":{"a":` + nested(125) + `}}`, `"Size":1,"Metadata":{"a":` + nested(126) + `,"a":1}}`,
		`"Size":1,"Other":` + nested(200) + `}`, `"Size":1,"Metadata":{"a":"\"` + nested(200) + `"}}`,
		`"Size":1,"Signer":"\udcff","\ud83d":1}`, `"Size":1,"Signer":"\udcfg"}`,
		`"Size":1,"Digests":[null]}`, `"Size":1,"Digests":null}`, `"Size":1,"Digests":["x"],"Inherited":["a","a"]}`, `"Size":1,"Inherited":[1]}`,
		`"Size":1,"Inherited":[null]}`, `"Size":1,"UnreadPackage":"no"}`,
		"\"Size\":1,\"Other\":\"\xff\"}", "\"Size\":1,\"Other\":\"\xff\",\"Metadata\":{\"a\":NaN}}",
	} {
		digests = append(digests, artifact(fmt.Sprint(i), nil).Digest)
		_, err := f.ledger.Put(t.Context(), digests[i].String(), fmt.Appendf(nil, `{"Name":"n","Kind":"file","Hash":"%s",%s`, digests[i], rest))
		ok(t, err)
	}
	if verdicts := f.agreed(digests...); verdicts[0] != notary.Trusted || verdicts[2] != notary.Invalid {
		t.Fatal(verdicts)
	}
}

func TestMalformedAliasEntriesAreReadAsByTheCommandLine(t *testing.T) {
	f := newFixture(t)
	var digests []notary.Digest
	for i, rest := range []string{
		`["pkg:npm/\ud83d\uDE00"]}`, `["pkg:npm/\ud83d"]}`, `["pkg:npm/\uDE00\ud83d"]}`, `["pkg:npm/\ud83d\ud83d\ude00"]}`,
		`["pkg:npm/\\ud83d\ufffd"]}`, `[],"\udcff":1}`, `[],"other":"\udcff"}`, `[],"other":` + nested(200) + `}`, `[null]}`,
		`[],"restated":null}`, `[],"Restated":1}`, `[],"restated":[],"restated":[]}`, `[],"restated":["x"]}`, "[],\"other\":\"\xff\"}",
	} {
		a := artifact(fmt.Sprint(i), nil)
		f.notarize(a)
		_, err := f.ledger.Put(t.Context(), "notary/digest/"+a.Digest.String(), []byte(`{"refers_to":[],"known_as":`+rest))
		ok(t, err)
		digests = append(digests, a.Digest)
	}
	if verdicts := f.agreed(digests...); verdicts[0] != notary.Trusted || verdicts[1] != notary.Invalid {
		t.Fatal(verdicts)
	}
}

func TestLiftingAnUntrust(t *testing.T) {
	f := newFixture(t)
	app, writer := artifact("app", nil), f.as("writer")
	_, err := notary.Notarize(t.Context(), writer, app)
	wantError(t, err, quorate.ErrDenied, "")
	_, err = writer.Put(t.Context(), app.Digest.String(), []byte(record(app.Digest, notary.Trusted, "")), quorate.Marking(quorate.Approve, app.Digest.String()))
	wantError(t, err, quorate.ErrDenied, "")
	f.want(app.Digest, notary.Unknown)

	for command, verdict := range map[string]notary.Verdict{"untrust": notary.Untrusted, "unsupport": notary.Unsupported} {
		f.run(command, "hash:"+app.Digest.String(), "--reason", "too old")
		_, err := notary.Notarize(t.Context(), f.ledger, app)
		wantError(t, err, notary.ErrRetrustRequired, "too old")
		f.want(app.Digest, verdict)
		lift, repetition := f.notarize(app, notary.Retrust()), f.notarize(app, notary.Retrust(), notary.Reason("false alarm"))
		if lift.LiftedUntrust != (verdict == notary.Untrusted) || repetition.LiftedUntrust {
			t.Fatal("only the first record lifts an untrust")
		}
		f.want(app.Digest, notary.Trusted)
	}
	if record, err := notary.Authenticate(t.Context(), f.ledger, app.Digest); err != nil || record.Metadata["status.reason"] != "false alarm" {
		t.Fatal(record, err)
	}
}

func TestAliasesOutliveTheirRecord(t *testing.T) {
	f := newFixture(t)
	wheel := artifact("wheel", nil)
	f.notarize(artifact("wheel", map[string]string{"purl": "pkg:pypi/demo@1.0"}))
	f.notarize(wheel)
	f.run("untrust", "pkg:pypi/Demo@1.0.0", "hash:"+wheel.Digest.String())
	// Each retrust overrides one decision.
	for _, want := range []notary.Verdict{notary.Untrusted, notary.Trusted} {
		f.notarize(wheel, notary.Retrust())
		f.want(wheel.Digest, want)
	}

	f.put("notary/digest/"+wheel.Digest.String(), "overwritten")
	f.put("notary/digest/"+wheel.Digest.String(), `{"refers_to":[],"known_as":[]}`)
	_, err := notary.Notarize(t.Context(), f.ledger, wheel)
	wantError(t, err, notary.ErrRetrustRequired, "alias entry")
	f.want(wheel.Digest, notary.Invalid)
	f.notarize(wheel, notary.Retrust())
	f.want(wheel.Digest, notary.Trusted)
}

func TestAConcurrentUntrustIsNotOverwritten(t *testing.T) {
	f := newFixture(t)
	app := artifact("app", nil)
	untrust := sync.OnceFunc(func() { f.run("untrust", "hash:"+app.Digest.String()) })
	racing := connect(t, f.ledger.Name(), quorate.WithDialOptions(grpc.WithUnaryInterceptor(
		func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			if strings.HasSuffix(method, "/Commit") {
				untrust()
			}
			return invoke(ctx, method, request, reply, conn, opts...)
		})))
	if _, err := notary.Notarize(t.Context(), racing, app); !errors.Is(err, notary.ErrRetrustRequired) {
		t.Fatal(err)
	}
}

func TestRemovingOneRecordOfACommitEndsTheTrustInBoth(t *testing.T) {
	f := newFixture(t)
	commit, wrapper := artifact("commit", nil), artifact("wrapper", nil)
	f.notarize(wrapper)
	f.run("put", commit.Digest.String(),
		fmt.Sprintf(`{"Name":"c","Kind":"git","Size":1,"Hash":"%s","Metadata":{"git.record":"%s"}}`, commit.Digest, wrapper.Digest))
	f.want(commit.Digest, notary.Trusted)
	f.run("delete", wrapper.Digest.String())
	f.want(commit.Digest, notary.Unknown)
}

func TestRequirements(t *testing.T) {
	f := newFixture(t)
	app := artifact("app", nil)
	signed, err := notary.Notarize(t.Context(), f.as("notary", "--sign"), app)
	ok(t, err)
	f.run("authenticate", "hash:"+app.Digest.String(), "--signed-by", signed.SignedBy, "--author", signed.Author)
	if f.verdict(app.Digest, notary.SignedBy("other", signed.SignedBy), notary.WrittenBy(signed.Author)) != notary.Trusted {
		t.Fatal("the requirements are met")
	}
	// A later approval does not replace it, but an untrust ends it.
	app.Signer = signed.Author
	later := f.notarize(app)
	f.run("authenticate", "hash:"+app.Digest.String(), "--signer", signed.Author, "--author", later.Author)
	if f.verdict(app.Digest, notary.SignedBy(signed.SignedBy), notary.WrittenBy(later.Author)) != notary.Trusted {
		t.Fatal("each requirement is met by one approval")
	}
	f.run("untrust", "hash:"+app.Digest.String())
	f.notarize(app, notary.Retrust())
	for i, unmet := range []notary.Requirement{notary.SignedBy(signed.SignedBy), notary.SignedBy(""), notary.WrittenBy(signed.Author), notary.WrittenBy()} {
		if verdict := f.verdict(app.Digest, unmet); verdict != notary.OtherAuthor {
			t.Errorf("requirement %d: %s", i, verdict)
		}
	}
}

func TestAnUntrustOfAnAliasEndsTheApprovals(t *testing.T) {
	f := newFixture(t)
	app := artifact("app", map[string]string{"purl": "pkg:npm/app@1"})
	author := f.notarize(app).Author
	f.run("untrust", "pkg:npm/app@1")
	f.run("notarize", "pkg:npm/app@1", "--retrust")
	f.want(app.Digest, notary.Trusted)
	if verdict := f.verdict(app.Digest, notary.WrittenBy(author)); verdict != notary.OtherAuthor {
		t.Fatal(verdict)
	}
}

func TestOnlyVerdictsHaveAnAgeLimit(t *testing.T) {
	name := newFixture(t).ledger.Name()
	t.Setenv("QUORATE_MAX_AGE", "1ms")
	strict := connect(t, name)
	time.Sleep(1500 * time.Millisecond)
	if _, err := notary.Authenticate(t.Context(), strict, notary.Digest{1}); !errors.Is(err, quorate.ErrUnverified) {
		t.Errorf("an old proof gave %v", err)
	}
	_, err := strict.Get(t.Context(), "k")
	ok(t, err)
	_, err = notary.Authenticate(t.Context(), connect(t, name, quorate.WithMaxAge(time.Minute)), notary.Digest{1})
	if _, isVerdict := errors.AsType[*notary.VerdictError](err); !isVerdict {
		t.Errorf("a recent proof gave %v", err)
	}
}
