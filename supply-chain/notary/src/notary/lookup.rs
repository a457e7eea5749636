//! Makes the reads that the [rule](quorate_verdict::rule) asks for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{
    Bytes, CertifiedCheckpoint, Entry, Hash, KeyState, LogIndex, Query, Revision, ScanPage, Value, Written,
};
use quorate_core::name::LedgerName;
use quorate_keys::registry::{ATTESTATION, RETRACTIONS};
use quorate_verdict::rule::{Document, Facts, Judgement, Needs, Profile, Retractions, Review, Slot, Write};
use quorate_verdict::{Artifact, Identity, Kind, Verdict};

use super::allowance::Reservation;
use super::current::{Current, footprint, newest};
use super::documents::Documents;
use super::handle::{CALLS_IN_FLIGHT, Notary, PAGE};
use super::histories::HistoryReader;
use super::provenance::{Provenance, Provenances};
use crate::error::Error;
use crate::observer::Observer;
use crate::source::{OTHER_DIGEST_LENGTHS, blocking, other_digests};

/// Histories are read until they are expected to have this length, and then interpreted, which leaves little of them.
const HISTORY_BYTES: u64 = 16 << 20;
/// Listing one key of the index of attestations takes about as long as hashing this many bytes with the other algorithms.
const BYTES_PER_LISTED_KEY: u64 = 8 << 10;
/// The index is listed as a whole if it has fewer keys than this for each digest that would otherwise need a scan.
const KEYS_PER_SCAN: usize = 4;
const MIN_LISTED_KEYS: usize = 16;

/// A series of reads from one ledger. No key is read twice, so use a new one for each decision.
///
/// It fails with [`Error::TooLarge`] if it needs too much memory: see [`Parts`](crate::Parts). Only one lookup in a process can be large,
/// so drop it before you start the next.
#[derive(Debug)]
pub struct Lookup {
    pub(super) notary: Notary,
    pub(super) facts: Facts,
    /// The revision of each key that was read, unless it was never written.
    pub(super) revisions: BTreeMap<String, Revision>,
    /// The newest checkpoint of any read; `None` if reads were not verified.
    pub(super) checkpoint: Option<Arc<CertifiedCheckpoint>>,
    /// The records whose current value is trusted and is not an amendment.
    pub(super) replaced: BTreeSet<String>,
    /// Whether the history of a trusted record is left unread. A write that lifts nothing does not depend on it.
    is_shallow: bool,
    is_quiet: bool,
    /// Whether the records were searched for withdrawals without alias entries.
    pub(super) has_searched: bool,
    /// The index of attestations is known to have at least this many keys.
    index_at_least: usize,
    /// The whole index of attestations by subject, if it is small enough.
    index: Option<BTreeMap<String, Vec<Bytes>>>,
    other_digests: BTreeMap<Hash, Vec<String>>,
    documents: Documents,
    /// What the reads have shown about the authors of transactions.
    provenances: Provenances,
    /// The name of the ledger, if their signatures are verified.
    pub(super) signed_for: Option<LedgerName>,
}

impl Notary {
    /// Starts the reads for a verdict on these artifacts. They have an [age limit](quorate_client::Ledger::for_verdicts).
    pub fn lookup(&self, artifacts: &[Artifact]) -> Lookup {
        Lookup::new(&self.for_verdicts().bounded(artifacts))
    }
}

impl Lookup {
    /// Reads without an age limit.
    pub(super) fn new(notary: &Notary) -> Self {
        Self {
            notary: notary.clone(),
            facts: Facts::default(),
            revisions: BTreeMap::new(),
            checkpoint: None,
            replaced: BTreeSet::new(),
            is_shallow: false,
            is_quiet: false,
            has_searched: false,
            index_at_least: 0,
            index: None,
            other_digests: BTreeMap::new(),
            documents: Documents::default(),
            provenances: Provenances::new(),
            signed_for: None,
        }
    }

    /// Also verifies the signatures of the transactions whose [provenance](Lookup::provenances) is asked for.
    #[must_use]
    pub fn with_signers(self) -> Self {
        Self { signed_for: LedgerName::new(self.notary.ledger.name()).ok(), ..self }
    }

    /// Who wrote these transactions. The histories of records have shown that already, so this reads only the others.
    pub async fn provenances(
        &self,
        mut transactions: BTreeSet<LogIndex>,
    ) -> Result<BTreeMap<LogIndex, Provenance>, Error> {
        let known = transactions.extract_if(.., |index| self.provenances.contains_key(index));
        let mut all: Provenances = known.map(|index| (index, self.provenances[&index].clone())).collect();
        all.extend(self.notary.provenances(transactions, self.signed_for.as_ref()).await?);
        Ok(all)
    }

