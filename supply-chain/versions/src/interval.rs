//! Intervals of versions, and their intersections and unions.

use std::cmp::Ordering;

use crate::error::RangeError;
use crate::order::{Scheme, Version};

/// The place immediately before or after a version. `>=1` and `<1` are both the place before 1.
#[derive(Debug, Clone)]
pub(crate) struct Cut {
    pub(crate) version: Version,
    pub(crate) is_after: bool,
}

impl Cut {
    pub(crate) fn before(version: Version) -> Self {
        Self { version, is_after: false }
    }

    pub(crate) fn after(version: Version) -> Self {
        Self { version, is_after: true }
    }

    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        self.version.compare(&other.version).then(self.is_after.cmp(&other.is_after))
    }

    /// Whether the cut precedes `version` if that has `epoch`, and if `assumed` is the epoch of a cut that states none.
    fn precedes(&self, version: &Version, epoch: u64, assumed: u64) -> bool {
        let epochs = epoch.cmp(&self.version.epoch.unwrap_or(assumed));
        let order = epochs.then_with(|| version.compare_with_bound(&self.version));
        order.is_gt() || (order.is_eq() && !self.is_after)
    }
}

/// The versions between two cuts. The default has no bounds.
#[derive(Debug, Clone, Default)]
pub(crate) struct Interval {
    pub(crate) lower: Option<Cut>,
    pub(crate) upper: Option<Cut>,
}

impl Interval {
    pub(crate) fn only(version: Version) -> Self {
        Self { lower: Some(Cut::before(version.clone())), upper: Some(Cut::after(version)) }
    }

    pub(crate) fn above(cut: Cut) -> Self {
        Self { lower: Some(cut), upper: None }
    }

    pub(crate) fn below(cut: Cut) -> Self {
        Self { lower: None, upper: Some(cut) }
    }

    pub(crate) fn cuts(&self) -> impl Iterator<Item = &Cut> {
        self.lower.iter().chain(&self.upper)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lower
            .as_ref()
            .zip(self.upper.as_ref())
            .is_some_and(|(lower, upper)| lower.compare(upper).is_ge())
    }

    /// Whether `version` is in the interval if it has `epoch`. Bounds without an epoch are tried with 0 and with that one.
    ///
    /// Both bounds are read in the same way. Otherwise `>=2|<3` would contain `1:1`, which is above `0:2` and below `1:3`.
    pub(crate) fn contains(&self, version: &Version, epoch: u64) -> bool {
        let is_between = |assumed| {
            self.lower.as_ref().is_none_or(|cut| cut.precedes(version, epoch, assumed))
                && self.upper.as_ref().is_none_or(|cut| !cut.precedes(version, epoch, assumed))
        };
        is_between(0) || (epoch != 0 && is_between(epoch))
    }

    pub(crate) fn intersection(&self, other: &Self) -> Self {
        Self {
            lower: self.lower.iter().chain(&other.lower).max_by(|a, b| a.compare(b)).cloned(),
            upper: self.upper.iter().chain(&other.upper).min_by(|a, b| a.compare(b)).cloned(),
        }
    }

    /// The intervals that remain of `intervals` without the versions in `gap`.
    pub(crate) fn subtract(intervals: &[Self], gap: &Self) -> Vec<Self> {
        let sides = [gap.lower.clone().map(Self::below), gap.upper.clone().map(Self::above)];
        let parts = intervals.iter().flat_map(|it| sides.iter().flatten().map(|side| it.intersection(side)));
        parts.filter(|part| !part.is_empty()).collect()
    }

    /// Sorts the intervals, and joins those that touch or overlap.
    pub(crate) fn union(scheme: Scheme, intervals: Vec<Self>) -> Result<Vec<Self>, RangeError> {
        let sorted = sorted(intervals, &|a, b| match (&a.lower, &b.lower) {
            (Some(a), Some(b)) => a.compare(b),
            (a, b) => a.is_some().cmp(&b.is_some()),
        });
        let mut joined: Vec<Self> = Vec::new();
        for next in sorted {
            let Some(last) = joined.last_mut().filter(|last| last.reaches(&next)) else {
                joined.push(next);
                continue;
            };
            // A bound without an epoch or a revision covers more than its place in the order, which joining would lose.
            if scheme.is_distribution() && !last.joins_exactly(&next) {
                return Err(RangeError::Ambiguous(
                    "its alternatives overlap, so give each as a range of its own",
                ));
            }
            let uppers = last.upper.take().zip(next.upper);
            last.upper = uppers.map(|(a, b)| if a.compare(&b).is_lt() { b } else { a });
        }
        Ok(joined)
    }

    fn reaches(&self, next: &Self) -> bool {
        self.upper.as_ref().zip(next.lower.as_ref()).is_none_or(|(end, start)| end.compare(start).is_ge())
    }

    /// Whether `next` repeats this interval, or begins with the very bound that ends it.
    fn joins_exactly(&self, next: &Self) -> bool {
        let [lower, upper, next_lower, next_upper] = [&self.lower, &self.upper, &next.lower, &next.upper]
            .map(|cut| cut.as_ref().map(|cut| (&cut.version.text, cut.is_after)));
        (lower, upper) == (next_lower, next_upper) || (upper.is_some() && upper == next_lower)
    }
}

/// A stable merge sort. The standard library's may panic if the order is not transitive, and Maven's is not.
pub(crate) fn sorted<T>(mut items: Vec<T>, compare: &impl Fn(&T, &T) -> Ordering) -> Vec<T> {
    if items.len() < 2 {
        return items;
    }
    let mut merged = Vec::with_capacity(items.len());
    let mut right = sorted(items.split_off(items.len() / 2), compare).into_iter().peekable();
    for left in sorted(items, compare) {
        merged.extend(std::iter::from_fn(|| right.next_if(|right| compare(right, &left).is_lt())));
        merged.push(left);
    }
    merged.extend(right);
    merged
}
