//go:build unix

package quorate_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
)

// underLoad runs writers and a subscriber during the disturbances, and then checks that no call failed, and that no write was lost or
// repeated. Each writer stores 1, 2, 3 and so on under its own key.
func underLoad(t *testing.T, ledger *quorate.Ledger, disturbances ...func()) {
	var counts [8]atomic.Uint64
	var all sync.WaitGroup
	running, stop := context.WithCancel(t.Context())
	defer all.Wait()
	defer stop()
	for writer := range counts {
		all.Go(func() {
			for key := fmt.Sprint("writer/", writer); running.Err() == nil; time.Sleep(50 * time.Millisecond) {
				value := fmt.Append(nil, counts[writer].Load()+1)
				_, err := ledger.Put(t.Context(), key, value)
				entry, readErr := ledger.Get(t.Context(), key)
				if err != nil || readErr != nil || !bytes.Equal(entry.Value, value) || entry.Revision != counts[writer].Add(1) {
					t.Errorf("%s: wrote %s (%v), and read %+v (%v)", key, value, err, entry, readErr)
					return
				}
			}
		})
	}
	var delivered atomic.Uint64
	subscribed, unsubscribe := context.WithCancel(t.Context())
	defer unsubscribe()
	go func() {
		last := map[string]int{}
		for tx, err := range ledger.Subscribe(subscribed, 0, quorate.Touching("writer/")) {
			if subscribed.Err() != nil {
				return
			}
			if err != nil {
				t.Errorf("subscription: %v", err)
				return
			}
			op := tx.Operations[0]
			if last[op.Key]++; string(op.Value) != strconv.Itoa(last[op.Key]) {
				t.Errorf("subscription: %s is %s, want %d", op.Key, op.Value, last[op.Key])
			}
			delivered.Add(1)
		}
	}()
	total := func() (sum uint64) {
		for i := range counts {
			sum += counts[i].Load()
		}
		return sum
	}
	for _, disturb := range append([]func(){func() {}}, disturbances...) {
		disturb()
		var goals [len(counts)]uint64
		for i := range counts {
			goals[i] = counts[i].Load() + 3
		}
		for i, goal := range goals {
			eventually(t, "each writer continues", func() bool { return t.Failed() || counts[i].Load() >= goal })
		}
		goal := total()
		eventually(t, "the subscriber continues", func() bool { return t.Failed() || delivered.Load() >= goal })
	}
	stop()
	all.Wait()
	eventually(t, "the subscriber has all writes", func() bool { return t.Failed() || delivered.Load() == total() })
	t.Logf("%d writes", total())
}

func TestWritersContinueWhenTheLeaderFails(t *testing.T) {
	c := testcluster.Start(t, 3)
	// The only endpoint is the node that fails first.
	first := leader(t, c)
	ledger := connect(t, c, quorate.WithEndpoints(first.Endpoint), quorate.WithTrustDir(t.TempDir())).DefaultLedger()
	var silent *testcluster.Node
	underLoad(t, ledger,
		first.Kill, c.Restart,
		func() { leader(t, c).Kill() }, c.Restart,
		func() { silent = leader(t, c); ok(t, silent.Process.Signal(syscall.SIGSTOP)) },
		func() { ok(t, silent.Process.Signal(syscall.SIGCONT)) })

	c.Nodes[1].Kill()
	standings := map[quorate.Standing]int{}
	eventually(t, "the running nodes agree", func() bool {
		clear(standings)
		for _, replica := range must(ledger.CompareReplicas(t.Context())).or(t) {
			standings[replica.Standing]++
		}
		return standings[quorate.Agrees] == 2
	})
	equal(t, standings[quorate.Silent], 1)

	c.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	_, err := connect(t, c).DefaultLedger().Put(ctx, "k", nil)
	wantError(t, err, quorate.ErrUnavailable, "connection refused")
	wantError(t, err, context.DeadlineExceeded, "")
	equal(t, errors.Is(err, quorate.ErrOutcomeUnknown), false)
}

