//! Collects what the ledger says about artifacts, including their history, for callers that apply a policy of their own.

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Hash, LogIndex, Micros, OpKind, Revision, Value};
use quorate_core::hash::sha256;

use super::assessment::Assessment;
use super::attachment::Attachment;
use super::authenticate::Row;
use super::handle::Notary;
use super::lookup::{HISTORIES_IN_FLIGHT, Key, Lookup};
use super::stored_file::StoredFile;
use crate::artifact::Artifact;
use crate::error::Error;
use crate::record::Record;
use crate::rule::Slot;
use crate::verdict::{Outcome, Verdict};

/// The current state of one artifact.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Review {
    /// The artifact. If a commit has only a record of `immudb_wrapper`, the digest is that record's key.
    pub artifact: Artifact,
    /// The verdict for its own key.
    pub own: Assessment,
    /// The most severe withdrawal under another identity.
    pub withdrawal: Option<Assessment>,
    /// The written keys that the verdict depends on, with the artifact's own key among them.
    keys: Vec<(Hash, Key)>,
}

/// What the proven history of an artifact adds to its [`Review`].
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Background {
    /// When the artifact was last untrusted under any of its identities, or its own record was last deleted.
    pub reset_at: Option<Micros>,
    /// Its trusted records since then, newest first.
    pub records: Vec<TrustedRecord>,
    /// The newest SBOM that any of its records names. Notarizing again without an SBOM does not remove it.
    pub sbom: Option<StoredFile>,
}

/// One write of a trusted record.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TrustedRecord {
    /// The transaction that wrote it.
    pub index: LogIndex,
    /// The SHA-256 of the value.
    pub value_sha256: Hash,
    /// The record.
    pub record: Record,
}

/// One write of a record's key.
struct Write {
    index: LogIndex,
    /// `None` if the history was not read.
    time: Option<Micros>,
    verdict: Verdict,
    record: Option<(Record, Hash)>,
    /// Whether it was written with an expiry time and is no longer the current value.
    has_lapsed: bool,
}

impl Notary {
    /// Reads the verdicts of artifacts, without combining them. The reviews are in the artifacts' order.
    pub async fn review(&self, artifacts: &[Artifact]) -> Result<Vec<Review>, Error> {
        let (rows, lookup) = self.rows(artifacts).await?;
        Ok(rows.into_iter().map(|row| Review::new(row, &lookup)).collect())
    }

    /// Reads the histories of reviewed artifacts, up to the writes that were reviewed.
    pub async fn backgrounds(&self, reviews: &[Review]) -> Result<Vec<Background>, Error> {
        let reads: Vec<_> = reviews.iter().map(|review| self.background(review)).collect();
        futures::stream::iter(reads).buffered(HISTORIES_IN_FLIGHT).try_collect().await
    }

    async fn background(&self, review: &Review) -> Result<Background, Error> {
        let (mut own, mut reset) = (Vec::new(), None);
        for (digest, key) in &review.keys {
            let (is_own, writes) = (*digest == review.artifact.sha256, self.writes(*digest, key).await?);
            let resets = |write: &&Write| match write.verdict.outcome() {
                Outcome::Untrusted => true,
                Outcome::Unknown => is_own,
                Outcome::Passed | Outcome::Unsupported => false,
            };
            reset = reset.max(writes.iter().find(resets).map(|write| (write.index, write.time)));
            if is_own {
                own = writes;
            }
        }
        let sbom = own.iter().find_map(|write| Attachment::of(&write.record.as_ref()?.0));
        let counts = |write: &Write| {
            write.verdict == Verdict::Trusted
                && !write.has_lapsed
                && reset.is_none_or(|(index, _)| write.index > index)
        };
        let records = own.into_iter().filter(counts).filter_map(|Write { index, record, .. }| {
            record.map(|(record, value_sha256)| TrustedRecord { index, value_sha256, record })
        });
        Ok(Background {
            records: records.collect(),
            // Without a proven time, nothing is known to be later.
            reset_at: reset.map(|(_, time)| time.unwrap_or(Micros::new(u64::MAX))),
            sbom: sbom.map(Attachment::into_file),
        })
    }

    /// All writes of a key, newest first.
    async fn writes(&self, digest: Hash, key: &Key) -> Result<Vec<Write>, Error> {
        // Most keys are written once, and then the value that was read is their whole history.
        if let Some(value) = key.value.as_ref().filter(|value| value.revision == Revision::FIRST) {
            return Ok(vec![Write::put(digest, value)]);
        }
        let history = self.ledger.history(digest.to_string()).options(self.read_options).all().await?;
        let reviewed = history.into_iter().filter(|entry| entry.revision <= key.written.revision);
        let writes = reviewed.map(|entry| {
            let is_current = key.value.is_some() && entry.revision == key.written.revision;
            let (index, time) = (entry.index, entry.time);
            let has_lapsed = entry.expires_at.is_some() && !is_current;
            let valueless = |verdict| Write { index, time, verdict, record: None, has_lapsed };
            match &entry.value {
                Some(value) => Write { time, has_lapsed, ..Write::put(digest, value) },
                // Nothing shows whether an erased record was an untrust.
                None if entry.kind == OpKind::Put => valueless(Verdict::Untrusted),
                None => valueless(Verdict::Unknown),
            }
        });
        Ok(writes.collect())
    }
}

impl Review {
    fn new(Row { artifact, own, withdrawal, .. }: Row, lookup: &Lookup) -> Self {
        let written = |digest| Some((digest, lookup.keys.get(&Slot::Record(digest))?.clone()));
        Self {
            withdrawal: withdrawal.map(|it| Assessment::withdrawn(&artifact, &it, lookup.keys.get(&it.slot))),
            keys: lookup.view.records_of(&artifact).into_iter().filter_map(written).collect(),
            artifact,
            own,
        }
    }
}

impl Write {
    fn put(digest: Hash, value: &Value) -> Self {
        let (verdict, record) = Verdict::with_record(digest.to_string().as_bytes(), Some(&value.value));
        let record = record.map(|record| (record, sha256(&[&value.value])));
        Self { index: value.index, time: None, verdict, record, has_lapsed: false }
    }
}
