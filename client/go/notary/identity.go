package notary

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/client/go/internal/purl"
)

// Digest is the SHA-256 of an artifact.
type Digest [sha256.Size]byte

// ParseDigest reads 64 hex digits, which may follow "sha256:" or "hash:".
func ParseDigest(text string) (Digest, error) {
	digest, ok := fromHex(strings.TrimPrefix(strings.TrimPrefix(strings.TrimSpace(text), "hash:"), "sha256:"))
	if !ok {
		return Digest{}, fmt.Errorf("%q is not a SHA-256 digest: expected 64 hex digits", text)
	}
	return digest, nil
}

// String returns the lowercase hex digits, which are also the key of the artifact's record.
func (d Digest) String() string { return hex.EncodeToString(d[:]) }

func fromHex(text string) (Digest, bool) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != sha256.Size {
		return Digest{}, false
	}
	return Digest(b), true
}

// identity is one name of an artifact. Equal identities compare equal.
type identity struct {
	kind identityKind
	// key is that of the identity's record. A commit ID has none.
	key    Digest
	url    purl.URL
	commit string
}

type identityKind int

const (
	digestKind identityKind = iota
	packageKind
	commitKind
)

func digestIdentity(digest Digest) identity { return identity{kind: digestKind, key: digest} }

// The parsers return a list with one identity, or an empty one.

func parseDigestIdentity(digits string) []identity {
	if digest, ok := fromHex(digits); ok {
		return []identity{digestIdentity(digest)}
	}
	return nil
}

func parsePackage(text string) []identity {
	if url, ok := purl.Parse(text); ok {
		return []identity{{kind: packageKind, key: url.Key(), url: url}}
	}
	return nil
}

func parseCommit(id string) []identity {
	if _, err := hex.DecodeString(id); err == nil && (len(id) == 40 || len(id) == 64) {
		return []identity{{kind: commitKind, commit: strings.ToLower(id)}}
	}
	return nil
}

func (i identity) String() string {
	switch i.kind {
	case digestKind:
		return "hash:" + i.key.String()
	case packageKind:
		return i.url.String()
	}
	return "git:" + i.commit
}

func (i identity) compare(other identity) int {
	return cmp.Or(cmp.Compare(i.kind, other.kind), i.url.Compare(other.url), bytes.Compare(i.key[:], other.key[:]), cmp.Compare(i.commit, other.commit))
}

// distinct returns the first of equal identities, in their order.
func distinct(identities []identity) (kept []identity) {
	seen := map[identity]bool{}
	for _, identity := range identities {
		if !seen[identity] {
			seen[identity] = true
			kept = append(kept, identity)
		}
	}
	return kept
}

// without returns the identities that are not among the excluded ones.
func without(identities, excluded []identity) []identity {
	isExcluded := map[identity]bool{}
	for _, identity := range excluded {
		isExcluded[identity] = true
	}
	return slices.DeleteFunc(slices.Clone(identities), func(i identity) bool { return isExcluded[i] })
}

func (i identity) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

func parseIdentity(text string) (identity, error) {
	var parsed []identity
	switch scheme, rest, _ := strings.Cut(text, ":"); scheme {
	case "hash":
		parsed = parseDigestIdentity(rest)
	case "git":
		parsed = parseCommit(rest)
	default:
		parsed = parsePackage(text)
	}
	if len(parsed) == 0 {
		return identity{}, errors.New("not an identity")
	}
	return parsed[0], nil
}

// implied returns the identities within this one: the version in a package URL can be an image digest or a commit ID.
func (i identity) implied() []identity {
	return append(parseDigestIdentity(i.url.ImageDigest()), parseCommit(i.url.Revision())...)
}

// aliasKey returns the key of the entry that lists the records to which the identity refers.
func (i identity) aliasKey() string {
	name := i.String()
	switch i.kind {
	case digestKind:
		return "notary/digest/" + i.key.String()
	case packageKind:
		name = i.url.IndexName()
	}
	return fmt.Sprintf("notary/name/%x", sha256.Sum256([]byte("quorate name v1\n"+name)))
}
