//! Follows the rotations in the proof of a trail's range, and verifies the section of each ledger.

use quorate_client::ReceiptError;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;
use quorate_core::policy::PolicyError;
use quorate_core::position::Micros;
use quorate_core::receipt::Receipt;
use quorate_trail::offline::{ProofError, System, transaction_of};
use quorate_trail::{Link, names};
use quorate_verifier::{ReceiptRefusal, Signers, cluster_of};

use super::coverage::{Coverage, Status};
use super::records::{Freezes, check_drop};
use crate::error::VerifyError;
use crate::proof_file::{Proves, Record, Records};
use crate::scope::Scope;
use crate::section::{self, Expected, Files};
use crate::summary::Summary;

const MISSING: &str = "its part of the range is missing";

/// Verifies all lines after `ledger` in the range of one ledger. The policy must list that ledger.
pub(crate) fn verify_ledger(
    files: &mut Files<'_>,
    (signers, of_system): (&Signers, &Signers),
    ledger: &LedgerName,
    scope: &Scope,
) -> Result<Summary, VerifyError> {
    let system = System::new(of_system).map_err(|_| VerifyError::NoSystem(ledger.to_string()))?;
    let current_until = match status(&mut files.proof, &system, ledger)? {
        _ if !scope.means_trail(ledger.as_str()) => Micros::new(u64::MAX),
        Status::Current { until } => until,
        _ => return Err(VerifyError::FirstLedgerAlone(ledger.to_string())),
    };
    let mut summary = section::verify(files, Expected { signers, ledger: "", control: None })?;
    let origin = &summary.checkpoint.checkpoint().origin;
    if !cluster_of(signers.logs_only()).is_ok_and(|cluster| cluster.ledger(ledger).as_str() == origin) {
        return Err(files
            .proof
            .problem(format_args!("the checkpoint is of {origin}, and not of the ledger {ledger}")));
    }
    summary.limit_idleness(current_until);
    Ok(summary)
}

/// Verifies all lines after `trail` or `single`.
pub(crate) fn verify(
    files: &mut Files<'_>,
    signers: &Signers,
    first: &LedgerName,
    is_single: bool,
) -> Result<Summary, VerifyError> {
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
        let status = if self.is_single { Status::Single } else { status(proof, &self.system, &ledger)? };
        if self.coverage.needs_section(&status) {
            self.section(&ledger, &status)?;
        } else if !matches!(self.files.proof.read()?, Record::End) {
            return Err(self.files.proof.problem("it was rotated before the range, so it has no part in it"));
        }
        Ok(status)
    }

    fn section(&mut self, ledger: &LedgerName, status: &Status) -> Result<(), VerifyError> {
        let signers = log(&mut self.files.proof, &self.system, ledger.as_str())?;
        let control = status.has_stand_ins().then_some(&self.control);
        let expected = Expected { signers: &signers, ledger: ledger.as_str(), control };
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

/// Reads the receipts that show whether a ledger was rotated.
fn status(proof: &mut Records<'_>, system: &System<'_>, ledger: &LedgerName) -> Result<Status, VerifyError> {
    let mut freezes = Freezes::new(ledger);
    loop {
        let record = proof.read()?;
        let refused = |error, receipt| refused(proof, system.signers(), error, receipt);
        match &record {
            Record::Receipt(Proves::Freeze, receipt) => {
                if let Some(status) = freezes.add(system, receipt).map_err(|error| refused(error, receipt))? {
                    return Ok(status);
                }
            }
            Record::Receipt(Proves::Current, receipt) => {
                let status = freezes.close(system, receipt).map_err(|error| refused(error, receipt))?;
                let problem = "a revision of its freeze record is missing, so later ledgers may be missing";
                return status.ok_or_else(|| proof.problem(problem));
            }
            _ => return Err(proof.problem("expected the proof of whether it was rotated")),
        }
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

/// Returns signers that list the log of `_system`, for a range of `ledger` or its trail.
///
/// A policy that was written before the first rotation lists only the ledger. The log key then comes from the untrusted proof, and
/// the cosignatures alone carry the trust. As for a membership file, that gives up little, because every node holds the log keys.
pub(crate) fn system_signers(
    proof: &Records<'_>,
    signers: &Signers,
    ledger: &LedgerName,
    claimed: Option<&VerifierKey>,
) -> Result<Signers, VerifyError> {
    let no_system = || VerifyError::NoSystem(names::split(ledger.as_str()).0.to_owned());
    let logs = signers.logs_only();
    let cluster = cluster_of(logs).map_err(|_| no_system())?;
    let system = cluster.ledger(&LedgerName::system());
    let other_key = || {
        proof.problem(format_args!(
            "the proof does not have the log key of {system}; a restored cluster has a new policy"
        ))
    };
    if let Some(listed) = logs.log(system.as_str()) {
        return if claimed.is_none_or(|key| key == listed.key()) {
            Ok(signers.clone())
        } else {
            Err(other_key())
        };
    }
    let origin = cluster.ledger(ledger).to_string();
    if logs.log(&origin).is_none() {
        let logs = logs.logs().iter().map(|log| log.key().name()).collect::<Vec<_>>().join(", ");
        return Err(PolicyError::UnknownOrigin { origin, logs }.into());
    }
    // An outside witness may cosign any log that it is introduced to under this name, but a node cosigns only its own.
    let is_node = |witness: &quorate_core::policy::Witness| cluster.node_of(witness.key().name()).is_some();
    let needs_nodes = signers.policy_for_all(&[]).is_some_and(|policy| policy.least_of(is_node) > 0);
    match claimed.filter(|_| needs_nodes).ok_or_else(no_system)? {
        key if key.name() == system.as_str() => signers.for_log(key).map_err(|_| other_key()),
        _ => Err(other_key()),
    }
}
