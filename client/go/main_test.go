package quorate_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

func TestMain(m *testing.M) {
	if os.Getenv(writerVariable) != "" {
		writerProcess()
		return
	}
	testcluster.Main(m, 3)
}

type result[T any] struct {
	value T
	err   error
}

// must(f()).or(t) returns the value of a call that has to succeed.
func must[T any](value T, err error) result[T] { return result[T]{value, err} }

func (r result[T]) or(t *testing.T) T {
	t.Helper()
	ok(t, r.err)
	return r.value
}

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func wantError(t *testing.T, err, target error, words string) {
	t.Helper()
	if !errors.Is(err, target) || !strings.Contains(err.Error(), words) {
		t.Fatalf("got the error %v, want %q with %q", err, target, words)
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got  %+v\nwant %+v", got, want)
	}
}

func collect[T any](items iter.Seq2[T, error]) (all []T, err error) {
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
	return all, nil
}

// take returns the first n items.
func take[T any](items iter.Seq2[T, error], n int) (all []T, err error) {
	for item, err := range items {
		if all = append(all, item); err != nil || len(all) == n {
			return all, err
		}
	}
	return nil, errors.New("the iterator ended early")
}

func operator(t *testing.T, c *testcluster.Cluster) tls.Certificate {
	return must(tls.X509KeyPair(c.Read("operator/operator.crt"), c.Read("operator/operator.key"))).or(t)
}

// connect returns an operator's client. The options replace the defaults.
func connect(t *testing.T, c *testcluster.Cluster, opts ...quorate.Option) *quorate.Client {
	t.Helper()
	client := must(quorate.New(append([]quorate.Option{
		quorate.WithEndpoints(c.Endpoints()...), quorate.WithPolicy(c.Read("client/default.policy"), c.Read("client/_system.policy")),
		quorate.WithCA(c.Read("client/authority.crt")), quorate.WithCertificate(operator(t, c)), quorate.WithTimeout(testcluster.Timeout),
	}, opts...)...)).or(t)
	t.Cleanup(func() { client.Close() })
	return client
}

var ledgers atomic.Int32

// newLedger creates an empty ledger in the shared cluster.
func newLedger(t *testing.T) (*testcluster.Cluster, *quorate.Ledger) {
	t.Helper()
	c, name := testcluster.Shared.With(t), fmt.Sprint("test-", ledgers.Add(1))
	c.Run("ledger", "create", name)
	return c, connect(t, c).Ledger(name)
}

func put(t *testing.T, ledger *quorate.Ledger, key, value string, opts ...quorate.WriteOption) *quorate.Committed {
	t.Helper()
	return must(ledger.Put(t.Context(), key, []byte(value), opts...)).or(t)
}

func erase(c *testcluster.Cluster, ledger *quorate.Ledger, key string, revision int) {
	c.Run("erase", key, "--ledger", ledger.Name(), "--revision", fmt.Sprint(revision), "--i-understand", key)
}

func writeFile(t *testing.T, name string, content []byte) string {
	path := filepath.Join(t.TempDir(), name)
	ok(t, os.WriteFile(path, content, 0o600))
	return path
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testcluster.Timeout); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// refusal repeats the call of a new client until it fails. On a busy machine, the client's check of the members can time out, and
// the call then rightly goes on without it.
func refusal(t *testing.T, call func() error) (err error) {
	t.Helper()
	eventually(t, "the call fails", func() bool {
		err = call()
		return err != nil
	})
	return err
}

// leader returns the running node that says that it leads.
func leader(t *testing.T, c *testcluster.Cluster) (found *testcluster.Node) {
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{operator(t, c)}}
	config.RootCAs.AppendCertsFromPEM(c.Read("client/authority.crt"))
	eventually(t, "there is a leader", func() bool {
		for _, node := range c.Nodes {
			conn := must(grpc.NewClient(node.Endpoint, grpc.WithTransportCredentials(credentials.NewTLS(config)))).or(t)
			status, _ := pb.NewLedgerClient(conn).Status(t.Context(), &pb.StatusRequest{})
			if conn.Close(); status.GetRole() == "leader" {
				found = node
			}
		}
		return found != nil
	})
	return found
}

// intercept passes every unary call of a client to a function, which sends it with invoke.
func intercept(f func(request, reply any, invoke func() error) error) quorate.Option {
	return quorate.WithDialOptions(grpc.WithChainUnaryInterceptor(
		func(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			return f(request, reply, func() error { return invoke(ctx, method, request, reply, conn, opts...) })
		}))
}

// wantEvidence has the command line verify the evidence in an error, with nothing but the policy.
func wantEvidence(t *testing.T, c *testcluster.Cluster, err error, kind string) {
	t.Helper()
	failed, _ := errors.AsType[*quorate.VerificationError](err)
	if failed == nil || failed.EvidenceFile == "" {
		t.Fatalf("got the error %v, want saved evidence of a %s", err, kind)
	}
	equal(t, must(os.ReadFile(failed.EvidenceFile)).or(t), failed.Evidence)
	var report struct{ Lie, Verdict string }
	output := c.Run("evidence", "verify", failed.EvidenceFile, "--policy", c.Path("client/default.policy"), "-o", "json")
	ok(t, json.Unmarshal([]byte(output), &report))
	equal(t, report.Lie+" "+report.Verdict, kind+" guilty")
}
