package quorate_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

func TestPreconditions(t *testing.T) {
	_, ledger := newLedger(t)
	first := put(t, ledger, "k", "one")
	second := put(t, ledger, "k", "two", quorate.IfExists("k"), quorate.IfAbsent("other"), quorate.IfRevision("k", 1),
		quorate.IfUnmodifiedAfter("k", first.Index))
	for _, failing := range []quorate.WriteOption{quorate.IfAbsent("k"), quorate.IfRevision("k", 1), quorate.IfUnmodifiedAfter("k", first.Index)} {
		_, err := ledger.Put(t.Context(), "k", nil, quorate.IfExists("k"), failing)
		wantError(t, err, quorate.ErrPreconditionFailed, "")
		rejected, _ := errors.AsType[*quorate.RejectedError](err)
		equal(t, []uint64{uint64(rejected.Precondition), rejected.Revision, rejected.Index}, []uint64{1, 2, second.Index})
		equal(t, errors.Is(err, quorate.ErrOutcomeUnknown), false)
	}
	wantError(t, errorOf(ledger.Put(t.Context(), "k", nil, quorate.IfExists("other"))), quorate.ErrPreconditionFailed, "")
	equal(t, string(must(ledger.Get(t.Context(), "k")).or(t).Value), "two")
}

func TestInvalidRequestsWriteNothing(t *testing.T) {
	c, ledger := newLedger(t)
	ctx, client := t.Context(), connect(t, c)
	for words, err := range map[string]error{
		"key":             errorOf(ledger.Put(ctx, "", nil)),
		"1025":            errorOf(ledger.Put(ctx, strings.Repeat("k", 1025), nil)),
		"value":           errorOf(ledger.Put(ctx, "k", make([]byte, 4<<20+1))),
		"writes":          errorOf(ledger.Commit(ctx, nil)),
		"has a value":     errorOf(ledger.Commit(ctx, []quorate.Write{{Key: "k", Delete: true, Value: []byte("v")}})),
		"UTF-8":           errorOf(ledger.Put(ctx, "k", nil, quorate.ContentType("\xff"))),
		"idempotency_key": errorOf(ledger.Put(ctx, "k", nil, quorate.IdempotencyKey(""))),
		"stream name":     errorOf(ledger.Append(ctx, "a/b", [][]byte{nil})),
		"events":          errorOf(ledger.Append(ctx, "a", nil)),
		"ledger name":     errorOf(client.Ledger("../Other").Put(ctx, "k", nil)),
	} {
		wantError(t, err, quorate.ErrInvalidArgument, words)
		equal(t, errors.Is(err, quorate.ErrOutcomeUnknown), false)
	}
	wantError(t, errorOf(ledger.Delete(ctx, "k")), quorate.ErrNotFound, "")
	wantError(t, errorOf(client.Ledger("missing").Put(ctx, "k", nil)), quorate.ErrNotFound, "no ledger missing")
	equal(t, must(ledger.Checkpoint(ctx)).or(t).Size, 1)
	ok(t, client.Close())
	wantError(t, errorOf(client.DefaultLedger().Get(ctx, "k")), quorate.ErrClosed, "")
}

func TestLargestLegalWrites(t *testing.T) {
	_, ledger := newLedger(t)
	longest, largest := strings.Repeat("\xff", 1024), bytes.Repeat([]byte{7}, 4<<20)
	must(ledger.Put(t.Context(), longest, largest)).or(t)
	equal(t, bytes.Equal(must(collect(ledger.Scan(t.Context(), quorate.Prefix(longest)))).or(t)[0].Value, largest), true)
	appended := must(ledger.Append(t.Context(), "many", make([][]byte, 4096))).or(t)
	equal(t, len(must(ledger.Transaction(t.Context(), appended.Index)).or(t).Operations), 4096)
}

