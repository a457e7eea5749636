package quorate_test

import (
	"context"
	"iter"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
	pb "github.com/quorate/quorate/client/go/quoratev1"
)

func openFromEnvironment(t *testing.T, name string, opts ...quorate.Option) *quorate.Ledger {
	client := must(quorate.New(append(opts, quorate.FromEnvironment())...)).or(t)
	t.Cleanup(func() { client.Close() })
	return client.Ledger(name)
}

func overwrite(t *testing.T, path string, content []byte) {
	t.Helper()
	ok(t, os.WriteFile(path, content, 0o600))
}

// issueKey runs `quorate access` with a subcommand that creates a key, and returns that key.
func issueKey(t *testing.T, c *testcluster.Cluster, args ...string) []byte {
	path := filepath.Join(t.TempDir(), "key")
	c.Run(slices.Concat([]string{"access"}, args, []string{"--out", path})...)
	return must(os.ReadFile(path)).or(t)
}

func useKeyFile(t *testing.T, key []byte) (path string) {
	path = writeFile(t, "key", key)
	unsetenv(t, "QUORATE_CERT")
	unsetenv(t, "QUORATE_CERT_KEY")
	t.Setenv("QUORATE_API_KEY_FILE", path)
	return path
}

// dialer remembers a client's connections.
type dialer struct {
	mu    sync.Mutex
	conns []net.Conn
}

func (d *dialer) option() quorate.Option {
	return quorate.WithDialOptions(grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		d.mu.Lock()
		defer d.mu.Unlock()
		if err == nil {
			d.conns = append(d.conns, conn)
		}
		return conn, err
	}))
}

func (d *dialer) dialled() []net.Conn {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.conns)
}

func TestAClientFollowsAChangeOfTheAuthority(t *testing.T) {
	c := testcluster.Start(t, 1)
	for _, variable := range c.Environment() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	ledger := openFromEnvironment(t, "default")
	restartAndWrite := func() {
		t.Helper()
		c.Stop()
		c.Restart()
		must(ledger.Get(t.Context(), "k")).or(t)
		equal(t, put(t, ledger, "k", "v").Author, "operator")
	}
	trust := func(bundle []byte) {
		overwrite(t, c.Path("node-1/tls/authority.crt"), bundle)
		overwrite(t, c.Path("client/authority.crt"), bundle)
	}
	put(t, ledger, "k", "v")

	c.Run("init", "--name", "test.example/authority-2", "--node", "1=localhost", "--out", c.Path("new"))
	trust(append(c.Read("authority/authority.crt"), c.Read("new/authority/authority.crt")...))
	c.Run("certificates", "renew", "--authority", c.Path("new/authority"), "--within", "1000", c.Path("node-1"))
	restartAndWrite()

	c.Run("certificates", "renew", "--authority", c.Path("new/authority"), "--within", "1000", c.Path("operator"))
	c.Run("hardening", "add-key", c.Path("operator/operator.crt"),
		"--cert", c.Path("operator/previous.crt"), "--cert-key", c.Path("operator/previous.key"))
	trust(c.Read("new/authority/authority.crt"))
	restartAndWrite()

	// A CA that is no longer in the file is no longer trusted, even for an open connection.
	overwrite(t, c.Path("client/authority.crt"), c.Read("authority/authority.crt"))
	err := refusal(t, func() error { return errorOf(ledger.Get(t.Context(), "k")) })
	wantError(t, err, quorate.ErrUnavailable, "check that the CA certificate")
}

func TestAReplacedKeyFileOutlivesTheRevocationOfTheOldKey(t *testing.T) {
	c, direct := newLedger(t)
	name := "rotated-" + direct.Name()
	first := issueKey(t, c, "add", name, "--role", "notary", "--ledger", direct.Name(), "--sign")
	path := useKeyFile(t, first)
	var network dialer
	ledger := openFromEnvironment(t, direct.Name(), network.option())
	fixed := openFromEnvironment(t, direct.Name(), quorate.WithAPIKey(string(first)))
	before := put(t, ledger, "k", "before")
	next, stop := iter.Pull2(ledger.Subscribe(t.Context(), 0))
	defer stop()
	wantNext := func(want *quorate.Committed) {
		t.Helper()
		tx, err, _ := next()
		equal(t, must(tx, err).or(t).Index, want.Index)
	}
	wantNext(before)
	old := network.dialled()

	second := issueKey(t, c, "key", name)
	c.Run("access", "revoke", name, "--key", before.SignedBy)
	wantError(t, errorOf(fixed.Put(t.Context(), "k", nil)), quorate.ErrDenied, "")
	// This call has just read the old file, so the next one must not depend on the periodic reload.
	wantError(t, errorOf(ledger.Put(t.Context(), "k", nil)), quorate.ErrDenied, "")
	overwrite(t, path, second)
	after := put(t, ledger, "k", "after")
	if after.Author != name || after.SignedBy == "" || after.SignedBy == before.SignedBy {
		t.Fatalf("%s signed with the key %q, and earlier with %q", after.Author, after.SignedBy, before.SignedBy)
	}
	wantError(t, errorOf(fixed.Put(t.Context(), "k", nil)), quorate.ErrDenied, "")
	wantNext(after)

	stop()
	eventually(t, "the connections of the old key are closed", func() bool {
		return !slices.ContainsFunc(old, func(conn net.Conn) bool { return conn.(*net.TCPConn).SetNoDelay(true) == nil })
	})
}

