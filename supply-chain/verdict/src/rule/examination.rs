//! Finds the SBOMs and attestations of an artifact, and those of its components.
//!
//! The search is breadth first and visits each document once, so a cycle ends it and a refusal names a shortest path.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use quorate_core::hash::Hash;
use quorate_core::position::LogIndex;
use quorate_keys::registry::ATTESTATION_DOCUMENT;
use serde::Deserialize;

use super::advisory::AdvisoryRange;
use super::exempt::Exempt;
use super::facts::Facts;
use super::footprint;
use super::history::Content;
use super::needs::{Needs, Statement};
use super::parsed_file::{Held, subject_of};
use super::profile::{Components, Contents, Document, Origin, Profile, Step};
use super::retraction::Fact;
use super::review::Review;
use super::slot::Slot;
use crate::artifact::{Artifact, Kind};
use crate::identity::Identity;
use crate::stored_file::StoredFile;

/// The longest chain of SBOMs that is followed. An artifact with a longer one is refused.
pub const MAX_DEPTH: usize = 16;

/// The part of a value in the index of attestations that locates the document.
#[derive(Deserialize)]
struct Reference {
    size: usize,
}

/// One pass over a list of artifacts. Whatever it leaves out of a profile is in `needs`.
struct Examination<'a> {
    facts: &'a Facts,
    needs: Needs,
    /// Whether the files are read, and not only named.
    reads_files: bool,
    /// By listing. Artifacts often share an SBOM, and SBOMs often repeat each other.
    sboms: BTreeMap<Hash, Arc<Components>>,
    /// By position in the listings.
    components: BTreeMap<usize, Component>,
    /// The documents of the components in a listing. The origin is that of the SBOM, if it has an exception of its own.
    children: BTreeMap<(Hash, Option<Origin>), Rc<[Child]>>,
}

struct Component {
    /// `None` if more must be read.
    review: Option<Arc<Review>>,
    /// Whether it is known to have no documents, as most have.
    is_leaf: bool,
}

/// A document of a component.
struct Child {
    component: String,
    /// The digest under which the document is stated.
    digest: Hash,
    /// Whether that digest has an exception for something that the document lists.
    has_exception: bool,
    document: Document,
}

/// Two documents with the same identity lead to the same refusals.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct DocumentId {
    origin: Origin,
    /// One record may claim another listing for an SBOM than it has.
    listing: Option<Hash>,
    /// A document that is lost under one key may be intact under another.
    lost_key: Option<String>,
    exempt: Option<Hash>,
}

impl DocumentId {
    fn new(document: &Document, exempt: Option<Hash>) -> Self {
        let lost_key = matches!(document.contents, Contents::Lost(_)).then(|| document.key.clone());
        Self { origin: document.origin.clone(), listing: document.listing(), lost_key, exempt }
    }
}

impl Facts {
    /// Like [`Facts::review`], with all SBOMs and attestations.
    pub fn examine(&self, artifacts: &[Artifact]) -> Result<Vec<Profile>, Needs> {
        self.profiles(artifacts, true)
    }

    /// The documents that are stated for each artifact itself. Their files are not needed, and count as lost.
    pub fn stated_documents(&self, artifacts: &[Artifact]) -> Result<Vec<Vec<Document>>, Needs> {
        Ok(self.profiles(artifacts, false)?.into_iter().map(|profile| profile.documents).collect())
    }

    fn profiles(&self, artifacts: &[Artifact], reads_files: bool) -> Result<Vec<Profile>, Needs> {
        let (sboms, components, children) = Default::default();
        let needs = self.needs();
        let mut examination = Examination { facts: self, needs, reads_files, sboms, components, children };
        let profiles = artifacts.iter().filter_map(|artifact| examination.profile(artifact)).collect();
        self.finish(examination.needs, profiles)
    }
}

