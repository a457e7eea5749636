package quorate_test

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
)

// savedContext replaces the variables of the shared cluster with a context that the command line has saved in a new home directory.
func savedContext(t *testing.T, c *testcluster.Cluster) (home string) {
	home = t.TempDir()
	for _, variable := range append(c.Environment(), "XDG_CONFIG_HOME", "XDG_STATE_HOME") {
		name, _, _ := strings.Cut(variable, "=")
		t.Setenv(name, "")
		os.Unsetenv(name)
	}
	t.Setenv("HOME", home)
	t.Setenv("QUORATE_TIMEOUT", "1d2m")
	add := c.Command(testcluster.Binary(), "context", "add", "prod", "--endpoints", strings.Join(c.Endpoints(), ","),
		"--policy", c.Path("client/default.policy"), "--policy", c.Path("client/_system.policy"), "--cacert", c.Path("client/authority.crt"))
	add.Env = os.Environ()
	testcluster.Output(t, add)
	return home
}

// author writes with the settings of the environment.
func author(t *testing.T, opts ...quorate.Option) (string, error) {
	client, err := quorate.New(append(opts, quorate.FromEnvironment())...)
	if err != nil {
		return "", err
	}
	defer client.Close()
	committed, err := client.DefaultLedger().Put(t.Context(), "environment", nil)
	if err != nil {
		return "", err
	}
	return committed.Author, nil
}

func asUTF16(text []byte) []byte {
	file := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(strings.ReplaceAll(string(text), "\n", "\r\n"))) {
		file = append(file, byte(unit), byte(unit>>8))
	}
	return file
}

// unsetenv removes a variable until the test ends.
func unsetenv(t *testing.T, name string) {
	t.Setenv(name, "")
	ok(t, os.Unsetenv(name))
}

func TestIdentityPrecedence(t *testing.T) {
	c := testcluster.Shared.With(t)
	suffix, keys := "-"+filepath.Base(filepath.Dir(t.TempDir())), map[string][]byte{}
	for _, name := range []string{"login", "variable", "file", "option"} {
		path := filepath.Join(t.TempDir(), "key")
		c.Run("access", "add", name+suffix, "--role", "writer", "--ledger", "default", "--out", path)
		keys[name] = must(os.ReadFile(path)).or(t)
	}
	home := savedContext(t, c)
	if first := must(author(t)).or(t); first == "anonymous" {
		t.Fatal("the certificate beside the policy was not used")
	}
	equal(t, len(must(filepath.Glob(home+"/.local/state/quorate/trust/*+default.trust")).or(t)), 1)

	login := c.Command(testcluster.Binary(), "login", "--api-key-file", writeFile(t, "key", keys["login"]))
	login.Env = os.Environ()
	testcluster.Output(t, login)
	equal(t, must(author(t, quorate.WithSavedContext("prod"))).or(t), "login"+suffix)

	// The login belongs to the context's cluster, and is not presented to another one.
	t.Run("another cluster", func(t *testing.T) {
		other := testcluster.Start(t, 1)
		t.Setenv("QUORATE_ENDPOINTS", other.Endpoints()[0])
		t.Setenv("QUORATE_POLICY", other.Path("client/default.policy"))
		t.Setenv("QUORATE_CACERT", other.Path("client/authority.crt"))
		must(author(t)).or(t)
	})

	t.Setenv("QUORATE_API_KEY", " ")
	if _, err := author(t); err == nil || !strings.Contains(err.Error(), "QUORATE_API_KEY is set, but empty") {
		t.Fatalf("a blank key fell back to the saved login: %v", err)
	}
	t.Setenv("QUORATE_API_KEY", string(keys["variable"]))
	equal(t, must(author(t)).or(t), "variable"+suffix)
	unsetenv(t, "QUORATE_API_KEY")
	t.Setenv("QUORATE_API_KEY_FILE", writeFile(t, "key", asUTF16(keys["file"])))
	equal(t, must(author(t)).or(t), "file"+suffix)
	t.Setenv("QUORATE_CERT", c.Path("operator/operator.crt"))
	t.Setenv("QUORATE_CERT_KEY", c.Path("operator/operator.key"))
	if _, err := author(t); err == nil || !strings.Contains(err.Error(), "each says who is calling") {
		t.Fatalf("one of two identities was chosen: %v", err)
	}
	equal(t, must(author(t, quorate.WithAPIKey(string(keys["option"])))).or(t), "option"+suffix)
	unsetenv(t, "QUORATE_API_KEY_FILE")
	equal(t, must(author(t)).or(t), "operator")
}

