//! Decides which records are imported, and for which ecosystems.
//!
//! Contract: the result does not depend on the order of the records. For each id, the latest `modified` wins, and records with the
//! same time are united. Only an explicit request narrows the ecosystems for which the ledger follows an advisory.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use quorate_core::position::Micros;
use quorate_notary::Advisory;
use quorate_notary::rule::{Names, Proposal, Selected, Severity};

use crate::affected::Affected;
use crate::ecosystem;
use crate::record::Record;
use crate::report::{Problem, Report};
use crate::wanted::{Selection, Wanted, union};

enum Choice {
    Import(Box<Advisory>),
    /// It has a proposal if all vulnerabilities are previewed.
    SkipVulnerability(Option<Box<Proposal>>),
    SkipEcosystem,
}

/// The latest version of a record.
struct Candidate {
    modified: Micros,
    choice: Choice,
    severity: Severity,
    /// Its id and aliases, followed by what it fixes. They are kept only if any vulnerability is wanted.
    names: Vec<String>,
    /// How many of `names` are its own.
    own: usize,
}

/// The records that were read so far.
pub(crate) struct Candidates<'a> {
    selection: &'a Selection,
    pub(crate) wanted: Wanted,
    latest: BTreeMap<String, Candidate>,
    /// The given names that matched.
    found: BTreeSet<String>,
    /// The ecosystems of the records that would be imported without a selection of ecosystems.
    ecosystems: BTreeSet<String>,
    pub(crate) report: Report,
}

impl<'a> Candidates<'a> {
    pub(crate) fn new(selection: &'a Selection, wanted: Wanted) -> Self {
        let (latest, found, ecosystems, report) = Default::default();
        Self { selection, wanted, latest, found, ecosystems, report }
    }

    /// Whether the user names the record together with some ecosystems.
    pub(crate) fn is_limited(&self, record: &Record) -> bool {
        !self.selection.ecosystems.is_empty()
            && self.wanted.called(record.names()).iter().any(|it| it.given.is_some())
    }

    /// `followed` has the ecosystems for which the ledger follows this record, if it does. Malware needs no such lookup.
    pub(crate) fn add(&mut self, record: &Record, followed: Option<&[String]>) {
        self.report.problems.extend(record.flaws.iter().map(|flaw| record.problem(flaw.clone())));
        if self.latest.get(&record.id).is_some_and(|kept| kept.modified > record.modified) {
            return;
        }
        let choice = self.choose(record, followed);
        match self.latest.entry(record.id.clone()) {
            Entry::Occupied(mut entry) if entry.get().modified == record.modified => {
                unite(&mut entry.get_mut().choice, choice);
            }
            entry => {
                let names: Vec<_> = record.names().filter(|_| !self.wanted.is_empty()).cloned().collect();
                let own = names.len().min(1 + record.aliases.len());
                entry.insert_entry(Candidate {
                    modified: record.modified,
                    choice,
                    severity: record.severity,
                    names,
                    own,
                });
            }
        }
    }

    fn choose(&mut self, record: &Record, followed: Option<&[String]>) -> Choice {
        let given = &self.selection.ecosystems;
        let wanted = self.wanted.called(record.names());
        let names: Vec<_> = wanted.iter().filter_map(|it| it.given.clone()).collect();
        let is_named = !names.is_empty();
        if !record.is_malware && wanted.is_empty() && followed.is_none() {
            let is_previewed = self.selection.previews_all && !record.is_withdrawn;
            return Choice::SkipVulnerability(is_previewed.then(|| Box::new(unselected(record, given))));
        }
        let mut is_outside = |selection: &[String]| {
            if selection.is_empty() {
                return false;
            }
            let affected = Affected::read(record, selection);
            self.ecosystems.extend(affected.ecosystems);
            affected.is_elsewhere
        };
        let is_elsewhere = is_outside(given);
        let ecosystems = match followed {
            Some(remembered) if !is_named || is_elsewhere => remembered.to_vec(),
            Some(remembered) => {
                Vec::from_iter(given.iter().chain(remembered).cloned().collect::<BTreeSet<_>>())
            }
            _ if is_elsewhere => return Choice::SkipEcosystem,
            // Malware is never limited to some ecosystems, so a later import cannot narrow it.
            _ if record.is_malware => Vec::new(),
            _ if is_named => union([given]),
            _ => match union(wanted.iter().map(|it| &it.selected.ecosystems)) {
                remembered if is_outside(&remembered) => return Choice::SkipEcosystem,
                remembered => remembered,
            },
        };
        if is_named && is_elsewhere && !record.is_withdrawn {
            let message =
                "it is not about the selected ecosystems, but it stays in force until it is withdrawn";
            self.report.warnings.extend([record.problem(message.to_owned())]);
        }
        self.found.extend(names);
        Choice::Import(Box::new(Advisory { is_named, ..self.advisory(record, ecosystems) }))
    }

