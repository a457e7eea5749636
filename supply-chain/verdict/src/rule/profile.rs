//! Everything that the ledger holds about one artifact: its records, and the SBOMs and attestations of all its identities.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_core::hash::Hash;
use quorate_core::position::LogIndex;
use serde::Serialize;

use super::assessment::Assessment;
use super::ranges::RangeMatch;
use super::retraction::{Fact, StatedFact};
use super::review::Review;
use crate::identity::Identity;
use crate::predicate::Predicate;
use crate::verdict::Verdict;

/// The facts about one artifact. Only [`Facts::examine`](super::Facts::examine) can produce them, from complete reads.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Profile {
    /// What its records say.
    pub review: Review,
    /// All identities under which facts about it count.
    pub identities: Vec<Identity>,
    /// Its SBOMs and attestations, oldest first. Those that cannot be read are listed too.
    pub documents: Vec<Document>,
    /// The documents of its components, and of theirs, nearest first. Each is listed once.
    pub nested: Vec<Document>,
    /// Whether the ledger is known to have the alias entries of all its withdrawals. Otherwise one may have been missed.
    pub is_indexed: bool,
    /// Why a file could not be hashed with the other algorithms that attestations use. Some documents may then be missing.
    pub unhashed: Option<String>,
}

/// An SBOM or an attestation that the ledger states for an artifact.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Document {
    /// How it is stated.
    pub origin: Origin,
    /// The ledger key that states it.
    pub key: String,
    /// The transaction that stated it.
    pub index: LogIndex,
    /// What it contains.
    pub contents: Contents,
    /// The principal that stated it. It is read only for a document that counts against the artifact.
    pub author: Option<String>,
    /// The components that lead to it; empty if it is the artifact's own.
    pub path: Vec<Step>,
}

/// A component on the way from an artifact to a nested document.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Step {
    /// The transaction that stated the SBOM which lists the component.
    pub index: LogIndex,
    /// Its author: see [`Document::author`].
    pub author: Option<String>,
    /// The name of the component.
    pub component: String,
    /// The digest under which the component's document is stated.
    pub digest: Hash,
}

/// How a document belongs to an artifact.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// A record names the SBOM with this SHA-256.
    Attached(String),
    /// The attestation with this SHA-256 is stored under a digest of the artifact.
    Attested(String),
    /// An earlier value of the key was erased, so it is not known which documents or aliases it named.
    Erased,
}

/// What a document contains. There is no value for "nothing to report", so a caller has to handle one that cannot be read.
#[derive(Debug, Clone)]
#[must_use]
pub enum Contents {
    /// An SBOM.
    Sbom(Arc<Components>),
    /// An attestation that contains no SBOM.
    Other(Predicate),
    /// The document is intact, but cannot be parsed, for this reason.
    Unparsable(String),
    /// The document was deleted, erased or overwritten, or is nested too deeply. It may list an untrusted component.
    Lost(String),
}

/// What an SBOM lists.
#[derive(Debug)]
#[non_exhaustive]
pub struct Components {
    /// The components, followed by the [subject](crate::Artifact::sbom_subject) if the SBOM identifies one.
    pub reviews: Vec<Arc<Review>>,
    /// Describes each component that has no name, package URL or SHA-256.
    pub unnamed: Vec<String>,
    /// The hash of the components.
    pub(super) listing: Hash,
    /// The positions of the reviews that have advisories.
    pub(super) covered: Vec<usize>,
}

/// A component or a document for which the default policy refuses an artifact.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Concern {
    /// The name of the untrusted component; `None` if a document cannot be read.
    pub component: Option<String>,
    /// The key of the record that untrusts the component.
    #[serde(rename = "sha256", serialize_with = "quorate_core::report::optional_text")]
    pub key: Option<Hash>,
    /// The id of the advisory, if a version range untrusts the component.
    pub advisory: Option<String>,
    /// The verdict of the component, or [`Verdict::Invalid`] for a document.
    #[serde(rename = "status")]
    pub verdict: Verdict,
    /// A description for users. It quotes the ledger, so escape it before displaying it.
    pub description: String,
}

impl Profile {
    /// Its own documents, followed by the nested ones.
    pub fn all_documents(&self) -> impl Iterator<Item = &Document> {
        self.documents.iter().chain(&self.nested)
    }

    /// Its components at every depth, each with the first SBOM that lists it. One that has an exception in only some appears again.
    pub fn components(&self) -> impl Iterator<Item = (&Document, &Review)> {
        let (mut lists, mut reviews) = (BTreeSet::new(), BTreeSet::new());
        let distinct = self.all_documents().filter(move |it| lists.insert(it.components().as_ptr().addr()));
        let listed = distinct.flat_map(|document| document.components().iter().map(move |it| (document, it)));
        listed
            .filter(move |(_, it)| reviews.insert(Arc::as_ptr(it).addr()))
            .map(|(document, it)| (document, &**it))
    }

    /// The components that are untrusted or unsupported, each with the first SBOM that lists it.
    pub fn withdrawn_components(&self) -> impl Iterator<Item = (&Document, &Review)> {
        let mut seen = BTreeSet::new();
        self.components().filter(move |(_, review)| {
            let assessment = review.decisive();
            (assessment.verdict.is_withdrawn() || review.withdrawal.is_some())
                && seen.insert((review.role(), &assessment.reason))
        })
    }

