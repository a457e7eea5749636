//! Makes the reads that the [rule](quorate_verdict::rule) asks for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Bytes, CertifiedCheckpoint, Hash, Query, Revision, ScanPage, Value};
use quorate_keys::registry::ATTESTATION;
use quorate_verdict::rule::{Facts, Judgement, Needs, ParsedFile, Profile, Review, Slot};
use quorate_verdict::{Artifact, Identity, Kind, StoredFile, Verdict};

use super::handle::Notary;
use super::histories::{CALLS_IN_FLIGHT, Current, PAGE, newest};
use crate::error::Error;
use crate::observer::Observer;
use crate::source::{OTHER_DIGEST_LENGTHS, blocking, other_digests};

const FILES_IN_FLIGHT: usize = 8;
/// Listing one key of the index of attestations takes about as long as hashing this many bytes with the other algorithms.
const BYTES_PER_LISTED_KEY: u64 = 8 << 10;
/// The index is listed as a whole if it has fewer keys than this for each digest that would otherwise need a scan.
const KEYS_PER_SCAN: usize = 4;
const MIN_LISTED_KEYS: usize = 16;

/// A series of reads from one ledger. No key is read twice, so use a new one for each decision.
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
}

impl Notary {
    /// Starts the reads for a verdict. They have an [age limit](quorate_client::Ledger::for_verdicts).
    pub fn lookup(&self) -> Lookup {
        Lookup::new(&self.for_verdicts())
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
        }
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
        if let Some(index) = &self.index {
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
        for (key, entry) in all.entries {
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
        let histories = self.notary.read_histories(&current, |_, _| false).await?;
        let keys = histories.keys().cloned().collect();
        histories.into_iter().for_each(|(key, history)| self.facts.add_history(&key, history));
        self.add_current(current);
        Ok(keys)
    }

    pub(super) async fn complete<T>(
        &mut self,
        conclude: impl Fn(&Facts) -> Result<T, Needs>,
    ) -> Result<T, Error> {
        loop {
            match conclude(&self.facts) {
                Ok(result) => return Ok(result),
                Err(needs) => self.read(needs).await?,
            }
        }
    }

    async fn read(&mut self, Needs { keys, subjects, files, transactions, .. }: Needs) -> Result<(), Error> {
        // A gate keeps a decision until something that it read changes, so it lists the whole index only if that saves many scans.
        if subjects.len() >= MIN_LISTED_KEYS {
            self.list_index(subjects.len() * KEYS_PER_SCAN).await?;
        }
        let keys = Vec::from_iter(keys);
        let read_keys = async {
            let observer: &dyn Observer = if self.is_quiet { &() } else { &*self.notary.observer };
            let current = self.notary.read_current(&keys, observer).await?;
            let suffices = |key: &str, value: &Value| self.is_shallow && is_approval(key, value);
            let histories = self.notary.read_histories(&current, suffices).await?;
            Ok::<_, Error>((current, histories))
        };
        let listings: Vec<_> = subjects.into_iter().map(|subject| self.attestations(subject)).collect();
        let listings =
            futures::stream::iter(listings).buffer_unordered(CALLS_IN_FLIGHT).try_collect::<Vec<_>>();
        let files: Vec<_> = files.into_iter().map(|file| self.file(file)).collect();
        let files = futures::stream::iter(files).buffer_unordered(FILES_IN_FLIGHT).try_collect::<Vec<_>>();
        let ((current, mut histories), listings, files, transactions) =
            futures::try_join!(read_keys, listings, files, self.notary.provenances(transactions))?;
        for (index, (author, unmarked)) in transactions {
            self.facts.add_transaction(index, author, unmarked);
        }
        self.add_current(current);
        for key in &keys {
            self.facts.add_history(key, histories.remove(key).unwrap_or_default());
        }
        for (subject, keys) in listings {
            self.facts.add_attestations(&subject, keys);
        }
        files.into_iter().for_each(|file| self.facts.add_file(file));
        Ok(())
    }

    fn add_current(&mut self, Current { entries, checkpoint }: Current) {
        self.checkpoint = newest(self.checkpoint.take(), checkpoint);
        for (key, entry) in entries {
            let is_replaced = |value: &Value| !value.is_amendment() && is_approval(&key, value);
            if self.is_shallow && entry.value.as_ref().is_some_and(is_replaced) {
                self.replaced.insert(key.clone());
            }
            self.revisions.extend(entry.written.map(|written| (key, written.revision)));
        }
    }

    async fn attestations(&self, subject: String) -> Result<(String, Vec<Bytes>), Error> {
        let keys = match &self.index {
            Some(index) => index.get(&subject).cloned().unwrap_or_default(),
            None => {
                let query = Query::Prefix(Facts::attestation_prefix(&subject).into());
                let scan = self.notary.ledger.scan(query, self.notary.read_options);
                let entries = scan.with_absent().keys_only().page_size(PAGE).all().await?;
                entries.into_iter().map(|entry| entry.key).collect()
            }
        };
        Ok((subject, keys))
    }

    async fn file(&self, file: StoredFile) -> Result<ParsedFile, Error> {
        let bytes = super::files::fetch_file(&file, &self.notary.ledger, self.notary.read_options).await?;
        blocking("parsing an SBOM", move || Ok(ParsedFile::new(file, &bytes.unwrap_or_default()))).await
    }
}

/// A value without a mark may be an ordinary writer's, and hide an untrust.
fn is_approval(key: &str, value: &Value) -> bool {
    value.mark().is_some()
        && matches!(Slot::parse(key), Some(Slot::Record(_)))
        && Verdict::of(key.as_bytes(), Some(&value.value)) == Verdict::Trusted
}
