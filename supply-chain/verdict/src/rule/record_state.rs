//! What the history of one record's key amounts to.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::hash::{Hash, sha256};
use quorate_core::mark::Authority;
use quorate_core::position::{LogIndex, Micros, Revision};

use super::footprint;
use super::history::{Content, Write};
use super::retraction::{Fact, Retractions};
use crate::identity::{Identity, deduplicate};
use crate::record::Record;
use crate::release::Release;
use crate::stored_file::StoredFile;
use crate::verdict::{Outcome, Verdict};

/// One write of a trusted record.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TrustedRecord {
    /// The transaction that wrote it.
    pub index: LogIndex,
    /// The SHA-256 of the value.
    pub value_sha256: Hash,
    /// The digest of the manifest of an image, if the writer states that it has verified its layers.
    pub manifest: Option<String>,
    /// The release that the writer states itself.
    pub release: Option<Release>,
}

impl TrustedRecord {
    pub(super) fn footprint(&self) -> usize {
        let release = self.release.as_ref().map_or(0, |it| it.product().len() + it.version().len());
        size_of::<Self>() + self.manifest.as_ref().map_or(0, String::len) + release
    }
}

/// A transaction and its time, if that is known.
pub(super) type Moment = (LogIndex, Option<Micros>);

#[derive(Debug, Default)]
pub(super) struct RecordState {
    /// The write that set the status; `None` if there is none.
    pub(super) decided: Option<Box<Decided>>,
    /// Why that write is no longer the value of the key.
    pub(super) removal: Option<Removal>,
    /// The last write that counts.
    pub(super) written: Option<(LogIndex, Revision)>,
    /// The identities that any record has stated.
    pub(super) links: Vec<Identity>,
    /// The SBOMs that any record has named, oldest first.
    pub(super) sboms: Vec<(StoredFile, LogIndex)>,
    /// By the digest of each of those: its listing, if every statement of it claims the same one.
    pub(super) listings: BTreeMap<String, Option<Hash>>,
    /// The SBOMs that any record has named, including those that are retracted.
    named_sboms: BTreeSet<StoredFile>,
    /// The digests under other algorithms that any record has stated.
    pub(super) other_digests: BTreeSet<String>,
    /// The trusted records since the last untrust or deletion, oldest first.
    pub(super) approvals: Vec<TrustedRecord>,
    pub(super) untrusted_at: Option<Moment>,
    pub(super) deleted_at: Option<Moment>,
    /// A retraction that cannot be read.
    pub(super) unreadable_retraction: Option<LogIndex>,
    /// Whether the last record is a withdrawal, even if a value that is not a record has replaced it.
    was_withdrawn: bool,
    /// The last value if it is not a record, after those that it amends.
    free_form: Vec<Bytes>,
}

#[derive(Debug)]
pub(super) struct Decided {
    pub(super) index: LogIndex,
    pub(super) status: Verdict,
    /// `None` if it is erased.
    pub(super) value: Option<Bytes>,
    pub(super) record: Option<Record>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Removal {
    Deleted,
    Expired,
    Erased { at: LogIndex },
}

/// The SBOMs that count among those that the records of one key have named, each with its transaction, oldest first.
pub fn attached_sboms(
    key: Hash,
    history: &[Write],
    retractions: &Retractions,
) -> Vec<(StoredFile, LogIndex)> {
    RecordState::new(key, history, retractions).sboms
}

impl RecordState {
    pub(super) fn new(key: Hash, history: &[Write], retractions: &Retractions) -> Self {
        let mut state = Self { unreadable_retraction: retractions.unreadable, ..Self::default() };
        let key = key.to_string();
        for write in history {
            if retractions.covers(write.index) {
                let record = write.value().and_then(|value| Record::read(key.as_bytes(), value));
                state.named_sboms.extend(record.iter().flat_map(Record::sboms));
                continue;
            }
            match &write.content {
                Content::Put { value, has_lapsed, .. } => {
                    let (status, record) = Verdict::with_record(key.as_bytes(), Some(value));
                    if let Some(record) = &record {
                        state.add_facts(&key, record, write.index, retractions);
                    }
                    if state.is_set_by(write, status) {
                        let decided =
                            Decided { index: write.index, status, value: Some(value.clone()), record };
                        state.decide(write, decided, has_lapsed.then_some(Removal::Expired));
                    }
                }
                // Nothing shows whether an erased record was an untrust.
                Content::Erased { at } => {
                    let decided =
                        Decided { index: write.index, status: Verdict::Untrusted, value: None, record: None };
                    state.decide(write, decided, Some(Removal::Erased { at: *at }));
                }
                Content::Delete => state.delete(write),
            }
        }
        deduplicate(&mut state.links);
        state
    }

    pub(super) fn footprint(&self) -> usize {
        let decided = self.decided.iter().flat_map(|it| &it.value).map(|value| footprint::of_parsed(value));
        let approvals = self.approvals.iter().map(TrustedRecord::footprint);
        decided.chain(approvals).chain(self.free_form.iter().map(Bytes::len)).sum::<usize>()
            + footprint::of_identities(&self.links)
            + 160
                * (self.sboms.len() + self.listings.len() + self.named_sboms.len() + self.other_digests.len())
    }