func TestIdempotencyKeys(t *testing.T) {
	c, ledger := newLedger(t)
	ctx, restarted := t.Context(), connect(t, c).Ledger(ledger.Name())
	first, again := put(t, ledger, "k", "v", quorate.IdempotencyKey("put")), put(t, restarted, "k", "v", quorate.IdempotencyKey("put"))
	equal(t, []bool{first.Repeated, again.Repeated}, []bool{false, true})
	equal(t, again.Operations, first.Operations)
	wantError(t, errorOf(restarted.Put(ctx, "k", []byte("w"), quorate.IdempotencyKey("put"))), quorate.ErrIdempotencyKeyReused, "")

	events, key := [][]byte{[]byte("a"), []byte("b")}, quorate.IdempotencyKey("append")
	appended := must(ledger.Append(ctx, "logins", events, key)).or(t)
	equal(t, must(restarted.Append(ctx, "logins", events, key)).or(t).Operations, appended.Operations)
	wantError(t, errorOf(restarted.Append(ctx, "logins", [][]byte{nil, nil}, key)), quorate.ErrIdempotencyKeyReused, "")
	wantError(t, errorOf(restarted.Append(ctx, "other", events, key)), quorate.ErrIdempotencyKeyReused, "")
	equal(t, len(must(collect(ledger.Scan(ctx, quorate.Range{}))).or(t)), 3)
	equal(t, regexp.MustCompile(`^events/logins/[0-9a-f]{26}001$`).MatchString(appended.Operations[1].Key), true)
}

func TestAmendments(t *testing.T) {
	_, ledger := newLedger(t)
	ctx, key := t.Context(), quorate.IdempotencyKey("amend")
	put(t, ledger, "k", "1")
	writes := []quorate.Write{{Key: "k", Value: []byte("2"), ContentType: "text/plain"}, {Key: "other"}}
	must(ledger.Commit(ctx, writes, quorate.Amending("k"), key)).or(t)
	equal(t, must(ledger.Commit(ctx, writes, quorate.Amending("k"), key)).or(t).Repeated, true)
	wantError(t, errorOf(ledger.Commit(ctx, writes, key)), quorate.ErrIdempotencyKeyReused, "")

	versions := must(collect(ledger.Versions(ctx, "k"))).or(t)
	other := must(collect(ledger.Versions(ctx, "other"))).or(t)
	equal(t, []bool{versions[0].IsAmendment, versions[1].IsAmendment, other[0].IsAmendment}, []bool{true, false, false})
	equal(t, versions[0].ContentType, "text/plain")
}

func TestLostResponses(t *testing.T) {
	c, direct := newLedger(t)
	var toLose atomic.Int32
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ledger := connect(t, c, intercept(func(request, _ any, invoke func() error) error {
		err := invoke()
		if commit, isCommit := request.(*pb.CommitRequest); isCommit && err == nil && toLose.Add(-1) >= 0 {
			if string(commit.IdempotencyKey) == "given up" {
				cancel()
			}
			return status.Error(codes.Unavailable, "the connection broke")
		}
		return err
	})).Ledger(direct.Name())

	toLose.Store(3)
	equal(t, put(t, ledger, "k", "once", quorate.IfAbsent("k")).Repeated, true)
	toLose.Store(1)
	_, err := ledger.Put(ctx, "k", []byte("twice"), quorate.IdempotencyKey("given up"))
	for _, target := range []error{quorate.ErrOutcomeUnknown, quorate.ErrUnavailable, context.Canceled} {
		wantError(t, err, target, "")
	}
	equal(t, put(t, ledger, "k", "twice", quorate.IdempotencyKey("given up")).Operations[0].Revision, 2)

	var closing *quorate.Client
	closing = connect(t, c, intercept(func(request, _ any, invoke func() error) error {
		err := invoke()
		if _, isCommit := request.(*pb.CommitRequest); isCommit && err == nil {
			closing.Close()
		}
		return err
	}))
	wantError(t, errorOf(closing.Ledger(direct.Name()).Put(t.Context(), "k", nil)), quorate.ErrOutcomeUnknown, "closed")
}

func newKey(t *testing.T, c *testcluster.Cluster, ledger *quorate.Ledger, name, role string, flags ...string) *quorate.Ledger {
	path := t.TempDir() + "/key"
	c.Run(append([]string{"access", "add", name, "--role", role, "--ledger", ledger.Name(), "--out", path}, flags...)...)
	return connect(t, c, quorate.WithAPIKey(string(must(os.ReadFile(path)).or(t)))).Ledger(ledger.Name())
}

