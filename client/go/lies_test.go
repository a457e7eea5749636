package quorate_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
)

// runLiar starts quorate-liar with the keys of these nodes. It remembers the key "k" of the default ledger as it is now.
func runLiar(t *testing.T, c *testcluster.Cluster, lie string, stolen ...*testcluster.Node) string {
	args := []string{"clients", "--lie", lie}
	for _, node := range stolen {
		args = append(args, "--config", node.Config)
	}
	for _, endpoint := range c.Endpoints() {
		args = append(args, "--upstream", endpoint)
	}
	liar := exec.Command(filepath.Join(filepath.Dir(testcluster.Binary()), "quorate-liar"), args...)
	liar.Stderr = os.Stderr
	output := must(liar.StdoutPipe()).or(t)
	ok(t, liar.Start())
	t.Cleanup(func() {
		liar.Process.Kill()
		liar.Wait()
	})
	return strings.Fields(must(bufio.NewReader(output).ReadString('\n')).or(t))[1]
}

// startLiar returns an option that lets a client reach only the liar, whichever address it dials.
func startLiar(t *testing.T, c *testcluster.Cluster, lie string, stolen ...*testcluster.Node) quorate.Option {
	address := runLiar(t, c, lie, stolen...)
	return quorate.WithDialOptions(grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}))
}

type lieTest struct {
	call func(context.Context, *quorate.Ledger) error
	// words are in the error, and are empty if the calls must succeed.
	words, evidence string
}

func lieTests(index *uint64) map[string][]lieTest {
	type ledger = *quorate.Ledger
	get := func(ctx context.Context, l ledger) error { return errorOf(l.Get(ctx, "k")) }
	history := func(ctx context.Context, l ledger) error { return errorOf(collect(l.History(ctx, "k"))) }
	scan := func(ctx context.Context, l ledger) error { return errorOf(collect(l.Scan(ctx, quorate.Range{}))) }
	prefix := func(ctx context.Context, l ledger) error {
		return errorOf(collect(l.Scan(ctx, quorate.Prefix("list/"))))
	}
	transaction := func(ctx context.Context, l ledger) error { return errorOf(l.Transaction(ctx, *index)) }
	receipt := func(ctx context.Context, l ledger) error { return errorOf(l.Receipt(ctx, *index)) }
	subscribe := func(ctx context.Context, l ledger) error { return errorOf(take(l.Subscribe(ctx, *index), 1)) }
	commit := func(ctx context.Context, l ledger) error { return errorOf(l.Put(ctx, "own", nil)) }
	concurrent := func(ctx context.Context, l ledger) error {
		var errs [16]error
		var all sync.WaitGroup
		for i := range errs {
			all.Go(func() { errs[i] = errorOf(l.Put(ctx, fmt.Sprint("concurrent/", i), nil)) })
		}
		all.Wait()
		return errors.Join(errs[:]...)
	}
	return map[string][]lieTest{
		// The others are refused for the lie, and not for the way through the liar.
		"none":                  {{call: get}, {call: history}, {call: scan}, {call: receipt}, {call: subscribe}, {call: commit}},
		"forged-root":           {{call: get, words: "contradict", evidence: "fork"}, {call: commit, words: "consistency proof"}},
		"rolled-back":           {{call: get, words: "contradict", evidence: "rollback"}},
		"replayed-cosignatures": {{call: get, words: "invalid signature"}},
		"withheld-cosignatures": {{call: get, words: "missing: test.example/go/"}},
		"wrong-leaf":            {{call: transaction, words: "inclusion proof"}},
		"another-key":           {{call: get, words: "state proof"}},
		"stale-value":           {{call: get, words: "state proof"}},
		"false-absence":         {{call: get, words: "state proof"}},
		"false-erased":          {{call: get, words: "nothing proves that it was erased"}},
		"withheld-values":       {{call: history, words: "nothing proves"}, {call: subscribe, words: "nothing proves"}},
		"hidden-key":            {{call: scan, words: "state proof"}, {call: prefix, words: "state proof"}},
		"omitted-revision":      {{call: history, words: "is missing"}},
		"swapped-receipt":       {{call: receipt, words: "inclusion proof"}},
		"anothers-index":        {{call: commit, words: "another request"}},
		// These two need a commit stream, which this client never opens.
		"swapped-answers": {{call: concurrent}},
		"answered-twice":  {{call: concurrent}},
		// TestClientFollowsTheMembers has this one.
		"removed-cosigner": nil,
	}
}

