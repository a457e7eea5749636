//! Converts the events of one OSV range into intervals.
//!
//! Contract: the result covers exactly the versions that OSV's evaluation algorithm calls affected, whatever the order of the
//! events, except those that the caller knows to be fixed. If any event cannot be read or ordered, there is no result.

use std::cmp::Ordering;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

use quorate_notary::{Package, PackageRange, RangeError};
use serde_json::Value;

/// Why a range has no intervals.
pub(crate) enum RangeFault {
    /// The record is wrong.
    Invalid(String),
    /// The record is right, but it needs an order of versions that is not known here.
    Unordered,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Introduced,
    Fixed,
    LastAffected,
    Limit,
}

#[derive(Clone, Copy)]
struct Event<'a> {
    kind: Kind,
    version: &'a str,
}

type Interval<'a> = (Bound<&'a str>, Bound<&'a str>);

/// `range` is an element of `affected[].ranges`. The versions in `fixed` are left out.
pub(crate) fn ranges(
    package: &Package,
    range: &Value,
    fixed: &[&str],
) -> Result<Vec<PackageRange>, RangeFault> {
    let is_semver = match range["type"].as_str().map(str::to_uppercase).as_deref() {
        Some("SEMVER") => true,
        Some("ECOSYSTEM") => false,
        Some("GIT") => return Err(RangeFault::Unordered),
        _ => return Err(RangeFault::Invalid("its `type` is not SEMVER, ECOSYSTEM or GIT".to_owned())),
    };
    let events = parse(&range["events"]).map_err(RangeFault::Invalid)?;
    let order = Order { package, is_semver };
    order.check(&events)?;
    let convert = |interval| match interval {
        (Included(first), Included(last)) if first == last => PackageRange::list(package, &[first]),
        (lower, upper) => PackageRange::interval(package, is_semver, lower, upper),
    };
    let intervals =
        fixed.iter().fold(intervals(events, &order), |rest, version| without(rest, version, &order));
    let ranges = intervals.into_iter().map(convert);
    let ranges = ranges.filter(|range| !matches!(range, Err(RangeError::Empty)));
    ranges.collect::<Result<_, _>>().map_err(|error| {
        if order.is_known() { RangeFault::Invalid(error.to_string()) } else { RangeFault::Unordered }
    })
}

fn parse(events: &Value) -> Result<Vec<Event<'_>>, String> {
    let mut parsed = Vec::new();
    for event in events.as_array().ok_or("it has no array `events`")? {
        for (name, version) in event.as_object().ok_or("an event is not an object")? {
            let kind = match name.as_str() {
                "introduced" => Kind::Introduced,
                "fixed" => Kind::Fixed,
                "last_affected" => Kind::LastAffected,
                "limit" => Kind::Limit,
                _ => return Err(format!("`{name}` is not an event")),
            };
            let version = version.as_str().map(str::trim).filter(|version| !version.is_empty());
            parsed.push(Event {
                kind,
                version: version.ok_or_else(|| format!("`{name}` is empty or not a string"))?,
            });
        }
    }
    if !parsed.iter().any(|event| event.kind == Kind::Introduced) {
        return Err("it has no event `introduced`".to_owned());
    }
    // A version only has to be below one of the limits, and every version is below this one.
    if parsed.iter().any(|event| event.kind == Kind::Limit && event.version == "*") {
        parsed.retain(|event| event.kind != Kind::Limit);
    }
    Ok(parsed)
}

/// The order of this package's versions, in which `0` precedes everything.
struct Order<'a> {
    package: &'a Package,
    is_semver: bool,
}

impl Order<'_> {
    fn is_known(&self) -> bool {
        self.package.compare_bounds(self.is_semver, "1.0.0", "2.0.0").is_some()
    }

    /// Events that all have the same version need no order.
    fn check(&self, events: &[Event<'_>]) -> Result<(), RangeFault> {
        let versions = || events.iter().map(|event| event.version);
        if versions().min() == versions().max() {
            return Ok(());
        }
        match versions().find(|version| {
            *version != "0" && self.package.compare_bounds(self.is_semver, version, version).is_none()
        }) {
            None => Ok(()),
            Some(version) if self.is_known() => {
                Err(RangeFault::Invalid(format!("{version:?} is not a valid version")))
            }
            Some(_) => Err(RangeFault::Unordered),
        }
    }

    fn compare(&self, a: &str, b: &str) -> Ordering {
        if a == "0" || b == "0" {
            return (a != "0").cmp(&(b != "0"));
        }
        self.package.compare_bounds(self.is_semver, a, b).unwrap_or(Ordering::Equal)
    }
}

fn intervals<'a>(events: Vec<Event<'a>>, order: &Order<'_>) -> Vec<Interval<'a>> {
    // The order of some ecosystems is not transitive, which `sort_by` answers with a panic.
    let mut sorted: Vec<Event<'_>> = Vec::new();
    for event in events {
        sorted.insert(
            sorted.partition_point(|other| order.compare(other.version, event.version).is_le()),
            event,
        );
    }
    let limit = sorted.iter().rev().find(|event| event.kind == Kind::Limit).map(|event| event.version);
    sorted.retain(|event| limit.is_none_or(|limit| order.compare(event.version, limit).is_lt()));
    let mut intervals = Vec::new();
    let mut open = None;
    for equal in sorted.chunk_by(|a, b| order.compare(a.version, b.version).is_eq()) {
        let find = |kind| equal.iter().find(|event| event.kind == kind).map(|event| event.version);
        let end = find(Kind::LastAffected).map(Included).or(find(Kind::Fixed).map(Excluded));
        match (open, find(Kind::Introduced), end) {
            (None, Some("0"), None) => open = Some(Unbounded),
            (None, Some(first), None) => open = Some(Included(first)),
            (None, Some(first), Some(last @ Included(_))) => intervals.push((Included(first), last)),
            (Some(lower), None, Some(upper)) => {
                intervals.push((lower, upper));
                open = None;
            }
            // Among these, an interval that ends where the next one starts stays open.
            _ => {}
        }
    }
    intervals.extend(open.map(|lower| (lower, limit.map_or(Unbounded, Excluded))));
    intervals
}

/// Splits the interval that has `version` strictly within it.
fn without<'a>(intervals: Vec<Interval<'a>>, version: &'a str, order: &Order<'_>) -> Vec<Interval<'a>> {
    let is_on_side = |bound, side| match bound {
        Included(bound) | Excluded(bound) => {
            order.package.compare_bounds(order.is_semver, bound, version) == Some(side)
        }
        Unbounded => order.package.compare_bounds(order.is_semver, version, version).is_some(),
    };
    let split =
        |(lower, upper)| match is_on_side(lower, Ordering::Less) && is_on_side(upper, Ordering::Greater) {
            true => vec![(lower, Excluded(version)), (Excluded(version), upper)],
            false => vec![(lower, upper)],
        };
    intervals.into_iter().flat_map(split).collect()
}
