//! The report of an erasure.

use quorate_client::Revision;
use quorate_core::report::{Bytes, Text};
use serde::Serialize;

use super::archives::ArchiveErasures;
use super::plan::TrailPlan;

/// How many values a report names.
pub const SAMPLE: usize = 10;

/// The document `erasure`.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Report {
    pub dry_run: bool,
    pub values: Text<usize>,
    pub keys: Text<usize>,
    pub current: Option<Text<usize>>,
    pub protected: Text<usize>,
    pub erased: Text<usize>,
    pub first: Vec<Sampled>,
    pub complete: Option<bool>,
    #[serde(flatten)]
    pub archives: ArchiveErasures,
}

/// One of the first values of a plan.
#[derive(Debug, Serialize)]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub struct Sampled {
    pub key: Bytes,
    pub revision: Text<Revision>,
    pub ledger: String,
}

impl TrailPlan {
    /// `archives` is `None` if the plan has not been executed.
    pub fn report(&self, archives: Option<ArchiveErasures>) -> Report {
        let first = self.values().take(SAMPLE).map(|(ledger, value)| Sampled {
            key: Bytes::of(&value.target.key),
            revision: Text(value.target.revision),
            ledger: ledger.to_owned(),
        });
        Report {
            dry_run: archives.is_none(),
            values: Text(self.count()),
            keys: Text(self.keys),
            current: self.current.map(Text),
            protected: Text(self.protected),
            erased: Text(if archives.is_some() { self.count() } else { 0 }),
            first: first.collect(),
            complete: archives.as_ref().map(ArchiveErasures::is_complete),
            archives: archives.unwrap_or_default(),
        }
    }
}
