//! The version of a package without the differences between the tools that write it.

use quorate_versions::is_same;

use super::name::fold;

/// What tools write when they could not determine a version.
const PLACEHOLDERS: [&str; 4] = ["unknown", "noassertion", "(devel)", "devel"];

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
        // A plus sign becomes a space when a URL is decoded as a form.
        let text = without_prefix(version, "v").replace(' ', "+");
        let commit = match ecosystem {
            "golang" => text
                .split('+')
                .next()
                .and_then(|it| it.rsplit('-').next())
                .filter(|id| is_hex(id, GO_COMMIT_DIGITS)),
            _ if is_repository(ecosystem) => Some(text.as_str()).filter(|id| is_hex(id, SHORT_COMMIT_DIGITS)),
            _ => None,
        };
        Self { epoch, commit: commit.map(str::to_owned), text }
    }

    /// Whether this can be the version `named`.
    pub(super) fn matches(&self, ecosystem: &str, named: &Self) -> bool {
        let commits = self.commit.as_ref().zip(named.commit.as_ref());
        self.epoch.zip(named.epoch).is_none_or(|(ours, theirs)| ours == theirs)
            && (self.text == named.text
                || is_same(ecosystem, &self.text, &named.text)
                || commits.is_some_and(|(ours, theirs)| ours.starts_with(theirs) || theirs.starts_with(ours)))
    }

    /// How the path of a Go module with this version ends, such as `v5`. It is empty below 2.
    pub(super) fn major_suffix(&self) -> String {
        let major = self.text.split_once('.').and_then(|(major, _)| major.parse::<u64>().ok());
        major.filter(|major| *major >= 2).map(|major| format!("v{major}")).unwrap_or_default()
    }

    /// Whether it is a version of 2 or above in a Go module whose path has no suffix.
    pub(super) fn is_incompatible(&self) -> bool {
        self.text.ends_with("+incompatible")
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