func TestClientFollowsTheMembers(t *testing.T) {
	c := testcluster.Start(t, 3, "--open")
	dir, founders := filepath.Join(t.TempDir(), "trust"), c.Endpoints()
	ledger := connect(t, c, quorate.WithTrustDir(dir)).DefaultLedger()
	put(t, ledger, "k", "v")
	var streams []context.Context
	record := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		streams = append(streams, ctx)
		return open(ctx, desc, conn, method, opts...)
	}
	idle := connect(t, c, quorate.WithDialOptions(grpc.WithStreamInterceptor(record))).DefaultLedger()
	must(idle.Checkpoint(t.Context())).or(t)
	removed := c.Nodes[3]
	replace := func(old, joined int) func() {
		return func() {
			c.Join(joined)
			c.Run("member", "replace", fmt.Sprint(old), "--by", fmt.Sprint(joined))
			c.Nodes[old].Kill()
			delete(c.Nodes, old)
		}
	}
	underLoad(t, ledger, replace(3, 4))

	t.Run("removed-cosigner", func(t *testing.T) {
		// Nodes 2 and 3 would satisfy the original policy.
		liar := startLiar(t, c, "removed-cosigner", c.Nodes[2], removed)
		get := func() error { return errorOf(connect(t, c, liar).DefaultLedger().Get(t.Context(), "k")) }
		wantError(t, refusal(t, get), quorate.ErrUnverified, "missing")
	})

	replace(2, 5)()
	put(t, ledger, "k", "after the second change")
	equal(t, len(must(ledger.CompareReplicas(t.Context())).or(t)), 3)

	// The idle client learns of the changes from its first stream, which it must close when it opens another.
	for _, err := range idle.Subscribe(t.Context(), 0) {
		ok(t, err)
		equal(t, len(slices.DeleteFunc(streams, func(ctx context.Context) bool { return ctx.Err() != nil })), 1)
		break
	}

	// No configured endpoint is left. The trust store has the members, and the command line reads the same files.
	c.Nodes[1].Kill()
	put(t, connect(t, c, quorate.WithEndpoints(founders...), quorate.WithTrustDir(dir), quorate.WithKnownOnly()).DefaultLedger(), "k", "last")
	equal(t, c.Run("get", "k", "--raw", "--trust-dir", dir, "--known-only", "--policy", c.Path("client/default.policy"),
		"--policy", c.Path("client/_system.policy")), "last")
	equal(t, len(must(filepath.Glob(dir+"/*.epochs")).or(t)), 1)
	put(t, connect(t, c, quorate.WithTrustDir(c.Path("trust"))).DefaultLedger(), "k", "with the proofs that the command line stored")

	// A policy that requires every replica cannot be met while one is down.
	c.Restart()
	policy := regexp.MustCompile(`(?m)^(group \S+) 2 `).ReplaceAllString(c.Run("policy", "export", "--follow"), "$1 all ")
	strict := connect(t, c, quorate.WithPolicy([]byte(policy))).DefaultLedger()
	put(t, strict, "k", "signed by all")
	follower := map[bool]int{true: 4, false: 5}[leader(t, c) != c.Nodes[4]]
	c.Nodes[follower].Kill()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	_, err := strict.Put(ctx, "k", nil)
	wantError(t, err, quorate.ErrUnavailable, "")
	wantError(t, err, quorate.ErrOutcomeUnknown, "")
}

func TestCopiesOfTheClusterAreCaught(t *testing.T) {
	c := testcluster.Start(t, 1)
	ctx, dir, backup := t.Context(), filepath.Join(t.TempDir(), "trust"), filepath.Join(t.TempDir(), "copy")
	// The node would stop at the first evidence.
	left := func() *quorate.Ledger {
		return connect(t, c, quorate.WithTrustDir(dir), withoutSubmissions).DefaultLedger()
	}
	put(t, left(), "k", "common")
	c.Stop()
	testcluster.Output(t, c.Command("cp", "-a", c.Path("node-1"), backup))
	c.Restart()
	// This client has loaded the store before the histories diverge.
	early, running := left(), left()
	must(early.Get(ctx, "k")).or(t)
	put(t, running, "balance", "1")
	c.Stop()
	ok(t, errors.Join(os.RemoveAll(c.Path("node-1")), os.Rename(backup, c.Path("node-1"))))
	c.Restart()

	wantError(t, errorOf(left().Get(ctx, "balance")), quorate.ErrUnverified, "")
	right := connect(t, c).DefaultLedger()
	put(t, right, "balance", "2")
	wantEvidence(t, c, errorOf(left().Get(ctx, "balance")), "fork")
	wantEvidence(t, c, errorOf(early.Get(ctx, "balance")), "fork")
	put(t, right, "balance", "3")
	wantEvidence(t, c, errorOf(running.CompareReplicas(ctx)), "rewrite")
	c.Stop()
	wantEvidence(t, c, errorOf(running.Get(ctx, "balance")), "rewrite")
}
