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
	parts := segments(path)
	if slices.Contains([]string{"swift", "git", "github", "gitlab", "bitbucket"}, n.ecosystem) {
		for i := range parts {
			for strings.HasSuffix(parts[i], ".git") {
				parts[i] = strings.TrimSuffix(parts[i], ".git")
			}
		}
	}
	// Some tools append to the name what others write as the subpath.
	length := min(len(parts), cmp.Or(map[string]int{"cocoapods": 1, "github": 2}[n.ecosystem], len(parts)))
	if n.subpath = slices.Concat(parts[length:], segments(subpath)); length > 0 {
		n.namespace, n.name = parts[:length-1], parts[length-1]
	}
	return n
}

func segments(path string) []string {
	return slices.DeleteFunc(fields(fold(path), "/"), func(segment string) bool { return segment == "." || segment == ".." })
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

// isCoveredBy reports whether a name with the same index denotes this package, or one that contains it.
func (n name) isCoveredBy(untrusted name, major string) bool {
	if n.ecosystem != "golang" {
		separators := ignoredSeparators[n.ecosystem]
		return slices.Equal(fields(n.name, separators), fields(untrusted.name, separators)) && n.sharesNamespace(untrusted) &&
			hasPrefix(n.subpath, untrusted.subpath)
	}
	// Tools move the tail of a module's path into the subpath, or omit its major version. The index has compared the first segment.
	significant := func(path []string) []string {
		return slices.DeleteFunc(path[1:], func(segment string) bool { return segment == "v"+major })
	}
	covering := significant(append(untrusted.module(), untrusted.subpath...))
	// A module with a longer path is a separate one, with its own versions.
	return hasPrefix(significant(append(n.module(), n.subpath...)), covering) && len(significant(n.module())) <= len(covering)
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
	case "maven":
		// Syft repeats the name if a jar does not state its group.
		if slices.Equal(parts, []string{n.name}) {
			return ""
		}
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
