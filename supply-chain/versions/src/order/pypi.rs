//! The order of PEP 440: `[N!]N(.N)*[{a|b|rc}N][.postN][.devN][+local]`, in all the spellings that it permits.

use super::key::{Key, consists_of, is_number, skip, take};

const SEPARATORS: [char; 3] = ['.', '-', '_'];

/// Labels with their ranks. A label precedes those that are its prefixes.
const PRERELEASES: [(&str, u8); 8] =
    [("alpha", 1), ("a", 1), ("beta", 2), ("b", 2), ("rc", 3), ("c", 3), ("preview", 3), ("pre", 3)];

/// The keys of the public version and of the local label.
pub(super) fn keys(version: &str) -> Option<(Key, Option<Key>)> {
    let version = version.to_ascii_lowercase();
    let version = version.strip_prefix('v').unwrap_or(&version);
    match version.split_once('+') {
        Some((public, local)) => Some((public_key(public)?, Some(local_key(local)?))),
        None => Some((public_key(version)?, None)),
    }
}

fn public_key(version: &str) -> Option<Key> {
    let (epoch, version) = version.split_once('!').unwrap_or(("0", version));
    let release = take(&mut { version }, |c| c.is_ascii_digit() || *c == '.').trim_end_matches('.');
    if !is_number(epoch) || !release.split('.').all(is_number) {
        return None;
    }
    let mut rest = &version[release.len()..];
    let pre = PRERELEASES.iter().find_map(|(label, rank)| Some((*rank, labelled(&mut rest, label)?)));
    let post = if rest.strip_prefix('-').is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit())) {
        labelled(&mut rest, "")
    } else {
        ["post", "rev", "r"].iter().find_map(|label| labelled(&mut rest, label))
    };
    let dev = labelled(&mut rest, "dev");

    let mut key = Key::default();
    key.number(epoch);
    let significant =
        release.rfind(|c| !matches!(c, '0' | '.')).map_or(0, |last| release[..last].split('.').count());
    for number in release.split('.').take(significant) {
        key.rank(1).number(number);
    }
    // A development release of the final version precedes its prereleases.
    let (rank, number) = pre.unwrap_or((if post.is_none() && dev.is_some() { 0 } else { 4 }, ""));
    key.rank(0).rank(rank).number(number);
    key.rank(post.is_some().into()).number(post.unwrap_or_default());
    key.rank(dev.is_none().into()).number(dev.unwrap_or_default());
    rest.is_empty().then_some(key)
}

/// Removes `label` and its optional separators from `text`, and returns the number that follows, which may be empty.
fn labelled<'a>(text: &mut &'a str, label: &str) -> Option<&'a str> {
    let mut rest = text.strip_prefix(SEPARATORS).unwrap_or(text);
    skip(&mut rest, label).then(|| {
        *text = rest.strip_prefix(SEPARATORS).unwrap_or(rest);
        take(text, char::is_ascii_digit)
    })
}

fn local_key(label: &str) -> Option<Key> {
    let mut key = Key::default();
    for part in label.split(SEPARATORS) {
        if is_number(part) {
            key.rank(2).number(part);
        } else if !part.is_empty() && consists_of(part, "") {
            key.rank(1).text(part);
        } else {
            return None;
        }
    }
    Some(key)
}