func TestEveryLieHasATest(t *testing.T) {
	source := string(must(os.ReadFile("../../tests/liar/src/lie.rs")).or(t))
	// These are told to other nodes, to backups, or in administrative calls, which this client does not make.
	notApplicable := []string{
		"dated-ahead", "equivocation", "another-block", "altered-snapshot", "false-success", "hidden-hardening", "feigned-revocation",
		"old-checkpoint",
	}
	tests := lieTests(nil)
	names := regexp.MustCompile(`\(Lie::\w+, "(.+)"\)`).FindAllStringSubmatch(source, -1)
	for _, name := range names {
		if _, isTested := tests[name[1]]; !isTested && !slices.Contains(notApplicable, name[1]) {
			t.Errorf("there is no test for the lie %s", name[1])
		}
	}
	equal(t, len(names), len(tests)+len(notApplicable))
}

func TestLies(t *testing.T) {
	c := testcluster.Start(t, 3, "--open")
	honest := connect(t, c).DefaultLedger()
	for _, key := range []string{"k", "k", "k", "other", "list/1", "list/2"} {
		put(t, honest, key, "value")
	}
	var index uint64
	for lie, tests := range lieTests(&index) {
		for _, test := range tests {
			t.Run(lie, func(t *testing.T) {
				liar, store := startLiar(t, c, lie, c.Nodes[2], c.Nodes[3]), quorate.WithTrustDir(t.TempDir()+"/trust")
				index = put(t, connect(t, c, store).DefaultLedger(), "k", lie).Index
				if lie == "rolled-back" {
					// Cosignatures have whole seconds, and the lie must be signed later than the truth.
					time.Sleep(1100 * time.Millisecond)
				}
				err := test.call(t.Context(), connect(t, c, store, liar).DefaultLedger())
				if t.Log(err); test.words == "" {
					ok(t, err)
					return
				}
				if wantError(t, err, quorate.ErrUnverified, test.words); test.evidence != "" {
					wantEvidence(t, c, err, test.evidence)
				}
			})
		}
	}

	t.Run("cross-check", func(t *testing.T) {
		// If the liar's upstream node were behind, it would forge a smaller size, which is not a fork.
		must(honest.Get(t.Context(), "k")).or(t)
		eventually(t, "all nodes have certified the last write", func() bool {
			replicas, err := honest.CompareReplicas(t.Context())
			return err == nil && !slices.ContainsFunc(replicas, func(r quorate.Replica) bool { return r.Standing != quorate.Agrees })
		})
		dir, log := t.TempDir(), make(lines, 100)
		endpoints := append(c.Endpoints(), runLiar(t, c, "forged-root", c.Nodes[2], c.Nodes[3]))
		ledger := connect(t, c, quorate.WithEndpoints(endpoints...), quorate.WithEvidenceDir(dir), quorate.WithCrossCheck(time.Second),
			withoutSubmissions, quorate.WithLogger(slog.New(slog.NewTextHandler(log, nil)))).DefaultLedger()
		eventually(t, "the client stops trusting the ledger", func() bool { return errorOf(ledger.Get(t.Context(), "k")) != nil })
		wantEvidence(t, c, errorOf(ledger.Get(t.Context(), "k")), "fork")
		equal(t, strings.Contains(<-log, endpoints[3]), true)
	})
}

type lines chan string

func (l lines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}
