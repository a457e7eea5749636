//! Verifies an exported range offline.

use std::collections::BTreeSet;
use std::io::Read;

use quorate_core::note::SignedNote;
use quorate_core::policy::Policy;
use quorate_verifier::Signers;

use crate::error::VerifyError;
use crate::proof_file::{Eraser, Record, Records};
use crate::row::rfc3339;
use crate::rows_file::Rows;
use crate::section::{self, Expected, Files};
use crate::summary::{End, Summary};
use crate::trail;

/// Verifies that `rows` are exactly the operations of the range that `proof` states. Both files are untrusted.
///
/// The caller must compare the ledger and the times in the result with those that it expects, because a genuine export of
/// another range verifies too. So does an export of one ledger, even if a trail continues it: see [`Summary::trail`].
///
/// # Errors
/// [`VerifyError`] names the first line or row that does not verify.
pub fn verify(policy: &Policy, rows: impl Read, proof: impl Read) -> Result<Summary, VerifyError> {
    verify_with(&Signers::new(policy), rows, proof)
}

/// Like [`verify`], for a range that other nodes than those of the policy may have signed.
///
/// # Errors
/// As [`verify`].
pub fn verify_with(signers: &Signers, rows: impl Read, proof: impl Read) -> Result<Summary, VerifyError> {
    let mut proof = Records::open(proof)?;
    let Record::Range { since, until } = proof.read()? else {
        return Err(proof.problem("expected the times of the range"));
    };
    if until.is_some_and(|until| until <= since) {
        return Err(proof.problem("the range ends before it begins"));
    }
    let mut files = Files { rows: Rows::open(rows, proof.is_trail)?, proof, since, until };
    let summary = if files.proof.is_trail {
        trail::verify(&mut files, signers)?
    } else {
        verify_ledger(&mut files, signers)?
    };
    files.proof.end()?;
    if files.rows.read()?.is_some() {
        return Err(files.rows.problem("the ledger has no such row in this range: it was added"));
    }
    Ok(summary)
}

fn verify_ledger(files: &mut Files<'_>, signers: &Signers) -> Result<Summary, VerifyError> {
    let summary = section::verify(files, Expected { signers, ledger: "", control: None })?;
    match (summary.end, files.until) {
        (End::Open, Some(until)) => Err(files.proof.problem(format_args!(
            "the checkpoint is too old to show that nothing more was committed before {}",
            rfc3339(until)
        ))),
        _ => Ok(summary),
    }
}

/// The distinct checkpoints in a proof file, unverified: that of each ledger, those of erasures, and those of a trail's receipts.
///
/// # Errors
/// [`VerifyError`] if the file is malformed.
pub fn checkpoints(proof: impl Read) -> Result<Vec<SignedNote>, VerifyError> {
    let mut proof = Records::open(proof)?;
    let mut notes = BTreeSet::new();
    // The proof of one ledger ends with `last`, and that of a trail with its file.
    while let Some(record) = if proof.is_trail { proof.try_read()? } else { Some(proof.read()?) } {
        match record {
            Record::Checkpoint(note) | Record::Eraser(Eraser { note, .. }) if !note.is_empty() => {
                notes.insert(note);
            }
            Record::Receipt(_, receipt) => {
                notes.insert(receipt.note().to_string());
            }
            Record::Last { .. } if !proof.is_trail => break,
            _ => {}
        }
    }
    notes
        .iter()
        .map(|note| SignedNote::parse(note).map_err(|error| VerifyError::Policy(error.into())))
        .collect()
}
