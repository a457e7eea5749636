//! Collects verified reads until they determine a verdict. It asks for what it lacks, and never concludes from less.
//!
//! The facts include the SBOMs and attestations that have been read, or that are known without reading them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_core::hash::Hash;
use quorate_core::mark::Authority;
use quorate_core::position::LogIndex;
use quorate_keys::registry::{ATTESTATION, INDEXED, MIGRATED_AND_SEALED, RETRACTIONS};

use super::advisory::{Exception, StatedRange};
use super::aliases::Aliases;
use super::exempt::{Exempt, Grant, ProductException, Transactions};
use super::footprint;
use super::history::{Content, Write};
use super::index::Index;
use super::judge::{Judgement, Search};
use super::listing::Listings;
use super::names::{Names, Selected};
use super::needs::{Needs, Room, Statement};
use super::parsed_file::{Held, ParsedFile};
use super::ranges::Ranges;
use super::retraction::Retractions;
use super::review::Review;
use super::slot::Slot;
use super::view::View;
use crate::artifact::{Artifact, Kind};
use crate::authorship::Author;
use crate::release::{ApprovedRelease, Release};
use crate::stored_file::StoredFile;
use crate::verdict::Verdict;

/// What has been read of one ledger.
#[derive(Debug, Default)]
pub struct Facts {
    pub(super) view: View,
    pub(super) retractions: Option<Arc<Retractions>>,
    /// Histories cannot be interpreted until the retractions, and the authority of their puts, are known.
    waiting: BTreeMap<String, Vec<Write>>,
    /// The transactions that those histories wait for.
    awaited: BTreeSet<LogIndex>,
    pub(super) transactions: Transactions,
    index: Index,
    ranges: Ranges,
    /// The SHA-256 of each attestation that the index has ever listed, by subject.
    pub(super) attestations: BTreeMap<String, Vec<Hash>>,
    /// The histories of the keys of that index, and of the approvals of releases.
    pub(super) references: BTreeMap<String, Vec<Write>>,
    pub(super) files: Files,
    pub(super) grants: BTreeMap<Hash, Vec<Grant>>,
    /// The digests of files under other algorithms than SHA-256, in hex, or why they are not known.
    pub(super) other_digests: BTreeMap<Hash, Result<Vec<String>, String>>,
    /// The memory that everything but the files takes.
    footprint: usize,
    limit: Option<usize>,
}

impl Facts {
    /// An estimate of the memory that the facts take, in bytes.
    pub const fn footprint(&self) -> usize {
        self.footprint + self.files.footprint()
    }

    /// Makes a conclusion [fail](Needs::is_too_large) if it and the facts together would take more memory than this.
    pub const fn set_limit(&mut self, bytes: Option<usize>) {
        self.limit = bytes;
    }

    /// The retractions, once their history has been added.
    pub fn retractions(&self) -> Option<Arc<Retractions>> {
        self.retractions.clone()
    }

    /// The newest write of a key in the index of attestations, if its history has been added.
    pub fn reference(&self, key: &str) -> Option<&Write> {
        self.references.get(key)?.last()
    }

    /// Adds all writes of a key, or those that a [`Sieve`](super::Sieve) keeps, oldest first. The list is empty if the key was never written.
    pub fn add_history(&mut self, key: &str, history: Vec<Write>) {
        if key == RETRACTIONS.prefix() {
            self.retractions = Some(Arc::new(Retractions::new(&history)));
            self.interpret_waiting();
        } else {
            self.interpret(key.to_owned(), history);
        }
    }

    /// Adds what the verified metadata of a transaction says: see [`Authority::of_unmarked`].
    pub fn add_transaction(&mut self, index: LogIndex, author: Option<Author>, unmarked: Authority) {
        if self.transactions.insert(index, (author, unmarked)).is_none() {
            self.footprint += footprint::KEY;
        }
        if self.awaited.remove(&index) && self.awaited.is_empty() {
            self.interpret_waiting();
        }
    }

    fn interpret_waiting(&mut self) {
        for (key, history) in std::mem::take(&mut self.waiting) {
            self.footprint -= footprint::of_history(&history);
            self.interpret(key, history);
        }
    }