func TestAClientFollowsANewLogin(t *testing.T) {
	c, direct := newLedger(t)
	savedContext(t, c)
	run := func(args ...string) {
		command := c.Command(testcluster.Binary(), args...)
		command.Env = os.Environ()
		testcluster.Output(t, command)
	}
	login := func(name string) {
		run("login", "--api-key-file", writeFile(t, "key", issueKey(t, c, "add", name, "--role", "writer", "--ledger", direct.Name())))
	}
	first, second := "first-"+direct.Name(), "second-"+direct.Name()
	login(first)
	var log warnings
	ledger := openFromEnvironment(t, direct.Name(), log.option())
	equal(t, put(t, ledger, "k", "v").Author, first)

	login(second)
	c.Run("access", "revoke", first, "--all")
	equal(t, put(t, ledger, "k", "v").Author, second)

	run("logout")
	log.await(t, ledger, "no longer has this setting")
	equal(t, put(t, ledger, "k", "v").Author, second)
}

func TestAWriteThatMayHaveRunKeepsItsKey(t *testing.T) {
	c, direct := newLedger(t)
	first, second := "first-"+direct.Name(), "second-"+direct.Name()
	path := useKeyFile(t, issueKey(t, c, "add", first, "--role", "writer", "--ledger", direct.Name(), "--sign"))
	replacement := issueKey(t, c, "add", second, "--role", "writer", "--ledger", direct.Name())
	var ledger *quorate.Ledger
	var isLost atomic.Bool
	ledger = openFromEnvironment(t, direct.Name(), intercept(func(request, _ any, invoke func() error) error {
		err := invoke()
		if _, isCommit := request.(*pb.CommitRequest); !isCommit || err != nil || isLost.Swap(true) {
			return err
		}
		overwrite(t, path, replacement)
		eventually(t, "other writes use the new key", func() bool { return put(t, ledger, "other", "v").Author == second })
		return status.Error(codes.Unavailable, "the response was lost")
	}))
	committed := put(t, ledger, "k", "v")
	equal(t, []any{committed.Author, committed.Repeated, committed.SignedBy != ""}, []any{first, true, true})
	equal(t, must(direct.Get(t.Context(), "k")).or(t).Revision, 1)
}

// warnings collects a client's log.
type warnings struct {
	mu   sync.Mutex
	text string
}

func (w *warnings) option() quorate.Option {
	return quorate.WithLogger(slog.New(slog.NewTextHandler(w, nil)))
}

func (w *warnings) Write(line []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text += string(line)
	return len(line), nil
}

// await reads from the ledger until the client has logged the words.
func (w *warnings) await(t *testing.T, ledger *quorate.Ledger, words string) {
	t.Helper()
	eventually(t, "the client logs "+words, func() bool {
		must(ledger.Checkpoint(t.Context())).or(t)
		w.mu.Lock()
		defer w.mu.Unlock()
		return strings.Contains(w.text, words)
	})
}

func TestDamagedFilesKeepTheLastValidCredentials(t *testing.T) {
	c, direct := newLedger(t)
	name, authority := "damaged-"+direct.Name(), c.Read("client/authority.crt")
	key := issueKey(t, c, "add", name, "--role", "writer", "--ledger", direct.Name(), "--sign")
	for _, test := range []struct {
		name, variable string
		// The file is removed if damaged is nil.
		valid, damaged []byte
		words          string
	}{
		{"half a bundle", "QUORATE_CACERT", authority, slices.Concat(c.Read("client/client.crt"), authority[:100]), "incomplete"},
		{"empty CA file", "QUORATE_CACERT", authority, []byte{}, "no PEM certificate"},
		{"another certificate", "QUORATE_CERT", c.Read("operator/operator.crt"), c.Read("client/client.crt"), "does not match"},
		{"half a key", "QUORATE_API_KEY_FILE", key, key[:len(key)-4], "checksum"},
		{"no key", "QUORATE_API_KEY_FILE", key, nil, "missing"},
	} {
		t.Run(test.name, func(t *testing.T) {
			path, author := writeFile(t, "file", test.valid), "operator"
			if t.Setenv(test.variable, path); test.variable == "QUORATE_API_KEY_FILE" {
				path, author = useKeyFile(t, test.valid), name
			}
			var log warnings
			var network dialer
			ledger := openFromEnvironment(t, direct.Name(), log.option(), network.option())
			if test.damaged == nil {
				ok(t, os.Remove(path))
			} else {
				overwrite(t, path, test.damaged)
			}
			log.await(t, ledger, test.words)
			for _, conn := range network.dialled() {
				conn.Close()
			}
			equal(t, put(t, ledger, "k", "v").Author, author)
		})
	}
}