    /// The newest write of the key that lists an attestation in a profile.
    pub fn reference(&self, attestation: &Document) -> Option<&Write> {
        self.facts.reference(&attestation.key)
    }

    /// Counts memory that the caller is about to use for the same decision.
    pub async fn reserve(&self, bytes: usize) -> Result<Reservation<'_>, Error> {
        self.notary.allowance.reserve(bytes).await
    }

    /// The records and alias entries that were read, for a caller that judges artifacts without the version ranges.
    pub fn into_view(self) -> quorate_verdict::rule::View {
        self.facts.into_view()
    }

    /// Reports no progress.
    pub(super) fn quiet(self) -> Self {
        Self { is_quiet: true, ..self }
    }

    pub(super) fn shallow_if(self, is_shallow: bool) -> Self {
        Self { is_shallow, ..self }
    }

    pub(super) async fn judge(&mut self, artifacts: &[Artifact]) -> Result<Vec<Judgement>, Error> {
        self.complete(|facts| facts.judge(artifacts)).await
    }

    /// Reads what the records say about each artifact. The reviews are in the artifacts' order.
    pub async fn review(&mut self, artifacts: &[Artifact]) -> Result<Vec<Review>, Error> {
        let mut reviews = self.complete(|facts| facts.review(artifacts)).await?;
        if self.index_in_memory().await? {
            reviews = self.complete(|facts| facts.review(artifacts)).await?;
        }
        // A commit without a record of its own may have one of `immudb_wrapper`, under a key that is also computed from its bytes.
        for review in &mut reviews {
            let commit = &review.artifact;
            if commit.kind == Kind::Git
                && review.own.written.is_none()
                && let Some(sha256) = commit.aliases.iter().find_map(Identity::key)
                && self.revisions.contains_key(&sha256.to_string())
            {
                let mut artifact = Artifact { sha256, ..commit.clone() };
                artifact.aliases.push(Identity::Digest(commit.sha256));
                *review =
                    self.complete(|facts| facts.review(std::slice::from_ref(&artifact))).await?.remove(0);
            }
        }
        Ok(reviews)
    }

    /// Reads all facts about the artifacts of these reviews, including their SBOMs and attestations.
    pub async fn examine(&mut self, reviews: &[Review]) -> Result<Vec<Profile>, Error> {
        let artifacts: Vec<_> = reviews.iter().map(|review| review.artifact.clone()).collect();
        self.prepare(reviews).await?;
        self.complete(|facts| facts.examine(&artifacts)).await
    }

    /// Like [`Lookup::examine`], but only names the artifacts' own documents, whatever their size and form.
    pub(super) async fn stated_documents(&mut self, reviews: &[Review]) -> Result<Vec<Vec<Document>>, Error> {
        let artifacts: Vec<_> = reviews.iter().map(|review| review.artifact.clone()).collect();
        self.prepare(reviews).await?;
        self.complete(|facts| facts.stated_documents(&artifacts)).await
    }

    /// Frees the memory of the SBOMs and attestations. They are read again if they are needed.
    pub(super) fn forget_files(&mut self) {
        self.facts.forget_files();
        self.documents = Documents::default();
    }

    /// For each artifact, the digests in hex by which an attestation can vouch for it. Unlike stored aliases, which are claims,
    /// they are computed from its bytes.
    pub async fn content_digests(&mut self, reviews: &[Review]) -> Result<Vec<Vec<String>>, Error> {
        self.prepare(reviews).await?;
        let digests = |Review { artifact, .. }: &Review| {
            let others = self.other_digests.get(&artifact.sha256).into_iter().flatten();
            // Two files can be made to have the same SHA-1.
            let strong = others.filter(|hex| hex.len() > 64).cloned();
            artifact.subject_digests().into_iter().chain(strong).collect()
        };
        Ok(reviews.iter().map(digests).collect())
    }

    /// Hashes files again with the algorithms that an attestation may have used. Listing the index first often shows that none did.
    async fn prepare(&mut self, reviews: &[Review]) -> Result<(), Error> {
        let artifacts = reviews.iter().map(|review| &review.artifact);
        let is_new = |it: &&Artifact| it.kind == Kind::File && !self.other_digests.contains_key(&it.sha256);
        let files: Vec<Artifact> = artifacts.filter(is_new).cloned().collect();
        if !files.is_empty() {
            let bytes: u64 = files.iter().map(|file| file.size).sum();
            let hashing = usize::try_from(bytes / BYTES_PER_LISTED_KEY).unwrap_or(usize::MAX / 2);
            self.list_index(MIN_LISTED_KEYS + files.len() * KEYS_PER_SCAN + hashing).await?;
        }
        let mut lengths = OTHER_DIGEST_LENGTHS.to_vec();
        if let Some(index) = self.index.as_ref().filter(|_| !files.is_empty()) {
            self.notary.ledger.record_read(|| Query::Prefix(ATTESTATION.prefix().into()));
            lengths.retain(|length| index.keys().any(|subject| subject.len() == *length));
        }
        let hash =
            move || Ok(files.iter().map(|file| (file.sha256, other_digests(file, &lengths))).collect());
        let hashed: Vec<_> = blocking("hashing", hash).await?;
        for (sha256, digests) in hashed {
            self.other_digests.insert(sha256, digests.as_ref().cloned().unwrap_or_default());
            self.facts.add_other_digests(sha256, digests.map_err(|error| error.to_string()));
        }
        Ok(())
    }

    async fn list_index(&mut self, limit: usize) -> Result<(), Error> {
        if self.index.is_some() || limit <= self.index_at_least.saturating_mul(2) {
            return Ok(());
        }
        let Some(all) = self.notary.scan_if_few(ATTESTATION.prefix(), limit, false).await? else {
            self.index_at_least = limit;
            return Ok(());
        };
        let mut index = BTreeMap::<_, Vec<_>>::new();
        let retractions = self.facts.retractions().unwrap_or_default();
        for (key, entry) in all.entries.into_iter().filter(|(_, entry)| !is_void(entry, &retractions)) {
            let subject = key.split('/').nth(1).unwrap_or_default();
            index.entry(subject.to_owned()).or_default().push(entry.key);
        }
        self.index = Some(index);
        Ok(())
    }

    /// Adds the keys of a page of a scan, so that they are not read again, and returns them.
    pub(super) async fn add_scanned(&mut self, page: ScanPage) -> Result<Vec<String>, Error> {
        let mut current = Current::default();
        current.add_page(page);
        let keys = current.entries.keys().cloned().collect();
        self.add_histories(current).await?;
        Ok(keys)
    }

    pub(super) async fn complete<T>(
        &mut self,
        conclude: impl Fn(&Facts) -> Result<T, Needs>,
    ) -> Result<T, Error> {
        loop {
            self.settle().await?;
            match conclude(&self.facts) {
                Ok(result) => return Ok(result),
                Err(needs) if needs.is_too_large() => self.notary.allowance.enlarge().await?,
                Err(needs) => self.read(needs).await?,
            }
        }
    }

    /// Counts what the lookup keeps against its allowance.
    async fn settle(&mut self) -> Result<(), Error> {
        let allowance = &self.notary.allowance;
        allowance.hold(self.facts.footprint() + self.provenances.len() * Provenance::FOOTPRINT);
        allowance.take(0).await?;
        self.facts.set_limit(allowance.ceiling());
        Ok(())
    }

    async fn read(&mut self, Needs { keys, subjects, files, transactions, .. }: Needs) -> Result<(), Error> {
        if subjects.len() >= MIN_LISTED_KEYS {
            self.list_index(subjects.len() * KEYS_PER_SCAN).await?;
        }
        let keys = Vec::from_iter(keys);
        let Self { notary, facts, documents, index, signed_for, .. } = self;
        let observer: &dyn Observer = if self.is_quiet { &() } else { &*notary.observer };
        let retractions = facts.retractions().unwrap_or_default();
        let (current, listings, (), provenances) = futures::try_join!(
            notary.read_current(&keys, observer),
            notary.attestations(subjects, index.as_ref(), &retractions),
            documents.read(notary, facts, files),
            notary.provenances(transactions, signed_for.as_ref()),
        )?;
        self.add_provenances(provenances);
        for (subject, keys) in listings {
            self.facts.add_attestations(&subject, keys);
        }
        for key in keys.iter().filter(|key| !current.entries.contains_key(*key)) {
            self.facts.add_history(key, Vec::new());
        }
        self.add_histories(current).await
    }

    fn add_provenances(&mut self, provenances: Provenances) {
        for (index, provenance) in provenances {
            self.facts.add_transaction(index, provenance.author.clone(), provenance.unmarked);
            self.provenances.insert(index, provenance);
        }
    }

    /// Reads the histories up to these states, and adds them to the facts.
    async fn add_histories(&mut self, Current { mut entries, checkpoint }: Current) -> Result<(), Error> {
        let is_verified = checkpoint.is_some();
        self.checkpoint = newest(self.checkpoint.take(), checkpoint);
        // The retractions come first, because they tell what need not be read of the others.
        let mut chunks = vec![Vec::from_iter(entries.remove_entry(RETRACTIONS.prefix()))];
        let mut bytes = u64::MAX;
        for (key, entry) in entries {
            let expected =
                entry.written.map_or(0, |it| (it.revision.get() - 1) * (u64::from(it.value_len) + 1_024));
            if bytes.saturating_add(expected) > HISTORY_BYTES {
                chunks.push(Vec::new());
                bytes = 0;
            }
            bytes += expected;
            chunks.last_mut().expect("there is a chunk").push((key, entry));
        }
        for chunk in chunks {
            let (retractions, is_shallow) = (self.facts.retractions().unwrap_or_default(), self.is_shallow);
            let reader = HistoryReader {
                notary: &self.notary,
                retractions: &retractions,
                suffices: &|key, value| is_shallow && is_approval(key, value),
                is_verified,
                signed_for: self.signed_for.as_ref(),
            };
            let mut histories = reader.read(&chunk).await?;
            self.add_provenances(histories.provenances);
            for (key, entry) in chunk {
                let history = histories.writes.remove(&key).unwrap_or_default();
                self.notary.allowance.give_back(
                    footprint(&entry) + history.iter().rev().skip(1).map(Write::footprint).sum::<usize>(),
                );
                self.facts.add_history(&key, history);
                self.settle().await?;
                let is_replaced = |value: &Value| !value.is_amendment() && is_approval(&key, value);
                if is_shallow && entry.value.as_ref().is_some_and(is_replaced) {
                    self.replaced.insert(key.clone());
                }
                self.revisions.extend(entry.written.map(|written| (key, written.revision)));
            }
        }
        Ok(())
    }
}

