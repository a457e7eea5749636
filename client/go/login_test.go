package quorate_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	quorate "github.com/quorate/quorate/client/go"
	"github.com/quorate/quorate/client/go/internal/testcluster"
)

// provider is stricter than a real one can be made: it needs a client secret, accepts each refresh token once, and refreshes the ID
// token only if the request names openid. Its one person is in two groups, and confirms at once.
type provider struct {
	*httptest.Server
	key ed25519.PrivateKey
	// method is the only way in which it accepts the secret.
	method string

	mu                 sync.Mutex
	refreshToken       string
	refreshes, refused int
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	encode, isRefresh := base64.RawURLEncoding.EncodeToString, r.FormValue("grant_type") == "refresh_token"
	secret := r.FormValue("client_secret")
	if p.method == "client_secret_basic" {
		_, secret, _ = r.BasicAuth()
	}
	var response map[string]any
	switch {
	case r.URL.Path == "/keys":
		response = map[string]any{"keys": []any{map[string]string{"kty": "OKP", "crv": "Ed25519", "x": encode(p.key[32:])}}}
	case r.Method == http.MethodGet:
		response = map[string]any{"issuer": p.URL, "jwks_uri": p.URL + "/keys", "token_endpoint": p.URL + "/oauth/token"}
		response["token_endpoint_auth_methods_supported"] = []string{p.method}
	case r.URL.Path == "/oauth/authorize_device":
		response = map[string]any{"device_code": "d", "user_code": "u", "verification_uri": p.URL}
	case secret != "made-up" || (isRefresh && r.FormValue("refresh_token") != p.refreshToken):
		p.refused++
		response = map[string]any{"error": "invalid_grant"}
	default:
		p.refreshToken = rand.Text()
		response = map[string]any{"access_token": "a", "refresh_token": p.refreshToken}
		if strings.Contains(r.FormValue("scope"), "openid") {
			p.refreshes++
			claims := fmt.Appendf(nil, `{"iss":%q,"aud":"go","sub":"ada","groups":["a","b"],"exp":%d}`, p.URL, time.Now().Unix()+600+int64(p.refreshes))
			signed := encode([]byte(`{"alg":"EdDSA"}`)) + "." + encode(claims)
			response["id_token"] = signed + "." + encode(ed25519.Sign(p.key, []byte(signed)))
		}
	}
	json.NewEncoder(w).Encode(response)
}

func (p *provider) counts() [2]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return [2]int{p.refreshes, p.refused}
}

// editState changes fields of the saved login, and returns all of them.
func editState(t *testing.T, home string, changes map[string]any) (state map[string]any) {
	path := must(filepath.Glob(filepath.Join(home, ".config/quorate/*.login"))).or(t)[0]
	ok(t, json.Unmarshal(must(os.ReadFile(path)).or(t), &state))
	maps.Copy(state, changes)
	overwrite(t, path, must(json.Marshal(state)).or(t))
	return state
}

func TestALoginIsRenewedOnceAndChoosesItsPrincipal(t *testing.T) {
	for _, method := range []string{"client_secret_post", "client_secret_basic"} {
		t.Run(method, func(t *testing.T) { testRenewal(t, method) })
	}
}

func testRenewal(t *testing.T, method string) {
	c, direct := newLedger(t)
	_, key, _ := ed25519.GenerateKey(nil)
	p := &provider{key: key, method: method}
	p.Server = httptest.NewServer(p)
	defer p.Close()
	name, secret := direct.Name(), writeFile(t, "secret", []byte("made-up\n"))
	for _, group := range []string{"a", "b"} {
		c.Run("access", "issuer", "add", name, "--url", p.URL, "--client-id=go", "--public-client-secret", secret,
			"--name", group+name, "--claim", "groups="+group)
		c.Run("access", "grant", group+name, "--role=writer", "--ledger", name)
	}
	defer c.Run("access", "issuer", "remove", name)
	home := savedContext(t, c)
	// The command line does not wait for a person in a CI job. Setenv restores the variable afterwards.
	t.Setenv("CI", "")
	os.Unsetenv("CI")
	run := func(args ...string) {
		command := c.Command(testcluster.Binary(), args...)
		command.Env = os.Environ()
		if output, err := command.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, output)
		}
	}
	run("login")
	equal(t, p.counts(), [2]int{1, 0})

	// Several clients and the command line find the renewal due at the same time.
	editState(t, home, map[string]any{"renew_at": 0})
	var users sync.WaitGroup
	users.Go(func() { run("put", "k", "v", "--ledger", name) })
	for range 3 {
		ledger := openFromEnvironment(t, name)
		users.Go(func() {
			if _, err := ledger.Put(t.Context(), "k", nil); err != nil {
				t.Error(err)
			}
		})
	}
	users.Wait()
	equal(t, p.counts(), [2]int{2, 0})

	// Each continues with the refresh token that the other has saved.
	editState(t, home, map[string]any{"renew_at": 0, "later_release": "kept"})
	chosen := put(t, openFromEnvironment(t, name, quorate.WithPrincipal("b"+name)), "k", "v")
	equal(t, []any{chosen.Author, chosen.SignedBy != ""}, []any{"b" + name, true})
	equal(t, editState(t, home, map[string]any{"renew_at": 0})["later_release"], "kept")
	run("put", "k", "v", "--ledger", name)
	equal(t, p.counts(), [2]int{4, 0})

	editState(t, home, map[string]any{"renew_at": 0, "cluster": "another.example/07070707"})
	var log warnings
	log.await(t, openFromEnvironment(t, name, log.option()), "not renewed through another")
	run("put", "k", "v", "--ledger", name)
	equal(t, p.counts(), [2]int{4, 0})

	t.Setenv("QUORATE_AS", "administrators")
	_, err := openFromEnvironment(t, name, log.option()).Put(t.Context(), "k", nil)
	equal(t, errors.Is(err, quorate.ErrDenied), true)
}
