//! Follows the rotations in the proof of a trail's range, and verifies the section of each ledger.

use quorate_client::ReceiptError;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::name::LedgerName;
use quorate_core::policy::PolicyError;
use quorate_core::position::Micros;
use quorate_core::receipt::Receipt;
use quorate_trail::offline::{ProofError, System, transaction_of};
use quorate_trail::{Link, names};
use quorate_verifier::{ReceiptRefusal, Signers};

use super::coverage::{Coverage, Status};
use super::records::{Freezes, check_drop};
use crate::error::VerifyError;
use crate::proof_file::{Proves, Record, Records};
use crate::section::{self, Expected, Files};
use crate::summary::Summary;

const MISSING: &str = "its part of the range is missing";

/// Verifies all lines after `range`.
pub(crate) fn verify(files: &mut Files<'_>, signers: &Signers) -> Result<Summary, VerifyError> {
    let (first, is_single) = match files.proof.read()? {
        Record::Trail(first) if names::check(first.as_str()).is_ok() => (first, false),
        Record::Single(ledger) => (ledger, true),
        _ => return Err(files.proof.problem("expected the name of the trail")),
    };
    let trail = names::split(first.as_str()).0;
    let system = System::new(signers).map_err(|_| VerifyError::NoSystem(trail.to_owned()))?;
    let control = names::control(trail);
    let control = log(&mut files.proof, &system, &control).map_err(|error| error.in_ledger(&control))?;
    let times = files.since..files.until.unwrap_or(Micros::new(u64::MAX));
    let coverage = Coverage::new(first.as_str(), is_single, times);
    let mut verifier = Verifier { files, signers, system, control, is_single, coverage };
    let mut next = Some(first.to_string());
    while let Some(ledger) = next {
        let status = verifier.ledger(&ledger).map_err(|error| error.in_ledger(&ledger))?;
        next = verifier.coverage.next(status);
    }
    verifier.coverage.finish().ok_or_else(|| verifier.files.proof.problem("the range has no ledger"))
}

struct Verifier<'a, 'f> {
    files: &'a mut Files<'f>,
    signers: &'a Signers,
    system: System<'a>,
    control: Signers,
    is_single: bool,
    coverage: Coverage,
}

impl Verifier<'_, '_> {
    /// Verifies the lines from `ledger` to `end`.
    fn ledger(&mut self, expected: &str) -> Result<Status, VerifyError> {
        let proof = &mut self.files.proof;
        let ledger = match proof.try_read()? {
            Some(Record::Ledger(found)) if found.as_str() == expected => found,
            Some(Record::Ledger(found)) => {
                return Err(proof.problem(format_args!("{MISSING}, and ledger {found} is in its place")));
            }
            _ => return Err(proof.problem(MISSING)),
        };
        let status = if self.is_single { Status::Single } else { self.status(&ledger)? };
        if self.coverage.needs_section(&status) {
            self.section(&ledger, &status)?;
        } else if !matches!(self.files.proof.read()?, Record::End) {
            return Err(self.files.proof.problem("it was rotated before the range, so it has no part in it"));
        }
        Ok(status)
    }

    fn status(&mut self, ledger: &LedgerName) -> Result<Status, VerifyError> {
        let mut freezes = Freezes::new(ledger);
        loop {
            let record = self.files.proof.read()?;
            match record {
                Record::Receipt(Proves::Freeze, receipt) => {
                    let rotated =
                        freezes.add(&self.system, &receipt).map_err(|error| self.refused(error, &receipt))?;
                    if let Some(status) = rotated {
                        return Ok(status);
                    }
                }
                Record::Receipt(Proves::Current, receipt) => {
                    let status = freezes
                        .close(&self.system, &receipt)
                        .map_err(|error| self.refused(error, &receipt))?;
                    let problem =
                        "a revision of its freeze record is missing, so later ledgers may be missing";
                    return status.ok_or_else(|| self.files.proof.problem(problem));
                }
                _ => return Err(self.files.proof.problem("expected the proof of whether it was rotated")),
            }
        }
    }