impl Notary {
    /// The keys that list the attestations of each subject. `index` has those of all subjects, if it was read.
    async fn attestations(
        &self,
        subjects: BTreeSet<String>,
        index: Option<&BTreeMap<String, Vec<Bytes>>>,
        retractions: &Retractions,
    ) -> Result<Vec<(String, Vec<Bytes>)>, Error> {
        if let Some(index) = index {
            let listed = |subject: String| {
                self.ledger.record_read(|| Query::Prefix(Facts::attestation_prefix(&subject).into()));
                let keys = index.get(&subject).cloned().unwrap_or_default();
                (subject, keys)
            };
            return Ok(subjects.into_iter().map(listed).collect());
        }
        let concurrent = subjects.len().min(CALLS_IN_FLIGHT);
        let list = |subject: String| async move {
            let query = Query::Prefix(Facts::attestation_prefix(&subject).into());
            let scan = |options| {
                let mut scan =
                    self.ledger.scan(query.clone(), options).with_absent().keys_only().page_size(PAGE);
                async move {
                    let (mut keys, mut reserved) = (Vec::new(), Vec::new());
                    while let Some(page) = scan.next_page().await? {
                        let before = keys.len();
                        keys.extend(
                            page.entries.into_iter().filter(|it| !is_void(it, retractions)).map(|it| it.key),
                        );
                        reserved.push(
                            self.allowance
                                .reserve(keys[before..].iter().map(|key| 64 + key.len()).sum())
                                .await?,
                        );
                    }
                    Ok((keys, reserved))
                }
            };
            let listed = self.allowance.call(self.read_options, concurrent, scan).await?;
            Ok::<_, Error>((subject, listed))
        };
        let scans = futures::stream::iter(subjects).map(list).boxed();
        let listings: Vec<_> = scans.buffer_unordered(CALLS_IN_FLIGHT).try_collect().await?;
        Ok(listings.into_iter().map(|(subject, (keys, _))| (subject, keys)).collect())
    }
}

/// Whether the only value of a key is retracted. Retracting an attestation also deletes its key.
fn is_void(entry: &Entry, retractions: &Retractions) -> bool {
    let only_put =
        entry.written.and_then(|Written { index, revision, prev_index, .. }| match revision.get() {
            1 => Some(index),
            2 if entry.state == KeyState::Deleted => prev_index,
            _ => None,
        });
    only_put.is_some_and(|index| retractions.covers(index))
}

/// A value without a mark may be an ordinary writer's, and hide an untrust.
fn is_approval(key: &str, value: &Value) -> bool {
    value.mark().is_some()
        && matches!(Slot::parse(key), Some(Slot::Record(_)))
        && Verdict::of(key.as_bytes(), Some(&value.value)) == Verdict::Trusted
}
