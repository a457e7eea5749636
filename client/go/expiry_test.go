package quorate_test

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	quorate "github.com/quorate/quorate/client/go"
)

func TestAKeyThatExpiresSoonIsLoggedOnce(t *testing.T) {
	c, direct := newLedger(t)
	announce := func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		err := invoke(ctx, method, request, reply, conn, opts...)
		for _, option := range opts {
			if headers, isHeader := option.(grpc.HeaderCallOption); isHeader {
				*headers.HeaderAddr = metadata.Pairs("quorate-key-expires-at", "1700000000000000", "quorate-authority-expires-at", "soon")
			}
		}
		return err
	}
	var log warnings
	ledger := connect(t, c, log.option(), quorate.WithDialOptions(grpc.WithChainUnaryInterceptor(announce))).Ledger(direct.Name())
	log.await(t, ledger, "2023-11-14T22:13:20")
	must(ledger.Checkpoint(t.Context())).or(t)
	log.mu.Lock()
	defer log.mu.Unlock()
	equal(t, strings.Count(log.text, "expires soon"), 1)
}
