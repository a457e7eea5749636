package quorate_test

// These responses consist of valid proofs, and still must not be believed.

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	"github.com/quorate/quorate/client/go/internal/verify"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

func TestReplayedResponsesAreRefused(t *testing.T) {
	c, honest := newLedger(t)
	var old proto.Message
	replay := intercept(func(_, reply any, invoke func() error) error {
		err := invoke()
		if got, isGet := reply.(*pb.GetResponse); isGet && string(got.GetItem().GetKey()) == "k" {
			if old == nil {
				old = proto.Clone(got)
			}
			proto.Reset(got)
			proto.Merge(got, old)
		}
		return err
	})
	ledger := connect(t, c, replay, quorate.WithFreshness(time.Hour)).Ledger(honest.Name())
	put(t, ledger, "k", "old")
	must(ledger.Get(t.Context(), "k")).or(t)
	put(t, ledger, "k", "new")
	wantError(t, errorOf(ledger.Get(t.Context(), "k")), quorate.ErrUnverified, "is already certified")

	// A client without a trusted checkpoint can go only by the age of the cosignatures.
	unaware := connect(t, c, replay, quorate.WithFreshness(time.Millisecond)).Ledger(honest.Name())
	time.Sleep(1100 * time.Millisecond)
	wantError(t, errorOf(unaware.Get(t.Context(), "k")), quorate.ErrUnverified, "cosignatures are")
}

func TestAnOldTransactionDoesNotAcknowledgeANewRequest(t *testing.T) {
	c, honest := newLedger(t)
	var old proto.Message
	ledger := connect(t, c, intercept(func(request, reply any, invoke func() error) error {
		commit, isCommit := request.(*pb.CommitRequest)
		if !isCommit {
			return invoke()
		}
		if old == nil {
			if err := invoke(); err != nil {
				return err
			}
			old = proto.Clone(reply.(proto.Message))
			return nil
		}
		// The new request has a later time limit, so it is the old one only if the leader says that it was known.
		proto.Merge(reply.(proto.Message), old)
		reply.(*pb.CommitResponse).Known = string(commit.Writes[0].GetPut().Value) == "other"
		return nil
	})).Ledger(honest.Name())
	key := quorate.IdempotencyKey("x")
	first := put(t, ledger, "k", "v", key)
	wantError(t, errorOf(ledger.Put(t.Context(), "k", []byte("v"), key)), quorate.ErrUnverified, "another request")
	wantError(t, errorOf(ledger.Put(t.Context(), "k", []byte("other"), key)), quorate.ErrIdempotencyKeyReused, "other writes")

	// An hour later, the cluster no longer knows the request, whatever the leader says.
	known, later := old.(*pb.CommitResponse), uint64(time.Now().Add(time.Hour).UnixMicro())
	known.Known = true
	tree := formats.Tree{Size: first.Checkpoint.Size, Root: first.Checkpoint.Root}
	if _, err := verify.Commit(tree, &formats.Request{IdempotencyKey: []byte("x")}, later, known); !strings.Contains(fmt.Sprint(err), "another request") {
		t.Fatal(err)
	}
	// Nor does a signer accept the transaction of another principal.
	signed := &formats.Request{IdempotencyKey: []byte("x"), Author: "release"}
	if _, err := verify.Commit(tree, signed, 0, known); !strings.Contains(fmt.Sprint(err), "another request") {
		t.Fatal(err)
	}
}

func TestARefusedReadDoesNotDisownAWrite(t *testing.T) {
	c, honest := newLedger(t)
	refused := must(status.New(codes.FailedPrecondition, "false").WithDetails(&pb.ErrorDetail{Reason: "precondition_failed"})).or(t)
	var ledger *quorate.Ledger
	var isOvertaken atomic.Bool
	ledger = connect(t, c, intercept(func(request, _ any, invoke func() error) error {
		if _, isProof := request.(*pb.ConsistencyProofRequest); isProof && isOvertaken.Load() {
			return refused.Err()
		}
		err := invoke()
		// A later write returns first, so this one needs a consistency proof, which any node may be asked for.
		if commit, isCommit := request.(*pb.CommitRequest); isCommit && err == nil && len(commit.Preconditions) > 0 {
			put(t, ledger, "later", "v")
			isOvertaken.Store(true)
		}
		return err
	})).Ledger(honest.Name())
	_, err := ledger.Put(t.Context(), "k", nil, quorate.IfAbsent("k"))
	equal(t, must(honest.Get(t.Context(), "k")).or(t).Exists(), true)
	wantError(t, err, quorate.ErrOutcomeUnknown, "")
	equal(t, errors.Is(err, quorate.ErrPreconditionFailed), false)
}

func TestWithheldValuesDoNotDisownARepeatedWrite(t *testing.T) {
	c, honest := newLedger(t)
	ledger := connect(t, c, intercept(func(_, reply any, invoke func() error) error {
		err := invoke()
		if got, isTransaction := reply.(*pb.GetTransactionResponse); isTransaction && err == nil {
			got.Transaction.Operations[0].Content = nil
		}
		return err
	})).Ledger(honest.Name())
	opts := []quorate.WriteOption{quorate.IdempotencyKey("x"), quorate.ContentType("t"), quorate.ExpiresAt(time.Now().Add(time.Hour))}
	first := put(t, honest, "k", "v", opts...)
	equal(t, put(t, ledger, "k", "v", opts...).Operations, first.Operations)
	erase(c, honest, "k", 1)
	wantError(t, errorOf(ledger.Put(t.Context(), "k", []byte("v"), opts...)), quorate.ErrIdempotencyKeyReused, "erased values")
}

