//! The version ranges of advisories, and the exceptions from them.

use quorate_base::time::rfc3339;
use quorate_client::Micros;
use quorate_verdict::rule::{self, Justification, StatedRange};
use serde::Serialize;

#[derive(Debug, Serialize)]
pub struct Range {
    pub advisory: String,
    pub package: String,
    pub versions: String,
    pub status: &'static str,
    pub modified: Option<String>,
    pub reason: String,
    pub index: String,
    pub lifted_at: Option<String>,
    /// The package and the versions, as `quorate untrust` accepts them.
    #[serde(skip)]
    pub url: String,
}

impl Range {
    /// Every modification of an advisory states its ranges again. This keeps the latest statement of each, preferring one in force.
    pub fn distinct(mut ranges: Vec<StatedRange>) -> Vec<Self> {
        let key =
            |it: &StatedRange| (it.stated.advisory.clone(), it.stated.range.clone(), it.stated.status.word());
        ranges.sort_by_cached_key(|it| (key(it), it.lifted_at.is_some(), std::cmp::Reverse(it.index)));
        ranges.dedup_by_key(|it| key(it));
        let convert = |StatedRange { stated, index, lifted_at, .. }| Self {
            package: stated.range.package().qualified_url(),
            versions: stated.range.versions(),
            url: stated.range.to_string(),
            status: stated.status.word(),
            modified: stated.modified.map(rfc3339),
            advisory: stated.advisory,
            reason: stated.reason,
            index: index.to_string(),
            lifted_at: lifted_at.map(|index| index.to_string()),
        };
        ranges.into_iter().map(convert).collect()
    }
}

#[derive(Debug, Serialize)]
pub struct Exception {
    pub advisory: String,
    pub sha256: String,
    pub expires_at: String,
    pub reason: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub justification: Option<Justification>,
    pub index: String,
}

#[derive(Debug, Serialize)]
pub struct ProductException {
    pub advisory: String,
    pub product: String,
    pub components: Vec<String>,
    pub authors: Vec<String>,
    pub expires_at: String,
    pub reason: String,
}

impl From<rule::ProductException> for ProductException {
    fn from(exception: rule::ProductException) -> Self {
        let rule::ProductException { product, advisory, components, authors, expires, reason } = exception;
        Self { advisory, product, components, authors, expires_at: rfc3339(Micros::new(expires)), reason }
    }
}

impl From<&rule::Exception> for Exception {
    fn from(exception: &rule::Exception) -> Self {
        Self {
            advisory: exception.advisory.clone(),
            sha256: exception.artifact.to_string(),
            expires_at: rfc3339(exception.expires),
            reason: exception.reason.clone(),
            justification: exception.justification,
            index: exception.index.to_string(),
        }
    }
}
