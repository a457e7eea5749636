//! The order of `Gem::Version`: numbers and words, where a word makes a prerelease and missing numbers are 0.

use super::key::{Key, consists_of, is_number, take};

/// How the platforms begin that Bundler appends to a version.
const PLATFORMS: &str =
    "aarch64 arm i386 i686 java jruby mingw mswin powerpc ppc riscv s390 universal x64 x86";

/// A zero equals the end of a shorter version, so its rank depends on the next segment that is not zero.
enum Rank {
    Word = 1,
    ZeroBeforeWord,
    End,
    ZeroBeforeNumber,
    Number,
}

pub(super) fn key(version: &str) -> Option<Key> {
    let is_platform = |suffix: &str| PLATFORMS.split(' ').any(|platform| suffix.starts_with(platform));
    let version =
        version.split_once('-').filter(|(_, suffix)| is_platform(suffix)).map_or(version, |it| it.0);
    let is_valid = version.split(['.', '-']).next().is_some_and(is_number)
        && version.split('.').all(|part| !part.is_empty() && consists_of(part, "-"));
    if !is_valid {
        return None;
    }
    let version = version.replace('-', ".pre.");
    let segments = segments(&version);
    let mut key = Key::default();
    for (place, segment) in segments.iter().enumerate() {
        let next = segments[place..].iter().find(|it| !is_zero(it));
        match (is_zero(segment), next.is_some_and(|it| is_number(it))) {
            (true, true) => key.rank(Rank::ZeroBeforeNumber as u8),
            (true, false) => key.rank(Rank::ZeroBeforeWord as u8),
            (false, true) => key.rank(Rank::Number as u8).number(segment),
            (false, false) => key.rank(Rank::Word as u8).text(segment),
        };
    }
    key.rank(Rank::End as u8);
    Some(key)
}

/// The runs of digits and of letters, without the zeros at the end and before the first word.
fn segments(version: &str) -> Vec<&str> {
    let (mut segments, mut has_word) = (Vec::new(), false);
    for mut part in version.split('.') {
        while let Some(first) = part.chars().next() {
            if !first.is_ascii_digit() && !std::mem::replace(&mut has_word, true) {
                while segments.pop_if(|it: &mut &str| is_zero(it)).is_some() {}
            }
            segments.push(take(&mut part, |c| c.is_ascii_digit() == first.is_ascii_digit()));
        }
    }
    while segments.pop_if(|it| is_zero(it)).is_some() {}
    segments
}

fn is_zero(segment: &str) -> bool {
    segment.bytes().all(|digit| digit == b'0')
}