    /// The advisories that cover the artifact or one of its components, including those from which it is exempt.
    pub fn advisories(&self) -> impl Iterator<Item = &RangeMatch> {
        let components = self.components().map(|(_, review)| review);
        [&self.review].into_iter().chain(components).flat_map(|review| &review.advisories)
    }

    /// The untrusted components, each once, and the documents that cannot be read.
    pub fn concerns(&self) -> Vec<Concern> {
        let unreadable = self.all_documents().filter_map(Document::problem).chain(self.unhashed.clone());
        let untrusted = self.withdrawn_components().filter(|(_, review)| review.is_untrusted());
        let mut concerns: Vec<_> = unreadable.map(Concern::unreadable).collect();
        concerns.extend(untrusted.map(|(document, review)| Concern::of_component(document, review)));
        concerns.sort_by(|one, other| one.description.cmp(&other.description));
        concerns.dedup();
        concerns
    }
}

impl Concern {
    const fn unreadable(description: String) -> Self {
        Self { component: None, key: None, advisory: None, verdict: Verdict::Invalid, description }
    }

    fn of_component(document: &Document, review: &Review) -> Self {
        let assessment = review.decisive();
        Self {
            component: Some(review.artifact.name.clone()),
            key: Some(assessment.key),
            verdict: assessment.verdict,
            description: review.describe(assessment, Some(document)),
            advisory: assessment.advisory.clone(),
        }
    }
}

impl Review {
    /// States an assessment of a component, and how the artifact contains it.
    pub fn describe(&self, assessment: &Assessment, listed_in: Option<&Document>) -> String {
        let sentence = format!("{} is {} ({})", self.role(), assessment.verdict.word(), assessment.reason);
        match listed_in {
            Some(document) if self.artifact.is_sbom_subject() => {
                format!("{sentence}; path: {}", document.route())
            }
            Some(document) => format!("{sentence}; path: {} > {}", document.route(), self.artifact.name),
            None => sentence,
        }
    }

    /// Names a component in a sentence about the artifact that contains it.
    pub fn role(&self) -> String {
        if self.artifact.is_sbom_subject() {
            "the subject of its SBOM".to_owned()
        } else {
            format!("its component {}", self.artifact.name)
        }
    }
}

impl Document {
    pub(super) const fn new(origin: Origin, key: String, index: LogIndex, contents: Contents) -> Self {
        Self { origin, key, index, contents, author: None, path: Vec::new() }
    }

    /// What it lists, if it is an SBOM.
    pub fn components(&self) -> &[Arc<Review>] {
        match &self.contents {
            Contents::Sbom(components) => &components.reviews,
            Contents::Other(_) | Contents::Unparsable(_) | Contents::Lost(_) => &[],
        }
    }

    pub(super) fn listing(&self) -> Option<Hash> {
        let Contents::Sbom(components) = &self.contents else { return None };
        Some(components.listing)
    }

    /// A sentence that says why it cannot be read, if that is so.
    pub fn problem(&self) -> Option<String> {
        let (Contents::Unparsable(problem) | Contents::Lost(problem)) = &self.contents else { return None };
        let path = if self.path.is_empty() { String::new() } else { format!("; path: {}", self.route()) };
        Some(format!("{} {problem}{path}", self.name()))
    }

    /// The SBOMs and components that lead from the artifact to this document, as in `SBOM from ci > lib.jar > SBOM from vendor`.
    pub fn route(&self) -> String {
        let sbom = |author: &Option<String>, index| match author {
            Some(author) => format!("SBOM from {author}"),
            None => format!("SBOM of transaction {index}"),
        };
        let steps =
            self.path.iter().flat_map(|step| [sbom(&step.author, step.index), step.component.clone()]);
        steps.chain([sbom(&self.author, self.index)]).collect::<Vec<_>>().join(" > ")
    }

    /// Names it in a sentence.
    pub fn name(&self) -> String {
        match &self.origin {
            Origin::Attached(sha256) => format!("the attached SBOM {sha256}"),
            Origin::Attested(sha256) => format!("the attestation {sha256}"),
            Origin::Erased => format!("the value that transaction {} wrote to {}", self.index, self.key),
        }
    }

    /// The fact that a retraction must name to remove it.
    pub fn fact(&self) -> StatedFact {
        let fact = match &self.origin {
            Origin::Attached(sha256) | Origin::Attested(sha256) => Fact::Document(sha256.clone()),
            Origin::Erased => Fact::Erasure,
        };
        StatedFact { key: self.key.clone(), fact }
    }

    /// The command that retracts it. `artifact` is the digest of the artifact whose profile has it.
    pub fn retract_command(&self, artifact: Hash) -> String {
        let artifact = self.path.last().map_or(artifact, |step| step.digest);
        match &self.origin {
            Origin::Attached(sha256) | Origin::Attested(sha256) => {
                format!("quorate retract hash:{artifact} --document {sha256}")
            }
            Origin::Erased => format!("quorate retract hash:{artifact} --erased"),
        }
    }
}
