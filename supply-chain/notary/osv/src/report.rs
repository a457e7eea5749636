//! What an import found and did.

use std::fmt;

use quorate_core::report::Text;
use quorate_notary::AdvisoryChange;
use quorate_notary::rule::Proposal;
use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};
use serde_json::json;

/// The most problems, and the most warnings, that a report keeps.
const MAX_KEPT: usize = 1_000;

/// The result of an import. Every count is of distinct advisory ids.
#[derive(Debug, Default)]
pub struct Report {
    /// The advisories that were compared with the ledger.
    pub selected: usize,
    /// Those that differed from the ledger, in the order of their ids. The others were unchanged.
    pub changes: Vec<(String, AdvisoryChange)>,
    /// The vulnerabilities that were skipped because they are not named, and the ledger does not follow them.
    pub skipped_vulnerabilities: usize,
    /// The advisories that were skipped because they affect none of the selected ecosystems.
    pub skipped_ecosystems: usize,
    /// The number of transactions written.
    pub transactions: usize,
    /// The names that match no record in the selected ecosystems.
    pub missing: Vec<String>,
    /// The files and records that could not be imported completely.
    pub problems: Problems,
    /// The valid records that block more, or less, than the user may expect.
    pub warnings: Problems,
    /// After a dry run, the advisories that would gain ranges, and with [`previews_all`](crate::Selection::previews_all) those that
    /// were skipped.
    pub proposals: Vec<Proposal>,
}

impl Report {
    /// The number of advisories that the ledger already had.
    pub const fn unchanged(&self) -> usize {
        self.selected - self.changes.len()
    }

    /// The number of advisories whose change has this [word](AdvisoryChange::word).
    pub fn count(&self, change: &str) -> usize {
        self.changes.iter().filter(|(_, it)| it.word() == change).count()
    }
}

/// As in the document `advisory_import`.
impl Serialize for Report {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let changes =
            self.changes.iter().map(|(id, change)| json!({"advisory": id, "change": change.word()}));
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("selected", &Text(self.selected))?;
        map.serialize_entry("unchanged", &Text(self.unchanged()))?;
        map.serialize_entry("skipped_vulnerabilities", &Text(self.skipped_vulnerabilities))?;
        map.serialize_entry("skipped_ecosystems", &Text(self.skipped_ecosystems))?;
        map.serialize_entry("transactions", &Text(self.transactions))?;
        map.serialize_entry("changes", &Vec::from_iter(changes))?;
        map.serialize_entry("missing", &self.missing)?;
        map.serialize_entry("problem_count", &Text(self.problems.count))?;
        map.serialize_entry("problems", &self.problems.first)?;
        map.serialize_entry("warning_count", &Text(self.warnings.count))?;
        map.serialize_entry("warnings", &self.warnings.first)?;
        map.end()
    }
}

/// The first thousand problems of a kind, and their total number.
#[derive(Debug, Default)]
pub struct Problems {
    /// In the order in which they were found.
    pub first: Vec<Problem>,
    /// How many there were.
    pub count: usize,
}

impl Extend<Problem> for Problems {
    fn extend<I: IntoIterator<Item = Problem>>(&mut self, problems: I) {
        for problem in problems {
            self.count += 1;
            if self.first.len() < MAX_KEPT {
                self.first.push(problem);
            }
        }
    }
}

/// Something about one file or record that the user must know. Its text comes from the input, and is not escaped.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// The file, and the line on which the record starts unless that is the first. It is `None` if the ledger refused the record.
    pub source: Option<String>,
    /// The id of the record, if it could be read.
    pub advisory: Option<String>,
    /// What is wrong, and what follows from it.
    pub message: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject: Vec<_> = self.advisory.iter().chain(&self.source).map(String::as_str).collect();
        write!(f, "{}: {}", subject.join(" in "), self.message)
    }
}
