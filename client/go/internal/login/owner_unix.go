//go:build unix

package login

import (
	"io/fs"
	"os"
	"syscall"
)

// isOwn reports whether only this user can have written a file.
func isOwn(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid() && info.Mode()&0o022 == 0
}
