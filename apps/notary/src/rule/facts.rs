//! Collects verified reads until they determine a verdict. It asks for what it lacks, and never concludes from less.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_core::hash::Hash;
use quorate_core::position::LogIndex;
use quorate_keys::registry::{ATTESTATION, ATTESTATION_DOCUMENT, RETRACTIONS};
use serde::Deserialize;

use super::advisory::{AdvisoryRange, Exception, StatedRange};
use super::history::{Content, Write};
use super::judge::{Judgement, Search};
use super::parsed_file::{FileContent, ParsedFile};
use super::profile::{Components, Contents, Document, Origin, Profile};
use super::ranges::Ranges;
use super::retraction::{Fact, Retractions};
use super::review::Review;
use super::slot::Slot;
use super::view::View;
use crate::artifact::{Artifact, Kind};
use crate::identity::Identity;
use crate::stored_file::StoredFile;

/// What has been read of one ledger.
#[derive(Debug, Default)]
pub struct Facts {
    view: View,
    retractions: Option<Retractions>,
    /// Histories cannot be interpreted until the retractions are known.
    waiting: Vec<(String, Vec<Write>)>,
    ranges: Ranges,
    /// The SHA-256 of each attestation that the index has ever listed, by subject.
    attestations: BTreeMap<String, Vec<Hash>>,
    /// The histories of the keys of that index.
    references: BTreeMap<String, Vec<Write>>,
    files: BTreeMap<StoredFile, FileContent>,
    /// The digests of files under other algorithms than SHA-256, in hex, or why they are not known.
    other_digests: BTreeMap<Hash, Result<Vec<String>, String>>,
}

/// The reads that a verdict still needs. A caller makes all of them, and then asks again.
#[derive(Debug, Default)]
#[must_use]
#[non_exhaustive]
pub struct Needs {
    /// Keys whose history is needed: see [`Facts::add_history`].
    pub keys: BTreeSet<String>,
    /// Digests in hex whose attestations must be listed: see [`Facts::add_attestations`].
    pub subjects: BTreeSet<String>,
    /// Files that must be read: see [`Facts::add_file`].
    pub files: BTreeSet<StoredFile>,
}

/// The part of a value in the index of attestations that locates the document.
#[derive(Deserialize)]
struct Reference {
    size: usize,
}

impl Needs {
    fn or<T>(self, complete: T) -> Result<T, Self> {
        let is_empty = self.keys.is_empty() && self.subjects.is_empty() && self.files.is_empty();
        if is_empty { Ok(complete) } else { Err(self) }
    }
}

impl Facts {
    /// Adds all writes of a key, oldest first. The list is empty if the key was never written.
    pub fn add_history(&mut self, key: &str, history: Vec<Write>) {
        if key == RETRACTIONS.prefix() {
            self.retractions = Some(Retractions::new(&history));
        } else {
            self.waiting.push((key.to_owned(), history));
        }
        let Some(retractions) = &self.retractions else { return };
        for (key, history) in self.waiting.drain(..) {
            match Slot::parse(&key) {
                Some(slot) => self.view.insert_history(slot, &history, retractions),
                None if Ranges::owns(&key) => self.ranges.insert(key, &history, retractions),
                None => drop(self.references.insert(key, history)),
            }
        }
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
        self.attestations.insert(subject.to_owned(), keys.into_iter().filter_map(digest).collect());
    }