    fn interpret(&mut self, key: String, mut history: Vec<Write>) {
        let slot = Slot::parse(&key);
        let is_resolved = slot.is_none_or(|slot| self.resolve(slot, &key, &mut history));
        let Some(retractions) = self.retractions.as_ref().filter(|_| is_resolved) else {
            self.footprint += footprint::of_history(&history);
            self.waiting.insert(key, history);
            return;
        };
        self.footprint += if history.is_empty() { footprint::KEY } else { footprint::ITEM };
        match slot {
            Some(slot) => {
                self.view.insert_history(slot, &history, retractions);
                self.index.complete(slot, &mut self.view);
                self.footprint += self.view.footprint_of(slot);
            }
            None if Ranges::owns(&key) => {
                self.footprint +=
                    history.iter().filter_map(Write::value).map(|it| footprint::of_parsed(it)).sum::<usize>();
                // Nothing is concluded beyond the limit, and parsing could take many times that.
                if self.limit.is_none_or(|limit| self.footprint() < limit) {
                    self.ranges.insert(key, &history, retractions);
                }
            }
            None if Index::owns(&key) => self.index.insert(key, &history, retractions),
            None => {
                self.footprint += footprint::of_history(&history);
                self.references.insert(key, history);
            }
        }
    }

    /// Fills in the authority of the puts without a mark, where it can matter. Returns whether all of those are known.
    fn resolve(&mut self, slot: Slot, key: &str, history: &mut [Write]) -> bool {
        let is_record = matches!(slot, Slot::Record(_));
        let is_damage = |write: &Write| match &write.content {
            Content::Put { value, .. } => !is_record && Aliases::read(value).is_none(),
            Content::Erased { .. } => true,
            Content::Delete => false,
        };
        let is_damaged = history.len() > 1 && history.iter().any(is_damage);
        let mut is_resolved = true;
        for write in history {
            let Content::Put { value, authority: authority @ None, .. } = &mut write.content else {
                continue;
            };
            if is_damaged || (is_record && Verdict::of(key.as_bytes(), Some(value)) != Verdict::Untrusted) {
                *authority = self.transactions.get(&write.index).map(|(_, unmarked)| *unmarked);
                if authority.is_none() {
                    self.awaited.insert(write.index);
                    is_resolved = false;
                }
            }
        }
        is_resolved
    }

    /// Whether every withdrawal is known to have its alias entries, so that a check finds it under all of its identities.
    pub fn is_indexed(&self) -> Result<bool, Needs> {
        self.finish(self.needs(), self.index.is_complete())
    }

    /// The artifacts among these records that are untrusted or unsupported, with the identities that their records state.
    pub fn withdrawn(&self, keys: &[Hash]) -> Result<Vec<Artifact>, Needs> {
        let mut needs = self.needs();
        let mut withdrawn = Vec::new();
        for key in keys {
            let Some(state) = self.view.records.get(key) else {
                needs.keys.insert(key.to_string());
                continue;
            };
            if state.status().is_withdrawn() && !state.is_free_form() {
                let name = state.record().map_or_else(|| key.to_string(), |it| it.status_name().to_owned());
                withdrawn
                    .push(Artifact { aliases: state.links.clone(), ..Artifact::new(name, Kind::Hash, *key) });
            }
        }
        self.finish(needs, withdrawn)
    }

    /// Stands in for the alias entries that a ledger may lack. The artifacts must be all that are [withdrawn](Self::withdrawn).
    pub fn index_in_memory(&mut self, withdrawn: &[Artifact]) {
        self.index.assume(withdrawn, &mut self.view);
    }

    /// The prefix of the keys that list the attestations of a subject.
    pub fn attestation_prefix(subject: &str) -> String {
        format!("{}{subject}/", ATTESTATION.prefix())
    }

    /// Adds all keys with the [prefix](Self::attestation_prefix) of a subject, including those that are deleted or have expired.
    pub fn add_attestations<K: AsRef<[u8]>>(&mut self, subject: &str, keys: impl IntoIterator<Item = K>) {
        let prefix = Self::attestation_prefix(subject);
        let digest = |key: K| {
            let hex = str::from_utf8(key.as_ref()).ok()?.strip_prefix(&prefix)?;
            Hash::from_hex(hex).ok().filter(|digest| digest.to_string() == hex)
        };
        let listed: Vec<_> = keys.into_iter().filter_map(digest).collect();
        self.footprint += footprint::KEY * (1 + listed.len());
        self.attestations.insert(subject.to_owned(), listed);
    }

    /// Adds the exceptions that signed statements grant to the artifact with this digest.
    pub fn add_grants(&mut self, artifact: Hash, grants: Vec<Grant>) {
        self.grants.insert(artifact, grants);
    }

    /// Adds a file.
    pub fn add_file(&mut self, file: ParsedFile) {
        self.files.insert(file);
    }

    /// Whether an SBOM with this [listing](super::listing_of) has been added.
    pub fn has_listing(&self, listing: &Hash) -> bool {
        self.files.listings.listings.contains_key(listing)
    }

    /// Adds an intact SBOM that the caller has parsed before, if another with the same listing has been added.
    pub fn add_known_sbom(&mut self, file: StoredFile, listing: Hash) {
        if self.has_listing(&listing) {
            self.files.insert(ParsedFile { file, content: Held::Sbom(listing), listed: None });
        }
    }

