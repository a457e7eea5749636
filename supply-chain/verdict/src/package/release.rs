//! The release of a distribution, such as Debian 12. Each one gets its own fixes, so a range can be limited to it.

use quorate_versions::{Coverage, Doubt};

use super::ecosystem::distribution;
use crate::allowance::Heap as _;

/// A release without a number. Its packages come from and go to the numbered ones.
const ROLLING: &str = "rolling";
const ROLLING_NAMES: [&str; 6] = [ROLLING, "sid", "unstable", "edge", "tumbleweed", "stream"];

/// OSV-SCALIBR writes these in place of numbers. A name that is missing here counts as no release, which fails closed.
const CODE_NAMES: [(&str, &str); 2] = [
    ("debian", "wheezy=7 jessie=8 stretch=9 buster=10 bullseye=11 bookworm=12 trixie=13 forky=14 duke=15"),
    (
        "ubuntu",
        "trusty=14.04 xenial=16.04 bionic=18.04 focal=20.04 jammy=22.04 noble=24.04 oracular=24.10 plucky=25.04 \
         questing=25.10 resolute=26.04",
    ),
];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Release {
    /// Empty if neither the statement nor the package names it.
    distribution: String,
    /// Only the numbers that tell releases apart, or [`ROLLING`].
    number: String,
}

impl Release {
    /// Reads `debian-12.11`, `v3.20`, `jammy` or `rhel-9.4+eus`, for a package of the type `kind` in `namespace`.
    pub(super) fn parse(text: &str, kind: &str, namespace: &str) -> Option<Self> {
        let text = text.to_ascii_lowercase();
        let words: Vec<_> = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '.').collect();
        let is_number = |word: &str| word.trim_start_matches('v').starts_with(|c: char| c.is_ascii_digit());
        let place = words.iter().position(|word| ROLLING_NAMES.contains(word));
        let place = place.or_else(|| words.iter().position(|word| is_number(word)));
        let (name, number) = match place {
            Some(place) if is_number(words[place]) => (words[..place].concat(), words[place]),
            // openSUSE Tumbleweed and Debian's testing, which calls itself `trixie/sid`, have no number.
            Some(place) => (words[..place.min(1)].concat(), ROLLING),
            None => words.iter().find_map(|word| code_name(word)).map(|it| (it.0.to_owned(), it.1))?,
        };
        let name = code_name(&name).map_or(name.as_str(), |(name, _)| name);
        let distribution = distribution(if name.is_empty() { namespace } else { name });
        let has_minor = kind == "apk" || matches!(distribution.as_str(), "ubuntu" | "suse" | "openeuler");
        let numbers = number.trim_start_matches('v').split('.').take(if has_minor { 2 } else { 1 });
        Some(Self { distribution, number: numbers.collect::<Vec<_>>().join(".") })
    }

    /// The release that the tag of an Enterprise Linux package states, as in `1.2-3.el9_4`. All rebuilds share these numbers.
    pub(super) fn in_tag(version: &str, distribution: &str) -> Option<Self> {
        let mut words = version.rsplit_once('-')?.1.split(['.', '_', '+']);
        let is_number = |text: &&str| !text.is_empty() && text.bytes().all(|digit| digit.is_ascii_digit());
        let number = words.find_map(|word| word.strip_prefix("el").filter(is_number))?;
        let is_rebuild = matches!(distribution, "almalinux" | "centos" | "oracle" | "redhat" | "rocky");
        is_rebuild.then(|| Self { distribution: distribution.to_owned(), number: number.to_owned() })
    }

    pub(super) fn heap(&self) -> usize {
        self.distribution.heap() + self.number.heap()
    }

    pub(super) fn distribution(&self) -> &str {
        &self.distribution
    }

    /// Whether a package of this release is in the release `named`.
    pub(super) fn coverage(&self, named: &Self) -> Coverage {
        let is_comparable = self.distribution == named.distribution || named.distribution.is_empty();
        let may_be_equal = self.number.split('.').zip(named.number.split('.')).all(|(a, b)| a == b);
        if is_comparable && self.number == named.number {
            Coverage::Inside
        } else if !is_comparable || may_be_equal || self.number == ROLLING {
            // A derivative, such as Linux Mint, has numbers of its own.
            Coverage::Doubtful(Doubt::Release)
        } else {
            Coverage::Outside
        }
    }
}

/// The value of the qualifier `distro`, which [`Release::parse`] reads back.
impl std::fmt::Display for Release {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let separator = if self.distribution.is_empty() { "" } else { "-" };
        write!(f, "{}{separator}{}", self.distribution, self.number)
    }
}

/// The distribution and the number of a release.
fn code_name(word: &str) -> Option<(&'static str, &'static str)> {
    // A hostile text consists of short words, and no name is that short.
    CODE_NAMES.into_iter().filter(|_| word.len() > 3).find_map(|(distribution, names)| {
        let mut releases = names.split(' ').filter_map(|release| release.split_once('='));
        releases.find(|(name, _)| *name == word).map(|(_, number)| (distribution, number))
    })
}
