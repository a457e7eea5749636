//! The version ranges and exceptions on which the lost end of a history has a bearing.

use std::collections::BTreeSet;

use quorate_core::position::LogIndex;
use quorate_keys::registry::{ADVISORY, EXCEPTION, RANGE};

use super::advisory::{AdvisoryRange, Decision, StatedRange};
use super::facts::Facts;
use super::needs::Needs;

/// The keys that a lost transaction wrote, or whose writes a lost retraction concerns.
#[derive(Debug, Default)]
pub(super) struct TouchedRanges {
    ranges: BTreeSet<String>,
    decisions: BTreeSet<String>,
    exceptions: BTreeSet<String>,
}

/// What a lost history held about version ranges.
#[derive(Debug, Default)]
pub struct LostRanges {
    /// Those in force at the end, and those that were lost even if they were lifted. A lift is lost like any other approval.
    pub ranges: Vec<AdvisoryRange>,
    /// The keys of the exceptions that may have been ended.
    pub exceptions: Vec<String>,
    /// The keys with a value that may have been a range.
    pub(super) unreadable: Vec<String>,
}

impl TouchedRanges {
    pub(super) fn touch(&mut self, key: &str) {
        let families =
            [(RANGE, &mut self.ranges), (ADVISORY, &mut self.decisions), (EXCEPTION, &mut self.exceptions)];
        if let Some((_, keys)) = families.into_iter().find(|(family, _)| key.starts_with(family.prefix())) {
            keys.insert(key.to_owned());
        }
    }

    pub(super) fn has_decisions(&self) -> bool {
        !self.decisions.is_empty()
    }

    /// Adds the key of a write if it states a range of a touched advisory. Retracting or erasing a lift brings that range back.
    pub(super) fn add_decided(&mut self, key: &[u8], value: Option<&[u8]>) {
        let Some(key) = str::from_utf8(key).ok().filter(|key| key.starts_with(RANGE.prefix())) else {
            return;
        };
        let is_decided =
            |it: &AdvisoryRange| self.decisions.contains(&Decision::key(&it.advisory).to_string());
        if !self.ranges.contains(key)
            && value.and_then(AdvisoryRange::read_all).is_some_and(|all| all.iter().any(is_decided))
        {
            self.ranges.insert(key.to_owned());
        }
    }

    pub(super) fn conclude(&self, facts: &Facts, cut_off: LogIndex) -> Result<LostRanges, Needs> {
        let exceptions = Vec::from_iter(self.exceptions.iter().cloned());
        if self.ranges.is_empty() {
            return Ok(LostRanges { exceptions, ..LostRanges::default() });
        }
        facts.with_ranges(|known, needs| {
            let stated = self.ranges.iter().flat_map(|key| known.stated(key.clone(), |_| true, needs));
            let counts = |it: &StatedRange| it.lifted_at.is_none() || it.index >= cut_off;
            LostRanges {
                ranges: stated.filter(counts).map(|it| it.stated).collect(),
                exceptions,
                unreadable: self.ranges.iter().filter(|key| known.is_unreadable(key)).cloned().collect(),
            }
        })
    }
}
