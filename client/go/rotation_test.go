package quorate_test

import (
	"errors"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

func TestTheNameOfARotatedTrailIsRefused(t *testing.T) {
	c, ledger := newLedger(t)
	name, ctx := ledger.Name(), t.Context()
	first := put(t, ledger, "k", "first")
	c.Run("trail", "create", name)
	c.Run("access", "grant", "anonymous", "--role", "reader", "--ledger", name)
	policy := quorate.WithPolicy([]byte(c.Run("policy", "export", "--ledger", name)))
	anonymous := must(quorate.New(
		quorate.WithEndpoints(c.Endpoints()...), policy, quorate.WithCA(c.Read("client/authority.crt")), quorate.WithTimeout(testcluster.Timeout),
	)).or(t)
	defer anonymous.Close()
	feignedDenial := intercept(func(request, _ any, invoke func() error) error {
		if get, ok := request.(*pb.GetRequest); ok && get.Options.GetProve() && string(get.Key) == "frozen/"+name {
			return status.Error(codes.PermissionDenied, "no")
		}
		return invoke()
	})
	handles := []*quorate.Ledger{ledger, connect(t, c, policy).Ledger(name), anonymous.Ledger(name), connect(t, c, feignedDenial).Ledger(name)}
	for _, handle := range handles {
		equal(t, string(must(handle.Get(ctx, "k")).or(t).Value), "first")
	}

	var delivered []string
	var end error
	for tx, err := range ledger.Subscribe(ctx, 0) {
		if end = err; err == nil {
			if delivered = append(delivered, tx.Operations[0].Key); len(delivered) == 1 {
				put(t, ledger, "last", "")
				c.Run("trail", "rotate", name)
			}
		}
	}
	equal(t, delivered, []string{"k", "last"})
	wantError(t, end, quorate.ErrRotated, "SingleLedger")

	for _, handle := range handles {
		eventually(t, "the rotation is noticed", func() bool { return errors.Is(errorOf(handle.Get(ctx, "k")), quorate.ErrRotated) })
		for _, err := range []error{
			errorOf(handle.GetMany(ctx, []string{"k"})), errorOf(collect(handle.Scan(ctx, quorate.Range{}))),
			errorOf(collect(handle.History(ctx, "k"))), errorOf(handle.Transaction(ctx, first.Index)), errorOf(handle.Transaction(ctx, 1000)),
			errorOf(handle.Checkpoint(ctx)), errorOf(collect(handle.Subscribe(ctx, 0))),
		} {
			wantError(t, err, quorate.ErrRotated, name)
		}
		equal(t, string(must(handle.SingleLedger().Get(ctx, "k")).or(t).Value), "first")
	}
	must(ledger.Client().Ledger(name+".trail.000002").Get(ctx, "k")).or(t)
}
