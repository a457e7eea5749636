//! The order of Composer: up to four numbers, then a stability such as `-beta2` or `-p1`, then `-dev`.
//!
//! A branch, such as `dev-main` or `2.x-dev`, moves, so it has no place in the order.

use super::key::{Key, is_number, skip, take};

const DEV: u8 = 1;
const STABLE: u8 = 5;
/// Labels with their ranks. A label precedes those that are its prefixes.
const STABILITIES: [(&str, u8); 9] = [
    ("alpha", 2),
    ("a", 2),
    ("beta", 3),
    ("b", 3),
    ("rc", 4),
    ("stable", STABLE),
    ("patch", 6),
    ("pl", 6),
    ("p", 6),
];

pub(super) fn key(version: &str) -> Option<Key> {
    let version = version.split('+').next()?.to_ascii_lowercase();
    let version = version.strip_prefix('v').unwrap_or(&version);
    let (version, is_dev) = version.strip_suffix("dev").map_or((version, false), |rest| (rest, true));
    let version = version.strip_suffix(['.', '-']).filter(|_| is_dev).unwrap_or(version);
    let release = take(&mut { version }, |c| c.is_ascii_digit() || *c == '.').trim_end_matches('.');
    let mut key = Key::default();
    key.release(release, 4)?;
    let rest = &version[release.len()..];
    if rest.is_empty() {
        key.rank(if is_dev { DEV } else { STABLE });
        return Some(key);
    }
    let mut rest = rest.strip_prefix(['.', '_', '-']).unwrap_or(rest);
    let (_, rank) = STABILITIES.into_iter().find(|(label, _)| skip(&mut rest, label))?;
    key.rank(rank);
    if rank == STABLE {
        return (rest.is_empty() && !is_dev).then_some(key);
    }
    if !rest.is_empty() {
        for number in rest.strip_prefix(['.', '-']).unwrap_or(rest).split(['.', '-']) {
            key.rank(3).number(Some(number).filter(|it| is_number(it))?);
        }
    }
    key.rank(if is_dev { 1 } else { 2 });
    Some(key)
}
