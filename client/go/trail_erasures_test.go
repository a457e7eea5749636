package quorate_test

import (
	"fmt"
	"testing"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/formats"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// withholding makes every node report the values of a key as erased through the trail.
func withholding(key string) quorate.Option {
	return intercept(func(request, reply any, invoke func() error) error {
		err := invoke()
		var items []*pb.Item
		switch reply := reply.(type) {
		case *pb.GetResponse:
			items = append(items, reply.Item)
		case *pb.GetManyResponse:
			for _, answer := range reply.Answers {
				items = append(items, answer.Item)
			}
		case *pb.ScanResponse:
			items = reply.Items
		case *pb.HistoryResponse:
			for _, write := range reply.Writes {
				if string(request.(*pb.HistoryRequest).Key) == key {
					write.Operations[0].Content = nil
				}
			}
		}
		for _, item := range items {
			if string(item.GetKey()) == key {
				item.State, item.Content = pb.KeyState_KEY_STATE_ERASED, nil
			}
		}
		return err
	})
}

func wantWithheld(t *testing.T, ledger *quorate.Ledger, key string) {
	t.Helper()
	ledger, ctx := ledger.SingleLedger(), t.Context()
	for _, err := range []error{
		errorOf(ledger.Get(ctx, key)), errorOf(ledger.GetMany(ctx, []string{"erased", key})),
		errorOf(collect(ledger.Scan(ctx, quorate.Range{}))), errorOf(collect(ledger.History(ctx, key))),
	} {
		wantError(t, err, quorate.ErrUnverified, "nothing proves that it was erased")
	}
}

// writeStandIn writes the stand-in of a key's value to the control ledger, as any writer can, and returns its key.
func writeStandIn(t *testing.T, c *testcluster.Cluster, name, key string) (standIn string) {
	client := connect(t, c, intercept(func(_, reply any, invoke func() error) error {
		err := invoke()
		if got, ok := reply.(*pb.GetResponse); ok && string(got.GetItem().GetKey()) == key {
			op, _ := formats.ParseOperation(got.Item.Operation)
			standIn = fmt.Sprintf("trail/erased/%s/%s/%d/0/%x", key, name, got.Item.GetIndex(), op.ValueDigest[:])
		}
		return err
	}))
	must(client.Ledger(name).SingleLedger().Get(t.Context(), key)).or(t)
	put(t, client.Ledger(name+".trail"), standIn, "")
	return standIn
}

func withoutSystem(c *testcluster.Cluster, name string) quorate.Option {
	return quorate.WithPolicy([]byte(c.Run("policy", "export", "--ledger", name, "--single-ledger")))
}

func TestAnErasedStandInCountsOnlyForARotatedLedger(t *testing.T) {
	c, ledger := newLedger(t)
	name := ledger.Name()
	put(t, ledger, "kept", "public")
	c.Run("ledger", "create", name+".trail")
	erase(c, ledger.Client().Ledger(name+".trail"), writeStandIn(t, c, name, "kept"), 1)
	wantWithheld(t, connect(t, c, withholding("kept")).Ledger(name), "kept")
	wantWithheld(t, connect(t, c, withoutSystem(c, name), withholding("kept")).Ledger(name), "kept")
}

func TestAValueOfARotatedLedgerIsErasedOnlyWithProof(t *testing.T) {
	c, named := newLedger(t)
	name, ledger, ctx := named.Name(), named.SingleLedger(), t.Context()
	written := put(t, ledger, "erased", "secret")
	put(t, ledger, "kept", "public")
	c.Run("trail", "create", name)
	control := ledger.Client().Ledger(name + ".trail")
	c.Run("trail", "rotate", name)
	erase(c, ledger, "erased", 1)
	standIn := must(take(control.Scan(ctx, quorate.Prefix("trail/erased/erased/")), 1)).or(t)[0]
	want := quorate.Entry{Key: "erased", State: quorate.Erased, Index: written.Index, Revision: 1, ErasedBy: standIn.ErasedBy, ErasedInTrail: true}
	equal(t, must(ledger.Get(ctx, "erased")).or(t), want)
	equal(t, must(ledger.GetMany(ctx, []string{"kept", "erased"})).or(t)[1], want)
	equal(t, must(collect(ledger.Scan(ctx, quorate.Range{}))).or(t)[0], want)
	equal(t, must(ledger.Get(ctx, "erased", quorate.AsOf(written.Index))).or(t), want)
	write := must(collect(ledger.History(ctx, "erased"))).or(t)[0]
	write.Time = want.Time
	equal(t, write, want)
	op := must(ledger.Transaction(ctx, written.Index)).or(t).Operations[0]
	equal(t, []any{op.HasValue, op.ErasedBy, op.ErasedInTrail}, []any{false, want.ErasedBy, true})
	wantError(t, errorOf(ledger.StateReceipt(ctx, "erased")), quorate.ErrInvalidArgument, control.Name())

	put(t, control, standIn.Key, "")
	equal(t, must(ledger.Get(ctx, "erased")).or(t), want)
	must(control.Delete(ctx, standIn.Key)).or(t)
	equal(t, must(ledger.Get(ctx, "erased")).or(t), want)

	writeStandIn(t, c, name, "kept")
	wantWithheld(t, connect(t, c, withholding("kept")).Ledger(name), "kept")

	// A client that cannot read the proof fails without accusing the node.
	err := errorOf(connect(t, c, withoutSystem(c, name)).Ledger(name).SingleLedger().Get(ctx, "erased"))
	wantError(t, err, quorate.ErrInvalidArgument, "the proof cannot be read")
}
