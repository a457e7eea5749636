package purl

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

var ecosystemSynonyms = map[string]string{
	"alpine": "apk", "docker": "oci", "dotnet": "nuget", "githubactions": "github", "go": "golang", "gradle": "maven", "rubygems": "gem",
}

var distributionSynonyms = map[string]string{
	"alma": "almalinux", "alpinelinux": "alpine", "amzn": "amazon", "amazonlinux": "amazon", "archlinux": "arch",
	"azure": "azurelinux", "mariner": "azurelinux", "cblmariner": "azurelinux", "centosstream": "centos",
	"ol": "oracle", "oraclelinux": "oracle", "rhel": "redhat", "rhcos": "redhat", "hummingbird": "redhat", "rockylinux": "rocky",
	"sles": "suse", "sled": "suse", "slem": "suse", "slemicro": "suse", "slmicro": "suse", "slessap": "suse", "slehpc": "suse",
	"chainguard": "wolfi",
}

// derivatives lists the distributions that install the packages of another. One tool reports the derivative, and another its base.
var derivatives = map[string][]string{
	"debian": {"raspbian", "kali", "devuan", "parrot", "linuxmint", "pop", "elementary"},
	"ubuntu": {"linuxmint", "pop", "elementary"},
}

// ignoredSeparators lists the characters that an ecosystem's registry treats as equal.
var ignoredSeparators = map[string]string{"pypi": "-_.", "cargo": "-_", "pub": "-_", "cpan": "-:"}

// name is a URL without its version, in lowercase.
type name struct {
	ecosystem string
	// isOCI distinguishes pkg:oci, which keeps the namespace in a qualifier, from pkg:docker.
	isOCI              bool
	namespace, subpath []string
	name               string
	// cased has the namespace and the name as they were written, if the registry has names that differ only in case.
	cased []string
}

func newName(path, subpath string) name {
	kind, path, _ := strings.Cut(path, "/")
	n := name{ecosystem: cmp.Or(ecosystemSynonyms[before(kind, "%@")], before(kind, "%@")), isOCI: kind == "oci"}
	switch n.ecosystem {
	case "maven":
		path = strings.ReplaceAll(path, ":", "/")
	case "golang":
		// The module proxy writes an uppercase letter as "!" and the lowercase letter.
		path = strings.ReplaceAll(path, "!", "")
	}
	if slices.Contains([]string{"gem", "maven", "npm"}, n.ecosystem) {
		n.cased = segments(strings.ReplaceAll(strings.TrimSpace(unescape(path)), "@", ""))
	}
	parts := segments(fold(path))
	if slices.Contains([]string{"swift", "git", "github", "gitlab", "bitbucket"}, n.ecosystem) {
		for i := range parts {
			for strings.HasSuffix(parts[i], ".git") {
				parts[i] = strings.TrimSuffix(parts[i], ".git")
			}
		}
	}
	// Some tools append to the name what others write as the subpath.
	length := min(len(parts), cmp.Or(map[string]int{"cocoapods": 1, "github": 2}[n.ecosystem], len(parts)))
	if n.subpath = slices.Concat(parts[length:], segments(fold(subpath))); length > 0 {
		n.namespace, n.name = parts[:length-1], parts[length-1]
	}
	return n
}

func segments(path string) []string {
	return slices.DeleteFunc(fields(path, "/"), func(segment string) bool { return segment == "." || segment == ".." })
}

var notAlphanumeric = regexp.MustCompile(`[^a-zA-Z0-9]`)

func alphanumeric(text string) string { return notAlphanumeric.ReplaceAllString(text, "") }

func (n name) module() []string { return append(slices.Clone(n.namespace), n.name) }

// index is hashed into ledger keys, so its result must never change.
func (n name) index() string {
	if n.ecosystem != "golang" {
		return n.ecosystem + "/" + alphanumeric(n.name)
	}
	// Only the host is certain to be part of a module's path, or the repository on hosts with a fixed layout.
	switch path := append(n.module(), n.subpath...); {
	case path[0] == "std":
		return "golang/stdlib"
	case len(path) >= 3 && slices.Contains([]string{"github.com", "bitbucket.org", "golang.org"}, path[0]):
		return "golang/" + strings.Join(path[:3], "/")
	default:
		return "golang/" + path[0]
	}
}

func hasPrefix(path, prefix []string) bool {
	return slices.Equal(path[:min(len(path), len(prefix))], prefix)
}

// asScannersWriteIt widens a name to every package for which a scanner could have written it. Trivy writes npm's names in lowercase,
// and Syft repeats the name of a jar that does not state its group.
func (n name) asScannersWriteIt() name {
	n.cased = nil
	if n.ecosystem == "maven" && slices.Equal(n.namespace, []string{n.name}) {
		n.namespace = nil
	}
	return n
}

// isCoveredBy reports whether a name denotes this package, or one that contains it. suffix is how the path of a Go module with this
// package's version ends, and isImplied is whether the other name means that major version even without it.
func (n name) isCoveredBy(named name, suffix string, isImplied bool) bool {
	if n.index() != named.index() {
		return false
	}
	if n.ecosystem != "golang" {
		separators, common := ignoredSeparators[n.ecosystem], min(len(n.cased), len(named.cased))
		return slices.Equal(n.cased[len(n.cased)-common:], named.cased[len(named.cased)-common:]) &&
			slices.Equal(fields(n.name, separators), fields(named.name, separators)) && n.sharesNamespace(named) &&
			hasPrefix(n.subpath, named.subpath)
	}
	// Tools move the tail of a module's path into the subpath, or omit its major version. The index has compared the first segment.
	ignoresSuffix := isImplied || !slices.Contains(append(n.module(), n.subpath...), suffix)
	significant := func(path []string) []string {
		return slices.DeleteFunc(path[1:], func(segment string) bool { return ignoresSuffix && segment == suffix })
	}
	path, covering := significant(append(n.module(), n.subpath...)), significant(append(named.module(), named.subpath...))
	// A module with a longer path is a separate one, with its own versions.
	return hasPrefix(path, covering) && len(significant(n.module())) <= len(covering) && !slices.Contains(path[len(covering):], suffix)
}

func (n name) sharesNamespace(other name) bool {
	switch ours, theirs := n.plainNamespace(), other.plainNamespace(); {
	case ours == theirs:
		return true
	case n.ecosystem == "npm" || n.ecosystem == "hex":
		// Here the empty namespace is one like any other. Elsewhere it means that the tool did not know it.
		return false
	case n.ecosystem == "oci":
		return (n.isOCI && ours == "") || (other.isOCI && theirs == "")
	case ours == "" || theirs == "":
		return true
	default:
		return n.ecosystem == "deb" && (slices.Contains(derivatives[ours], theirs) || slices.Contains(derivatives[theirs], ours))
	}
}

func (n name) plainNamespace() string {
	parts := n.namespace
	switch n.ecosystem {
	case "deb", "rpm", "apk", "alpm":
		distribution := alphanumeric(strings.Join(parts, ""))
		if strings.Contains(distribution, "suse") {
			return "suse"
		}
		return cmp.Or(distributionSynonyms[distribution], distribution)
	case "npm":
		return strings.TrimLeft(strings.Join(parts, "/"), "@")
	case "swift":
		// Syft appends the name to the repository's URL, which already ends with it.
		for len(parts) > 0 && parts[len(parts)-1] == n.name {
			parts = parts[:len(parts)-1]
		}
	case "oci":
		for len(parts) > 0 && (strings.ContainsAny(parts[0], ".:") || parts[0] == "library") {
			parts = parts[1:]
		}
	}
	return strings.Join(parts, "/")
}
