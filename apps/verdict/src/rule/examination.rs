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
use super::facts::{Facts, Needs};
use super::history::Content;
use super::parsed_file::FileContent;
use super::profile::{Components, Contents, Document, Origin, Profile, Step};
use super::retraction::Fact;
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
    /// Artifacts often share an SBOM, whose components are then reviewed once.
    contents: BTreeMap<StoredFile, Contents>,
    /// By the SHA-256 of an SBOM: the name and identities of each component, until their documents are needed.
    listed: BTreeMap<String, Vec<(&'a str, Vec<Identity>)>>,
    /// By the SHA-256 of an SBOM: the documents of its components.
    children: BTreeMap<String, Rc<[Child]>>,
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
    /// A document that is lost under one key may be intact under another.
    lost_key: Option<String>,
    exempt: Option<Hash>,
}

impl DocumentId {
    fn new(document: &Document, exempt: Option<Hash>) -> Self {
        let lost_key = matches!(document.contents, Contents::Lost(_)).then(|| document.key.clone());
        Self { origin: document.origin.clone(), lost_key, exempt }
    }
}

impl Facts {
    /// Like [`Facts::review`], with all SBOMs and attestations.
    pub fn examine(&self, artifacts: &[Artifact]) -> Result<Vec<Profile>, Needs> {
        let (contents, listed, children) = Default::default();
        let mut examination = Examination { facts: self, needs: self.needs(), contents, listed, children };
        let profiles = artifacts.iter().filter_map(|artifact| examination.profile(artifact)).collect();
        self.finish(examination.needs, profiles)
    }
}

impl Examination<'_> {
    fn profile(&mut self, artifact: &Artifact) -> Option<Profile> {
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
        let exempt: Vec<_> = artifact.content_digests().collect();
        for document in &mut documents {
            self.apply_exceptions(&exempt, &mut document.contents);
        }
        documents.sort_by_key(|document| document.index);
        let nested = self.nested(&documents, &exempt);

        let review = self.needs.keys.is_empty().then(|| facts.view.review(artifact, &search))?;
        let unhashed = other_digests.and_then(|digests| digests.clone().err());
        let is_indexed = facts.is_indexed().ok()?;
        let mut profile = Profile { review, identities, documents, nested, is_indexed, unhashed };
        self.name_authors(&mut profile);
        Some(profile)
    }

    /// The documents of the components of `own`, and of theirs. `exempt` has the digests of the artifact.
    fn nested(&mut self, own: &[Document], exempt: &[Hash]) -> Vec<Document> {
        let mut seen: BTreeSet<_> = own.iter().map(|document| DocumentId::new(document, None)).collect();
        let mut nested: Vec<Document> = Vec::new();
        let mut position = 0;
        while let Some(parent) = own.get(position).or_else(|| nested.get(position - own.len())) {
            position += 1;
            let (children, index, path) = (self.children(parent), parent.index, parent.path.clone());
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
                self.apply_exceptions(&[exempt, own_exception.as_slice()].concat(), &mut document.contents);
                nested.push(document);
            }
        }
        nested
    }

    fn children(&mut self, parent: &Document) -> Rc<[Child]> {
        let (Contents::Sbom(_), Origin::Attached(sha256) | Origin::Attested(sha256)) =
            (&parent.contents, &parent.origin)
        else {
            return Rc::default();
        };
        if let Some(known) = self.children.get(sha256) {
            return Rc::clone(known);
        }
        let mut seen = BTreeSet::new();
        let mut children = Vec::new();
        for (component, identities) in self.listed.remove(sha256).unwrap_or_default() {
            for document in self.documents(&identities, BTreeSet::new()) {
                // An SBOM of a directory usually lists the files to which it is attached.
                let is_parent = document.origin == parent.origin && document.problem().is_none();
                let stated_under = document.key.split('/').find_map(|part| Hash::from_hex(part).ok());
                let is_own = |digest: &Hash| identities.iter().any(|it| it.key() == Some(*digest));
                let digest =
                    stated_under.filter(is_own).or_else(|| identities.iter().find_map(Identity::key));
                let Some(digest) =
                    digest.filter(|_| !is_parent && !matches!(document.contents, Contents::Other(_)))
                else {
                    continue;
                };
                let has_exception = self.apply_exceptions(&[digest], &mut document.contents.clone());
                if seen.insert(DocumentId::new(&document, has_exception.then_some(digest))) {
                    children.push(Child { component: component.to_owned(), digest, has_exception, document });
                }
            }
        }
        Rc::clone(self.children.entry(sha256.clone()).or_insert(children.into()))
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
        let author = |index| transactions.get(&index).filter(|_| blamed.contains(&index))?.0.clone();
        for document in profile.documents.iter_mut().chain(&mut profile.nested) {
            document.author = author(document.index);
            document.path.iter_mut().for_each(|step| step.author = author(step.index));
        }
    }

    /// Gives an SBOM its own reviews of the components from which these digests are exempt, and returns whether there are any.
    /// Other artifacts that share the SBOM keep theirs.
    fn apply_exceptions(&mut self, exempt: &[Hash], contents: &mut Contents) -> bool {
        let Contents::Sbom(shared) = contents else { return false };
        let mut own = None;
        for (position, review) in
            shared.reviews.iter().enumerate().filter(|(_, it)| !it.advisories.is_empty())
        {
            let search = self.facts.search_with(&review.artifact, exempt, &mut self.needs);
            if search.cover.matches.iter().any(|it| it.exception.is_some()) {
                own.get_or_insert_with(|| shared.reviews.clone())[position] =
                    self.facts.view.review(&review.artifact, &search);
            }
        }
        let Some(reviews) = own else { return false };
        *shared = Arc::new(Components { reviews, unnamed: shared.unnamed.clone() });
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
            let origin = Origin::Attached(file.sha256.clone());
            documents
                .extend(self.contents(file).map(|it| Document::new(origin, key.to_string(), *index, it)));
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
            Some(Document::new(Origin::Attested(sha256.to_string()), key, index, contents))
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
        let facts = self.facts;
        let Some(content) = facts.files.get(file) else {
            self.needs.files.insert(file.clone());
            return None;
        };
        let contents = match content {
            FileContent::Sbom { components, unnamed } => {
                let mut reviews = Vec::new();
                let mut listed = Vec::new();
                for component in components {
                    let mut search = facts.search(component, &mut self.needs);
                    reviews.extend(self.needs.keys.is_empty().then(|| facts.view.review(component, &search)));
                    // The subject is another name of the artifact, and not a part of it.
                    if !component.is_sbom_subject() {
                        listed.push((component.name.as_str(), search.identities(component)));
                    }
                }
                self.listed.insert(file.sha256.clone(), listed);
                Contents::Sbom(Arc::new(Components { reviews, unnamed: unnamed.clone() }))
            }
            FileContent::Other(predicate) => Contents::Other(predicate.clone()),
            FileContent::Unparsable(problem) => Contents::Unparsable(problem.clone()),
            FileContent::Changed => Contents::Lost("was changed or deleted".to_owned()),
        };
        self.contents.insert(file.clone(), contents.clone());
        Some(contents)
    }
}