    /// The status that was decided last. Removing a record does not change it.
    pub(super) fn status(&self) -> Verdict {
        self.decided.as_ref().map_or(Verdict::Unknown, |decided| decided.status)
    }

    /// The verdict for this key alone.
    pub(super) fn verdict(&self) -> Verdict {
        match self.status() {
            // Removing a record ends trust, and makes the artifact unknown unless it is untrusted.
            Verdict::Trusted | Verdict::Unsupported if self.removal.is_some() => Verdict::Unknown,
            Verdict::Trusted if self.unreadable_retraction.is_some() => Verdict::Invalid,
            status => status,
        }
    }

    /// The record that set the status, even if it was removed since.
    pub(super) fn record(&self) -> Option<&Record> {
        self.decided.as_ref()?.record.as_ref()
    }

    /// See [`Assessment::free_form_values`](super::Assessment::free_form_values).
    pub(super) fn free_form_values(&self) -> &[Bytes] {
        let is_refused = self.was_withdrawn || self.removal.is_some() || self.unreadable_retraction.is_some();
        if is_refused { &[] } else { &self.free_form }
    }

    /// Whether a record with this status would be less severe than a withdrawal that stands.
    fn is_lifted_by(&self, status: Verdict) -> bool {
        self.status().is_withdrawn() && status.outcome() < self.status().outcome()
    }

    /// Whether a put sets the status. Any writer can withdraw an artifact, because that only refuses.
    fn is_set_by(&self, write: &Write, status: Verdict) -> bool {
        if !self.is_lifted_by(status) {
            return matches!(status, Verdict::Untrusted | Verdict::Unsupported)
                || write.has(Authority::Approve);
        }
        write.replaces_with(if self.is_free_form() { Authority::Approve } else { Authority::Lift })
    }

    /// A value that is not a record is no decision, so replacing it lifts nothing unless it hides a withdrawal.
    pub(super) fn is_free_form(&self) -> bool {
        self.status() == Verdict::Invalid && !self.was_withdrawn
    }

    fn add_facts(&mut self, key: &str, record: &Record, index: LogIndex, retractions: &Retractions) {
        let record = &record.without_inherited();
        self.other_digests.extend(record.other_digests().cloned());
        let mut links = record.identities();
        links.retain(|alias| !retractions.covers_fact(key, || Fact::Alias(alias.clone()), index));
        self.links.extend(links);
        // A withdrawal copies the metadata of the record that it replaces. That does not attach a retracted SBOM again.
        let is_withdrawal = Verdict::from(record.status).is_withdrawn();
        for (number, file) in (1..).zip(record.sboms()) {
            let is_copied = !self.named_sboms.insert(file.clone()) && is_withdrawal;
            if !is_copied && !retractions.covers_fact(key, || Fact::Document(file.sha256.clone()), index) {
                // The metadata of a withdrawal may be partly copied, so a listing in it may be that of another SBOM.
                let claim = record.sbom_listing(number).filter(|_| !is_withdrawal);
                let agreed = self.listings.entry(file.sha256.clone()).or_insert(claim);
                *agreed = agreed.filter(|listing| Some(*listing) == claim);
                self.sboms.push((file, index));
            }
        }
    }

    fn decide(&mut self, write: &Write, decided: Decided, removal: Option<Removal>) {
        if decided.status.outcome() == Outcome::Untrusted {
            self.untrusted_at = Some((write.index, write.time));
            self.approvals.clear();
        }
        if let (Verdict::Trusted, None, Some(value), Some(record)) =
            (decided.status, removal, &decided.value, &decided.record)
        {
            let value_sha256 = sha256(&[value]);
            let stated = record
                .metadata
                .get(Record::MANIFEST)
                .filter(|_| !record.inherited.contains(Record::MANIFEST));
            let manifest = stated.and_then(|it| it.as_str()).map(str::to_owned);
            let release = record.release().filter(|_| !record.inherited.contains(Record::RELEASE));
            self.approvals.push(TrustedRecord { index: write.index, value_sha256, manifest, release });
        }
        if decided.status == Verdict::Invalid {
            if !matches!(write.content, Content::Put { is_amendment: true, .. }) {
                self.free_form.clear();
            }
            self.free_form.extend(decided.value.clone());
        } else {
            self.free_form.clear();
            self.was_withdrawn = decided.status.is_withdrawn();
        }
        self.decided = Some(Box::new(decided));
        self.removal = removal;
        self.written = Some((write.index, write.revision));
    }

    /// A deletion that follows only retracted writes removes nothing.
    fn delete(&mut self, write: &Write) {
        if self.decided.is_some() {
            self.removal = Some(Removal::Deleted);
            self.written = Some((write.index, write.revision));
            self.deleted_at = Some((write.index, write.time));
            self.approvals.clear();
        }
    }
}