    /// Adds that all parts of a file are present, and that none was written after `since`. If a later record claims a listing for the
    /// file, and an SBOM with that listing has been added, the file is then not needed for that record.
    pub fn add_unchanged(&mut self, file: StoredFile, since: LogIndex) {
        self.files.insert_unchanged(file, since);
    }

    /// Frees the memory of the files. They are asked for again if they are needed.
    pub fn forget_files(&mut self) {
        self.files = Files::default();
    }

    /// Frees the memory of the ranges, decisions and exceptions. They are asked for again if they are needed.
    pub fn forget_ranges(&mut self) {
        self.ranges = Ranges::default();
    }

    /// Adds the digests of a file under other algorithms, in hex, so that attestations about those count too. An error says
    /// why they could not be computed.
    pub fn add_other_digests(&mut self, sha256: Hash, digests: Result<Vec<String>, String>) {
        self.other_digests.insert(sha256, digests);
    }

    /// The records and alias entries, from which a [`Plan`](super::Plan) starts.
    pub fn into_view(self) -> View {
        self.view
    }

    /// Applies the rule to the records of each artifact.
    pub fn judge(&self, artifacts: &[Artifact]) -> Result<Vec<Judgement>, Needs> {
        let mut needs = self.needs();
        let judgements =
            artifacts.iter().map(|artifact| self.search(artifact, &mut needs).judgement).collect();
        self.finish(needs, judgements)
    }

    /// Like [`Facts::judge`], with explanations and approvals.
    pub fn review(&self, artifacts: &[Artifact]) -> Result<Vec<Review>, Needs> {
        let mut needs = self.needs();
        let reviews = self.reviews(artifacts, &mut needs);
        self.finish(needs, reviews)
    }

    /// The ranges under these [keys](super::AdvisoryRange::key), including those that are lifted.
    pub fn ranges(&self, keys: &[String]) -> Result<Vec<StatedRange>, Needs> {
        self.ranges_of(keys, |_| true)
    }

    /// The ranges of an advisory, including those that are lifted. It misses those that were stated only by a principal that may not
    /// write privileged keys; [`Facts::ranges`] finds them.
    pub fn advisory(&self, id: &str) -> Result<Vec<StatedRange>, Needs> {
        self.with_ranges(|ranges, needs| ranges.advisory(id, &[], needs).ranges)
    }

    /// The exceptions under these keys that are in force.
    pub fn exceptions(&self, keys: &[String]) -> Result<Vec<Exception>, Needs> {
        self.with_ranges(|ranges, needs| {
            keys.iter().filter_map(|key| ranges.exception(key.clone(), needs)).cloned().collect()
        })
    }

    /// Like [`Facts::exceptions`], for products.
    pub fn product_exceptions(&self, keys: &[String]) -> Result<Vec<ProductException>, Needs> {
        self.with_ranges(|ranges, needs| {
            keys.iter()
                .filter_map(|key| ranges.product_exception(key, needs))
                .map(|(it, _)| it.clone())
                .collect()
        })
    }

    /// The approvals under these [keys](Release::key) that are in force. Other keys of releases are skipped.
    pub fn approved_releases(&self, keys: &[String]) -> Result<Vec<ApprovedRelease>, Needs> {
        let mut needs = self.needs();
        let approval = |key: &String| {
            let (value, index) = self.value_in_force(key.clone(), &mut needs)?;
            let approval = ApprovedRelease::read(key, value, index)?;
            Some(ApprovedRelease { public_reason: self.reason_of(&approval.release, &mut needs), ..approval })
        };
        let approvals = keys.iter().filter_map(approval).collect();
        self.finish(needs, approvals)
    }

    /// What customers are told while a release is withdrawn.
    pub fn public_reason(&self, release: &Release) -> Result<Option<String>, Needs> {
        let mut needs = self.needs();
        let reason = self.reason_of(release, &mut needs);
        self.finish(needs, reason)
    }

    fn reason_of(&self, release: &Release, needs: &mut Needs) -> Option<String> {
        let (value, _) = self.value_in_force(release.reason_key().to_string(), needs)?;
        Some(String::from_utf8_lossy(value).into_owned())
    }

    fn value_in_force(&self, key: String, needs: &mut Needs) -> Option<(&[u8], LogIndex)> {
        let Some(history) = self.references.get(&key) else {
            needs.keys.insert(key);
            return None;
        };
        self.retractions.as_ref()?.value_in_force(history)
    }

