package login

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestOnlyATransientFailureOfGitHubIsRetried(t *testing.T) {
	for status, isRetried := range map[int]bool{http.StatusServiceUnavailable: true, http.StatusForbidden: false} {
		var hasFailed atomic.Bool
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if !hasFailed.Swap(true) {
				w.WriteHeader(status)
			} else if _, err := w.Write([]byte(`{"value": "token"}`)); err != nil {
				t.Error(err)
			}
		}))
		t.Cleanup(server.Close)
		t.Setenv("ACTIONS_ID_TOKEN_REQUEST_URL", server.URL)
		t.Setenv("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "job")
		if token, err := askGitHub(t.Context(), "audience"); (token == "token") != isRetried {
			t.Errorf("after status %d: got %q, %v", status, token, err)
		}
	}
}
