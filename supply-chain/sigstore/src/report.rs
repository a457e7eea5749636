//! The JSON reports about attestations and signers, as every interface shows them.
#![expect(
    missing_docs,
    reason = "docs/reference/documents.md describes the fields, and a test compares them with it"
)]

use quorate_base::time::rfc3339;
use serde::Serialize;
use serde_json::json;

use crate::attestation::Attestation;
use crate::format::document::Format;
use crate::signer::registry::Signers;
use crate::signer::report::Signer;

/// An attestation without its document.
#[derive(Debug, Serialize)]
pub struct AttestationReport {
    pub sha256: String,
    pub format: Format,
    pub predicate_type: String,
    pub subjects: Vec<String>,
    pub signers: Vec<Signer>,
    pub log_entry: Option<String>,
    pub signed_at: Option<String>,
}

impl From<&Attestation> for AttestationReport {
    fn from(attestation: &Attestation) -> Self {
        let statement = attestation.document.statement();
        Self {
            sha256: attestation.sha256.to_string(),
            format: attestation.document.format(),
            predicate_type: statement.predicate_type.clone(),
            subjects: statement.subjects.iter().cloned().collect(),
            signers: attestation.signers.clone(),
            log_entry: attestation.log_entry.map(|index| index.to_string()),
            signed_at: attestation.signed_at.map(rfc3339),
        }
    }
}

impl Attestation {
    /// What the user must know after storing it.
    pub fn warning(&self) -> Option<String> {
        self.is_entry_lost.then(|| {
            format!(
                "the log entry of attestation {} was lost in a restore, so it is no approval; sign it again",
                self.sha256
            )
        })
    }
}

impl Signers {
    /// The document `sigstore_signers`.
    pub fn report(&self) -> serde_json::Value {
        let registered: Vec<_> = self
            .registrations()
            .map(|(name, rule)| json!({"name": name, "signer": rule.to_string(), "root": rule.root()}))
            .collect();
        let untrusted: Vec<_> =
            self.untrusted().map(|(id, since)| json!({"signer": id, "since": rfc3339(since)})).collect();
        json!({"registered": registered, "untrusted": untrusted, "roots": self.roots()})
    }
}
