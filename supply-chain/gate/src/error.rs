//! The errors of this crate.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_client::Error as ClientError;
use quorate_client::files::{FileError, read_text};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_notary::Error as NotaryError;
use quorate_sigstore::Error as SigstoreError;
use quorate_verdict::gate::{Refusal, Rule};

/// A gate policy or a list of repositories is unreadable or invalid.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read as text.
    #[error(transparent)]
    File(#[from] FileError),
    /// Its content is wrong.
    #[error("{}: {problem}", path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        problem: String,
    },
}

impl Diagnose for ConfigError {
    fn diagnose(&self) -> Diagnosis<'_> {
        Kind::Config.advise("docs/gates.md describes gate policies and the list of repositories")
    }
}

impl ConfigError {
    /// Reads a file in any encoding that an editor may have saved it in, and parses its text.
    pub(crate) fn read<T>(path: &Path, parse: impl FnOnce(&str) -> Result<T, String>) -> Result<T, Self> {
        parse(&read_text(path)?).map_err(|problem| Self::Invalid {
            path: path.to_owned(),
            problem: problem.trim_end().to_owned(),
        })
    }
}

/// Why a gate could not evaluate its policy.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A call to the cluster failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The records could not be read.
    #[error(transparent)]
    Notary(NotaryError),
    /// The signatures or attestations could not be read.
    #[error(transparent)]
    Sigstore(SigstoreError),
    /// The newest checkpoint that the cluster offers is older than the policy allows.
    #[error("the newest proof of ledger {ledger} was signed {} s ago", age.as_secs())]
    Stale {
        /// The ledger.
        ledger: String,
        /// By this machine's clock.
        age: Duration,
    },
    /// The outbox cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// Too many records are waiting.
    #[error("the decision was not recorded, because too many records wait in {}", .0.display())]
    OutboxFull(PathBuf),
    /// The policy has `record_decisions`, and the caller has no outbox.
    #[error("only the command line and admission control can record decisions")]
    CannotRecord,
}

impl From<NotaryError> for Error {
    fn from(error: NotaryError) -> Self {
        match error {
            NotaryError::Client(error) => Self::Client(error),
            error => Self::Notary(error),
        }
    }
}

impl From<SigstoreError> for Error {
    fn from(error: SigstoreError) -> Self {
        match error {
            SigstoreError::Client(error) => Self::Client(error),
            SigstoreError::Notary(error) => error.into(),
            error => Self::Sigstore(error),
        }
    }
}

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Notary(error) => error.diagnose(),
            Self::Sigstore(error) => error.diagnose(),
            Self::Stale { .. } => Kind::Unverified.advise("run `quorate doctor`"),
            Self::File(error) => error.diagnose(),
            Self::OutboxFull(_) => Kind::Failed.advise("see docs/gates.md#records"),
            Self::CannotRecord => Kind::Invalid
                .diagnosis()
                .because("invalid_argument")
                .advise("remove record_decisions from the policy"),
        }
    }
}

impl Error {
    /// The rule under which artifacts are refused because of this error.
    pub fn rule(&self) -> Rule {
        match self {
            // Only silence is an outage, in which earlier results may be reused. Replicas that do not agree are not one.
            Self::Client(ClientError::Unavailable { .. }) => Rule::Unavailable,
            Self::Stale { .. } => Rule::MaxAge,
            _ if self.diagnose().kind == Kind::Unverified => Rule::Unverified,
            _ => Rule::Failed,
        }
    }

    pub(crate) fn refusal(&self, artifact: &str) -> Refusal {
        let next = match self.rule() {
            Rule::Unavailable => "restore the cluster, or use the break-glass procedure (docs/gates.md)",
            Rule::Unverified => {
                "a node sent a false response, or the trust policy is wrong; run `quorate status`"
            }
            Rule::MaxAge => "check this machine's clock, and run `quorate status`",
            _ if matches!(self, Self::Client(error) if error.is_rotated()) => {
                "verdicts do not follow a rotation, so keep the records of artifacts in a ledger that is not a trail"
            }
            _ => {
                "check the gate's ledger, and that its key has the role reader there. A policy that accepts Sigstore signers, as an \
                 attestation without `authors` does, needs the same for their log"
            }
        };
        Refusal::new(self.rule(), artifact, format!("it could not be checked: {self}"), next)
    }
}
