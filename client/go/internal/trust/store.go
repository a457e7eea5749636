// Package trust keeps what a client has accepted: the latest checkpoint of each ledger, and the changes of the replicas.
package trust

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/gofrs/flock"
)

// ErrStore is wrapped by every error of the trust store.
var ErrStore = errors.New("trust store")

// Kind is a type of file in the store. Its value is the file name extension.
type Kind string

// The kinds of file.
const (
	Checkpoint Kind = "trust"
	Epochs     Kind = "epochs"
	Conviction Kind = "conviction"
)

// Store is a directory of trusted state. Its files and locks are those of the command line and the other clients, so that all of
// them can share it. The zero value stores nothing.
type Store struct {
	Dir string
	// ReadOnly enforces what is stored, but adds nothing.
	ReadOnly bool
}

// Open creates the directory if necessary, and checks that it is writable.
func Open(dir string) (Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return Store{}, fmt.Errorf("%w: %w", ErrStore, err)
	}
	probe, err := os.CreateTemp(dir, "*.new")
	if err == nil {
		err = errors.Join(probe.Close(), os.Remove(probe.Name()))
	}
	if err != nil {
		return Store{}, fmt.Errorf("%w: %w", ErrStore, err)
	}
	return Store{Dir: dir}, nil
}

// IsUnwritable distinguishes a directory that this user cannot write from a full or failing disk.
func IsUnwritable(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EROFS) ||
		errors.Is(err, syscall.ENOTDIR)
}

// path requires a valid origin, which has only lowercase letters, digits and the characters "._-/".
func (s Store) path(origin, extension string) string {
	const maxStem = 180
	stem := strings.ReplaceAll(origin, "/", "+")
	if len(stem) > maxStem {
		stem = fmt.Sprintf("_%s+%x", stem[:maxStem], sha256.Sum256([]byte(origin)))
	}
	return filepath.Join(s.Dir, stem+"."+extension)
}

func withChecksum(kind Kind, content []byte) []byte {
	return fmt.Appendf(nil, "quorate-%s/v1\n%x\n%s", kind, sha256.Sum256(content), content)
}

// Load returns the content of a file, or nil if there is none.
func (s Store) Load(origin string, kind Kind) ([]byte, error) {
	if s.Dir == "" {
		return nil, nil
	}
	file, err := os.ReadFile(s.path(origin, string(kind)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrStore, err)
	}
	parts := bytes.SplitN(file, []byte("\n"), 3)
	if len(parts) != 3 || !bytes.Equal(file, withChecksum(kind, parts[2])) {
		return nil, s.Damaged(origin, kind, errors.New("its header or checksum is wrong"))
	}
	return parts[2], nil
}

// Damaged returns the error for a file that cannot be used. Such a file is never replaced, because that would forget the history.
func (s Store) Damaged(origin string, kind Kind, cause error) error {
	return fmt.Errorf("%w: %s is damaged: %w; restore it, or delete it to start again from the policy",
		ErrStore, s.path(origin, string(kind)), cause)
}

// Update calls change with the content of a file, and stores the result unless it is nil. No other process can write in between.
func (s Store) Update(ctx context.Context, origin string, kind Kind, change func(old []byte) ([]byte, error)) error {
	isWritable := s.Dir != "" && !s.ReadOnly
	if isWritable {
		lock := flock.New(s.path(origin, "lock"))
		if _, err := lock.TryLockContext(ctx, 2*time.Millisecond); err != nil {
			return fmt.Errorf("%w: waiting for the lock %s: %w", ErrStore, lock.Path(), err)
		}
		defer lock.Close()
	}
	old, err := s.Load(origin, kind)
	if err != nil {
		return err
	}
	content, err := change(old)
	if err != nil || content == nil || !isWritable {
		return err
	}
	// The lock protects this name, and the next writer overwrites what a crash leaves behind.
	file, err := os.OpenFile(s.path(origin, "new"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		err = replace(s.path(origin, string(kind)), file, withChecksum(kind, content))
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrStore, err)
	}
	return nil
}

// replace writes a temporary file and renames it, so that the file at path is always complete.
func replace(path string, temporary *os.File, content []byte) error {
	_, err := temporary.Write(content)
	if err = errors.Join(err, temporary.Sync(), temporary.Close()); err != nil {
		return err
	}
	// Windows cannot sync a directory.
	if err := os.Rename(temporary.Name(), path); err != nil || runtime.GOOS == "windows" {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
