//! Why a range cannot be exported or verified.

use std::io;

use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::policy::PolicyError;
use quorate_core::position::LogIndex;

use crate::streams::Streams;

/// The step for a proof that does not show whether its idle ledger was rotated.
pub const PROVE_ROTATION: &str = "ask for the range to be exported again with this release, by a client that can read _system; \
    or add --single-ledger if you know that the ledger was not rotated";

/// A range cannot be exported.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// A call to the cluster failed.
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    /// One of the two files cannot be written.
    #[error("cannot write the export: {0}")]
    Write(#[from] io::Error),
    /// The range contains a kind of leaf or operation that this release cannot show as a row.
    #[error("the leaf at index {0} was written by a newer release")]
    Unknown(LogIndex),
    /// A node left out data that the log commits to.
    #[error("a node withheld {what} of transaction {index}, and the log shows no erasure of it")]
    Withheld {
        /// The log index of the transaction.
        index: LogIndex,
        /// What is missing.
        what: &'static str,
    },
    /// The cluster's responses do not prove the part of a trail's range that is in this ledger.
    #[error("ledger {ledger}: {problem}")]
    Unproven {
        /// The name of the ledger.
        ledger: String,
        /// What is wrong, safe to print.
        problem: String,
    },
    /// Nothing shows yet where this rotated ledger ends.
    #[error("ledger {0} was just rotated, and its successor has no link to its final checkpoint")]
    Rotating(String),
}

/// An exported range does not verify.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// The operating system cannot read the rows file.
    #[error("cannot read the rows: {0}")]
    ReadRows(io::Error),
    /// The operating system cannot read the proof file.
    #[error("cannot read the proof: {0}")]
    ReadProof(io::Error),
    /// The policy does not certify a checkpoint in the proof file.
    #[error(transparent)]
    Policy(#[from] PolicyError),
    /// The proof has receipts of `_system`, which the policy of one ledger cannot verify if the proof has format 2, or if the policy
    /// requires no node's cosignature.
    #[error(
        "this is a range of the trail {0}, but the policy does not list the log of _system, which proves its ledgers"
    )]
    NoSystem(String),
    /// The range is of the first ledger of a trail that was rotated, and the verifier did not ask for that.
    #[error("this is a range of the ledger {0} alone, so the later ledgers of the trail {0} are missing")]
    FirstLedgerAlone(String),
    /// The range is complete for one ledger, but that ledger may have been rotated before its end.
    #[error(
        "the proof shows that the ledger {ledger} was idle after {since}, but not that it was still the current ledger of its trail, so \
         later ledgers may be missing"
    )]
    RotationUnknown {
        /// The name of the ledger.
        ledger: String,
        /// The time of its last commit.
        since: String,
    },
    /// The range is of another ledger or trail than the verifier asked for, or than the policy lists.
    #[error("this is a range of the {found}, and not of {wanted}")]
    OtherLedger {
        /// `ledger NAME` or `trail NAME`.
        found: String,
        /// What would have been accepted.
        wanted: String,
    },
    /// The range has other streams than the verifier asked for.
    #[error("this is a range of {found}, and not of {wanted}")]
    OtherStreams {
        /// What the proof states.
        found: Streams,
        /// What the verifier asked for.
        wanted: Streams,
    },
    /// The proof file is malformed, or does not prove the range that it states.
    #[error("line {line}: {problem}")]
    Proof {
        /// The line of the proof file, from 1.
        line: u64,
        /// What is wrong, safe to print.
        problem: String,
    },
    /// The rows are not those that the proof file describes.
    #[error("row {row}: {problem}")]
    Row {
        /// The row, from 1. The header of a CSV file counts, as it does in a spreadsheet.
        row: u64,
        /// What is wrong, safe to print.
        problem: String,
    },
}

impl VerifyError {
    /// Names the ledger of a trail whose part of the range does not verify.
    pub(crate) fn in_ledger(mut self, ledger: &str) -> Self {
        if let Self::Proof { problem, .. } | Self::Row { problem, .. } = &mut self {
            problem.insert_str(0, &format!("ledger {ledger}: "));
        }
        self
    }
}

impl Diagnose for ExportError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Write(_) => Kind::Failed.diagnosis(),
            Self::Unknown(_) => Kind::Failed.advise("upgrade this command"),
            Self::Rotating(_) => Kind::Failed.advise(
                "repeat the export in two minutes, or after `quorate trail maintain` has completed the \
                 rotation",
            ),
            Self::Withheld { .. } | Self::Unproven { .. } => Kind::Unverified.advise(
                "keep this message, and repeat the export with --endpoints set to each node to find the \
                 faulty one",
            ),
        }
    }
}

impl Diagnose for VerifyError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::ReadRows(_) | Self::ReadProof(_) => Kind::File.diagnosis(),
            Self::Policy(_) => Kind::Unverified.advise(
                "a range needs the policy of its own ledger; `quorate policy show` shows which logs and \
                 keys yours has",
            ),
            Self::NoSystem(trail) => Kind::Unverified.advise(format!(
                "get the trail's policy from a source that you trust: `quorate policy export --ledger \
                 {trail} --trail`"
            )),
            Self::FirstLedgerAlone(_) => Kind::Unverified.advise(
                "ask for an export of the whole trail, or add --single-ledger if you need only this ledger",
            ),
            Self::RotationUnknown { .. } => Kind::Unverified.advise(PROVE_ROTATION),
            Self::OtherLedger { .. } => Kind::Unverified.advise(
                "give the --ledger that you asked for, or ask for an export of the range that you need",
            ),
            Self::OtherStreams { .. } => Kind::Unverified.advise(
                "give --stream for each stream that you asked for, or ask for an export of the range that \
                 you need",
            ),
            Self::Proof { .. } => {
                Kind::Unverified.advise("do not rely on these rows; ask for the range to be exported again")
            }
            Self::Row { .. } => Kind::Unverified.advise(
                "do not rely on this file; if it was sorted or saved by a spreadsheet, which may reformat \
                 numbers and dates, verify the copy that you received",
            ),
        }
    }
}
