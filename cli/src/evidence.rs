//! Evidence: signed statements that contradict each other, kept in files.
//!
//! Contract: when an answer contradicts what was signed before, the evidence is written at once, to the directory of
//! `--evidence-dir`, or `evidence` beside the trust store. A file is named after its contents
//! (`evidence-LEDGER-SIZE-HASH.json`), so the same evidence is one file, and no file is ever replaced by another. Its format is that
//! of `docs/reference/formats.md`, 4.2; `quorate evidence verify` checks it with public keys alone.

use std::path::PathBuf;

use quorate_client::{Evidence, EvidenceDir};
use quorate_context::Context;

use crate::args::Global;
use crate::error::CliError;

/// Keeps the evidence that an error carries, and adds its file to the error.
pub(crate) fn keep_from(global: &Global, error: CliError) -> CliError {
    match error.evidence().and_then(|evidence| keep_or_print(global, evidence)) {
        Some(file) => CliError::Proven { source: Box::new(error), file },
        None => error,
    }
}

/// Keeps evidence and gives its file; prints it instead if it cannot be written.
pub(crate) fn keep_or_print(global: &Global, evidence: &Evidence) -> Option<PathBuf> {
    let keep = || {
        let directory = directory(global, &global.settings()?)?;
        directory.keep(evidence).map_err(CliError::io("write evidence in", directory.path()))
    };
    match keep() {
        Ok(file) => Some(file),
        Err(error) => {
            global.output().warn(&format!("the evidence cannot be saved: {}", error.full_message()));
            global.output().warn(&evidence.to_json());
            None
        }
    }
}

/// Where evidence is kept.
pub(crate) fn directory(global: &Global, settings: &Context) -> Result<EvidenceDir, CliError> {
    if let Some(directory) = &global.evidence_dir {
        return Ok(EvidenceDir::new(directory));
    }
    Ok(settings.evidence_dir()?)
}
