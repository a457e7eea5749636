//! Presents the SBOMs and attestations of an artifact, and the concerns that they raise.

use quorate_notary::rule::{self, Contents, Origin};
use serde::Serialize;

use super::text;

/// An untrusted component, or a document that cannot be read.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct Concern {
    pub(crate) component: Option<String>,
    /// The key of the record that untrusts the component.
    pub(crate) sha256: Option<String>,
    pub(crate) status: &'static str,
    pub(crate) description: String,
}

/// An SBOM, an attestation, or an erased value that may have named one.
#[derive(Debug, Serialize)]
pub(crate) struct Document {
    pub(crate) origin: &'static str,
    pub(crate) sha256: Option<String>,
    pub(crate) key: String,
    pub(crate) index: String,
    pub(crate) components: Option<String>,
    pub(crate) predicate_type: Option<String>,
    pub(crate) problem: Option<String>,
}

impl Concern {
    pub(crate) fn of(concern: &rule::Concern) -> Self {
        Self {
            component: concern.component.clone(),
            sha256: concern.key.map(|key| key.to_string()),
            status: concern.verdict.word(),
            description: concern.description.clone(),
        }
    }
}

impl Document {
    pub(crate) fn of(document: &rule::Document) -> Self {
        let (origin, sha256) = match &document.origin {
            Origin::Attached(sha256) => ("attached", Some(sha256.clone())),
            Origin::Attested(sha256) => ("attested", Some(sha256.clone())),
            Origin::Erased => ("erased", None),
        };
        let mut row = Self {
            origin,
            sha256,
            key: document.key.clone(),
            index: document.index.to_string(),
            components: None,
            predicate_type: None,
            problem: None,
        };
        match &document.contents {
            Contents::Sbom(sbom) => {
                let listed = sbom.reviews.iter().filter(|review| !review.artifact.is_sbom_subject());
                row.components = Some((listed.count() + sbom.unnamed.len()).to_string());
            }
            Contents::Other(predicate) => row.predicate_type = Some(predicate.kind.clone()),
            Contents::Unparsable(problem) | Contents::Lost(problem) => row.problem = Some(problem.clone()),
        }
        row
    }

    /// What it contains, or why that is not known. The text is not escaped.
    pub(crate) fn contents(&self) -> String {
        match (&self.components, &self.predicate_type) {
            (Some(count), _) => text::count(count.parse().unwrap_or_default(), "component"),
            (None, Some(predicate_type)) => predicate_type.clone(),
            (None, None) => format!("unknown: it {}", self.problem.as_deref().unwrap_or_default()),
        }
    }
}