    /// Adds a file.
    pub fn add_file(&mut self, ParsedFile { file, content }: ParsedFile) {
        self.files.insert(file, content);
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

    #[cfg(feature = "client")]
    pub(super) const fn view(&self) -> &View {
        &self.view
    }

    /// Applies the rule to the records of each artifact.
    pub fn judge(&self, artifacts: &[Artifact]) -> Result<Vec<Judgement>, Needs> {
        let mut needs = self.needs();
        let judgements =
            artifacts.iter().map(|artifact| self.search(artifact, &mut needs).judgement).collect();
        needs.or(judgements)
    }

    /// Like [`Facts::judge`], with explanations and approvals.
    pub fn review(&self, artifacts: &[Artifact]) -> Result<Vec<Review>, Needs> {
        let mut needs = self.needs();
        let reviews = self.reviews(artifacts, &mut needs);
        needs.or(reviews)
    }

    /// Like [`Facts::review`], with all SBOMs and attestations. Those of a component are not examined.
    pub fn examine(&self, artifacts: &[Artifact]) -> Result<Vec<Profile>, Needs> {
        let mut examination = Examination { facts: self, needs: self.needs(), contents: BTreeMap::new() };
        let profiles = artifacts.iter().filter_map(|artifact| examination.profile(artifact)).collect();
        examination.needs.or(profiles)
    }

    /// The ranges under these [keys](AdvisoryRange::key), including those that are lifted.
    pub fn ranges(&self, keys: &[String]) -> Result<Vec<StatedRange>, Needs> {
        self.ranges_of(keys, None)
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

    pub(crate) fn ranges_of(
        &self,
        keys: &[String],
        advisory: Option<&str>,
    ) -> Result<Vec<StatedRange>, Needs> {
        self.with_ranges(|ranges, needs| {
            keys.iter().flat_map(|key| ranges.stated(key.clone(), advisory, needs)).collect()
        })
    }

    pub(super) fn with_ranges<T>(
        &self,
        conclude: impl FnOnce(&Ranges, &mut BTreeSet<String>) -> T,
    ) -> Result<T, Needs> {
        let mut needs = self.needs();
        let result = conclude(&self.ranges, &mut needs.keys);
        needs.or(result)
    }

    fn needs(&self) -> Needs {
        let mut needs = Needs::default();
        needs.keys.extend(self.retractions.is_none().then(|| RETRACTIONS.prefix().to_owned()));
        needs
    }

    fn search(&self, artifact: &Artifact, needs: &mut Needs) -> Search<'_> {
        // The digest of a component is only the claim of an SBOM, so it cannot select an exception.
        let exempt: Vec<_> =
            artifact.content_digests().filter(|_| artifact.kind != Kind::Component).collect();
        self.search_with(artifact, &exempt, needs)
    }

    /// `exempt` has the digests whose exceptions apply.
    fn search_with(&self, artifact: &Artifact, exempt: &[Hash], needs: &mut Needs) -> Search<'_> {
        let mut search = self.view.search(artifact);
        needs.keys.extend(search.missing.iter().map(Slot::to_string));
        search.add_cover(self.ranges.cover(&search.packages(), exempt, &mut needs.keys));
        search
    }

    /// The result is incomplete if any key is needed.
    fn reviews(&self, artifacts: &[Artifact], needs: &mut Needs) -> Vec<Review> {
        let review = |artifact| {
            let search = self.search(artifact, needs);
            needs.keys.is_empty().then(|| self.view.review(artifact, &search))
        };
        artifacts.iter().filter_map(review).collect()
    }
}

/// One pass over a list of artifacts. Whatever it leaves out of a profile is in `needs`.
struct Examination<'a> {
    facts: &'a Facts,
    needs: Needs,
    /// Artifacts often share an SBOM, whose components are then reviewed once.
    contents: BTreeMap<StoredFile, Contents>,
}

