//! Prints log entries and attestations.

use quorate_sigstore::{Attestation, Format, LoggedEntry, Signer};
use serde::Serialize;

use super::table::Table;
use super::time;

#[derive(Debug, Serialize)]
pub(crate) struct AttestationRow {
    sha256: String,
    format: Format,
    predicate_type: String,
    subjects: Vec<String>,
    signers: Vec<Signer>,
    log_entry: Option<String>,
    signed_at: Option<String>,
}

impl From<&Attestation> for AttestationRow {
    fn from(attestation: &Attestation) -> Self {
        let statement = attestation.document.statement();
        Self {
            sha256: attestation.sha256.to_string(),
            format: attestation.document.format(),
            predicate_type: statement.predicate_type.clone(),
            subjects: statement.subjects.iter().cloned().collect(),
            signers: attestation.signers.clone(),
            log_entry: attestation.log_entry.map(|index| index.to_string()),
            signed_at: attestation.signed_at.map(time::rfc3339),
        }
    }
}

pub(crate) fn attestations(rows: &[AttestationRow]) -> String {
    let mut table = Table::new(["ATTESTATION", "SIGNED BY", "LOG ENTRY", "DOCUMENT SHA-256"]);
    for row in rows {
        table.row([
            &row.predicate_type,
            &signers(&row.signers),
            row.log_entry.as_deref().unwrap_or_default(),
            &row.sha256,
        ]);
    }
    table.to_string()
}

pub(crate) fn entries(entries: &[LoggedEntry]) -> String {
    let mut table = Table::new(["LOG ENTRY", "TIME", "DIGEST", "SIGNED BY"]);
    for logged in entries {
        table.row([
            &logged.index.to_string(),
            &time::rfc3339(logged.time),
            &hex::encode(logged.entry.digest()),
            &signers(&logged.signers),
        ]);
    }
    table.to_string()
}

fn signers(signers: &[Signer]) -> String {
    match signers {
        [] => "(unsigned)".to_owned(),
        _ => signers.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "),
    }
}
