//! The order of apk-tools (apk-package(5)): `number{.number}[letter]{_suffix[number]}[~hash][-rN]`.

use super::key::{Key, is_number, skip, take};

const PRERELEASES: [&str; 4] = ["alpha", "beta", "pre", "rc"];
const POSTRELEASES: [&str; 5] = ["cvs", "svn", "git", "hg", "p"];

/// Decides between two versions that are equal up to parts of different kinds.
enum Part {
    Prerelease,
    End,
    Hash,
    SuffixNumber,
    Postrelease,
    Letter,
    /// A number with a leading zero is compared as text, like the digits of a fraction.
    Fraction,
    Number,
}

/// The keys of the upstream version and of the revision.
pub(super) fn keys(version: &str) -> Option<(Key, Option<Key>)> {
    match version.split_once("-r") {
        Some((upstream, revision)) if is_number(revision) => {
            Some((key(upstream)?, Some(revision_key(revision))))
        }
        Some(_) => None,
        None => Some((key(version)?, None)),
    }
}

pub(super) fn revision_key(digits: &str) -> Key {
    let mut key = Key::default();
    key.number(digits);
    key
}

fn key(mut rest: &str) -> Option<Key> {
    let present = |text| Some(text).filter(|text: &&str| !text.is_empty());
    let mut key = Key::default();
    key.number(present(take(&mut rest, char::is_ascii_digit))?);
    while skip(&mut rest, ".") {
        match present(take(&mut rest, char::is_ascii_digit))? {
            digits if digits.starts_with('0') => key.rank(Part::Fraction as u8).text(digits),
            digits => key.rank(Part::Number as u8).number(digits),
        };
    }
    if let Some(letter) = present(take(&mut rest, char::is_ascii_lowercase)) {
        key.rank(Part::Letter as u8).text(Some(letter).filter(|letter| letter.len() == 1)?);
        // Older packages have versions such as 6.6.2p1, which apk-tools 2 accepts.
        if let Some(digits) = present(take(&mut rest, char::is_ascii_digit)) {
            key.rank(Part::Number as u8).number(digits);
        }
    }
    while skip(&mut rest, "_") {
        let suffix = take(&mut rest, char::is_ascii_lowercase);
        let rank = PRERELEASES.iter().chain(&POSTRELEASES).position(|known| *known == suffix)?;
        let part = if rank < PRERELEASES.len() { Part::Prerelease } else { Part::Postrelease };
        key.rank(part as u8).rank(u8::try_from(rank).ok()?);
        if let Some(digits) = present(take(&mut rest, char::is_ascii_digit)) {
            key.rank(Part::SuffixNumber as u8).number(digits);
        }
    }
    if skip(&mut rest, "~") {
        key.rank(Part::Hash as u8).text(present(take(&mut rest, char::is_ascii_hexdigit))?);
    }
    key.rank(Part::End as u8);
    rest.is_empty().then_some(key)
}
