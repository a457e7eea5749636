// Package purl decides whether the untrust of one package URL applies to another (docs/reference/artifacts.md).
//
// A digest can be recorded with a package URL, and then fails if any spelling of that URL is untrusted. General-purpose libraries
// normalise URLs differently, and the results here are hashed into ledger keys.
package purl

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// URL is a package URL without its qualifiers. Equal URLs compare equal.
type URL struct {
	// path has the type, the namespace and the name, with slashes between them.
	path, version, subpath string
	// epoch is the decimal value of that qualifier, or empty. It is not part of the spelling.
	epoch string
}

// Compare orders URLs by their path, version and subpath.
func (u URL) Compare(other URL) int {
	return slices.Compare([]string{u.path, u.version, u.subpath}, []string{other.path, other.version, other.subpath})
}

// Parse reports whether text is a package URL with a type and a name.
func Parse(text string) (URL, bool) {
	scheme, rest, _ := strings.Cut(strings.TrimSpace(text), ":")
	rest, subpath, _ := strings.Cut(strings.TrimLeft(rest, "/"), "#")
	path, qualifiers, _ := strings.Cut(rest, "?")
	version := ""
	// After a slash, an @ begins an npm scope.
	if at := strings.LastIndexByte(path, '@'); at >= 0 && !strings.HasSuffix(path[:at], "/") {
		path, version = path[:at], path[at+1:]
	}
	kind, name, _ := strings.Cut(path, "/")
	if lowerASCII(scheme) != "pkg" || name == "" {
		return URL{}, false
	}
	switch kind, name = lowerASCII(kind), unescape(name); kind {
	case "pypi":
		name = strings.NewReplacer("_", "-", ".", "-").Replace(lower(name))
	case "alpm", "apk", "bitbucket", "composer", "deb", "github", "golang", "hex", "nuget":
		name = lower(name)
	}
	u := URL{path: kind + "/" + name, version: unescape(version), subpath: unescape(subpath)}
	for qualifier := range strings.SplitSeq(qualifiers, "&") {
		if key, value, ok := strings.Cut(qualifier, "="); ok && hasEpochs(kind) && lowerASCII(key) == "epoch" {
			u.epoch = parseEpoch(value)
			break
		}
	}
	return u, true
}

var escaper = strings.NewReplacer("%", "%25", "?", "%3F", "#", "%23", "@", "%40")

// String returns the spelling that is hashed.
func (u URL) String() string {
	text := "pkg:" + escaper.Replace(u.path)
	if u.version != "" {
		text += "@" + escaper.Replace(u.version)
	}
	if u.subpath != "" {
		text += "#" + escaper.Replace(u.subpath)
	}
	return text
}

// Key returns the key of the package's record.
func (u URL) Key() [32]byte { return sha256.Sum256([]byte("quorate package v1\n" + u.String())) }

// IndexName returns a coarse name without the version, which is equal for any two URLs that can match.
func (u URL) IndexName() string {
	name, _ := u.normalize()
	return name.index()
}

// Matches reports whether an untrust of the other URL applies to this one.
func (u URL) Matches(untrusted URL) bool {
	name, version := u.normalize()
	otherName, otherVersion := untrusted.normalize()
	return name.isCoveredBy(otherName.asScannersWriteIt(), version.suffix, true) && version.matches(otherVersion)
}

// IsNamedBy reports whether a range of the other URL's versions is about this package. A range that hasVersions may mean the major
// version of a Go module even if it omits the suffix.
func (u URL) IsNamedBy(other URL, hasVersions bool) bool {
	name, version := u.normalize()
	otherName, _ := other.normalize()
	if strings.HasSuffix(fold(u.version), "incompatible") {
		version.suffix = ""
	}
	return name.isCoveredBy(otherName, version.suffix, hasVersions)
}

// ImageDigest returns the hex digits of a pkg:oci or pkg:docker URL whose version is a SHA-256 digest, or "".
func (u URL) ImageDigest() string {
	kind, _, _ := strings.Cut(u.path, "/")
	if digits, ok := strings.CutPrefix(fold(u.version), "sha256:"); ok && (kind == "oci" || kind == "docker") {
		return digits
	}
	return ""
}

// Revision returns the version of a URL that names a git repository, which may be a commit ID, or "".
func (u URL) Revision() string {
	if kind, _, _ := strings.Cut(u.path, "/"); isRepository(kind) || kind == "githubactions" || kind == "golang" {
		return u.version
	}
	return ""
}

func (u URL) normalize() (name, version) {
	// Records hold only the spelling. A name that ends with a slash parses differently from that, so the spelling decides.
	if strings.HasSuffix(u.path, "/") {
		if reparsed, ok := Parse(u.String()); ok {
			reparsed.epoch = u.epoch
			u = reparsed
		}
	}
	if at := strings.LastIndex(u.path, "/@"); at >= 0 && u.version == "" && !strings.Contains(u.path[at+2:], "/") {
		u.path, u.version = u.path[:at], u.path[at+2:]
	}
	n := newName(u.path, u.subpath)
	return n, newVersion(n.ecosystem, u.version, u.epoch)
}

func hasEpochs(kind string) bool { return kind == "alpm" || kind == "deb" || kind == "rpm" }

func parseEpoch(text string) string {
	number, err := strconv.ParseUint(strings.TrimPrefix(text, "+"), 10, 64)
	if err != nil {
		return ""
	}
	return strconv.FormatUint(number, 10)
}

func isRepository(ecosystem string) bool {
	return slices.Contains([]string{"git", "github", "gitlab", "bitbucket", "codeberg", "gitea", "huggingface", "swift"}, ecosystem)
}

var escapePattern = regexp.MustCompile(`%[0-9a-fA-F]{2}`)

// unescape leaves a malformed escape as it is, where net/url would fail.
func unescape(text string) string {
	text = escapePattern.ReplaceAllStringFunc(text, func(escape string) string {
		b, _ := hex.DecodeString(escape[1:])
		return string(b)
	})
	// The format replaces each maximal prefix of a UTF-8 sequence with one U+FFFD, as the Unicode standard recommends.
	var valid strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		for r == utf8.RuneError && size < len(text) && !utf8.FullRuneInString(text[:size+1]) {
			size++
		}
		valid.WriteRune(r)
		text = text[size:]
	}
	return valid.String()
}

// fold decodes once more, because some tools encode twice, and removes differences of case.
func fold(part string) string { return lower(strings.TrimSpace(unescape(part))) }

// lower applies Unicode's full case mapping, of which strings.ToLower omits the rules that depend on context.
func lower(text string) string { return cases.Lower(language.Und).String(text) }

func lowerASCII(text string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r - 'A' + 'a'
		}
		return r
	}, text)
}

func fields(text, separators string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(separators, r) })
}

// before returns the text up to the first of these characters.
func before(text, characters string) string {
	if i := strings.IndexAny(text, characters); i >= 0 {
		return text[:i]
	}
	return text
}
