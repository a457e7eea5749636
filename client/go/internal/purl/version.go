package purl

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

var (
	releasePattern = regexp.MustCompile(`^[0-9.]*`)
	// Bundler appends a platform to the version of a gem.
	gemPlatformPattern = regexp.MustCompile(
		`(?s)^([^-]*)-(aarch64|arm|i386|i686|java|jruby|mingw|mswin|powerpc|ppc|riscv|s390|universal|x64|x86).*`)
	goCommitPattern     = regexp.MustCompile(`^[0-9a-f]{12,}$`)
	shortCommitPattern  = regexp.MustCompile(`^[0-9a-f]{7,}$`)
	goPreviewPattern    = regexp.MustCompile(`^([0-9.]*)(rc|beta)`)
	pep440PartPattern   = regexp.MustCompile(`([^0-9]+)([0-9]*)`)
	revisionPattern     = regexp.MustCompile(`^(.*)-([0-9]+)$`)
	leadingZerosPattern = regexp.MustCompile(`(^|[^0-9])0+([0-9]+)`)
	mavenWordPattern    = regexp.MustCompile(`[0-9]+|[^0-9.-]+`)
)

var mavenWords = map[string]string{"a": "alpha", "b": "beta", "m": "milestone", "cr": "rc", "ga": "0", "final": "0", "release": "0"}

var pep440Labels = map[string]string{"alpha": "a", "beta": "b", "c": "rc", "pre": "rc", "preview": "rc", "r": "post", "rev": "post"}

// version is a version without the differences that its ecosystem ignores. Each field is empty if it is unknown.
type version struct {
	// Tools omit the epoch of an operating system package, so an unknown one does not mean 0.
	epoch, text string
	// commit is the commit ID, possibly abbreviated, for which the version stands.
	commit string
	// build is PyPI's local label or Bitnami's revision. A version without one stands for all of them.
	build string
	// suffix is how the path of a Go module with this version ends, such as v5.
	suffix string
}

func newVersion(ecosystem, text, epoch string) version {
	if text = fold(text); slices.Contains([]string{"unknown", "noassertion", "(devel)", "devel"}, text) {
		text = ""
	}
	if number, rest, ok := strings.Cut(text, ":"); ok && hasEpochs(ecosystem) && parseEpoch(number) != "" {
		epoch, text = parseEpoch(number), rest
	}
	text = withoutPrefix(text, "v")
	v := version{epoch: epoch}
	if major, _, ok := strings.Cut(text, "."); ok && !slices.Contains([]string{"", "0", "1"}, parseEpoch(major)) {
		v.suffix = "v" + parseEpoch(major)
	}
	// A plus sign becomes a space when a URL is decoded as a form.
	switch withoutBuild := before(text, "+ "); ecosystem {
	case "golang":
		v.text = goVersion(withoutBuild)
		v.commit = goCommitPattern.FindString(v.text[strings.LastIndexByte(v.text, '-')+1:])
	case "pypi":
		v.text, v.build, _ = strings.Cut(pep440(text), "+")
	case "bitnami":
		if v.text = withoutBuild; revisionPattern.MatchString(v.text) {
			parts := revisionPattern.FindStringSubmatch(v.text)
			v.text, v.build = parts[1], withoutLeadingZeros(parts[2])
		}
		v.text = withShortRelease(v.text)
	case "maven":
		v.text = mavenVersion(text)
	case "deb", "rpm", "apk":
		v.text = leadingZerosPattern.ReplaceAllString(strings.ReplaceAll(text, " ", "+"), "$1$2")
		v.text = strings.TrimSuffix(v.text, map[string]string{"deb": "-0", "apk": "-r0"}[ecosystem])
	case "nuget", "composer":
		v.text = withShortRelease(withoutBuild)
	case "gem":
		v.text = withShortRelease(gemPlatformPattern.ReplaceAllString(text, "$1"))
	case "cargo", "npm", "hex", "julia", "vscode-extension":
		v.text = withShortRelease(withoutBuild)
	default:
		if v.text = strings.ReplaceAll(text, " ", "+"); isRepository(ecosystem) {
			v.commit = shortCommitPattern.FindString(v.text)
		}
		if v.commit == "" && (ecosystem == "github" || ecosystem == "swift") {
			v.text = withShortRelease(withoutBuild)
		}
	}
	return v
}