impl Examination<'_> {
    fn profile(&mut self, artifact: &Artifact) -> Option<Profile> {
        let facts = self.facts;
        let mut search = facts.search(artifact, &mut self.needs);
        let identities = search.identities(artifact);
        let other_digests = facts.other_digests.get(&artifact.sha256);
        let mut documents = Vec::new();
        if artifact.kind != Kind::Component {
            let mut subjects = BTreeSet::from([artifact.key()]);
            subjects.extend(other_digests.into_iter().flatten().flatten().cloned());
            for identity in &identities {
                documents.extend(self.attached(identity));
                match identity {
                    Identity::Digest(digest) => subjects.insert(digest.to_string()),
                    Identity::Commit(id) => subjects.insert(id.clone()),
                    Identity::Package(_) => continue,
                };
            }
            documents.extend(subjects.iter().flat_map(|subject| self.attested(subject)));
            documents.extend(search.cover.unreadable.iter().map(|(package, index)| Document {
                origin: Origin::Erased,
                key: AdvisoryRange::key(package).to_string(),
                index: *index,
                contents: Contents::Lost("cannot be read, and may have been a version range".to_owned()),
            }));
            documents.iter_mut().for_each(|document| self.apply_exceptions(artifact, &mut document.contents));
            documents.sort_by_key(|document| document.index);
        }
        let review = self.needs.keys.is_empty().then(|| facts.view.review(artifact, &search))?;
        let unhashed = other_digests.and_then(|digests| digests.clone().err());
        Some(Profile { review, identities, documents, unhashed })
    }

    /// Gives an artifact its own reviews of the components from which it is exempt. Others that share the SBOM keep theirs.
    fn apply_exceptions(&mut self, artifact: &Artifact, contents: &mut Contents) {
        let Contents::Sbom(shared) = contents else { return };
        let exempt: Vec<_> = artifact.content_digests().collect();
        let mut own = None;
        for (position, review) in
            shared.reviews.iter().enumerate().filter(|(_, it)| !it.advisories.is_empty())
        {
            let search = self.facts.search_with(&review.artifact, &exempt, &mut self.needs);
            if search.cover.matches.iter().any(|it| it.exception.is_some()) {
                own.get_or_insert_with(|| shared.reviews.clone())[position] =
                    self.facts.view.review(&review.artifact, &search);
            }
        }
        if let Some(reviews) = own {
            *shared = Arc::new(Components { reviews, unnamed: shared.unnamed.clone() });
        }
    }

    /// The SBOMs that the records of an identity name, and the erased values that may have named more.
    fn attached(&mut self, identity: &Identity) -> Vec<Document> {
        let view = &self.facts.view;
        let mut documents = Vec::new();
        for slot in identity.key().map(Slot::Record).into_iter().chain([Slot::aliases_of(identity)]) {
            if let Some(&index) = view.lost.get(&slot) {
                let contents =
                    Contents::Lost("was erased, and may have named an SBOM or an alias".to_owned());
                documents.push(Document { origin: Origin::Erased, key: slot.to_string(), index, contents });
            }
        }
        let Some(key) = identity.key() else { return documents };
        let Some(record) = view.records.get(&key) else {
            self.needs.keys.insert(key.to_string());
            return documents;
        };
        let mut seen = BTreeSet::new();
        for (file, index) in record.sboms.iter().filter(|(file, _)| seen.insert(file)) {
            let origin = Origin::Attached(file.sha256.clone());
            let document = |contents| Document { origin, key: key.to_string(), index: *index, contents };
            documents.extend(self.contents(file).map(document));
        }
        documents
    }

    fn attested(&mut self, subject: &str) -> Vec<Document> {
        let Some(listed) = self.facts.attestations.get(subject) else {
            self.needs.subjects.insert(subject.to_owned());
            return Vec::new();
        };
        let document = |sha256: &Hash| {
            let key = format!("{}{sha256}", Facts::attestation_prefix(subject));
            let (index, contents) = self.attestation(&key, sha256.to_string())?;
            Some(Document { origin: Origin::Attested(sha256.to_string()), key, index, contents })
        };
        listed.iter().filter_map(document).collect()
    }

    /// Returns `None` if the attestation is retracted, or if more must be read.
    fn attestation(&mut self, key: &str, sha256: String) -> Option<(LogIndex, Contents)> {
        let Some((history, retractions)) =
            self.facts.references.get(key).zip(self.facts.retractions.as_ref())
        else {
            self.needs.keys.insert(key.to_owned());
            return None;
        };
        let mut writes = retractions.remaining(history);
        writes.retain(|write| !retractions.covers_fact(key, || Fact::Document(sha256.clone()), write.index));
        let first = writes.iter().find(|write| write.content != Content::Delete)?;
        let reference = match &writes.last()?.content {
            Content::Put { value, has_lapsed: false, .. } => {
                serde_json::from_slice::<Reference>(value).map_err(|_| "was overwritten")
            }
            Content::Put { .. } => Err("has expired"),
            Content::Erased { .. } => Err("was erased"),
            Content::Delete => Err("was deleted"),
        };
        let contents = match reference {
            Ok(Reference { size }) => {
                self.contents(&StoredFile { prefix: ATTESTATION_DOCUMENT.directory(), sha256, size })?
            }
            Err(problem) => Contents::Lost(problem.to_owned()),
        };
        Some((first.index, contents))
    }

    /// Returns `None` if the file must be read first.
    fn contents(&mut self, file: &StoredFile) -> Option<Contents> {
        if let Some(known) = self.contents.get(file) {
            return Some(known.clone());
        }
        let Some(content) = self.facts.files.get(file) else {
            self.needs.files.insert(file.clone());
            return None;
        };
        let contents = match content {
            FileContent::Sbom { components, unnamed } => {
                let reviews = self.facts.reviews(components, &mut self.needs);
                Contents::Sbom(Arc::new(Components { reviews, unnamed: unnamed.clone() }))
            }
            FileContent::Other(predicate_type) => Contents::Other(predicate_type.clone()),
            FileContent::Unparsable(problem) => Contents::Unparsable(problem.clone()),
            FileContent::Changed => Contents::Lost("was changed or deleted".to_owned()),
        };
        self.contents.insert(file.clone(), contents.clone());
        Some(contents)
    }
}
