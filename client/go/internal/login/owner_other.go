//go:build !unix

package login

import "io/fs"

// isOwn is false, because the command line does not run on this system.
func isOwn(fs.FileInfo) bool { return false }
