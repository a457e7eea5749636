//! The orders of dpkg (deb-version(7)) and rpm (`rpmvercmp`). Both have the form `[epoch:]upstream[-revision]`.

use super::key::{Key, consists_of, is_number, skip, take};

/// What Debian and Ubuntu append to an upstream version when they repack it, or to a native package when they rebuild it.
const PACKAGER_SUFFIXES: [&str; 13] = [
    "+dfsg", "~dfsg", ".dfsg", "-dfsg", "+ds", "~ds", "+repack", "+b", "+nmu", "+deb", "~deb", "ubuntu",
    "build",
];

/// The words in those suffixes. The `u` is that of `+deb12u1`.
const PACKAGER_WORDS: [&str; 9] = ["dfsg", "ds", "repack", "b", "nmu", "deb", "u", "ubuntu", "build"];

pub(super) struct Parts<'a> {
    pub(super) epoch: Option<u64>,
    pub(super) upstream: &'a str,
    pub(super) revision: Option<&'a str>,
}

fn split(version: &str) -> Option<Parts<'_>> {
    let (epoch, version) = match version.split_once(':') {
        Some((epoch, rest)) if is_number(epoch) => (Some(epoch.parse().ok()?), rest),
        _ => (None, version),
    };
    let (upstream, revision) = version.rsplit_once('-').map_or((version, None), |(a, b)| (a, Some(b)));
    Some(Parts { epoch, upstream, revision })
}

/// Accepts what dpkg accepts without a warning.
pub(super) fn split_deb(version: &str) -> Option<Parts<'_>> {
    split(version).filter(|parts| {
        parts.upstream.starts_with(|c: char| c.is_ascii_digit())
            && consists_of(parts.upstream, if parts.epoch.is_some() { ".+~-:" } else { ".+~-" })
            && parts.revision.is_none_or(|revision| !revision.is_empty() && consists_of(revision, ".+~"))
    })
}

/// The release may be empty, and then equals a missing one.
pub(super) fn split_rpm(version: &str) -> Option<Parts<'_>> {
    split(version).filter(|parts| {
        parts.upstream.starts_with(|c: char| c.is_ascii_alphanumeric())
            && consists_of(parts.upstream, "._+~^-")
            && parts.revision.is_none_or(|release| consists_of(release, "._+~^"))
    })
}

/// Text and numbers alternate. In text, a tilde precedes the end, which precedes letters, which precede other characters.
pub(super) fn deb_key(mut part: &str) -> Key {
    const END: u8 = 2;
    let mut key = Key::default();
    loop {
        for byte in take(&mut part, |c| !c.is_ascii_digit()).bytes() {
            key.rank(match byte {
                b'~' => 1,
                _ if byte.is_ascii_alphabetic() => byte,
                _ => byte | 0x80,
            });
        }
        key.rank(END).number(take(&mut part, char::is_ascii_digit));
        if part.is_empty() {
            key.rank(END);
            return key;
        }
    }
}

/// opam has the order of dpkg, without epochs and revisions.
pub(super) fn opam_key(version: &str) -> Option<Key> {
    (!version.is_empty() && consists_of(version, "-_+.~")).then(|| deb_key(version))
}

/// A tilde precedes the end, and then come a caret, words and numbers. Other characters only separate.
pub(super) fn rpm_key(mut part: &str) -> Key {
    let mut key = Key::default();
    loop {
        take(&mut part, |c| !c.is_ascii_alphanumeric() && !matches!(c, '~' | '^'));
        if skip(&mut part, "~") {
            key.rank(1);
        } else if part.is_empty() {
            key.rank(2);
            return key;
        } else if skip(&mut part, "^") {
            key.rank(3);
        } else if part.starts_with(|c: char| c.is_ascii_alphabetic()) {
            key.rank(4).text(take(&mut part, char::is_ascii_alphabetic));
        } else {
            key.rank(5).number(take(&mut part, char::is_ascii_digit));
        }
    }
}

/// The version that the authors released, if the packager has added a suffix to it: `5.6.1` for `5.6.1+dfsg2`.
///
/// A suffix that changes the code, as in `5.6.1+really5.4.5` or `5.6.1+ds+git2024`, makes it another version.
pub(super) fn without_packager_suffix(upstream: &str) -> Option<&str> {
    let start = PACKAGER_SUFFIXES.iter().filter_map(|suffix| upstream.find(suffix)).min()?;
    let (released, suffix) = upstream.split_at(start);
    let mut words = suffix.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty());
    words.all(|word| PACKAGER_WORDS.contains(&word)).then_some(released)
}
