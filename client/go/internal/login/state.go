// Package login renews the logins that `quorate login` saves, with the same files and the same lock as the command line
// (client/context/src/login).
//
// A refresh token may be valid only once. So it is used only under the lock, and its successor is on disk before the next request.
package login

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

const keyExtension = ".api-key"

// state is the file beside a login's key. Times are in microseconds since the Unix epoch.
type state struct {
	Source    json.RawMessage `json:"source"`
	Token     string          `json:"token"`
	RenewAt   int64           `json:"renew_at"`
	ExpiresAt int64           `json:"expires_at"`
	Problem   *string         `json:"problem"`
	Cluster   *string         `json:"cluster"`
	Directory *string         `json:"directory"`

	path string
	// original has the fields of later releases too.
	original json.RawMessage
}

// statePath returns "" unless `quorate login` can have stored this key. The state can name a command, so it is read only from the
// directory of the user's own contexts.
func statePath(keyFile, contextsFile string) string {
	stem, isKept := strings.CutSuffix(keyFile, keyExtension)
	if !isKept || contextsFile == "" || filepath.Dir(keyFile) != filepath.Dir(contextsFile) {
		return ""
	}
	return stem + ".login"
}

func loadState(path string) (*state, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if !isOwn(info) {
		return nil, fmt.Errorf("%s is not used, because it belongs to another user or others can write it", path)
	}
	s := &state{path: path}
	if s.original, err = io.ReadAll(file); err != nil {
		return nil, err
	}
	// The decoder's error could quote a secret.
	if json.Unmarshal(s.original, s) != nil || s.Source == nil {
		return nil, fmt.Errorf("%s is not the record of a login", path)
	}
	return s, nil
}

// save replaces the file atomically. The caller must hold the lock.
func (s *state) save() error {
	text, err := overlay(s.original, s)
	if err != nil {
		return err
	}
	next := s.path + "-new"
	os.Remove(next)
	file, err := os.OpenFile(next, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(text)
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(next, s.path)
}

// overlay returns a JSON object with the fields of changes, and the other fields of the original.
func overlay(original json.RawMessage, changes any) (json.RawMessage, error) {
	changed, err := json.Marshal(changes)
	if err != nil {
		return nil, err
	}
	fields := map[string]json.RawMessage{}
	if err := errors.Join(json.Unmarshal(original, &fields), json.Unmarshal(changed, &fields)); err != nil {
		return nil, err
	}
	return json.Marshal(fields)
}
