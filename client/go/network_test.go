package quorate_test

import (
	"bytes"
	"context"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

// slowConn carries 10 Mbit/s in each direction. What does not fit queues in the kernel, as it would in a router.
type slowConn struct{ net.Conn }

const timePerByte = 800 * time.Nanosecond

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 16<<10)])
	time.Sleep(time.Duration(n) * timePerByte)
	return n, err
}

func (c slowConn) Write(b []byte) (int, error) {
	time.Sleep(time.Duration(len(b)) * timePerByte)
	return c.Conn.Write(b)
}

func TestLargeValuesCrossASlowLinkOnce(t *testing.T) {
	c, direct := newLedger(t)
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		return slowConn{conn}, err
	}
	var abandoned atomic.Int32
	count := intercept(func(request, _ any, invoke func() error) error {
		err := invoke()
		switch request.(type) {
		case *pb.GetRequest, *pb.CommitRequest:
			if status.Code(err) == codes.Canceled {
				abandoned.Add(1)
			}
		}
		return err
	})
	// Large windows let a whole value queue ahead of later responses.
	slow := quorate.WithDialOptions(grpc.WithContextDialer(dial), grpc.WithInitialWindowSize(8<<20), grpc.WithInitialConnWindowSize(8<<20))
	ledger, value := connect(t, c, slow, count).Ledger(direct.Name()), bytes.Repeat([]byte{1}, 4<<20)
	put(t, ledger, "k", "this finds the leader")
	abandoned.Store(0)
	must(ledger.Put(t.Context(), "k", value)).or(t)
	equal(t, bytes.Equal(must(ledger.Get(t.Context(), "k")).or(t).Value, value), true)
	equal(t, abandoned.Load(), 0)
}

func TestWhichFailuresMoveReads(t *testing.T) {
	c, direct := newLedger(t)
	var failure error
	var first, served string
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	fail := func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if _, isGet := request.(*pb.GetRequest); isGet {
			if served = conn.Target(); served == first && failure != nil {
				cancel()
				return failure
			}
		}
		return invoke(ctx, method, request, reply, conn, opts...)
	}
	// The check for a rotation would call the interceptor concurrently.
	ledger := connect(t, c, quorate.WithDialOptions(grpc.WithUnaryInterceptor(fail))).Ledger(direct.Name()).SingleLedger()
	isServedByFirst := func() bool {
		must(ledger.Get(t.Context(), "k")).or(t)
		return served == first
	}
	// A slow first connection can already have moved reads away from the first endpoint.
	isServedByFirst()
	first = served

	failure = status.FromContextError(context.Canceled).Err()
	wantError(t, errorOf(ledger.Get(ctx, "k")), context.Canceled, "")
	failure = nil
	equal(t, isServedByFirst(), true)
	failure = status.Error(codes.ResourceExhausted, "too many calls")
	equal(t, isServedByFirst(), false)
}

func TestAComparisonSaysWhyNoReplicaResponded(t *testing.T) {
	c := testcluster.Shared.With(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var isDown atomic.Bool
	client := connect(t, c, quorate.WithPolicy(c.Read("client/default.policy")), intercept(func(request, _ any, invoke func() error) error {
		if _, isCheckpoint := request.(*pb.GetCheckpointRequest); isCheckpoint && isDown.Load() {
			cancel()
			return status.Error(codes.Unavailable, "the link is down")
		}
		return invoke()
	}))
	ledger := client.DefaultLedger()
	must(ledger.Checkpoint(ctx)).or(t)
	isDown.Store(true)
	_, err := ledger.CompareReplicas(ctx)
	wantError(t, err, quorate.ErrUnavailable, "the link is down")
	wantError(t, err, context.Canceled, "")
	ok(t, client.Close())
	wantError(t, errorOf(ledger.CompareReplicas(t.Context())), quorate.ErrClosed, "")
}

func TestPlaintextMustBeAllowedAndFindsTheOtherMembers(t *testing.T) {
	c := testcluster.Start(t, 3, "--open")
	first := c.Endpoints()[0]
	c.Stop()
	for _, node := range c.Nodes {
		config := must(os.ReadFile(node.Config)).or(t)
		config = bytes.Replace(config, []byte("insecure_plaintext = false"), []byte("insecure_plaintext = true"), 1)
		ok(t, os.WriteFile(node.Config, config, 0o600))
	}
	c.Restart()
	policy := quorate.WithPolicy(c.Read("client/default.policy"), c.Read("client/_system.policy"))
	for endpoint, words := range map[string]string{"http://" + first: "WithPlaintext", first: "no CA certificate"} {
		if _, err := quorate.New(policy, quorate.WithEndpoints(endpoint)); err == nil || !strings.Contains(err.Error(), words) {
			t.Fatalf("%s: got the error %v, want one with %q", endpoint, err, words)
		}
	}
	// At least two of these are followers, whose clients have to reach the leader without TLS too.
	for _, endpoint := range c.Endpoints() {
		client := must(quorate.New(policy, quorate.WithEndpoints(endpoint), quorate.WithPlaintext(), quorate.WithTimeout(testcluster.Timeout))).or(t)
		defer client.Close()
		ledger := client.Ledger("default")
		put(t, ledger, "k", endpoint)
		equal(t, string(must(ledger.Get(t.Context(), "k")).or(t).Value), endpoint)
	}
}

func TestAWriteThatCannotReachTheLeaderNamesTheRemedy(t *testing.T) {
	c := testcluster.Shared.With(t)
	_, port, _ := net.SplitHostPort(strings.TrimPrefix(leader(t, c).Endpoint, "https://"))
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		if strings.HasSuffix(address, ":"+port) {
			return nil, os.ErrPermission
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	ledger := connect(t, c, quorate.WithDialOptions(grpc.WithContextDialer(dial))).DefaultLedger()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	wantError(t, errorOf(ledger.Put(ctx, "k", nil)), quorate.ErrUnavailable, "quorate member transfer")
}