impl Examination<'_> {
    fn profile(&mut self, artifact: &Artifact) -> Option<Profile> {
        if self.needs.is_too_large() {
            return None;
        }
        let facts = self.facts;
        let mut search = facts.search(artifact, &mut self.needs);
        let identities = search.identities(artifact);
        let other_digests = facts.other_digests.get(&artifact.sha256);
        let mut subjects: BTreeSet<_> = other_digests.into_iter().flatten().flatten().cloned().collect();
        subjects.extend((artifact.kind != Kind::Component).then(|| artifact.key()));
        let mut documents = self.documents(&identities, subjects);
        documents.extend(search.cover.unreadable.iter().map(|(package, index)| {
            let contents = Contents::Lost("cannot be read, and may have been a version range".to_owned());
            Document::new(Origin::Erased, AdvisoryRange::key(package).to_string(), *index, contents)
        }));
        let exempt = Exempt::of_contents(artifact, &facts.grants, &facts.view);
        for document in &mut documents {
            self.apply_exceptions(&exempt, &mut document.contents);
        }
        documents.sort_by_key(|document| document.index);
        self.needs
            .room
            .take(footprint::of_identities(&identities) + documents.iter().map(footprint_of).sum::<usize>());
        let nested = self.nested(&documents, &exempt);

        let review = facts.review_of(artifact, &search, &mut self.needs)?;
        let unhashed = other_digests.and_then(|digests| digests.clone().err());
        let is_indexed = facts.is_indexed().ok()?;
        let mut profile = Profile { review, identities, documents, nested, is_indexed, unhashed };
        self.name_authors(&mut profile);
        Some(profile)
    }

    /// The documents of the components of `own`, and of theirs. `exempt` is that of the artifact.
    fn nested(&mut self, own: &[Document], exempt: &Exempt) -> Vec<Document> {
        let mut seen: BTreeSet<_> = own.iter().map(|document| DocumentId::new(document, None)).collect();
        let mut nested: Vec<Document> = Vec::new();
        let mut has_own_exception = vec![false; own.len()];
        let mut followed = BTreeSet::new();
        let mut position = 0;
        while let Some(parent) = own.get(position).or_else(|| nested.get(position - own.len())) {
            let origin = has_own_exception[position].then(|| parent.origin.clone());
            position += 1;
            let Some(listing) = parent.listing().filter(|it| followed.insert((*it, origin.clone()))) else {
                continue;
            };
            let (index, path) = (parent.index, parent.path.clone());
            let children = self.children(listing, origin);
            for Child { component, digest, has_exception, document } in children.iter() {
                let own_exception = has_exception.then_some(*digest);
                if seen.contains(&DocumentId::new(document, None))
                    || !seen.insert(DocumentId::new(document, own_exception))
                {
                    continue;
                }
                let mut document = Document { path: path.clone(), ..document.clone() };
                document.path.push(Step {
                    index,
                    author: None,
                    component: component.clone(),
                    digest: *digest,
                });
                if document.path.len() >= MAX_DEPTH {
                    document.contents = Contents::Lost(format!("is nested more than {MAX_DEPTH} SBOMs deep"));
                }
                self.apply_exceptions(&exempt.with(own_exception), &mut document.contents);
                if !self.needs.room.take(footprint_of(&document)) {
                    return nested;
                }
                has_own_exception.push(*has_exception);
                nested.push(document);
            }
        }
        nested
    }

    /// `origin` is that of the SBOM, if it has an exception of its own.
    fn children(&mut self, listing: Hash, origin: Option<Origin>) -> Rc<[Child]> {
        if let Some(known) = self.children.get(&(listing, origin.clone())) {
            return Rc::clone(known);
        }
        let listings = &self.facts.files.listings;
        let mut seen = BTreeSet::new();
        let mut children = Vec::new();
        for position in &listings.listings[&listing].components {
            let (identities, documents) = self.documents_of_component(*position);
            for document in documents {
                // An SBOM of a directory usually lists the files to which it is attached. A repetition adds nothing, unless it lacks an
                // exception.
                let is_parent = document.listing() == Some(listing)
                    && origin.as_ref().is_none_or(|it| *it == document.origin);
                let stated_under = document.key.split('/').find_map(|part| Hash::from_hex(part).ok());
                let is_own = |digest: &Hash| identities.iter().any(|it| it.key() == Some(*digest));
                let digest =
                    stated_under.filter(is_own).or_else(|| identities.iter().find_map(Identity::key));
                let Some(digest) =
                    digest.filter(|_| !is_parent && !matches!(document.contents, Contents::Other(_)))
                else {
                    continue;
                };
                let has_exception = self
                    .apply_exceptions(&Exempt::default().with(Some(digest)), &mut document.contents.clone());
                if seen.insert(DocumentId::new(&document, has_exception.then_some(digest))) {
                    let component = listings.components[*position].name.clone();
                    self.needs.room.take(footprint_of(&document) + component.len());
                    children.push(Child { component, digest, has_exception, document });
                }
            }
        }
        Rc::clone(self.children.entry((listing, origin)).or_insert(children.into()))
    }

    /// The identities of the component at a position in the listings, and their documents.
    fn documents_of_component(&mut self, position: usize) -> (Vec<Identity>, Vec<Document>) {
        if self.needs.is_too_large() || self.components.get(&position).is_none_or(|it| it.is_leaf) {
            return Default::default();
        }
        // Keeping the identities of all components from their reviews would take a quarter more memory.
        let component = &self.facts.files.listings.components[position];
        let mut search = self.facts.view.search(component);
        self.needs.room.take(search.steps.saturating_mul(footprint::STEP));
        let identities = search.identities(component);
        let documents = self.documents(&identities, BTreeSet::new());
        self.needs.room.take(documents.len() * footprint::STEP);
        self.components.entry(position).and_modify(|it| it.is_leaf = documents.is_empty());
        (identities, documents)
    }

    /// Names the authors of the documents that count against the artifact, and of those that lead to them.
    fn name_authors(&mut self, profile: &mut Profile) {
        let withdrawn = profile.withdrawn_components().map(|(document, _)| document);
        let unreadable = profile.nested.iter().filter(|document| document.problem().is_some());
        let blamed: BTreeSet<_> = withdrawn
            .chain(unreadable)
            .flat_map(|it| it.path.iter().map(|step| step.index).chain([it.index]))
            .collect();
        let transactions = &self.facts.transactions;
        self.needs.transactions.extend(blamed.iter().filter(|index| !transactions.contains_key(index)));
        let author = |index| {
            Some(transactions.get(&index).filter(|_| blamed.contains(&index))?.0.as_ref()?.name().to_owned())
        };
        for document in profile.documents.iter_mut().chain(&mut profile.nested) {
            document.author = author(document.index);
            document.path.iter_mut().for_each(|step| step.author = author(step.index));
        }
    }

    /// Gives an SBOM its own reviews of the components from which the artifact is exempt, and returns whether there are any.
    /// Other artifacts that share the SBOM keep theirs.
    fn apply_exceptions(&mut self, exempt: &Exempt, contents: &mut Contents) -> bool {
        let Contents::Sbom(shared) = contents else { return false };
        let mut own = None;
        for &position in &shared.covered {
            let component = &shared.reviews[position].artifact;
            let search = self.facts.search_with(component, exempt, &mut self.needs);
            if search.cover.matches.iter().any(|it| it.exception.is_some()) {
                let review = self.facts.view.review(component, &search);
                self.needs.room.take(review.footprint());
                own.get_or_insert_with(|| shared.reviews.clone())[position] = Arc::new(review);
            }
        }
        let Some(reviews) = own else { return false };
        *shared = self.sbom(shared.listing, reviews);
        true
    }

    /// The documents that are stated under any of these identities, or that attest one of these further subjects.
    fn documents(&mut self, identities: &[Identity], mut subjects: BTreeSet<String>) -> Vec<Document> {
        let mut documents = Vec::new();
        for identity in identities {
            documents.extend(self.attached(identity));
            let record = identity.key().and_then(|key| self.facts.view.records.get(&key));
            subjects.extend(record.into_iter().flat_map(|record| record.other_digests.iter().cloned()));
            match identity {
                Identity::Digest(digest) => subjects.insert(digest.to_string()),
                Identity::Commit(id) => subjects.insert(id.clone()),
                Identity::Package(_) => continue,
            };
        }
        documents.extend(subjects.iter().flat_map(|subject| self.attested(subject)));
        documents
    }

    /// The SBOMs that the records of an identity name, and the erased values that may have named more.
    fn attached(&mut self, identity: &Identity) -> Vec<Document> {
        let view = &self.facts.view;
        let mut documents = Vec::new();
        if !view.lost.is_empty() {
            for slot in identity.key().map(Slot::Record).into_iter().chain([Slot::aliases_of(identity)]) {
                if let Some(&index) = view.lost.get(&slot) {
                    let problem = "was erased, and may have named an SBOM or an alias".to_owned();
                    documents.push(Document::new(
                        Origin::Erased,
                        slot.to_string(),
                        index,
                        Contents::Lost(problem),
                    ));
                }
            }
        }
        let Some(key) = identity.key() else { return documents };
        let Some(record) = view.records.get(&key) else {
            self.needs.keys.insert(key.to_string());
            return documents;
        };
        let mut seen = BTreeSet::new();
        for (file, index) in record.sboms.iter().filter(|(file, _)| seen.insert(file)) {
            let (origin, subject) = (Origin::Attached(file.sha256.clone()), key.to_string());
            let statement = Statement { subject, index: *index, listing: record.listings[&file.sha256] };
            let contents = self.contents(file, &statement);
            documents.extend(contents.map(|it| Document::new(origin, statement.subject, *index, it)));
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
            let (index, contents) = self.attestation(subject, &key, sha256.to_string())?;
            Some(Document::new(Origin::Attested(sha256.to_string()), key, index, contents))
        };
        listed.iter().filter_map(document).collect()
    }

    /// Returns `None` if the attestation is retracted, or if more must be read.
    fn attestation(&mut self, subject: &str, key: &str, sha256: String) -> Option<(LogIndex, Contents)> {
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
                // An attestation may be signed, so nobody's claim stands in for it.
                let statement = Statement { subject: subject.to_owned(), index: first.index, listing: None };
                self.contents(
                    &StoredFile { prefix: ATTESTATION_DOCUMENT.directory(), sha256, size },
                    &statement,
                )?
            }
            Err(problem) => Contents::Lost(problem.to_owned()),
        };
        Some((first.index, contents))
    }

    /// Returns `None` if the file must be read first.
    fn contents(&mut self, file: &StoredFile, statement: &Statement) -> Option<Contents> {
        if !self.reads_files {
            return Some(Contents::Lost("was not read".to_owned()));
        }
        if file.size > StoredFile::MAX_CHECKED_SIZE {
            return Some(Contents::Lost(format!(
                "is larger than {} MiB",
                StoredFile::MAX_CHECKED_SIZE >> 20
            )));
        }
        let files = &self.facts.files;
        let presumed = files.presumed(file, statement);
        let Some(held) = files.read.get(file).or(presumed.as_ref()) else {
            self.needs.room.take(if self.needs.files.contains_key(file) {
                footprint::STEP
            } else {
                footprint::ITEM
            });
            self.needs.add_file(file, statement.clone());
            return None;
        };
        Some(match held {
            Held::Sbom(listing) => Contents::Sbom(self.components_of(file, *listing)),
            Held::Other(predicate) => Contents::Other(predicate.clone()),
            Held::Unparsable(problem) => Contents::Unparsable(problem.clone()),
            Held::Lost(problem) => Contents::Lost(problem.clone()),
        })
    }

    fn components_of(&mut self, file: &StoredFile, listing: Hash) -> Arc<Components> {
        if !self.sboms.contains_key(&listing) {
            let positions = &self.facts.files.listings.listings[&listing].components;
            let reviews = positions.iter().filter_map(|position| self.review_of(*position)).collect();
            let sbom = self.sbom(listing, reviews);
            self.sboms.insert(listing, sbom);
        }
        let shared = Arc::clone(&self.sboms[&listing]);
        // Only a subject that is withdrawn is ever shown, so only that needs the name of this very SBOM.
        let is_shown = |it: &&Arc<Review>| {
            it.artifact.is_sbom_subject() && (it.withdrawal.is_some() || !it.advisories.is_empty())
        };
        let Some(subject) = shared.reviews.last().filter(is_shown) else { return shared };
        let mut subject = Review::clone(subject);
        subject.artifact.name = subject_of(&file.sha256).name;
        let others = shared.reviews[..shared.reviews.len() - 1].iter().cloned();
        self.sbom(listing, others.chain([Arc::new(subject)]).collect())
    }

    fn sbom(&mut self, listing: Hash, reviews: Vec<Arc<Review>>) -> Arc<Components> {
        let unnamed = self.facts.files.listings.listings[&listing].unnamed.clone();
        self.needs.room.take(8 * reviews.len() + unnamed.iter().map(String::len).sum::<usize>());
        let covered = (0..reviews.len()).filter(|it| !reviews[*it].advisories.is_empty()).collect();
        Arc::new(Components { reviews, unnamed, listing, covered })
    }

    /// The review of the component at a position in the listings; `None` if more must be read.
    fn review_of(&mut self, position: usize) -> Option<Arc<Review>> {
        let (facts, needs) = (self.facts, &mut self.needs);
        if needs.is_too_large() {
            return None;
        }
        let examined = self.components.entry(position).or_insert_with(|| {
            let component = &facts.files.listings.components[position];
            let search = facts.search(component, needs);
            // The subject is another name of the artifact, and not a part of it.
            let is_leaf = component.is_sbom_subject();
            Component { review: facts.review_of(component, &search, needs).map(Arc::new), is_leaf }
        });
        examined.review.clone()
    }
}

fn footprint_of(document: &Document) -> usize {
    let path: usize = document.path.iter().map(|step| 128 + step.component.len()).sum();
    let text = match &document.contents {
        Contents::Sbom(_) => 0,
        Contents::Other(predicate) => footprint::of_predicate(predicate),
        Contents::Unparsable(problem) | Contents::Lost(problem) => problem.len(),
    };
    footprint::ITEM + path + text
}
