package notary_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/notary"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// intercepted returns a fixture whose client passes each successful call to observe, which can make it fail.
func (f fixture) intercepted(observe func(request, reply any) error) fixture {
	f.ledger = connect(f.T, f.ledger.Name(), quorate.WithDialOptions(grpc.WithUnaryInterceptor(
		func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			if err := invoke(ctx, method, request, reply, conn, opts...); err != nil {
				return err
			}
			return observe(request, reply)
		})))
	return f
}

// writesRead returns how many writes of a key's history are fetched to find that an artifact is trusted.
func (f fixture) writesRead(key string, digest notary.Digest) (count int) {
	f.Helper()
	counting := f.intercepted(func(request, reply any) error {
		if history, ok := request.(*pb.HistoryRequest); ok && string(history.Key) == key {
			count += len(reply.(*pb.HistoryResponse).Writes)
		}
		return nil
	})
	counting.wantOwn(digest, notary.Trusted)
	return count
}

// wantOwn is like want, without the command line.
func (f fixture) wantOwn(digest notary.Digest, verdict notary.Verdict) {
	f.Helper()
	if got := f.verdict(digest); got != verdict {
		f.Fatalf("the verdict is %s, want %s", got, verdict)
	}
}

func padding(size int) string { return fmt.Sprintf(`"padding":%q`, strings.Repeat("x", size)) }

func TestAReadWhoseAnswerIsTooLargeIsSplit(t *testing.T) {
	f := newFixture(t)
	app := artifact("app", map[string]string{"purl": "pkg:npm/app@1"})
	f.notarize(app)
	refusal, err := status.New(codes.ResourceExhausted, "too large").WithDetails(&pb.ErrorDetail{Reason: "answer_too_large"})
	ok(t, err)
	maxKeys := 1
	small := f.intercepted(func(request, _ any) error {
		if read, ok := request.(*pb.GetManyRequest); ok && read.Ledger == f.ledger.Name() && len(read.Keys) > maxKeys {
			return refusal.Err()
		}
		return nil
	})
	small.wantOwn(app.Digest, notary.Trusted)
	f.run("untrust", "pkg:npm/app@1")
	small.wantOwn(app.Digest, notary.Untrusted)
	maxKeys = 0
	if _, err := notary.Authenticate(t.Context(), small.ledger, app.Digest); err == nil || !strings.Contains(err.Error(), "answer_too_large") {
		t.Fatal(err)
	}
}

func TestOnlyTheArtifactBeyondTheMemoryLimitIsUndecided(t *testing.T) {
	notary.LimitMemory(t, 1<<20)
	f := newFixture(t)
	other := artifact("other", nil)
	f.notarize(other)
	for name, metadata := range map[string]string{"long": padding(200 << 10), "nested": `"a":[` + strings.Repeat(`{"":0},`, 1000) + "0]"} {
		app := artifact(name, nil)
		f.notarize(app)
		f.put(app.Digest.String(), record(app.Digest, notary.Trusted, metadata))
		f.wantOwn(app.Digest, notary.Trusted)
		second := f.put(app.Digest.String(), record(app.Digest, notary.Trusted, metadata))
		_, err := notary.Authenticate(t.Context(), f.ledger, app.Digest)
		wantError(t, err, notary.ErrCannotDecide, "MiB of memory")
		_, err = notary.Notarize(t.Context(), f.ledger, app)
		wantError(t, err, notary.ErrCannotDecide, "MiB of memory")
		f.wantOwn(other.Digest, notary.Trusted)
		f.retract(second.Index)
		f.want(app.Digest, notary.Trusted)
	}
}

func TestALargeRecordDoesNotFailAnotherArtifactOfALedgerThatIsNotIndexed(t *testing.T) {
	notary.LimitMemory(t, 1<<20)
	f, large := newEmptyFixture(t), artifact("large", nil).Digest
	for range 2 {
		f.put(large.String(), record(large, notary.Trusted, padding(200<<10)))
	}
	f.notarize(artifact("app", nil))
	if entry, err := f.ledger.Get(t.Context(), "notary/indexed"); err != nil || entry.Exists() {
		t.Fatalf("the ledger is marked as indexed, although a record was not read (%v)", err)
	}
}

func TestARunOfRetractedWritesIsSkipped(t *testing.T) {
	f, app := newFixture(t), artifact("app", nil)
	f.notarize(app)
	var run []uint64
	for range 6 {
		run = append(run, f.put(app.Digest.String(), strings.Repeat("x", 1<<20)).Index)
	}
	f.put(retractionsKey, fmt.Sprintf(`{"transactions":[[%d,%d]],"facts":[]}`, run[0], run[5]))
	// One page of the run, and the approval before it.
	if count := f.writesRead(app.Digest.String(), app.Digest); count > 3 {
		t.Errorf("%d writes were read", count)
	}
}

func TestARetractedWriteStillShowsWhatALaterOneCopied(t *testing.T) {
	f, app, bad := newFixture(t), artifact("app", nil), artifact("bad", nil).Digest
	f.notarize(app)
	f.put(bad.String(), record(bad, notary.Untrusted, ""))
	key, entryKey := app.Digest.String(), "notary/digest/"+app.Digest.String()
	entry, sbom := fmt.Sprintf(`{"refers_to":[],"known_as":["hash:%s"]}`, bad), fmt.Sprintf(`"sbom.sha256":"%s","sbom.size":"1"`, bad)
	f.retract(f.put(entryKey, entry).Index)
	f.put(entryKey, entry)
	f.retract(f.put(key, record(app.Digest, notary.Trusted, sbom)).Index)
	f.put(key, record(app.Digest, notary.Unsupported, sbom))
	f.want(app.Digest, notary.Unsupported)
}

func TestTheIndexMarkerIsReadOnlyUpToTheWriteThatSetsIt(t *testing.T) {
	const key = "notary/indexed"
	f, app := newFixture(t), artifact("app", nil)
	f.notarize(app)
	first, err := f.ledger.Get(t.Context(), key)
	ok(t, err)
	f.put(key, "junk")
	f.put(key, "junk")
	if count := f.writesRead(key, app.Digest); count != 1 {
		t.Errorf("%d writes were read, although the first sets it", count)
	}
	f.retract(first.Index)
	f.wantUndecided(app.Digest, "migrate")
	f.put(key, "true", quorate.Marking(quorate.Approve, key))
	if count := f.writesRead(key, app.Digest); count != 0 {
		t.Errorf("%d writes were read, although the current value sets it", count)
	}
	f.put(key, "junk")
	f.wantOwn(app.Digest, notary.Trusted)
}

func TestAListingStaysWithItsSBOM(t *testing.T) {
	f := newFixture(t)
	first, second := artifact("first", nil).Digest.String(), artifact("second", nil).Digest.String()
	stored := func(metadata map[string]string) string {
		app := artifact("app", metadata)
		f.notarize(app)
		entry, err := f.ledger.Get(t.Context(), app.Digest.String())
		ok(t, err)
		return string(entry.Value)
	}
	stored(map[string]string{"sbom.sha256": first, "sbom.size": "1", "sbom.listing": first, "sbom.2.listing": first})
	if value := stored(nil); !strings.Contains(value, `"Inherited":["sbom.2.listing","sbom.listing","sbom.sha256","sbom.size"]`) {
		t.Errorf("the listings are not inherited: %s", value)
	}
	if value := stored(map[string]string{"sbom.sha256": second, "sbom.size": "1"}); strings.Contains(value, "listing") {
		t.Errorf("another SBOM has inherited a listing: %s", value)
	}
}
