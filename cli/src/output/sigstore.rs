//! Prints log entries and attestations.

use quorate_sigstore::{AttestationReport, LoggedEntry, Signer};

use super::table::Table;
use super::time;

pub(crate) fn attestations(rows: &[AttestationReport]) -> String {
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
