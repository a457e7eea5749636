//! Reads and writes the constraints of a `vers` string: what follows `vers:TYPE/`.
//!
//! Bounds must ascend and alternate, because any other sequence has more than one reading. Single versions and exclusions may be
//! anywhere, and a single version need not be valid, so a long list is read without parsing its versions.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::error::{RangeError, excerpt};
use crate::interval::{Cut, Interval};
use crate::order::Scheme;
use crate::typed::is_range;

/// The most bounds and exclusions in a range.
const MAX_COMPARATORS: usize = 1000;

const COMPARATORS: [&str; 6] = [">=", "<=", "!=", "<", ">", "="];

const RESERVED: &AsciiSet =
    &CONTROLS.add(b' ').add(b'<').add(b'>').add(b'=').add(b'!').add(b'*').add(b'|').add(b'%');

/// Each comparator, which is `=` for a single version, with its encoded version.
pub(crate) fn constraints(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split('|').map(|constraint| {
        let split = |comparator: &&'static str| Some((*comparator, constraint.strip_prefix(comparator)?));
        COMPARATORS.iter().find_map(split).unwrap_or(("=", constraint))
    })
}

/// The single versions, still encoded.
pub(crate) fn singles(text: &str) -> impl Iterator<Item = &str> {
    constraints(text)
        .filter(|constraint| matches!(constraint, ("=", version) if *version != "*"))
        .map(|it| it.1)
}

pub(crate) fn decode(version: &str) -> Cow<'_, str> {
    percent_decode_str(version).decode_utf8_lossy()
}

/// Encodes a literal version so that it cannot be taken for a range.
pub(crate) fn encode(kind: &str, version: &str) -> String {
    let encoded = utf8_percent_encode(version, RESERVED).to_string();
    if !is_range(kind, &encoded) {
        return encoded;
    }
    utf8_percent_encode(version, NON_ALPHANUMERIC).to_string().replace('x', "%78").replace('X', "%58")
}

fn check_version(version: &str) -> Result<(), RangeError> {
    let is_escape =
        |rest: &str| rest.get(..2).is_some_and(|hex| hex.bytes().all(|it| it.is_ascii_hexdigit()));
    let rule = if version.is_empty() {
        "each constraint needs a version, and a single | separates constraints"
    } else if version.contains(|c: char| c.is_whitespace() || c.is_control()) {
        "it must not contain spaces"
    } else if version.contains(['<', '>', '=', '*']) {
        "each constraint has one comparator, | separates constraints, and * stands alone"
    } else if !version.split('%').skip(1).all(is_escape) {
        "a percent sign must be written as %25"
    } else {
        return Ok(());
    };
    Err(RangeError::Malformed(rule))
}

/// Validates the constraints, and returns the intervals among them. `kind` is the type of the `vers` string.
pub(crate) fn read(kind: &str, text: &str) -> Result<Vec<Interval>, RangeError> {
    const ORDER: RangeError =
        RangeError::Malformed("bounds must ascend, and lower and upper bounds must alternate");
    if text == "*" {
        return Ok(vec![Interval::default()]);
    }
    let (mut intervals, mut excluded, mut count) = (Vec::<Interval>::new(), Vec::new(), 0);
    for (comparator, version) in constraints(text) {
        check_version(version)?;
        if comparator == "=" {
            continue;
        }
        count += 1;
        if count > MAX_COMPARATORS {
            return Err(RangeError::TooLarge { limit: MAX_COMPARATORS, unit: "bounds" });
        }
        let scheme = Scheme::of(kind).ok_or_else(|| RangeError::Unordered(excerpt(kind)))?;
        let version = scheme.require(&decode(version))?;
        if comparator == "!=" {
            excluded.push(version);
            continue;
        }
        let cut = Cut { version, is_after: matches!(comparator, ">" | "<=") };
        let previous = intervals.last().and_then(|last| last.cuts().last());
        if previous.is_some_and(|previous| previous.compare(&cut).is_ge()) {
            return Err(ORDER);
        }
        match (comparator.starts_with('>'), intervals.last_mut()) {
            (true, None | Some(Interval { upper: Some(_), .. })) => intervals.push(Interval::above(cut)),
            (false, None) => intervals.push(Interval::below(cut)),
            (false, Some(Interval { upper: upper @ None, .. })) => *upper = Some(cut),
            _ => return Err(ORDER),
        }
    }
    if intervals.is_empty() && !excluded.is_empty() {
        if singles(text).next().is_some() {
            return Err(RangeError::Malformed("!= cannot be combined with a list, only with bounds"));
        }
        intervals.push(Interval::default());
    }
    for version in excluded {
        // Only the interval that holds the version is split, so the work stays small with many exclusions.
        let gap = Interval::only(version);
        let is_below =
            |it: &Interval| it.upper.iter().zip(&gap.lower).any(|(end, start)| end.compare(start).is_le());
        let place = intervals.partition_point(is_below);
        if let Some(holder) = intervals.get(place..=place) {
            intervals.splice(place..=place, Interval::subtract(holder, &gap));
        }
    }
    if intervals.is_empty() && singles(text).next().is_none() {
        Err(RangeError::Empty)
    } else {
        Ok(intervals)
    }
}

/// Writes intervals that ascend and are apart from each other.
pub(crate) fn write(kind: &str, intervals: &[Interval]) -> String {
    let is_same =
        |a: &Option<Cut>, b: &Option<Cut>| a.iter().zip(b).any(|(a, b)| a.version.text == b.version.text);
    let mut constraints = Vec::new();
    let mut push =
        |comparator, cut: &Cut| constraints.push(format!("{comparator}{}", encode(kind, &cut.version.text)));
    for (place, Interval { lower, upper }) in intervals.iter().enumerate() {
        let follows_gap =
            place.checked_sub(1).is_some_and(|previous| is_same(&intervals[previous].upper, lower));
        let precedes_gap = intervals.get(place + 1).is_some_and(|next| is_same(upper, &next.lower));
        match lower {
            Some(cut) if is_same(lower, upper) => {
                push("", cut);
                continue;
            }
            Some(cut) if !follows_gap => push(if cut.is_after { ">" } else { ">=" }, cut),
            _ => {}
        }
        match upper {
            Some(cut) if precedes_gap => push("!=", cut),
            Some(cut) => push(if cut.is_after { "<=" } else { "<" }, cut),
            None => {}
        }
    }
    if constraints.is_empty() { "*".to_owned() } else { constraints.join("|") }
}
