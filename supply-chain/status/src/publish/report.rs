//! What a publisher reports.

use std::path::Path;

use quorate_base::time::rfc3339;
use quorate_core::position::Micros;
use serde::Serialize;

use crate::check::{Document, State};

/// The status of one product as it is in the directory. Escape its text before displaying it.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Publication {
    /// The product.
    pub product: String,
    /// The status file.
    pub file: String,
    /// Whether it was written now. If not, it was still current.
    pub written: bool,
    /// The trust file.
    pub trust_file: String,
    /// Its SHA-256, which customers can compare.
    pub trust_sha256: String,
    /// Whether it was written now.
    pub trust_written: bool,
    /// When the status was issued.
    pub issued: String,
    /// When it expires.
    pub expires: String,
    /// What it lists, oldest version first.
    pub releases: Vec<Listed>,
    /// The releases that need somebody's decision. None of this is published.
    pub warnings: Vec<String>,
}

/// One release in a [`Publication`].
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Listed {
    /// `PRODUCT@VERSION`.
    pub release: String,
    /// What customers are told.
    pub status: State,
    /// The public reason of a withdrawal.
    pub reason: Option<String>,
    /// The number of its digests.
    pub artifacts: usize,
}

impl Publication {
    /// The report of a run that has written nothing.
    pub(super) fn new(document: &Document, file: &Path, trust_file: &Path, warnings: Vec<String>) -> Self {
        let listed = document.releases.iter().map(|entry| Listed {
            release: entry.release.clone(),
            status: entry.status,
            reason: entry.reason.clone(),
            artifacts: entry.digests.len(),
        });
        Self {
            product: document.product.clone(),
            file: file.display().to_string(),
            written: false,
            trust_file: trust_file.display().to_string(),
            trust_sha256: document.trust.clone(),
            trust_written: false,
            issued: rfc3339(Micros::new(document.issued)),
            expires: rfc3339(Micros::new(document.expires)),
            releases: listed.collect(),
            warnings,
        }
    }
}