func TestTheErasureOfAnotherRevisionHidesNothing(t *testing.T) {
	c, honest := newLedger(t)
	first := put(t, honest, "k", "erased")
	put(t, honest, "k", "withheld")
	erase(c, honest, "k", 1)
	var erasure *pb.Transaction
	ledger := connect(t, c, intercept(func(_, reply any, invoke func() error) error {
		err := invoke()
		if got, isGet := reply.(*pb.GetResponse); isGet && string(got.GetItem().GetKey()) == "k" {
			if got.Item.ErasedBy != nil {
				erasure = got.Item.ErasedBy
			}
			got.Item.Content, got.Item.ErasedBy = nil, erasure
		}
		return err
	})).Ledger(honest.Name())
	equal(t, must(ledger.Get(t.Context(), "k", quorate.AsOf(first.Index))).or(t).State, quorate.Erased)
	wantError(t, errorOf(ledger.Get(t.Context(), "k")), quorate.ErrUnverified, "nothing proves that it was erased")
}

func TestAnOlderWriteDoesNotPassForTheOneInForce(t *testing.T) {
	c, honest := newLedger(t)
	older, inForce := put(t, honest, "k", "older"), put(t, honest, "k", "in force")
	put(t, honest, "k", "later")
	var first *pb.Item
	ledger := connect(t, c, intercept(func(_, reply any, invoke func() error) error {
		err := invoke()
		if got, isGet := reply.(*pb.GetResponse); isGet && string(got.GetItem().GetKey()) == "k" {
			first = cmp.Or(first, got.Item)
			got.Item.Written, got.Item.Content = first.Written, first.Content
		}
		return err
	})).Ledger(honest.Name())
	must(ledger.Get(t.Context(), "k", quorate.AsOf(older.Index))).or(t)
	wantError(t, errorOf(ledger.Get(t.Context(), "k", quorate.AsOf(inForce.Index))), quorate.ErrUnverified, "is missing")
}

func TestAPageMustBeginWhereTheRangeDoes(t *testing.T) {
	c, honest := newLedger(t)
	for _, key := range []string{"a", "b", "c"} {
		put(t, honest, key, "v")
	}
	ledger := connect(t, c, intercept(func(request, _ any, invoke func() error) error {
		if scan, isScan := request.(*pb.ScanRequest); isScan {
			scan.Keys = &pb.ScanRequest_Range{Range: &pb.KeyRange{First: []byte("b"), End: []byte("c")}}
		}
		return invoke()
	})).Ledger(honest.Name())
	wantError(t, errorOf(collect(ledger.Scan(t.Context(), quorate.Range{End: "c"}))), quorate.ErrUnverified, "does not cover")
	wantError(t, errorOf(collect(ledger.Scan(t.Context(), quorate.Range{First: "b"}, quorate.Reverse()))), quorate.ErrUnverified, "does not cover")
}

func TestEmptyPagesDoNotProlongAScan(t *testing.T) {
	c, honest := newLedger(t)
	put(t, honest, "k", "v")
	ledger := connect(t, c, intercept(func(_, reply any, invoke func() error) error {
		err := invoke()
		if page, isScan := reply.(*pb.ScanResponse); isScan && err == nil {
			page.Covered.End, page.NextPageToken = []byte("a"), []byte("more")
		}
		return err
	})).Ledger(honest.Name())
	wantError(t, errorOf(collect(ledger.Scan(t.Context(), quorate.Range{}))), quorate.ErrUnverified, "has no keys")
}

func TestFalseEpochNumbers(t *testing.T) {
	c, dir := testcluster.Shared.With(t), t.TempDir()
	get := func(alter func(*pb.ListEpochsRequest, *pb.ListEpochsResponse)) error {
		return errorOf(connect(t, c, quorate.WithTrustDir(dir), intercept(func(request, reply any, invoke func() error) error {
			err := invoke()
			if page, isEpochs := reply.(*pb.ListEpochsResponse); isEpochs {
				alter(request.(*pb.ListEpochsRequest), page)
			}
			return err
		})).DefaultLedger().Get(t.Context(), "k"))
	}
	// An endless list of unproven epochs only delays the call.
	ok(t, get(func(request *pb.ListEpochsRequest, page *pb.ListEpochsResponse) {
		page.Epochs = []*pb.EpochProof{{Epoch: request.FromEpoch}}
	}))
	wantError(t, refusal(t, func() error {
		return get(func(_ *pb.ListEpochsRequest, page *pb.ListEpochsResponse) { page.Epochs = []*pb.EpochProof{{}} })
	}), quorate.ErrUnverified, "ends before")
	eventually(t, "a client has stored the epochs", func() bool {
		ok(t, get(func(_ *pb.ListEpochsRequest, page *pb.ListEpochsResponse) {
			for _, proof := range page.Epochs {
				proof.Epoch = 1 << 62
			}
		}))
		return len(must(filepath.Glob(dir+"/*.epochs")).or(t)) > 0
	})
	var stored pb.ListEpochsResponse
	file := must(os.ReadFile(must(filepath.Glob(dir + "/*.epochs")).or(t)[0])).or(t)
	ok(t, proto.Unmarshal(bytes.SplitN(file, []byte("\n"), 3)[2], &stored))
	equal(t, stored.Epochs[0].Epoch, 1)
}