    /// Like [`Facts::ranges`], for the advisories whose id `is_wanted`.
    pub fn ranges_of(
        &self,
        keys: &[String],
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<StatedRange>, Needs> {
        self.with_ranges(|ranges, needs| {
            keys.iter().flat_map(|key| ranges.stated(key.clone(), &is_wanted, needs)).collect()
        })
    }

    /// The names of the advisories that have decisions under these [keys](super::Decision::key).
    pub fn names(&self, keys: &[String]) -> Result<Vec<Names>, Needs> {
        self.with_ranges(|ranges, needs| {
            keys.iter().filter_map(|key| ranges.names(key.clone(), needs)).collect()
        })
    }

    /// The vulnerabilities that imports follow by name.
    pub fn selected(&self) -> Result<Vec<Selected>, Needs> {
        self.with_ranges(Ranges::selected)
    }

    pub(super) fn with_ranges<T>(
        &self,
        conclude: impl FnOnce(&Ranges, &mut BTreeSet<String>) -> T,
    ) -> Result<T, Needs> {
        let mut needs = self.needs();
        let result = conclude(&self.ranges, &mut needs.keys);
        self.finish(needs, result)
    }

    /// What every conclusion needs.
    pub(super) fn needs(&self) -> Needs {
        let room = Room(self.limit.map(|limit| limit.saturating_sub(self.footprint())));
        let mut needs = Needs { transactions: self.awaited.clone(), room, ..Needs::default() };
        if self.retractions.is_none() {
            needs.keys.insert(RETRACTIONS.prefix().to_owned());
        }
        let markers = [INDEXED, MIGRATED_AND_SEALED].map(|family| family.prefix());
        needs.keys.extend(markers.into_iter().filter(|key| !self.index.has_read(key)).map(str::to_owned));
        needs
    }

    /// Returns the conclusion if it needed nothing more.
    pub(super) fn finish<T>(&self, mut needs: Needs, conclusion: T) -> Result<T, Needs> {
        if needs.is_empty() {
            return Ok(conclusion);
        }
        needs.keys.retain(|key| !self.waiting.contains_key(key));
        Err(needs)
    }

    pub(super) fn search(&self, artifact: &Artifact, needs: &mut Needs) -> Search<'_> {
        self.search_with(artifact, &Exempt::of(artifact, &self.grants), needs)
    }

    pub(super) fn search_with(&self, artifact: &Artifact, exempt: &Exempt, needs: &mut Needs) -> Search<'_> {
        let max_steps = needs.room.0.map_or(usize::MAX, |left| left.div_ceil(footprint::STEP));
        let mut search = self.view.search_within(artifact, max_steps);
        if needs.room.take(search.steps.saturating_mul(footprint::STEP)) {
            let before = needs.keys.len();
            needs.keys.extend(search.missing.iter().map(Slot::to_string));
            search.add_cover(self.ranges.cover(
                &search.packages(artifact),
                exempt,
                &self.transactions,
                needs,
            ));
            needs.room.take((needs.keys.len() - before) * footprint::KEY);
        }
        search
    }

    /// Returns `None` if more must be read.
    pub(super) fn review_of(
        &self,
        artifact: &Artifact,
        search: &Search<'_>,
        needs: &mut Needs,
    ) -> Option<Review> {
        let review = needs.has_no_keys().then(|| self.view.review(artifact, search))?;
        needs.room.take(review.footprint());
        Some(review)
    }

    /// The result is incomplete if any key is needed.
    fn reviews(&self, artifacts: &[Artifact], needs: &mut Needs) -> Vec<Review> {
        let review = |artifact| {
            let search = self.search(artifact, needs);
            self.review_of(artifact, &search, needs)
        };
        artifacts.iter().filter_map(review).collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct Files {
    pub(super) read: BTreeMap<StoredFile, Held>,
    /// For a file that is present but unread, the newest write of any of its parts.
    unchanged: BTreeMap<StoredFile, LogIndex>,
    pub(super) listings: Listings,
    footprint: usize,
}

impl Files {
    pub(super) fn insert(&mut self, ParsedFile { file, content, listed }: ParsedFile) {
        listed.into_iter().for_each(|listed| self.listings.insert(listed));
        self.footprint += content.footprint();
        self.read.insert(file, content);
    }

    pub(super) fn insert_unchanged(&mut self, file: StoredFile, since: LogIndex) {
        self.footprint += footprint::KEY;
        self.unchanged.insert(file, since);
    }

    /// The listing that a statement claims for an unread file, if an SBOM with that listing was read. The claim counts for this
    /// statement alone, because its writer could as well have attached that other SBOM.
    pub(super) fn presumed(&self, file: &StoredFile, statement: &Statement) -> Option<Held> {
        let is_as_stated = self.unchanged.get(file).is_some_and(|since| *since < statement.index);
        statement.listing.filter(|it| is_as_stated && self.listings.listings.contains_key(it)).map(Held::Sbom)
    }

    pub(super) const fn footprint(&self) -> usize {
        self.footprint + self.listings.footprint
    }
}
