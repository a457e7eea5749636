//! Verifies an exported range offline.

use std::collections::BTreeSet;
use std::io::{Read, Seek};

use quorate_core::name::LedgerName;
use quorate_core::note::SignedNote;
use quorate_core::policy::Policy;
use quorate_core::position::Micros;
use quorate_trail::names;
use quorate_verifier::{Signers, UnknownSigners};

use crate::error::VerifyError;
use crate::header::{Header, Subject};
use crate::proof_file::{Eraser, Record, Records, Version};
use crate::row::rfc3339;
use crate::rows_file::Rows;
use crate::scope::{Scope, ledger_of};
use crate::section::{self, Expected, Files};
use crate::summary::{End, Summary};
use crate::trail;

/// Verifies that `rows` are exactly the operations of the range that `proof` states. Both files are untrusted.
///
/// The name of a ledger means its whole trail, so the result is complete only as far as the proof shows that no later ledger is
/// missing. If the policy lists other logs than `_system`, the range must be of one of them. The caller must compare the times in the
/// result with those that it expects, because a genuine export of other times verifies too.
///
/// # Errors
/// [`VerifyError`] names the first line or row that does not verify.
pub fn verify(policy: &Policy, rows: impl Read, proof: impl Read) -> Result<Summary, VerifyError> {
    verify_scope(&Signers::new(policy), &Scope::default(), rows, proof)
}

/// Like [`verify`], for a range of a named ledger or trail, of some streams, or of one ledger of a trail. Other nodes than those of
/// the policy may have signed it.
///
/// # Errors
/// As [`verify`].
pub fn verify_scope(
    signers: &Signers,
    scope: &Scope,
    rows: impl Read,
    proof: impl Read,
) -> Result<Summary, VerifyError> {
    let mut proof = Records::open(proof)?;
    let header = Header::read(&mut proof)?;
    if header.streams != scope.streams {
        return Err(VerifyError::OtherStreams { found: header.streams, wanted: scope.streams.clone() });
    }
    let rows = Rows::open(rows, header.has_ledgers())?;
    let Header { since, until, streams, system, subject } = header;
    let mut files = Files { proof, rows, since, until, streams };
    let system = |proof: &Records<'_>, name| trail::system_signers(proof, signers, name, system.as_ref());
    let summary = match &subject {
        Subject::Log => verify_log(&mut files, signers, scope)?,
        Subject::Ledger(name) => {
            let system = system(&files.proof, name)?;
            trail::verify_ledger(&mut files, (signers, &system), name, scope)?
        }
        Subject::Single(name) if scope.means_trail(name.as_str()) => {
            return Err(VerifyError::FirstLedgerAlone(name.to_string()));
        }
        Subject::Single(name) | Subject::Trail(name) => {
            let system = system(&files.proof, name)?;
            trail::verify(&mut files, &system, name, matches!(subject, Subject::Single(_)))?
        }
    };
    files.proof.end()?;
    if files.rows.read()?.is_some() {
        return Err(files.rows.problem("the ledger has no such row in this range: it was added"));
    }
    scope.check_name(signers.logs_only(), &summary)?;
    Ok(summary)
}

/// A rotated ledger is idle for ever, so without receipts of `_system`, only its own leaves show how long it was current.
fn verify_log(files: &mut Files<'_>, signers: &Signers, scope: &Scope) -> Result<Summary, VerifyError> {
    let mut summary = section::verify(files, Expected { signers, ledger: "", control: None })?;
    // An anchored checkpoint has lost its time through no fault of the exporter, so its range is merely open.
    if let (End::Open, Some(until), Some(_)) =
        (summary.end, files.until, summary.checkpoint.kth_newest_time())
    {
        return Err(files.proof.problem(format_args!(
            "the checkpoint is too old to show that nothing more was committed before {}",
            rfc3339(until)
        )));
    }
    let origin = &summary.checkpoint.checkpoint().origin;
    let ledger = ledger_of(origin).to_owned();
    if !scope.means_trail(&ledger) {
        return Ok(summary);
    }
    // `policy export` lists the control ledger once it has seen a rotation.
    if signers.logs_only().log(&names::control(origin)).is_some() {
        return Err(VerifyError::FirstLedgerAlone(ledger));
    }
    if summary.end == End::Cosignatures {
        return Err(VerifyError::RotationUnknown { ledger, since: rfc3339(summary.last) });
    }
    summary.is_rotation_unknown = summary.limit_idleness(Micros::new(0));
    Ok(summary)
}

/// Explains a [`VerifyError::Policy`]: returns the signers that the policy does not know, if the range has no other fault. The range is
/// **not** verified.
///
/// # Errors
/// As [`verify`], so that an altered range is reported as such, whoever signed it.
pub fn unknown_signers(
    signers: &Signers,
    scope: &Scope,
    rows: impl Read,
    mut proof: impl Read + Seek,
) -> Result<Option<UnknownSigners>, VerifyError> {
    let listed = signers.logs_only();
    let key = Header::read(&mut Records::open(&mut proof)?)?.system;
    let key = key.filter(|key| key.name().ends_with(LedgerName::SYSTEM) && listed.log(key.name()).is_none());
    let system = key.as_ref().and_then(|key| signers.for_log(key).ok());
    proof.rewind().map_err(VerifyError::ReadProof)?;
    let unknown = |note| signers.unknown(note).or_else(|| system.as_ref()?.unknown(note));
    let notes = checkpoints(&mut proof)?;
    let Some(unknown) = notes.iter().find_map(unknown) else { return Ok(None) };
    let logs = key.and_then(|key| Policy::parse(format!("log {key}\n{listed}")).ok());
    proof.rewind().map_err(VerifyError::ReadProof)?;
    verify_scope(&Signers::new(logs.as_ref().unwrap_or(listed)), scope, rows, proof)?;
    Ok(Some(unknown))
}

/// The distinct checkpoints in a proof file, unverified: that of each ledger, those of erasures and states, and those of a trail's receipts.
///
/// # Errors
/// [`VerifyError`] if the file is malformed.
pub fn checkpoints(proof: impl Read) -> Result<Vec<SignedNote>, VerifyError> {
    let mut proof = Records::open(proof)?;
    let mut notes = BTreeSet::new();
    // Format 1 ends with `last`, and the others with their file.
    let ends_with_last = proof.version == Version::One;
    while let Some(record) = if ends_with_last { Some(proof.read()?) } else { proof.try_read()? } {
        match record {
            Record::Checkpoint(note) | Record::Eraser(Eraser { note, .. }) | Record::State { note, .. }
                if !note.is_empty() =>
            {
                notes.insert(note);
            }
            Record::Receipt(_, receipt) => {
                notes.insert(receipt.note().to_string());
            }
            Record::Last { .. } if ends_with_last => break,
            _ => {}
        }
    }
    notes
        .iter()
        .map(|note| SignedNote::parse(note).map_err(|error| VerifyError::Policy(error.into())))
        .collect()
}
