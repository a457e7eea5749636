//! Why a verdict cannot be saved or verified.

use std::io;

use quorate_base::time::rfc3339_secs;
use quorate_client::Error as ClientError;
use quorate_core::display::line;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::policy::Stale;

use crate::error::Error;

/// The greatest size of a file, before and after compression.
pub(super) const MAX_BYTES: usize = 256 << 20;

const ASK_AGAIN: &str =
    "ask for a new file, which `quorate authenticate ARTIFACT --save-verdict FILE` writes";

/// Why a verdict cannot be saved or verified. A refusal of an artifact is not an error.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OfflineError {
    /// The cluster cannot be read, or the caller's trust policy is unusable.
    #[error(transparent)]
    Gate(#[from] Error),
    /// Finding the ledger's untrusts would take, and disclose, all of its records.
    #[error("the ledger {0} has no records yet, or only those of an earlier release")]
    NotIndexed(String),
    /// The proofs exceed the limit of a file.
    #[error("the proofs of the verdict have more than {} MiB", MAX_BYTES >> 20)]
    TooLarge,
    /// The file cannot be read.
    #[error("cannot read the saved verdict: {0}")]
    Unreadable(io::Error),
    /// The file is something else, or is damaged.
    #[error("the file is not a saved verdict: {0}")]
    Malformed(String),
    /// The file names another gate policy than the verifier does.
    #[error("the verdict was saved under another gate policy than the one that is expected")]
    OtherPolicy,
    /// A proof is missing or wrong.
    #[error("the file does not prove a verdict: {0}")]
    Unproven(String),
    /// The proofs are older than the verifier allows.
    #[error("the saved verdict does not meet the age limit: {}", age(.0))]
    Stale(Stale),
}

fn age(stale: &Stale) -> String {
    match stale {
        Stale::Undated => "it is dated in the future, by this machine's clock".to_owned(),
        Stale::TooOld { signed, age_secs, .. } => {
            format!("it was cosigned at {}, {age_secs} s ago", rfc3339_secs(*signed))
        }
    }
}

impl OfflineError {
    /// Without a cluster, nothing is an outage or a node's fault. Only the verifier's settings or the file can be wrong.
    pub(super) fn blaming_the_file(self) -> Self {
        let problem = match &self {
            Self::Gate(Error::Client(ClientError::Config(_) | ClientError::InvalidArgument { .. })) => {
                return self;
            }
            Self::Gate(Error::Client(ClientError::Untrusted { what, .. })) => what.to_string(),
            Self::Gate(Error::Client(ClientError::Rejected(why))) => why.message.clone(),
            Self::Gate(_) | Self::NotIndexed(_) => self.to_string(),
            _ => return self,
        };
        Self::Unproven(line(&problem))
    }
}

impl From<ClientError> for OfflineError {
    fn from(error: ClientError) -> Self {
        Self::Gate(error.into())
    }
}

impl Diagnose for OfflineError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Gate(error) => error.diagnose(),
            Self::NotIndexed(_) => Kind::Conflict
                .advise("check the name of the ledger; after an upgrade, a notary runs `quorate notary migrate`"),
            Self::TooLarge => Kind::Invalid.advise("save fewer artifacts in one file"),
            Self::Unreadable(_) => Kind::File.advise("check the path"),
            Self::Malformed(_) => Kind::Unverified.advise(format!("check the path, or {ASK_AGAIN}")),
            Self::OtherPolicy => Kind::Unverified
                .advise("give the agreed policy with --gate, or ask for a file that was saved under yours"),
            Self::Unproven(_) => Kind::Unverified.advise(format!(
                "check that it was saved for this artifact, ledger and cluster, and that any membership file is beside it; \
                 otherwise {ASK_AGAIN}"
            )),
            Self::Stale(_) => Kind::Unverified.advise(format!("check this machine's clock, or {ASK_AGAIN}")),
        }
    }
}
