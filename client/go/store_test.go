package quorate_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gofrs/flock"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
)

// With this variable, the test binary is a writer instead.
const writerVariable = "TEST_WRITER"

func storedSize(dir, ledger string) (size uint64) {
	paths, _ := filepath.Glob(filepath.Join(dir, "*+"+ledger+".trust"))
	file, _ := os.ReadFile(paths[0])
	fmt.Sscan(strings.Split(string(file), "\n")[3], &size)
	return size
}

func writerProcess() {
	client, err := quorate.New(quorate.FromEnvironment())
	if err != nil {
		log.Fatal(err)
	}
	for ledger, i := client.DefaultLedger(), 0; i < 40; i++ {
		committed, err := ledger.Put(context.Background(), "k", nil)
		if err != nil {
			log.Fatal(err)
		}
		if size := storedSize(os.Getenv("QUORATE_TRUST_DIR"), ledger.Name()); size < committed.Checkpoint.Size {
			log.Fatalf("the store has size %d after a call returned size %d", size, committed.Checkpoint.Size)
		}
	}
}

func TestProcessesShareTheTrustStore(t *testing.T) {
	c, ledger := newLedger(t)
	dir, self := t.TempDir(), must(os.Executable()).or(t)
	processes := []*exec.Cmd{c.Command(self), c.Command(self), c.Command(self), c.Command("sh", "-ec", "for i in $(seq 10); do quorate put k v; done")}
	outputs := make([]bytes.Buffer, len(processes))
	for i, process := range processes {
		process.Env = append(process.Env, writerVariable+"=1", "QUORATE_TRUST_DIR="+dir, "QUORATE_LEDGER="+ledger.Name())
		process.Stderr = &outputs[i]
		ok(t, process.Start())
	}
	for i, process := range processes {
		if err := process.Wait(); err != nil {
			t.Errorf("%v: %s", err, &outputs[i])
		}
	}
	last := must(ledger.Get(t.Context(), "k")).or(t)
	equal(t, []uint64{last.Revision, storedSize(dir, ledger.Name())}, []uint64{130, last.Index + 2})
}

func TestTrustStoreFailsClosed(t *testing.T) {
	c, writer := newLedger(t)
	ctx, dir := t.Context(), t.TempDir()
	open := func(opts ...quorate.Option) *quorate.Ledger {
		return connect(t, c, append(opts, quorate.WithTrustDir(dir))...).Ledger(writer.Name())
	}
	wantError(t, errorOf(open(quorate.WithKnownOnly()).Get(ctx, "k")), quorate.ErrTrustStore, "only known ledgers")
	ledger := open()
	must(ledger.Get(ctx, "k")).or(t)
	must(open(quorate.WithKnownOnly()).Get(ctx, "k")).or(t)

	path := must(filepath.Glob(filepath.Join(dir, "*+"+writer.Name()+".trust"))).or(t)[0]
	lock := flock.New(strings.TrimSuffix(path, "trust") + "lock")
	ok(t, lock.Lock())
	put(t, writer, "k", "v")
	eventually(t, "a call waits for the lock", func() bool {
		short, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_, err := ledger.Get(short, "k")
		wantError(t, err, context.DeadlineExceeded, "")
		return strings.Contains(err.Error(), lock.Path())
	})
	ok(t, lock.Unlock())

	good := must(os.ReadFile(path)).or(t)
	for _, damaged := range [][]byte{{}, good[:len(good)-1], bytes.Replace(good, []byte("\n1\n"), []byte("\n2\n"), 1)} {
		ok(t, os.WriteFile(path, damaged, 0o600))
		wantError(t, errorOf(open().Get(ctx, "k")), quorate.ErrTrustStore, path+" is damaged")
		wantError(t, errorOf(ledger.Get(ctx, "k")), quorate.ErrTrustStore, path+" is damaged")
		equal(t, must(os.ReadFile(path)).or(t), damaged)
	}
}

func TestFailingTrustStoreDoesNotHideAWrite(t *testing.T) {
	c, reader := newLedger(t)
	ctx, dir := t.Context(), t.TempDir()
	var logged bytes.Buffer
	ledger := connect(t, c, quorate.WithTrustDir(dir), quorate.WithLogger(slog.New(slog.NewTextHandler(&logged, nil)))).Ledger(reader.Name())
	put(t, ledger, "k", "1")

	// A directory has the name of the temporary file.
	obstacle := strings.TrimSuffix(must(filepath.Glob(filepath.Join(dir, "*+"+reader.Name()+".trust"))).or(t)[0], "trust") + "new"
	ok(t, os.Mkdir(obstacle, 0o700))
	put(t, ledger, "k", "2")
	equal(t, strings.Count(logged.String(), "the write is done"), 1)
	err := errorOf(ledger.Put(ctx, "k", nil))
	wantError(t, err, quorate.ErrTrustStore, obstacle)
	equal(t, errors.Is(err, quorate.ErrOutcomeUnknown), false)
	wantError(t, errorOf(ledger.Get(ctx, "k")), quorate.ErrTrustStore, obstacle)

	ok(t, os.Remove(obstacle))
	put(t, ledger, "k", "3")
	equal(t, must(ledger.Get(ctx, "k")).or(t).Revision, 3)
}

func TestFilesOfAnotherCluster(t *testing.T) {
	c, other := testcluster.Shared.With(t), testcluster.Start(t, 1)
	wrongCA := connect(t, c, quorate.WithCA(other.Read("client/authority.crt")))
	wantError(t, errorOf(wrongCA.DefaultLedger().Get(t.Context(), "k")), quorate.ErrUnavailable, "check that the CA certificate")
	wrongPolicy := connect(t, c, quorate.WithPolicy(other.Read("client/default.policy")))
	wantError(t, errorOf(wrongPolicy.DefaultLedger().Put(t.Context(), "misdirected", nil)), quorate.ErrUnverified, "the policy is for")
	equal(t, must(connect(t, c).DefaultLedger().Get(t.Context(), "misdirected")).or(t).State, quorate.NeverWritten)
}
