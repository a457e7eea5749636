//! Decides what a feed's record of an advisory changes in a ledger.

use quorate_core::position::{LogIndex, Micros};
use serde::Serialize;

use super::advisory::{AdvisoryRange, Decision, Lifts};
use super::facts::Facts;
use super::names::Names;
use super::needs::Needs;
use super::ranges::AdvisoryFacts;
use crate::package::PackageRange;
use crate::record::Status;

/// One version of an advisory, as a feed publishes it.
#[derive(Debug, Clone, Default)]
pub struct Advisory {
    /// Its id.
    pub id: String,
    /// Its other names, and the vulnerabilities that it fixes.
    pub aliases: Vec<String>,
    /// Its date. The later of two versions wins.
    pub modified: Micros,
    /// One line about it.
    pub summary: String,
    /// What it affects. For a withdrawn advisory, these only help to find what was imported earlier.
    pub ranges: Vec<PackageRange>,
    /// Whether the feed has withdrawn it.
    pub is_withdrawn: bool,
    /// Whether all of the record was understood. If not, it lifts nothing.
    pub is_complete: bool,
    /// Whether it is known not to be about malware.
    pub is_vulnerability: bool,
    /// Whether the user asked for it by id, which overrides an earlier withdrawal by hand.
    pub is_named: bool,
    /// The ecosystems and releases that were selected; empty for all. They are only remembered.
    pub ecosystems: Vec<String>,
}

/// An advisory that a dry run has not written, and whose effect can be previewed.
#[derive(Debug, Clone)]
pub struct Proposal {
    /// Its id and its other names.
    pub names: Names,
    /// What its feed says.
    pub severity: Severity,
    /// Whether the import would write it.
    pub is_selected: bool,
    /// What it affects.
    pub ranges: Vec<PackageRange>,
}

/// How severe a feed considers an advisory, in ascending order. No verdict depends on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(into = "&'static str")]
#[expect(missing_docs, reason = "these are the usual ratings")]
pub enum Severity {
    Unknown,
    Low,
    Medium,
    High,
    Critical,
    Malware,
}

impl Severity {
    /// The word in tables and documents.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Low => "low",
            Self::Medium => "medium",
            Self::High => "high",
            Self::Critical => "critical",
            Self::Malware => "malware",
        }
    }
}

impl From<Severity> for &'static str {
    fn from(severity: Severity) -> Self {
        severity.word()
    }
}

/// What an import did with one advisory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdvisoryChange {
    /// None of its ranges was in force, and now they are.
    Added,
    /// Ranges were added or lifted.
    Modified,
    /// Its imported ranges were lifted.
    Withdrawn,
    /// It refuses the same as before. Its date was recorded, so that an older version cannot replace it.
    Noted,
    /// The ledger has a later version.
    Older,
    /// This version was imported, and then withdrawn by hand.
    WithdrawnByHand,
    /// It has ranges to lift, which the caller may not do. Its new ranges were added.
    LiftDenied,
    /// It has ranges to lift, and the ledger requires `--retrust`. Its new ranges were added.
    NeedsRetrust,
    /// It cannot be imported, for this reason.
    Invalid(String),
}

impl AdvisoryChange {
    /// The stable name that is used in JSON output.
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Added => "added",
            Self::Modified => "modified",
            Self::Withdrawn => "withdrawn",
            Self::Noted => "noted",
            Self::Older => "older",
            Self::WithdrawnByHand => "withdrawn_by_hand",
            Self::LiftDenied => "lift_denied",
            Self::NeedsRetrust => "needs_retrust",
            Self::Invalid(_) => "invalid",
        }
    }
}

/// What an importer may do besides adding ranges.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Importer {
    /// It cannot write privileged keys.
    Add,
    /// It can, but has not asked for a lift.
    Record,
    /// It can, and has asked for one.
    Lift,
}

/// The writes for one advisory.
#[derive(Debug, Default)]
pub struct Update {
    /// The ranges to add.
    pub ranges: Vec<AdvisoryRange>,
    /// The decision to record.
    pub decision: Option<Decision>,
    /// `None` if there is nothing to write or to report.
    pub change: Option<AdvisoryChange>,
}

