//! What an import has found and written: counted on the way, and reported at the end.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_client::{CertifiedCheckpoint, Committed};
use quorate_core::display;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::source::{Entry, Survey};

/// The largest value that a cluster takes unless it was founded with another limit.
const USUAL_MAX_VALUE: usize = 4 << 20;

/// The reasons for leaving out an entry that the ledger has, or had until it was removed on purpose.
const ACCOUNTED_FOR: [&str; 2] = ["repeated", "removed_from_ledger"];

/// The number of entries that a dry run shows.
const PREVIEWED: usize = 5;

/// An entry as it would be stored.
#[derive(Debug, Clone)]
pub struct Preview {
    /// The key, with its prefix.
    pub key: Bytes,
    /// The value, or `None` for a deletion.
    pub value: Option<Bytes>,
}

/// The result of an import that has reached the end of its source.
#[derive(Debug, Clone)]
pub struct Report {
    /// What the source contains, and how it was checked.
    pub survey: Survey,
    /// The name of the cursor in the ledger. A table with unique keys has none.
    pub name: Option<String>,
    /// The entries of the source, including those that earlier runs imported.
    pub counts: Counts,
    /// The number of entries that this run wrote, or would have written in a dry run.
    pub written: usize,
    /// The number of transactions that this run committed.
    pub transactions: usize,
    /// The checkpoint that covers the last of these transactions.
    pub checkpoint: Option<Arc<CertifiedCheckpoint>>,
    /// In a dry run, the first rows of a table, or the first entries of a history that are not imported yet.
    pub preview: Vec<Preview>,
    /// Why the ledger does not, or may not, reflect everything that the source's database held.
    pub omissions: Vec<String>,
    /// The revisions that the source has redacted and the ledger still holds, each with the command that erases it.
    pub unerased: Vec<String>,
}

/// The entries of a source, by type.
// Cursors in ledgers contain this as JSON, so the field names must not change.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Counts {
    /// Entries that write a value.
    pub values: usize,
    /// Entries that delete a key.
    pub deletes: usize,
    /// Entries that are not imported, by reason.
    pub left_out: BTreeMap<String, usize>,
}

impl Counts {
    /// The number of entries that are imported.
    pub const fn entries(&self) -> usize {
        self.values + self.deletes
    }

    pub(crate) fn leave_out(&mut self, what: &str, count: usize) {
        if count > 0 {
            *self.left_out.entry(what.to_owned()).or_default() += count;
        }
    }
}

#[derive(Default)]
pub(crate) struct Tally {
    /// With those of earlier runs.
    pub(crate) counts: Counts,
    /// Entries that this run has written, or would have.
    pub(crate) written: usize,
    pub(crate) omissions: Vec<String>,
    pub(crate) unerased: Vec<String>,
    transactions: usize,
    largest_value: usize,
    /// `None` unless this is a dry run.
    preview: Option<Vec<Preview>>,
    checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

impl Tally {
    pub(crate) fn new(dry_run: bool) -> Self {
        Self { preview: dry_run.then(Vec::new), ..Self::default() }
    }

    pub(crate) fn count(&mut self, entry: &Entry) {
        let (key, value) = match entry {
            Entry::Put { key, value, .. } => {
                self.counts.values += 1;
                self.largest_value = self.largest_value.max(value.len());
                (key, Some(value))
            }
            Entry::Delete { key, .. } => {
                self.counts.deletes += 1;
                (key, None)
            }
            Entry::LeftOut(what) => return self.counts.leave_out(what, 1),
        };
        if let Some(preview) = self.preview.as_mut().filter(|preview| preview.len() < PREVIEWED) {
            preview.push(Preview { key: key.clone(), value: value.cloned() });
        }
    }

    pub(crate) fn committed(&mut self, committed: Committed) {
        self.transactions += 1;
        self.checkpoint = committed.checkpoint;
    }

    /// Adds to an error what was written before it.
    pub(crate) fn explain(&self, error: Error) -> Error {
        if self.transactions == 0 {
            return error;
        }
        Error::Incomplete { written: self.written, source: Box::new(error) }
    }

    pub(crate) fn into_report(self, survey: Survey, name: Option<String>) -> Report {
        let Self { counts, written, transactions, checkpoint, preview, mut omissions, unerased, .. } = self;
        let omitted = counts.left_out.iter().filter(|(what, _)| !ACCOUNTED_FOR.contains(&what.as_str()));
        omissions.extend(omitted.map(|(what, count)| {
            format!("entries are left out: {} ({})", display::thousands(*count), what.replace('_', " "))
        }));
        Report {
            survey,
            name,
            counts,
            written,
            transactions,
            checkpoint,
            preview: preview.unwrap_or_default(),
            omissions,
            unerased,
        }
    }

    pub(crate) fn warnings(&self, is_limit_known: bool) -> Vec<String> {
        let mut warnings = Vec::new();
        if ACCOUNTED_FOR.iter().any(|what| self.counts.left_out.contains_key(*what)) {
            warnings.push("some entries of the source are left out; the report says which".to_owned());
        }
        if !is_limit_known
            && self.transactions == 0
            && self.written > 0
            && self.largest_value > USUAL_MAX_VALUE
        {
            warnings.push(format!(
                "the largest value has {} bytes: the cluster's settings.max_value_bytes must allow that, and its default \
                 does not",
                display::thousands(self.largest_value)
            ));
        }
        warnings
    }
}