    fn advisory(&mut self, record: &Record, ecosystems: Vec<String>) -> Advisory {
        let Affected { ranges, flaws, limitations, unknown_releases, .. } =
            Affected::read(record, &ecosystems);
        let is_complete = record.flaws.is_empty() && flaws.is_empty() && limitations.is_empty();
        let unknown = unknown_releases.into_iter().map(|name| {
            format!("the release of {name:?} is not known, so its ranges apply to all releases; --ecosystem can leave it out")
        });
        self.report.problems.extend(flaws.into_iter().map(|flaw| record.problem(flaw)));
        self.report.warnings.extend(limitations.into_iter().chain(unknown).map(|it| record.problem(it)));
        Advisory {
            id: record.id.clone(),
            aliases: record.names().skip(1).cloned().collect(),
            modified: record.modified,
            summary: record.summary.clone(),
            ranges: ranges.into_iter().collect(),
            is_withdrawn: record.is_withdrawn,
            is_complete,
            // A malformed field may have said that it is malware.
            is_vulnerability: !record.is_malware && record.flaws.is_empty(),
            is_named: false,
            ecosystems,
        }
    }

    /// Learns the other names of the wanted vulnerabilities. Returns the ids of the skipped records that have one of those.
    pub(crate) fn learn_names(&mut self) -> Vec<String> {
        while self.latest.values().filter(|it| self.wanted.learn(&it.names[..it.own])).count() > 0 {}
        let is_missed = |it: &Candidate| {
            matches!(it.choice, Choice::SkipVulnerability(_)) && !self.wanted.called(&it.names).is_empty()
        };
        self.latest.iter().filter(|(_, it)| is_missed(it)).map(|(id, _)| id.clone()).collect()
    }

    /// The advisories to import, the vulnerabilities to remember, and the report so far.
    pub(crate) fn finish(self) -> (Vec<(Advisory, Severity)>, Vec<Selected>, Report) {
        let mut report = self.report;
        let is_found = |id: &&String| self.found.iter().any(|found| found.eq_ignore_ascii_case(id));
        report.missing = self.selection.ids.iter().filter(|id| !is_found(id)).cloned().collect();
        report
            .warnings
            .extend(self.selection.ecosystems.iter().filter_map(|it| unmatched(it, &self.ecosystems)));
        let mut advisories = Vec::new();
        for Candidate { choice, severity, names, .. } in self.latest.into_values() {
            match choice {
                Choice::Import(mut advisory) => {
                    let wanted = self.wanted.called(&names);
                    advisory.aliases.extend(wanted.iter().flat_map(|it| it.selected.names.all()).cloned());
                    let mut seen = BTreeSet::from([advisory.id.to_uppercase()]);
                    advisory.aliases.retain(|name| seen.insert(name.to_uppercase()));
                    advisory.aliases.sort();
                    advisories.push((*advisory, severity));
                }
                Choice::SkipVulnerability(proposal) => {
                    report.skipped_vulnerabilities += 1;
                    report.proposals.extend(proposal.map(|it| *it));
                }
                Choice::SkipEcosystem => report.skipped_ecosystems += 1,
            }
        }
        report.selected = advisories.len();
        (advisories, self.wanted.to_remember(&report.missing), report)
    }
}

/// What a vulnerability would block if it were named. Its flaws are not reported, because it is not imported.
fn unselected(record: &Record, ecosystems: &[String]) -> Proposal {
    Proposal {
        names: Names { id: record.id.clone(), aliases: record.names().skip(1).cloned().collect() },
        severity: record.severity,
        is_selected: false,
        ranges: Affected::read(record, ecosystems).ranges.into_iter().collect(),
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
        (Choice::SkipVulnerability(Some(kept)), Choice::SkipVulnerability(other)) => {
            kept.ranges.extend(other.into_iter().flat_map(|it| it.ranges));
        }
        (Choice::Import(_), Choice::SkipVulnerability(_) | Choice::SkipEcosystem) => {}
        (kept, other) => *kept = other,
    }
}

/// Warns of a release that selects nothing, although the records have others of its distribution.
fn unmatched(selected: &str, seen: &BTreeSet<String>) -> Option<Problem> {
    let others: Vec<_> =
        seen.iter().filter(|it| ecosystem::is_same_family(selected, it)).map(String::as_str).collect();
    let is_unmatched = !others.is_empty() && !others.iter().any(|it| ecosystem::selects(selected, it));
    let message = format!("no record has this release; they have {}", others.join(", "));
    is_unmatched.then(|| Problem { source: None, advisory: Some(selected.to_owned()), message })
}
