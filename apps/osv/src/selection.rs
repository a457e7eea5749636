//! Decides which records are imported, and for which ecosystems.
//!
//! Contract: the result does not depend on the order of the records. For each id, the latest `modified` wins, and records with the
//! same time are united. Only an explicit request narrows the ecosystems for which the ledger follows an advisory.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use quorate_core::position::Micros;
use quorate_notary::Advisory;

use crate::affected::Affected;
use crate::ecosystem;
use crate::record::Record;
use crate::report::{Problem, Report};

/// Which advisories to import besides malware reports and those that the ledger follows.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    /// The ids or aliases of vulnerabilities.
    pub ids: Vec<String>,
    /// Ecosystems or releases, such as `npm` or `Debian:12`. If empty, all are selected.
    pub ecosystems: Vec<String>,
}

impl Selection {
    /// Whether it names the record together with some ecosystems.
    pub(crate) fn limits(&self, record: &Record) -> bool {
        !self.ecosystems.is_empty() && self.ids.iter().any(|name| record.is_called(name))
    }
}

enum Choice {
    Import(Box<Advisory>),
    SkipVulnerability,
    SkipEcosystem,
}

/// The records that were read so far.
pub(crate) struct Candidates<'a> {
    pub(crate) selection: &'a Selection,
    latest: BTreeMap<String, (Micros, Choice)>,
    /// The names that matched, each with the releases that it blocks and a file that has them.
    found: BTreeMap<&'a str, (String, BTreeSet<String>)>,
    pub(crate) report: Report,
}

impl<'a> Candidates<'a> {
    pub(crate) fn new(selection: &'a Selection) -> Self {
        Self { selection, latest: BTreeMap::new(), found: BTreeMap::new(), report: Report::default() }
    }

    /// `followed` has the ecosystems for which the ledger follows this record, if it does. Malware needs no such lookup.
    pub(crate) fn add(&mut self, record: &Record, followed: Option<&[String]>) {
        self.report.problems.extend(record.flaws.iter().map(|flaw| record.problem(flaw.clone())));
        if self.latest.get(&record.id).is_some_and(|(modified, _)| *modified > record.modified) {
            return;
        }
        let choice = self.choose(record, followed);
        match self.latest.entry(record.id.clone()) {
            Entry::Occupied(mut entry) if entry.get().0 == record.modified => {
                unite(&mut entry.get_mut().1, choice)
            }
            entry => drop(entry.insert_entry((record.modified, choice))),
        }
    }

    fn choose(&mut self, record: &Record, followed: Option<&[String]>) -> Choice {
        let Selection { ids, ecosystems: given } = self.selection;
        let names: Vec<_> = ids.iter().filter(|name| record.is_called(name)).collect();
        let is_named = !names.is_empty();
        if !record.is_malware && !is_named && followed.is_none() {
            return Choice::SkipVulnerability;
        }
        let is_elsewhere = !given.is_empty() && Affected::read(record, given).is_elsewhere;
        let ecosystems = match followed {
            None if is_elsewhere => return Choice::SkipEcosystem,
            // Malware is never limited to some ecosystems, so a later import cannot narrow it.
            _ if record.is_malware => Vec::new(),
            Some(remembered) if !is_named || is_elsewhere => remembered.to_vec(),
            _ => given
                .iter()
                .chain(followed.unwrap_or_default())
                .cloned()
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect(),
        };
        let affected = Affected::read(record, &ecosystems);
        if is_named && is_elsewhere && !record.is_withdrawn {
            let message =
                "it is not about the selected ecosystems, but it stays in force until it is withdrawn";
            self.report.warnings.extend([record.problem(message.to_owned())]);
        }
        for name in names {
            let (_, releases) =
                self.found.entry(name).or_insert_with(|| (record.source.clone(), BTreeSet::new()));
            releases.extend(
                affected.ecosystems.iter().filter(|_| ecosystems.is_empty() && !record.is_malware).cloned(),
            );
        }
        let is_complete =
            record.flaws.is_empty() && affected.flaws.is_empty() && affected.limitations.is_empty();
        self.report.problems.extend(affected.flaws.into_iter().map(|flaw| record.problem(flaw)));
        self.report.warnings.extend(affected.limitations.into_iter().map(|it| record.problem(it)));
        let mut ranges: Vec<_> = affected.ranges.into_iter().collect();
        ranges.shrink_to_fit();
        let (id, summary) = (record.id.clone(), record.summary.clone());
        let Record { modified, is_withdrawn, .. } = *record;
        Choice::Import(Box::new(Advisory {
            id,
            modified,
            summary,
            ranges,
            is_withdrawn,
            is_complete,
            is_named,
            ecosystems,
        }))
    }

    /// The advisories to import, and the report so far.
    pub(crate) fn finish(self) -> (Vec<Advisory>, Report) {
        let mut report = self.report;
        report.missing =
            self.selection.ids.iter().filter(|id| !self.found.contains_key(id.as_str())).cloned().collect();
        for (name, (source, ecosystems)) in self.found {
            let message = several_releases(&ecosystems);
            report.warnings.extend(message.map(|message| Problem {
                source: Some(source),
                advisory: Some(name.to_owned()),
                message,
            }));
        }
        let mut advisories = Vec::new();
        for (_, choice) in self.latest.into_values() {
            match choice {
                Choice::Import(advisory) => advisories.push(*advisory),
                Choice::SkipVulnerability => report.skipped_vulnerabilities += 1,
                Choice::SkipEcosystem => report.skipped_ecosystems += 1,
            }
        }
        report.selected = advisories.len();
        (advisories, report)
    }
}

fn unite(kept: &mut Choice, other: Choice) {
    match (kept, other) {
        (Choice::Import(_), Choice::Import(other)) if other.is_withdrawn => {}
        (Choice::Import(kept), Choice::Import(other)) if !kept.is_withdrawn => {
            kept.ranges.extend(other.ranges);
            kept.ranges.sort();
            kept.ranges.dedup();
            kept.is_named |= other.is_named;
            kept.is_complete &= other.is_complete;
        }
        (Choice::Import(_), Choice::SkipVulnerability | Choice::SkipEcosystem) => {}
        (kept, other) => *kept = other,
    }
}

/// Distributions backport fixes, and a range does not know its release, so one release's range covers another's fixed packages.
fn several_releases(ecosystems: &BTreeSet<String>) -> Option<String> {
    let has_sibling = |release: &&String| {
        let distribution = ecosystem::distribution(release);
        distribution.is_some()
            && ecosystems.iter().any(|it| it != *release && ecosystem::distribution(it) == distribution)
    };
    let releases: Vec<_> = ecosystems.iter().filter(has_sibling).map(String::as_str).collect();
    let example = releases.last()?;
    Some(format!(
        "it spans the releases {}, and the range of one may block the fixed packages of another; select yours, such as with \
         --ecosystem '{example}'",
        releases.join(", ")
    ))
}
