package login

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/client/go/internal/formats"
)

const (
	commandTimeout = time.Minute
	httpTimeout    = 20 * time.Second
	maxResponse    = 1 << 20
)

var errNoNewToken = errors.New("no newer token is available")

// httpClient follows no redirection, because the requests carry secrets.
var httpClient = &http.Client{
	Timeout:       httpTimeout,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// nextToken asks the login's source. The audience is requested where the source offers that choice.
func (s *state) nextToken(ctx context.Context, audience string) (string, error) {
	var name string
	var source struct {
		File, Command string
		Provider      json.RawMessage
	}
	if json.Unmarshal(s.Source, &name) != nil && json.Unmarshal(s.Source, &source) != nil {
		return "", errNoNewToken
	}
	switch fromVariable := os.Getenv("QUORATE_ID_TOKEN"); {
	case name == "variable" && strings.TrimSpace(fromVariable) != "":
		return fromVariable, nil
	case name == "git_hub":
		return askGitHub(ctx, audience)
	case source.File != "":
		file, err := os.ReadFile(source.File)
		return formats.RestoreText(file), err
	case source.Command != "" && s.Directory != nil:
		return run(ctx, source.Command, *s.Directory, audience)
	case source.Provider != nil:
		return s.refresh(ctx, source.Provider)
	}
	return "", errNoNewToken
}

// run uses the directory of the login, because the program's own may be an untrusted one.
func run(ctx context.Context, command, directory, audience string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	shell := exec.CommandContext(ctx, "sh", "-c", command)
	shell.Dir, shell.Env, shell.WaitDelay = directory, append(os.Environ(), "AUDIENCE="+audience), time.Second
	if info, err := os.Stat(directory); err != nil || !info.IsDir() {
		shell.Dir = "/"
	}
	output, err := shell.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		said := strings.TrimSpace(string(exit.Stderr))
		err = fmt.Errorf("%w: %s", err, said[strings.LastIndex(said, "\n")+1:])
	}
	if err != nil {
		return "", fmt.Errorf("the token command failed: %w", err)
	}
	return string(output), nil
}

func askGitHub(ctx context.Context, audience string) (string, error) {
	address, bearer := os.Getenv("ACTIONS_ID_TOKEN_REQUEST_URL"), os.Getenv("ACTIONS_ID_TOKEN_REQUEST_TOKEN")
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil || address == "" || bearer == "" {
		return "", errNoNewToken
	}
	query := request.URL.Query()
	query.Set("audience", audience)
	request.URL.RawQuery = query.Encode()
	request.Header.Set("Authorization", "Bearer "+bearer)
	got, err := send(request)
	// GitHub's own toolkit repeats the request too, because one failure would fail the job.
	for _, delay := range []time.Duration{200 * time.Millisecond, time.Second, 3 * time.Second} {
		if _, isTransient := errors.AsType[transientError](err); !isTransient {
			break
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(delay):
			got, err = send(request)
		}
	}
	if err != nil {
		return "", fmt.Errorf("GitHub did not issue a token for this job: %w", err)
	}
	return got.Value, nil
}

// refresh makes the requests of the command line. The package golang.org/x/oauth2 cannot name scopes in a refresh.
func (s *state) refresh(ctx context.Context, saved json.RawMessage) (string, error) {
	var provider struct {
		Endpoint     string   `json:"token_endpoint"`
		ClientID     string   `json:"client_id"`
		ClientSecret string   `json:"client_secret"`
		IsBasic      bool     `json:"client_secret_basic"`
		RefreshToken string   `json:"refresh_token"`
		Scopes       []string `json:"scopes"`
	}
	if json.Unmarshal(saved, &provider) != nil {
		return "", fmt.Errorf("%s is not the record of a login", s.path)
	}
	form := url.Values{"grant_type": {"refresh_token"}, "client_id": {provider.ClientID}}
	var basic []string
	if provider.ClientSecret != "" && provider.IsBasic {
		form.Del("client_id")
		basic = []string{url.QueryEscape(provider.ClientID), url.QueryEscape(provider.ClientSecret)}
	} else if provider.ClientSecret != "" {
		form.Set("client_secret", provider.ClientSecret)
	}
	for {
		form.Set("refresh_token", provider.RefreshToken)
		// If the request were cancelled, the provider might still replace the refresh token.
		got, err := post(context.WithoutCancel(ctx), provider.Endpoint, form, basic)
		if err != nil {
			return "", fmt.Errorf("the identity provider %s: %w", provider.Endpoint, err)
		}
		provider.RefreshToken = cmp.Or(got.RefreshToken, provider.RefreshToken)
		if err := s.saveRefreshToken(saved, provider.RefreshToken); err != nil || got.IDToken != "" {
			return got.IDToken, err
		}
		if form.Has("scope") || len(provider.Scopes) == 0 {
			return "", fmt.Errorf("the identity provider %s: it issued no ID token", provider.Endpoint)
		}
		// Okta promises an ID token only if the request names openid.
		form.Set("scope", strings.Join(provider.Scopes, " "))
	}
}

func (s *state) saveRefreshToken(provider json.RawMessage, token string) (err error) {
	if provider, err = overlay(provider, map[string]string{"refresh_token": token}); err != nil {
		return err
	}
	if s.Source, err = overlay(s.Source, map[string]json.RawMessage{"provider": provider}); err != nil {
		return err
	}
	return s.save()
}

// response has the fields of a provider's token response, of its refusal, and of GitHub's response.
type response struct {
	IDToken      string `json:"id_token"`
	RefreshToken string `json:"refresh_token"`
	Error        string `json:"error"`
	Description  string `json:"error_description"`
	Value        string `json:"value"`
}

// post sends a form. basic is nil, or has the user name and the password.
func post(ctx context.Context, endpoint string, form url.Values, basic []string) (*response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return nil, err
	}
	if request.URL.Scheme != "https" && !slices.Contains([]string{"127.0.0.1", "::1", "localhost"}, request.URL.Hostname()) {
		return nil, errors.New("expected https://, or http:// for a server on this machine")
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if basic != nil {
		request.SetBasicAuth(basic[0], basic[1])
	}
	return send(request)
}

// transientError is a failure after which the same request may succeed.
type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

// send returns errors without query strings or bodies, which can hold secrets.
func send(request *http.Request) (*response, error) {
	request.Header.Set("Accept", "application/json")
	received, err := httpClient.Do(request)
	if err != nil {
		return nil, transientError{cmp.Or(errors.Unwrap(err), err)}
	}
	defer received.Body.Close()
	got := new(response)
	switch err := json.NewDecoder(io.LimitReader(received.Body, maxResponse)).Decode(got); {
	case got.Error != "":
		return nil, fmt.Errorf("it refused with %s %q", got.Error, got.Description)
	case received.StatusCode >= 500 || received.StatusCode == http.StatusTooManyRequests:
		return nil, transientError{fmt.Errorf("the server responded with %s", received.Status)}
	case received.StatusCode/100 != 2:
		return nil, fmt.Errorf("the server responded with %s", received.Status)
	case err != nil:
		return nil, errors.New("the response is not the expected JSON document")
	}
	return got, nil
}
