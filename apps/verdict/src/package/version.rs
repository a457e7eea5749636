//! The version of a package without the differences that its ecosystem ignores.

use super::name::fold;

/// What tools write when they could not determine a version.
const PLACEHOLDERS: [&str; 4] = ["unknown", "noassertion", "(devel)", "devel"];

/// How the platforms begin that Bundler appends to the version of a gem.
const GEM_PLATFORMS: [&str; 15] = [
    "aarch64",
    "arm",
    "i386",
    "i686",
    "java",
    "jruby",
    "mingw",
    "mswin",
    "powerpc",
    "ppc",
    "riscv",
    "s390",
    "universal",
    "x64",
    "x86",
];

/// The length of the commit id in a Go pseudo-version.
const GO_COMMIT_DIGITS: usize = 12;

/// The length to which git abbreviates a commit id by default.
const SHORT_COMMIT_DIGITS: usize = 7;

/// A normalized version.
pub(super) struct Version {
    /// The epoch of an operating system package. Tools omit it, so `None` does not mean 0.
    epoch: Option<u64>,
    /// Empty if the version is not known.
    text: String,
    /// The commit id, possibly abbreviated, for which the version stands.
    commit: Option<String>,
}

impl Version {
    /// `epoch` is the value of the URL's qualifier.
    pub(super) fn new(ecosystem: &str, version: &str, mut epoch: Option<u64>) -> Self {
        let version = fold(version);
        let mut version = if is_placeholder(&version) { "" } else { &version };
        if matches!(ecosystem, "alpm" | "deb" | "rpm")
            && let Some((number, rest)) = version.split_once(':')
            && let Ok(number) = number.parse()
        {
            (epoch, version) = (Some(number), rest);
        }
        let version = without_prefix(version, "v");
        let without_build = version.split(['+', ' ']).next().unwrap_or(version);
        let text = match ecosystem {
            "golang" => go(without_build),
            "pypi" => pep_440(version),
            "nuget" | "composer" => with_short_release(without_build),
            "gem" => with_short_release(without_gem_platform(version)),
            "cargo" | "npm" => without_build.to_owned(),
            // A plus sign becomes a space when a URL is decoded as a form.
            _ => version.replace(' ', "+"),
        };
        let commit = match ecosystem {
            "golang" => text.rsplit('-').next().filter(|id| is_hex(id, GO_COMMIT_DIGITS)),
            _ if is_repository(ecosystem) => Some(text.as_str()).filter(|id| is_hex(id, SHORT_COMMIT_DIGITS)),
            _ => None,
        };
        Self { epoch, commit: commit.map(str::to_owned), text }
    }

    /// Whether both can be the same version.
    pub(super) fn matches(&self, other: &Self) -> bool {
        let commits = self.commit.as_ref().zip(other.commit.as_ref());
        self.epoch.zip(other.epoch).is_none_or(|(ours, theirs)| ours == theirs)
            && (self.text == other.text
                || commits.is_some_and(|(ours, theirs)| ours.starts_with(theirs) || theirs.starts_with(ours)))
    }

    /// The first number.
    pub(super) fn major(&self) -> &str {
        split_release(&self.text).0.split('.').next().unwrap_or_default()
    }
}

/// Whether `version` says that the version is not known.
pub(super) fn is_placeholder(version: &str) -> bool {
    version.is_empty() || PLACEHOLDERS.iter().any(|placeholder| version.eq_ignore_ascii_case(placeholder))
}

/// Whether packages of this type are git repositories, whose versions are tags or commit ids.
pub(super) fn is_repository(ecosystem: &str) -> bool {
    matches!(
        ecosystem,
        "git" | "github" | "gitlab" | "bitbucket" | "codeberg" | "gitea" | "huggingface" | "swift"
    )
}

pub(super) fn is_hex(text: &str, min_digits: usize) -> bool {
    text.len() >= min_digits && text.bytes().all(|digit| digit.is_ascii_hexdigit())
}

fn without_prefix<'a>(version: &'a str, prefix: &str) -> &'a str {
    version
        .strip_prefix(prefix)
        .filter(|rest| rest.starts_with(|c: char| c.is_ascii_digit()))
        .unwrap_or(version)
}

/// Splits a version after its leading numbers and dots.
fn split_release(version: &str) -> (&str, &str) {
    version.split_at(version.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(version.len()))
}

fn without_leading_zeros(number: &str) -> &str {
    Some(number.trim_start_matches('0')).filter(|digits| !digits.is_empty()).unwrap_or("0")
}

/// Removes leading zeros and trailing zero components from the release: `1.02.0-rc1` becomes `1.2-rc1`.
fn with_short_release(version: &str) -> String {
    let (release, rest) = split_release(version);
    let mut numbers: Vec<_> = release.split_terminator('.').map(without_leading_zeros).collect();
    while numbers.len() > 1 && numbers.last() == Some(&"0") {
        numbers.pop();
    }
    numbers.join(".") + rest
}

fn without_gem_platform(version: &str) -> &str {
    let is_platform = |suffix: &str| GEM_PLATFORMS.iter().any(|platform| suffix.starts_with(platform));
    version.split_once('-').filter(|(_, suffix)| is_platform(suffix)).map_or(version, |(version, _)| version)
}

/// The toolchain calls itself `go1.21rc2` or `go1.25.1-X:experiment` where modules have `v1.21.0-rc.2` and `v1.25.1`.
fn go(version: &str) -> String {
    let version = without_prefix(version.split("-x:").next().unwrap_or(version), "go");
    if is_hex(version, GO_COMMIT_DIGITS) {
        return version.to_owned();
    }
    let version = with_short_release(version);
    match split_release(&version) {
        (release, rest) if rest.starts_with("rc") => format!("{release}-rc.{}", &rest["rc".len()..]),
        (release, rest) if rest.starts_with("beta") => format!("{release}-beta.{}", &rest["beta".len()..]),
        _ => version,
    }
}

/// Gives versions that are equal by PEP 440 the same text. Any other version only loses its separators.
fn pep_440(version: &str) -> String {
    let (public, local) = version.split_once(['+', ' ']).unwrap_or((version, ""));
    let (epoch, public) = public.split_once('!').unwrap_or(("0", public));
    let (release, mut rest) = split_release(public);
    let mut text = format!("{}!{}", without_leading_zeros(epoch), with_short_release(release));
    while !rest.is_empty() {
        let (label, tail) = rest.split_at(rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len()));
        let (number, tail) = tail.split_at(tail.find(|c: char| !c.is_ascii_digit()).unwrap_or(tail.len()));
        // A label without a number has the number 0, and a number without a label is a post-release.
        let mut labels: Vec<_> = label.split(['-', '_', '.']).filter(|label| !label.is_empty()).collect();
        let last = labels.pop().unwrap_or("post");
        for (label, number) in labels.into_iter().map(|label| (label, "")).chain([(last, number)]) {
            text.push_str(match label {
                "alpha" => "a",
                "beta" => "b",
                "c" | "pre" | "preview" => "rc",
                "r" | "rev" => "post",
                label => label,
            });
            text.push_str(without_leading_zeros(number));
        }
        rest = tail;
    }
    for part in local.split_terminator(['-', '_', '.']) {
        text.extend(["+", without_leading_zeros(part)]);
    }
    text
}
