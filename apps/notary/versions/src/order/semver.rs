//! SemVer precedence (<https://semver.org>), for npm, Cargo and Go. Build metadata, such as `+incompatible`, is ignored.

use super::key::{Key, consists_of, is_number};

/// The shortest commit id that Go accepts in place of a version.
const GO_COMMIT_DIGITS: usize = 12;

/// A leading `v` and leading zeros are accepted, and missing numbers are 0.
pub(super) fn key(version: &str) -> Option<Key> {
    let version = version.strip_prefix(['v', 'V']).unwrap_or(version);
    let (version, build) = version.split_once('+').unwrap_or((version, ""));
    let (release, prerelease) = version.split_once('-').map_or((version, None), |(a, b)| (a, Some(b)));
    let mut key = Key::default();
    let mut numbers = release.split('.');
    for _ in 0..3 {
        key.number(Some(numbers.next().unwrap_or("0")).filter(|number| is_number(number))?);
    }
    for identifier in prerelease.into_iter().flat_map(|prerelease| prerelease.split('.')) {
        if is_number(identifier) {
            key.rank(1).number(identifier);
        } else if !identifier.is_empty() && consists_of(identifier, "-") {
            key.rank(2).text(identifier);
        } else {
            return None;
        }
    }
    key.rank(if prerelease.is_some() { 0 } else { 3 });
    (numbers.next().is_none() && consists_of(build, ".-+_")).then_some(key)
}

/// Also reads the versions of the toolchain: `go1.21rc2` is `v1.21.0-rc.2`, and `go1.25.1-X:experiment` is `v1.25.1`.
pub(super) fn go_key(version: &str) -> Option<Key> {
    let version = version.strip_prefix("go").unwrap_or(version);
    let version = ["-X:", "+X:"].iter().find_map(|mark| version.split_once(mark)).map_or(version, |it| it.0);
    // A commit id can consist of digits alone.
    if version.len() >= GO_COMMIT_DIGITS && is_number(version) {
        return None;
    }
    key(version).or_else(|| {
        ["beta", "rc"].iter().find_map(|label| {
            let (release, number) = version.split_once(label).filter(|(_, number)| is_number(number))?;
            key(&format!("{release}-{label}.{number}"))
        })
    })
}