impl Advisory {
    fn update(&self, known: &AdvisoryFacts, authority: Importer) -> Update {
        let modified = Some(self.modified);
        if let Some(change) = self.reason_to_skip(known) {
            return Update { change: Some(change), ..Update::default() };
        }
        let mut wanted = if self.is_withdrawn { Vec::new() } else { self.ranges.clone() };
        wanted.sort();
        wanted.dedup();
        let lifts =
            if self.is_complete && authority == Importer::Lift { Lifts::Imported } else { Lifts::Nothing };
        let decision = Decision {
            advisory: self.id.clone(),
            aliases: if wanted.is_empty() { Vec::new() } else { self.aliases.clone() },
            ranges: wanted,
            modified,
            lifts: Lifts::Imported,
            reason: String::new(),
            ecosystems: self.ecosystems.clone(),
        };
        let in_force = || known.ranges.iter().filter(|it| it.lifted_at.is_none());
        let has_stale = self.is_complete && in_force().any(|it| decision.lifts(&it.stated, it.index));
        let is_stated = |range: &PackageRange, since: Option<Micros>| {
            let mut stated = in_force().map(|it| &it.stated);
            stated.any(|it| it.range == *range && it.status == Status::Untrusted && it.modified >= since)
        };
        let is_recorded = last_import(&known.decisions).is_some_and(|last| {
            last.modified == modified
                && last.ranges == decision.ranges
                && last.ecosystems == decision.ecosystems
                && last.aliases == decision.aliases
        });
        let decides = authority != Importer::Add && (!is_recorded || (has_stale && lifts == Lifts::Imported));
        // A decision states all its ranges again, so that they depend on no other principal's write, which could be retracted.
        let missing = decision.ranges.iter().filter(|range| decides || !is_stated(range, modified));
        let ranges: Vec<_> = missing.map(|range| self.stated(range)).collect();
        let refuses_more = ranges.iter().any(|it| !is_stated(&it.range, None));
        let change = match authority {
            Importer::Add if has_stale => Some(AdvisoryChange::LiftDenied),
            Importer::Record if has_stale => Some(AdvisoryChange::NeedsRetrust),
            _ if has_stale && decision.ranges.is_empty() => Some(AdvisoryChange::Withdrawn),
            _ if refuses_more && in_force().next().is_none() => Some(AdvisoryChange::Added),
            _ if refuses_more || has_stale => Some(AdvisoryChange::Modified),
            _ => (decides || !ranges.is_empty()).then_some(AdvisoryChange::Noted),
        };
        Update { ranges, decision: decides.then_some(Decision { lifts, ..decision }), change }
    }

    fn reason_to_skip(&self, known: &AdvisoryFacts) -> Option<AdvisoryChange> {
        // Only a privileged date can suppress a record. Anyone could have put one into a range.
        if last_import(&known.decisions).is_some_and(|last| last.modified > Some(self.modified)) {
            return Some(AdvisoryChange::Older);
        }
        let by_hand = |index| known.decisions.iter().any(|(it, at)| *at == index && it.modified.is_none());
        let same = || known.ranges.iter().filter(|it| it.stated.modified == Some(self.modified));
        let is_withdrawn =
            same().all(|it| it.lifted_at.is_some()) && same().filter_map(|it| it.lifted_at).any(by_hand);
        (is_withdrawn && !self.is_named && !self.is_withdrawn).then_some(AdvisoryChange::WithdrawnByHand)
    }

    fn stated(&self, range: &PackageRange) -> AdvisoryRange {
        AdvisoryRange {
            advisory: self.id.clone(),
            range: range.clone(),
            status: Status::Untrusted,
            modified: Some(self.modified),
            vulnerability: self.is_vulnerability,
            reason: self.summary.chars().take(AdvisoryRange::MAX_REASON_CHARS).collect(),
        }
    }
}

impl Facts {
    /// What importing each advisory would write.
    pub fn updates(&self, advisories: &[&Advisory], authority: Importer) -> Result<Vec<Update>, Needs> {
        let known: Vec<_> = self.with_ranges(|ranges, needs| {
            advisories.iter().map(|it| ranges.advisory(&it.id, &it.ranges, needs)).collect()
        })?;
        Ok(advisories.iter().zip(&known).map(|(advisory, known)| advisory.update(known, authority)).collect())
    }

    /// The last decision of an import for each advisory.
    pub fn last_imports(&self, ids: &[&str]) -> Result<Vec<Option<Decision>>, Needs> {
        self.with_ranges(|ranges, needs| {
            ids.iter().map(|id| last_import(ranges.decisions(id, needs)).cloned()).collect()
        })
    }
}

/// The latest version that a principal with the right to lift has imported.
fn last_import(decisions: &[(Decision, LogIndex)]) -> Option<&Decision> {
    decisions
        .iter()
        .map(|(decision, _)| decision)
        .filter(|it| it.modified.is_some())
        .max_by_key(|it| it.modified)
}
