//! What an import has found and written: counted on the way, and reported at the end.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_client::report::Checkpoint;
use quorate_client::{CertifiedCheckpoint, Committed};
use quorate_core::display;
use quorate_core::report::{Bytes, Text, seconds_exact};
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Serialize, Serializer};

use crate::error::Error;
use crate::source::{Entry, Opened, Survey};

/// The largest value that a cluster takes unless it was founded with another limit.
const USUAL_MAX_VALUE: usize = 4 << 20;

/// The reasons for leaving out an entry that the ledger has, or had until it was removed on purpose.
const ACCOUNTED_FOR: [&str; 2] = ["repeated", "removed_from_ledger"];

/// The number of entries that a dry run shows.
const PREVIEWED: usize = 5;

/// An entry as it would be stored.
#[derive(Debug, Clone, Serialize)]
pub struct Preview {
    /// The key, with its prefix.
    pub key: Bytes,
    /// The value, or `None` for a deletion.
    pub value: Option<Bytes>,
}

/// The result of an import that has reached the end of its source, and the document `import`.
#[derive(Debug, Clone)]
pub struct Report {
    /// What the source contains, and how it was checked.
    pub survey: Survey,
    /// The name of the cursor in the ledger. A table with unique keys has none.
    pub name: Option<String>,
    /// Whether nothing was to be written.
    pub dry_run: bool,
    /// How long the import took.
    pub elapsed: Duration,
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
    /// The length of the largest value that this run has seen, in bytes.
    pub largest_value: usize,
}

impl Serialize for Report {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { survey, counts, .. } = self;
        let left_out = counts.left_out.iter().map(|(what, count)| (what, Text(count)));
        let mut map = serializer.serialize_map(None)?;
        map.serialize_entry("source", survey.kind)?;
        map.serialize_entry("name", &self.name)?;
        map.serialize_entry("dry_run", &self.dry_run)?;
        map.serialize_entry("units", survey.units)?;
        map.serialize_entry("first", &Text(survey.first))?;
        map.serialize_entry("last", &Text(survey.last))?;
        map.serialize_entry("digests", &BTreeMap::from_iter(survey.digests.clone()))?;
        map.serialize_entry("checked", &survey.checked)?;
        map.serialize_entry("unverified", &Text(survey.unverified))?;
        map.serialize_entry("values", &Text(counts.values))?;
        map.serialize_entry("deletes", &Text(counts.deletes))?;
        map.serialize_entry("left_out", &BTreeMap::from_iter(left_out))?;
        map.serialize_entry("already_there", &Text(self.already_there()))?;
        map.serialize_entry("written", &Text(self.written))?;
        map.serialize_entry("transactions", &Text(self.transactions))?;
        map.serialize_entry("seconds", &seconds_exact(self.elapsed))?;
        map.serialize_entry("checkpoint", &self.checkpoint.as_deref().map(Checkpoint::of))?;
        map.serialize_entry("preview", &self.preview)?;
        map.end()
    }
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

impl Report {
    pub(crate) fn new(source: &Opened, dry_run: bool) -> Self {
        Self {
            survey: source.survey.clone(),
            name: None,
            dry_run,
            elapsed: Duration::ZERO,
            counts: Counts::default(),
            written: 0,
            transactions: 0,
            checkpoint: None,
            preview: Vec::new(),
            omissions: Vec::from_iter(source.doubt.clone()),
            unerased: Vec::new(),
            largest_value: 0,
        }
    }

    /// The number of entries that earlier runs had written.
    pub const fn already_there(&self) -> usize {
        self.counts.entries().saturating_sub(self.written)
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
        if self.dry_run && self.preview.len() < PREVIEWED {
            self.preview.push(Preview { key: Bytes::of(key), value: value.map(|value| Bytes::of(value)) });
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

    pub(crate) fn finish(mut self, name: Option<String>, elapsed: Duration) -> Self {
        let omitted = self.counts.left_out.iter().filter(|(what, _)| !ACCOUNTED_FOR.contains(&what.as_str()));
        self.omissions.extend(omitted.map(|(what, count)| {
            format!("entries are left out: {} ({})", display::thousands(*count), what.replace('_', " "))
        }));
        Self { name, elapsed, ..self }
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
