package notary

import (
	"bytes"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"os"
	"slices"
	"strings"

	quorate "github.com/quorate/quorate/client/go"
)

// IdentifyFile hashes a file for [Notarize]. Its record then also has the SHA-1, SHA-384 and SHA-512 by which an attestation may name it.
func IdentifyFile(path string) (Artifact, error) {
	// Opening a named pipe would block.
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return Artifact{}, fmt.Errorf("%w: %s is not a regular file", quorate.ErrInvalidArgument, path)
	}
	file, err := os.Open(path)
	if err != nil {
		return Artifact{}, err
	}
	defer file.Close()
	var ends fileEnds
	own, others := sha256.New(), []hash.Hash{sha1.New(), sha512.New384(), sha512.New()}
	size, err := io.Copy(io.MultiWriter(&ends, own, others[0], others[1], others[2]), file)
	if err != nil {
		return Artifact{}, err
	}
	artifact := Artifact{Digest: Digest(own.Sum(nil)), Name: path, Size: uint64(size), mayBePackage: ends.mayBePackage()}
	for _, other := range others {
		artifact.otherDigests = append(artifact.otherDigests, hex.EncodeToString(other.Sum(nil)))
	}
	return artifact, nil
}

// fileEnds keeps the bytes from which the command line chooses a reader for a package.
type fileEnds struct{ head, tail []byte }

const headBytes, tailBytes, tarMagicOffset = 512, 1024, 257

func (e *fileEnds) Write(p []byte) (int, error) {
	e.head = append(e.head, p[:min(len(p), headBytes-len(e.head))]...)
	e.tail = append(e.tail, p[max(0, len(p)-tailBytes):]...)
	e.tail = e.tail[max(0, len(e.tail)-tailBytes):]
	return len(p), nil
}

// packageMagic has the beginnings of deb in both formats, RPM, apk, zip, gzip, zstd, xz and bzip2.
var packageMagic = []string{"!<arch>\n", "0.93", "\xed\xab\xee\xdb", "ADB", "PK\x03\x04", "\x1f\x8b", "\x28\xb5\x2f\xfd", "\xfd7zXZ", "BZh"}

// mayBePackage holds for every archive, because only its contents show whether it is a package.
func (e *fileEnds) mayBePackage() bool {
	head := string(e.head)
	isTar := strings.HasPrefix(head[min(len(head), tarMagicOffset):], "ustar")
	hasSkippableZstdFrame := len(head) >= 4 && head[0]>>4 == 5 && head[1:4] == "\x2a\x4d\x18"
	isExecutableJar := strings.HasPrefix(head, "#!") && bytes.Contains(e.tail, []byte("PK\x05\x06"))
	return isTar || hasSkippableZstdFrame || isExecutableJar ||
		slices.ContainsFunc(packageMagic, func(magic string) bool { return strings.HasPrefix(head, magic) })
}

var packageExtensions = []string{".apk", ".crate", ".ddeb", ".deb", ".ear", ".jar", ".rpm", ".tar.gz", ".tgz", ".udeb", ".war", ".whl"}

// hasPackageName is all that can be said about a file of which only the digest is given.
func hasPackageName(name string) bool {
	return slices.ContainsFunc(packageExtensions, func(extension string) bool { return strings.HasSuffix(name, extension) })
}

// mayHideAPackage reports whether the artifact may be a package file whose identity the ledger does not have. An advisory could then
// cover it unnoticed. Only approvals settle that, because any writer can store a harmless alias.
func (s *search) mayHideAPackage(artifact Artifact) bool {
	wasRead, isSuspect := artifact.otherDigests != nil, artifact.mayBePackage
	for _, record := range s.own.approvals {
		isSettled := (len(record.otherDigests) > 0 && !record.isUnreadPackage) || len(parsePackage(record.text("purl"))) > 0
		if isSettled && !s.view.retractions.dropsAliasSince(s.digest, record.Index) {
			return false
		}
		if !wasRead && (record.isUnreadPackage || (record.Kind == "file" && hasPackageName(record.Name))) {
			isSuspect = true
		}
	}
	return isSuspect
}