    fn section(&mut self, ledger: &LedgerName, status: &Status) -> Result<(), VerifyError> {
        let signers = log(&mut self.files.proof, &self.system, ledger.as_str())?;
        let expected = Expected { signers: &signers, ledger: ledger.as_str(), control: Some(&self.control) };
        let summary = section::verify(self.files, expected).map_err(|error| match error {
            // These signers are those of one log, which `_system` has named, so the policy is not at fault.
            VerifyError::Policy(PolicyError::UnknownOrigin { origin, .. }) => {
                self.files.proof.problem(format_args!("this checkpoint is of another ledger, {origin}"))
            }
            error => error,
        })?;
        let checkpoint = summary.checkpoint.checkpoint();
        let mut record = self.files.proof.read()?;
        let mut is_dropped = false;
        let mut is_linked = false;
        if let Status::Rotated { successor, .. } = status {
            match &record {
                Record::Receipt(Proves::Dropped, receipt) => {
                    check_drop(&self.system, ledger, receipt, checkpoint)
                        .map_err(|error| self.refused(error, receipt))?;
                    is_dropped = true;
                }
                Record::Receipt(Proves::Log, key) => {
                    let signers =
                        self.system.signers_of(successor, key).map_err(|error| self.refused(error, key))?;
                    self.link(ledger, &signers, checkpoint)?;
                    is_linked = true;
                }
                _ => {}
            }
        }
        if is_dropped || is_linked {
            record = self.files.proof.read()?;
        }
        if !matches!(record, Record::End) {
            return Err(self.files.proof.problem("expected the end of its part of the range"));
        }
        // Any writer can add a link, so a link never makes a range complete. It only allows a range that is open at this ledger.
        let is_proven = self.coverage.add(ledger.as_str(), status, is_dropped, summary);
        if matches!(status, Status::Rotated { .. }) && !is_proven && !is_linked {
            return Err(self
                .files
                .proof
                .problem("nothing shows that its checkpoint is its final one, so its end may be missing"));
        }
        Ok(())
    }

    /// Verifies that the successor links to this checkpoint.
    fn link(
        &mut self,
        ledger: &LedgerName,
        successor: &Signers,
        checkpoint: &Checkpoint,
    ) -> Result<(), VerifyError> {
        let proof = &mut self.files.proof;
        let Record::Receipt(Proves::Link, receipt) = proof.read()? else {
            return Err(proof.problem("expected the link in its successor"));
        };
        let transaction = transaction_of(successor, &receipt)
            .map_err(|error| refused(proof, successor, error, &receipt))?;
        if Link::in_transaction(&transaction) != Some(Link::to(ledger.as_str(), checkpoint)) {
            return Err(proof.problem(
                "its checkpoint is not the final one in its successor's link, so its end is missing",
            ));
        }
        Ok(())
    }

    fn refused(&self, error: ProofError, receipt: &Receipt) -> VerifyError {
        refused(&self.files.proof, self.signers, error, receipt)
    }
}

/// Reads the line with a ledger's log key, and returns the signers of its checkpoints.
fn log(proof: &mut Records<'_>, system: &System<'_>, ledger: &str) -> Result<Signers, VerifyError> {
    let Record::Receipt(Proves::Log, receipt) = proof.read()? else { return Err(proof.problem(MISSING)) };
    system.signers_of(ledger, &receipt).map_err(|error| refused(proof, system.signers(), error, &receipt))
}

/// Missing cosignatures are reported as for any checkpoint, so that the caller can look for a change of members.
fn refused(proof: &Records<'_>, signers: &Signers, error: ProofError, receipt: &Receipt) -> VerifyError {
    use ReceiptRefusal::{Invalid, UnknownSigners};
    match (&error, signers.certify(receipt.note().clone())) {
        (
            ProofError::Receipt(UnknownSigners(_) | Invalid(ReceiptError::Policy(_))),
            Err(unmet @ PolicyError::NotMet { .. }),
        ) => unmet.into(),
        _ => proof.problem(error),
    }
}