func TestSettingsAsPeopleSaveThem(t *testing.T) {
	c := testcluster.Shared.With(t)
	home := savedContext(t, c)
	saved := func(path string) string { return writeFile(t, "file", asUTF16(must(os.ReadFile(path)).or(t))) }
	t.Setenv("QUORATE_CONFIG", saved(home+"/.config/quorate/contexts.toml"))
	t.Setenv("QUORATE_ENDPOINTS", `"HTTPS://`+strings.Join(c.Endpoints(), "/\",\n \"")+`"`)
	t.Setenv("QUORATE_POLICY", saved(c.Path("client/default.policy"))+", "+c.Path("client/_system.policy")+",\n")
	t.Setenv("QUORATE_CACERT", saved(c.Path("client/authority.crt")))
	t.Setenv("QUORATE_CERT", saved(c.Path("operator/operator.crt")))
	t.Setenv("QUORATE_CERT_KEY", saved(c.Path("operator/operator.key")))
	t.Setenv("QUORATE_TIMEOUT", "")
	t.Setenv("HOME", os.DevNull)
	var log bytes.Buffer
	must(author(t, quorate.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))).or(t)
	equal(t, strings.Contains(log.String(), "will not detect a rollback"), true)
}

func TestAContextRemembersItsLedger(t *testing.T) {
	c := testcluster.Shared.With(t)
	file := savedContext(t, c) + "/.config/quorate/contexts.toml"
	ledger := func() string {
		client := must(quorate.New(quorate.FromEnvironment())).or(t)
		defer client.Close()
		return client.DefaultLedger().Name()
	}
	equal(t, ledger(), "default")
	t.Setenv("QUORATE_CONFIG", writeFile(t, "contexts", append(must(os.ReadFile(file)).or(t), "ledger = \"builds\"\n"...)))
	equal(t, ledger(), "builds")
	t.Setenv("QUORATE_LEDGER", "packages")
	equal(t, ledger(), "packages")
}

func TestInvalidSettings(t *testing.T) {
	c := testcluster.Shared.With(t)
	savedContext(t, c)
	for _, test := range [][3]string{
		{"QUORATE_POLICY", "", "QUORATE_POLICY is set, but empty"},
		{"QUORATE_POLICY", ",", "reading the policy"},
		{"QUORATE_POLICY", c.Path("client/authority.crt"), "trust policy: line 1"},
		{"QUORATE_TRUST_DIR", " ", "QUORATE_TRUST_DIR is set, but empty"},
		{"QUORATE_TRUST_DIR", os.DevNull, "trust store"},
		{"QUORATE_KNOWN_ONLY", "", "QUORATE_KNOWN_ONLY is set, but empty"},
		{"QUORATE_KNOWN_ONLY", "yes", "true or false"},
		{"QUORATE_KNOWN_ONLY", "true", "only known ledgers"},
		{"QUORATE_TIMEOUT", "10", "must be a duration"},
		{"QUORATE_CONTEXT", "staging", `no context "staging"; the saved ones are ["prod"]`},
		{"QUORATE_CONFIG", writeFile(t, "contexts", []byte("[contexts.a]\npolicies = []")), "unknown key contexts.a.policies"},
		{"QUORATE_CONFIG", "missing", "no trust policy"},
		{"QUORATE_ENDPOINTS", "http://127.0.0.1:1", "not encrypted"},
		{"QUORATE_ENDPOINTS", "127.0.0.1", "HOST:PORT"},
		{"QUORATE_CACERT", c.Path("client/default.policy"), "no PEM certificate"},
		{"QUORATE_CERT", c.Path("client/client.crt"), "needs both"},
		{"QUORATE_API_KEY", "quorate_key_" + strings.Repeat("0", 72), "checksum"},
		{"QUORATE_LEDGER", "", "QUORATE_LEDGER is set, but empty"},
		{"QUORATE_LEDGER", "Builds", "not a ledger name"},
	} {
		t.Run(test[0], func(t *testing.T) {
			t.Setenv(test[0], test[1])
			if _, err := author(t); err == nil || !strings.Contains(err.Error(), test[2]) {
				t.Fatalf("got the error %v, want %q", err, test[2])
			}
		})
	}
	wantError(t, errorOf(author(t, quorate.WithTrustDir(""))), quorate.ErrInvalidArgument, "WithTrustDir")
}
