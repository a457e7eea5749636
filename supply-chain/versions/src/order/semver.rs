//! SemVer precedence (<https://semver.org>), and the orders that extend it. Build metadata, such as `+incompatible`, is ignored.

use super::key::{Key, consists_of, is_number};

/// The shortest commit id that Go accepts in place of a version.
const GO_COMMIT_DIGITS: usize = 12;

/// The length to which git abbreviates a commit id by default.
const SHORT_COMMIT_DIGITS: usize = 7;

/// A leading `v` and leading zeros are accepted, and missing numbers are 0.
pub(super) fn key(version: &str) -> Option<Key> {
    key_with(version, 3)
}

fn key_with(version: &str, numbers: usize) -> Option<Key> {
    let version = version.strip_prefix(['v', 'V']).unwrap_or(version);
    let (version, build) = version.split_once('+').unwrap_or((version, ""));
    let (release, prerelease) = version.split_once('-').map_or((version, None), |(a, b)| (a, Some(b)));
    let mut key = Key::default();
    key.release(release, numbers)?;
    match prerelease {
        Some(prerelease) => add_identifiers(&mut key, prerelease)?.rank(0),
        None => key.rank(3),
    };
    consists_of(build, ".-+_").then_some(key)
}

fn add_identifiers<'a>(key: &'a mut Key, identifiers: &str) -> Option<&'a mut Key> {
    for identifier in identifiers.split('.') {
        if is_number(identifier) {
            key.rank(1).number(identifier);
        } else if !identifier.is_empty() && consists_of(identifier, "-") {
            key.rank(2).text(identifier);
        } else {
            return None;
        }
    }
    Some(key)
}

/// NuGet has a fourth number, and ignores case.
pub(super) fn nuget_key(version: &str) -> Option<Key> {
    key_with(&version.to_ascii_lowercase(), 4)
}

/// Pub orders build metadata like a prerelease, but after the version without it.
pub(super) fn pub_key(version: &str) -> Option<Key> {
    let mut key = key(version)?;
    if let Some((_, build)) = version.split_once('+') {
        add_identifiers(&mut key, build)?;
    }
    Some(key)
}

/// The keys of the upstream version and of the revision, which is the number that SemVer would read as a prerelease.
pub(super) fn bitnami_keys(version: &str) -> Option<(Key, Option<Key>)> {
    match version.rsplit_once('-').filter(|(_, revision)| is_number(revision)) {
        Some((upstream, revision)) => Some((key(upstream)?, Key::of_numbers(revision, &[]))),
        None => Some((key(version)?, None)),
    }
}

/// The tag of a repository. An abbreviated commit id can consist of digits alone.
pub(super) fn tag_key(version: &str) -> Option<Key> {
    key(version).filter(|_| version.len() < SHORT_COMMIT_DIGITS || !is_number(version))
}

/// Also reads the versions of the toolchain: `go1.21rc2` is `v1.21.0-rc.2`, and `go1.25.1-X:experiment` is `v1.25.1`.
pub(super) fn go_key(version: &str) -> Option<Key> {
    let version = version.strip_prefix("go").unwrap_or(version);
    let version = version
        .split_once(':')
        .and_then(|(start, _)| start.strip_suffix(['X', 'x'])?.strip_suffix(['-', '+']))
        .unwrap_or(version);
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