func TestASignerRepeatsAWriteThatItFirstSentWithoutAKey(t *testing.T) {
	c := testcluster.Start(t, 1, "--open")
	anonymous := must(quorate.New(quorate.WithEndpoints(c.Endpoints()...), quorate.WithPolicy(c.Read("client/default.policy")),
		quorate.WithCA(c.Read("client/authority.crt")), quorate.WithTimeout(testcluster.Timeout))).or(t)
	defer anonymous.Close()
	ledger := anonymous.DefaultLedger()
	first := put(t, ledger, "k", "v", quorate.IdempotencyKey("x"))
	again := put(t, newKey(t, c, ledger, "ci", "writer", "--sign"), "k", "v", quorate.IdempotencyKey("x"))
	equal(t, []any{again.Repeated, again.Index, again.Author}, []any{true, first.Index, "anonymous"})
}

func TestAPIKeys(t *testing.T) {
	c, ledger := newLedger(t)
	ctx, name := t.Context(), "writer-"+ledger.Name()
	writer, auditor := newKey(t, c, ledger, name, "writer"), newKey(t, c, ledger, "auditor-"+ledger.Name(), "auditor")
	committed := put(t, writer, "k", "v")
	equal(t, committed.Author, name)
	wantError(t, errorOf(auditor.Put(ctx, "k", nil)), quorate.ErrDenied, "")
	wantError(t, errorOf(auditor.Transaction(ctx, committed.Index)), quorate.ErrDenied, "")
	seen := must(take(auditor.Subscribe(ctx, 0, quorate.WithoutValues()), 1)).or(t)[0]
	equal(t, seen.Operations, []quorate.Operation{{Kind: quorate.KindPut, Key: "k", Revision: 1}})
	equal(t, seen.Author, name)
}

func TestSigningKeysAndReceipts(t *testing.T) {
	c, ledger := newLedger(t)
	ctx := t.Context()
	put(t, ledger, "old", "v")
	writes := []quorate.Write{
		{Key: "a", Value: []byte("1"), ContentType: "text/plain", Attributes: []quorate.Attribute{{Name: "n", Value: "v"}}},
		{Key: "empty", ExpiresAt: time.Now().Add(time.Hour)}, {Key: "old", Delete: true},
	}
	signer := newKey(t, c, ledger, "signer-"+ledger.Name(), "notary", "--sign")
	committed := must(signer.Commit(ctx, writes, quorate.IfAbsent("a"), quorate.IfRevision("old", 1))).or(t)
	if id := committed.SignedBy; len(id) != 64 || !strings.Contains(c.Run("tx", fmt.Sprint(committed.Index), "--ledger", ledger.Name()), id) {
		t.Fatalf("the command line does not show the key ID %q", id)
	}
	policy := []byte(c.Run("policy", "export", "--ledger", ledger.Name()))
	verify := func(receipt []byte, flags ...string) {
		c.Run(append([]string{"verify", "--receipt", writeFile(t, "receipt", receipt), "--policy", writeFile(t, "policy", policy)}, flags...)...)
	}
	for _, receipt := range [][]byte{must(committed.Receipt()).or(t), must(ledger.Receipt(ctx, committed.Index)).or(t)} {
		verify(receipt, "--signed-by", committed.SignedBy)
		mailed := append([]byte("\ufeff"), bytes.ReplaceAll(receipt, []byte("\n"), []byte(" \r\n"))...)
		tx := must(quorate.VerifyReceipt(mailed, policy)).or(t)
		equal(t, tx.Operations, committed.Operations)
		equal(t, tx.SignedBy, committed.SignedBy)
		wantError(t, errorOf(quorate.VerifyReceipt(receipt, c.Read("client/default.policy"))), quorate.ErrUnverified, "belongs to")
	}
	for _, key := range []string{"a", "empty", "old", "never"} {
		receipt := must(ledger.StateReceipt(ctx, key)).or(t)
		verify(receipt, "--key", key)
		entry, _, err := quorate.VerifyStateReceipt(receipt, policy, key)
		equal(t, must(entry, err).or(t), must(ledger.Get(ctx, key)).or(t))
	}
	_, _, err := quorate.VerifyStateReceipt(must(ledger.StateReceipt(ctx, "old")).or(t), policy, "a")
	wantError(t, err, quorate.ErrUnverified, "")
}