func (v version) matches(other version) bool {
	isSameCommit := v.commit != "" && other.commit != "" &&
		(strings.HasPrefix(v.commit, other.commit) || strings.HasPrefix(other.commit, v.commit))
	isSameRelease := v.text == other.text && (other.build == "" || v.build == other.build)
	return (v.epoch == "" || other.epoch == "" || v.epoch == other.epoch) && (isSameRelease || isSameCommit)
}

// mavenVersion gives the same text to versions that differ in trailing zeros, or in the spelling of their qualifier.
func mavenVersion(text string) string {
	release := strings.TrimSuffix(releasePattern.FindString(text), ".")
	words := mavenWordPattern.FindAllString(text[len(release):], -1)
	for i, word := range words {
		words[i] = cmp.Or(mavenWords[word], withoutLeadingZeros(word))
	}
	for len(words) > 0 && words[len(words)-1] == "0" {
		words = words[:len(words)-1]
	}
	return strings.Join(append([]string{withShortRelease(release)}, words...), "-")
}

func withoutPrefix(text, prefix string) string {
	if rest, ok := strings.CutPrefix(text, prefix); ok && rest != "" && '0' <= rest[0] && rest[0] <= '9' {
		return rest
	}
	return text
}

func withoutLeadingZeros(number string) string { return cmp.Or(strings.TrimLeft(number, "0"), "0") }

// withShortRelease removes leading zeros and trailing zero components: 1.02.0-rc1 becomes 1.2-rc1.
func withShortRelease(text string) string {
	release := releasePattern.FindString(text)
	if release == "" {
		return text
	}
	numbers := strings.Split(release, ".")
	for i := range numbers {
		numbers[i] = withoutLeadingZeros(numbers[i])
	}
	for len(numbers) > 1 && numbers[len(numbers)-1] == "0" {
		numbers = numbers[:len(numbers)-1]
	}
	return strings.Join(numbers, ".") + text[len(release):]
}

// goVersion also covers the toolchain, which calls itself go1.21rc2 or go1.25.1-X:experiment.
func goVersion(text string) string {
	text, _, _ = strings.Cut(text, "-x:")
	if text = withoutPrefix(text, "go"); goCommitPattern.MatchString(text) {
		return text
	}
	return goPreviewPattern.ReplaceAllString(withShortRelease(text), "$1-$2.")
}

// pep440 gives the same text to versions that are equal by PEP 440.
func pep440(text string) string {
	public := before(text, "+ ")
	local := text[min(len(public)+1, len(text)):]
	epoch, rest, hasEpoch := strings.Cut(public, "!")
	if !hasEpoch {
		epoch, rest = "0", public
	}
	release := releasePattern.FindString(rest)
	result := withoutLeadingZeros(epoch) + "!" + withShortRelease(release)
	for _, part := range pep440PartPattern.FindAllStringSubmatch(rest[len(release):], -1) {
		// A label without a number has the number 0, and a number without a label is a post-release.
		labels := fields(part[1], "-_.")
		if len(labels) == 0 {
			labels = []string{"post"}
		}
		for i, label := range labels {
			labels[i] = cmp.Or(pep440Labels[label], label)
		}
		result += strings.Join(labels, "0") + withoutLeadingZeros(part[2])
	}
	if local = strings.NewReplacer("-", ".", "_", ".").Replace(local); local != "" {
		for part := range strings.SplitSeq(strings.TrimSuffix(local, "."), ".") {
			result += "+" + withoutLeadingZeros(part)
		}
	}
	return result
}
