//! What an import has found and written: counted on the way, and reported at the end.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_client::{CertifiedCheckpoint, Committed};
use serde::{Deserialize, Serialize};

use super::source::{Entry, Survey};
use crate::error::{CliError, Exit};
use crate::output::{json, text, time};

/// The largest value that a cluster takes unless it was founded with another limit.
const USUAL_MAX_VALUE: usize = 4 << 20;

/// The entries of a source. It is stored in ledgers: keep the names of its fields.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Counts {
    pub(super) values: usize,
    pub(super) deletes: usize,
    left_out: BTreeMap<String, usize>,
}

impl Counts {
    pub(super) const fn entries(&self) -> usize {
        self.values + self.deletes
    }

    pub(super) fn leave_out(&mut self, what: &str, count: usize) {
        if count > 0 {
            *self.left_out.entry(what.to_owned()).or_default() += count;
        }
    }
}

#[derive(Default)]
pub(super) struct Tally {
    /// With those of earlier runs.
    pub(super) counts: Counts,
    /// Entries that this run has written, or would have.
    pub(super) written: usize,
    transactions: usize,
    largest_value: usize,
    checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

impl Tally {
    pub(super) fn count(&mut self, entry: &Entry) {
        match entry {
            Entry::Put { value, .. } => {
                self.counts.values += 1;
                self.largest_value = self.largest_value.max(value.len());
            }
            Entry::Delete { .. } => self.counts.deletes += 1,
            Entry::LeftOut(what) => self.counts.leave_out(what, 1),
        }
    }

    pub(super) fn committed(&mut self, committed: Committed) {
        self.transactions += 1;
        self.checkpoint = committed.checkpoint;
    }

    /// Adds to an error what was written before it.
    pub(super) fn explain(&self, error: CliError) -> CliError {
        if self.transactions == 0 {
            return error;
        }
        let next = match error.exit() {
            (exit, Some(next)) if exit != Exit::Unavailable => next,
            _ => "run the same command again: it continues, and writes nothing twice".to_owned(),
        };
        let done = format!("entries imported before that: {}", text::thousands(self.written));
        CliError::Partly { done, source: Box::new(error), next }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if !self.counts.left_out.is_empty() {
            warnings.push("some entries of the source are left out; the report says which".to_owned());
        }
        if self.transactions == 0 && self.written > 0 && self.largest_value > USUAL_MAX_VALUE {
            warnings.push(format!(
                "the largest value has {} bytes: the cluster's settings.max_value_bytes must allow that, and its default \
                 does not",
                text::thousands(self.largest_value)
            ));
        }
        warnings
    }
}

/// The document `import`.
#[derive(Serialize)]
pub(super) struct Document {
    ledger: String,
    source: &'static str,
    name: Option<String>,
    dry_run: bool,
    units: &'static str,
    first: String,
    last: String,
    digests: BTreeMap<&'static str, String>,
    checked: Vec<&'static str>,
    values: String,
    deletes: String,
    left_out: BTreeMap<String, String>,
    already_there: String,
    written: String,
    transactions: String,
    seconds: String,
    checkpoint: Option<json::Checkpoint>,
}

impl Document {
    pub(super) fn new(
        ledger: &str,
        name: Option<String>,
        dry_run: bool,
        survey: &Survey,
        tally: &Tally,
        took: Duration,
    ) -> Self {
        let counts = &tally.counts;
        Self {
            ledger: ledger.to_owned(),
            source: survey.kind,
            name,
            dry_run,
            units: survey.units,
            first: survey.first.to_string(),
            last: survey.last.to_string(),
            digests: survey.digests.iter().cloned().collect(),
            checked: survey.checked.clone(),
            values: counts.values.to_string(),
            deletes: counts.deletes.to_string(),
            left_out: counts.left_out.iter().map(|(what, count)| (what.clone(), count.to_string())).collect(),
            already_there: counts.entries().saturating_sub(tally.written).to_string(),
            written: tally.written.to_string(),
            transactions: tally.transactions.to_string(),
            seconds: time::seconds_exact(took),
            checkpoint: tally.checkpoint.as_deref().map(json::Checkpoint::of),
        }
    }
}

pub(super) fn table(document: &Document) -> String {
    let Document { ledger, source, units, first, last, seconds, .. } = document;
    let number = |digits: &String| digits.parse().map_or_else(|_| digits.clone(), text::thousands);
    let words = |name: &str| name.replace('_', " ");
    let range = if first == "1" && last == "0" {
        format!("no {units}")
    } else {
        format!("{units} {first} to {last}")
    };
    let mut lines = vec![("source", format!("{}, {range}", document.name.as_deref().unwrap_or(source)))];
    lines.extend(document.digests.iter().map(|(name, digest)| (*name, digest.clone())));
    lines.push(("checked", words(&document.checked.join(", "))));
    lines.push(("values", number(&document.values)));
    lines.push(("deletes", number(&document.deletes)));
    lines.extend(
        document
            .left_out
            .iter()
            .map(|(what, count)| ("left out", format!("{} ({})", number(count), words(what)))),
    );
    lines.push(("already there", number(&document.already_there)));
    let written = number(&document.written);
    lines.push(if document.dry_run {
        ("would write", format!("{written} to the ledger {ledger}; this was a dry run"))
    } else {
        ("written", format!("{written} to the ledger {ledger}, in {seconds} s"))
    });
    let checkpoint = document.checkpoint.iter();
    lines.extend(checkpoint.map(|at| ("checkpoint", format!("size {}, root {}", at.size, at.log_root))));
    lines.iter().map(|(name, value)| format!("{:15}{}\n", words(name), text::line(value))).collect()
}

#[cfg(test)]
mod tests {
    use super::super::source::Mode;
    use super::*;
    use crate::output::golden;

    #[test]
    fn the_document_is_what_programs_rely_on() {
        let (digests, checked) = (vec![("file_sha256", "ab".to_owned())], vec!["syntax"]);
        let mode = Mode::Rows { update: false };
        let survey = Survey { kind: "csv", units: "rows", first: 1, last: 3, digests, checked, mode };
        let tally =
            Tally { counts: Counts { values: 3, ..Counts::default() }, written: 1, ..Tally::default() };
        let document = Document::new("default", None, true, &survey, &tally, Duration::from_secs(1));
        let expected = concat!(
            r#"{"schema": 1,"kind": "import","ledger": "default","source": "csv","name": null,"dry_run": true,"#,
            r#""units": "rows","first": "1","last": "3","digests": {"file_sha256": "ab"},"checked": ["syntax"],"#,
            r#""values": "3","deletes": "0","left_out": {},"already_there": "2","written": "1","transactions": "0","#,
            r#""seconds": "1.000","checkpoint": null}"#
        );
        assert_eq!(golden::compact("import", &document), expected);
    }
}
