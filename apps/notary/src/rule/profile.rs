//! Everything that the ledger holds about one artifact: its records, and the SBOMs and attestations of all its identities.

use std::sync::Arc;

use quorate_core::hash::Hash;
use quorate_core::position::LogIndex;

use super::ranges::RangeMatch;
use super::retraction::{Fact, StatedFact};
use super::review::Review;
use crate::identity::Identity;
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
    /// An attestation of this other predicate type.
    Other(String),
    /// The document is intact, but cannot be parsed, for this reason.
    Unparsable(String),
    /// The document existed, and was deleted, erased or overwritten. It may have listed an untrusted component.
    Lost(String),
}

/// What an SBOM lists.
#[derive(Debug)]
#[non_exhaustive]
pub struct Components {
    /// The components, followed by the [subject](crate::Artifact::sbom_subject) if the SBOM identifies one.
    pub reviews: Vec<Review>,
    /// Describes each component that has no name, package URL or SHA-256.
    pub unnamed: Vec<String>,
}

/// A reason for which a gate would refuse an artifact although its own verdict does not show it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Concern {
    /// The name of the untrusted component; `None` if a document cannot be read.
    pub component: Option<String>,
    /// The key of the record that untrusts the component.
    pub key: Option<Hash>,
    /// The id of the advisory, if a version range untrusts the component.
    pub advisory: Option<String>,
    /// The verdict of the component, or [`Verdict::Invalid`] for a document.
    pub verdict: Verdict,
    /// A description for users. It quotes the ledger, so escape it before displaying it.
    pub description: String,
}

impl Profile {
    /// The advisories that cover the artifact or one of its components, including those from which it is exempt.
    pub fn advisories(&self) -> impl Iterator<Item = &RangeMatch> {
        let components = self.documents.iter().flat_map(|document| match &document.contents {
            Contents::Sbom(components) => components.reviews.as_slice(),
            Contents::Other(_) | Contents::Unparsable(_) | Contents::Lost(_) => &[],
        });
        [&self.review].into_iter().chain(components).flat_map(|review| &review.advisories)
    }

    /// The untrusted components, each once, and the documents that cannot be read.
    pub fn concerns(&self) -> Vec<Concern> {
        let mut concerns = Vec::from_iter(self.unhashed.clone().map(Concern::unreadable));
        for document in &self.documents {
            match &document.contents {
                Contents::Sbom(components) => {
                    let untrusted = components.reviews.iter().filter(|review| review.is_untrusted());
                    concerns.extend(untrusted.map(Concern::of_component));
                }
                Contents::Unparsable(problem) | Contents::Lost(problem) => {
                    concerns.push(Concern::unreadable(format!("{} {problem}", document.name())));
                }
                Contents::Other(_) => {}
            }
        }
        concerns.sort_by(|one, other| one.description.cmp(&other.description));
        concerns.dedup();
        concerns
    }
}

impl Concern {
    const fn unreadable(description: String) -> Self {
        Self { component: None, key: None, advisory: None, verdict: Verdict::Invalid, description }
    }

    fn of_component(review: &Review) -> Self {
        let assessment = review.decisive();
        let verdict = assessment.verdict;
        Self {
            component: Some(review.artifact.name.clone()),
            key: Some(assessment.key),
            verdict,
            description: format!("{} is {} ({})", review.role(), verdict.word(), assessment.reason),
            advisory: assessment.advisory.clone(),
        }
    }
}

impl Review {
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

    /// The command that retracts it. `artifact` is a digest under which it was found.
    pub fn retract_command(&self, artifact: Hash) -> String {
        match &self.origin {
            Origin::Attached(sha256) | Origin::Attested(sha256) => {
                format!("quorate retract hash:{artifact} --document {sha256}")
            }
            Origin::Erased => format!("quorate retract hash:{artifact} --erased"),
        }
    }
}
