//! An SBOM or an attestation, as `inspection` and `explanation` list it.

use quorate_core::display::count;
use quorate_verdict::rule::{self, Contents, Origin};
use serde::Serialize;

/// An SBOM, an attestation, or an erased value that may have named one.
#[derive(Debug, Serialize)]
pub struct Document {
    pub origin: &'static str,
    pub sha256: Option<String>,
    pub key: String,
    pub index: String,
    pub components: Option<String>,
    pub predicate_type: Option<String>,
    pub problem: Option<String>,
}

impl Document {
    pub fn of(document: &rule::Document) -> Self {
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
    pub fn contents(&self) -> String {
        match (&self.components, &self.predicate_type) {
            (Some(number), _) => count(number.parse::<u64>().unwrap_or_default(), "component"),
            (None, Some(predicate_type)) => predicate_type.clone(),
            (None, None) => format!("unknown: it {}", self.problem.as_deref().unwrap_or_default()),
        }
    }
}
