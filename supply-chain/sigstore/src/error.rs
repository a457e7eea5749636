//! The errors of this crate.

use std::fmt::Display;

use quorate_client::files::FileError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::note::SignedNote;

/// Why an operation failed. Messages can quote the input, so escape them before displaying them.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A call to the cluster failed.
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    /// The records of an artifact could not be read.
    #[error(transparent)]
    Notary(#[from] quorate_notary::Error),
    /// A file could not be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The input is malformed or unsupported.
    #[error("{what}: {problem}")]
    Invalid {
        /// The document or field.
        what: &'static str,
        /// What is wrong with it.
        problem: String,
    },
    /// A signature or a proof in the input is wrong.
    #[error("{0}")]
    Unverified(&'static str),
    /// A trusted root does not vouch for a bundle, for this reason.
    #[error("the bundle does not verify against the trusted root: {0}")]
    NotProven(String),
    /// The ledger with this name does not exist, or holds no log.
    #[error("there is no Sigstore log in ledger {0}")]
    NoLog(String),
    /// The bundle was not submitted to the log at this URL.
    #[error("the bundle has no entry of the log at {0}")]
    NotLogged(String),
    /// The log does not accept entries from this signer.
    #[error("{0}")]
    SignerRefused(String),
    /// The same entry is in the log, at this index.
    #[error("an equivalent entry already exists in the transparency log with index {0}")]
    Duplicate(u64),
    /// Too many submissions are waiting.
    #[error("too many submissions are waiting for the log; try again later")]
    Overloaded,
    /// A principal with write access has changed what only the log's own code may write.
    #[error("the Sigstore log is damaged: {0}")]
    Damaged(String),
    /// The note proves that the log key was used outside an honest gateway.
    #[error("the log key signed a checkpoint of size {} that is not in the ledger", .0.checkpoint().size)]
    ForeignCheckpoint(Box<SignedNote>),
    /// The checkpoint is not in the ledger, and a restore can explain that. Like a bundle of another log, it counts for nothing.
    #[error("the checkpoint of size {} is not in the ledger, and was presumably lost in a restore", .0.checkpoint().size)]
    Lost(Box<SignedNote>),
    /// The log in the ledger with this name needs a successor.
    #[error(
        "the Sigstore log may have lost entries in a restore, so signing with its key could fork it: start its successor with \
         `quorate sigstore --log {0} rotate-log --out DIR`"
    )]
    Inherited(String),
    /// The sequencer does not have the private key of this verifier key.
    #[error(
        "the gateway does not have the Sigstore log's current key, {0}: replace the file of --sigstore-key with the log.key that \
         `quorate sigstore rotate-log` wrote last, which needs no restart"
    )]
    KeyMissing(String),
    /// Two rotations ran at the same time.
    #[error(
        "another rotation of the log came first, so this one changed nothing; repeat it if you still need it"
    )]
    RotatedMeanwhile,
}

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Notary(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::Invalid { .. } => Kind::Invalid.diagnosis(),
            Self::Unverified(_) => Kind::Unverified.advise(
                "check that the file is unchanged, and that you named the right key and log",
            ),
            Self::NotProven(_) => Kind::Unverified.advise(
                "check that the file is unchanged, and that the trusted root is the current one of the signer's Sigstore instance",
            ),
            Self::NoLog(_) => Kind::Failed.advise(
                "`quorate sigstore create` creates one, `quorate sigstore allow --trusted-root` needs none, and --log names another ledger",
            ),
            Self::NotLogged(_) => Kind::NotFound.advise(
                "sign with this log's signing_config.json, or name another log with --log",
            ),
            Self::Damaged(_) => Kind::Unverified.advise(
                "`quorate audit --sigstore-log LEDGER` finds the transaction that damaged it",
            ),
            Self::ForeignCheckpoint(_) => Kind::Unverified.advise(
                "keep the file as evidence: the log key is compromised, or the ledger has lost entries (docs/sigstore.md)",
            ),
            Self::Lost(_) => Kind::NotFound.advise("sign again whatever it covered (docs/sigstore.md)"),
            Self::SignerRefused(_) => Kind::Denied.advise("`quorate sigstore signers` lists who may sign").because("signer_refused"),
            Self::Duplicate(_) => Kind::Conflict.diagnosis().because("already_exists"),
            Self::Overloaded => Kind::Failed.diagnosis().because("overloaded"),
            Self::Inherited(_) | Self::KeyMissing(_) => Kind::Failed.diagnosis().because("log_closed"),
            Self::RotatedMeanwhile => Kind::Failed.diagnosis(),
        }
    }
}

impl Error {
    pub(crate) fn invalid(what: &'static str, problem: impl Display) -> Self {
        Self::Invalid { what, problem: problem.to_string() }
    }

    pub(crate) fn damaged_key(key: impl AsRef<[u8]>) -> Self {
        let key = String::from_utf8_lossy(key.as_ref());
        Self::Damaged(format!("the key {key} is missing or has been overwritten"))
    }
}

/// Whether another writer came first, so that the transaction has to be built again.
pub(crate) fn is_conflict(error: &quorate_client::Error) -> bool {
    matches!(error, quorate_client::Error::Rejected(why) if why.precondition.is_some())
}
