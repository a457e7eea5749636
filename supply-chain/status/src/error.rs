//! The errors of publishers and customers.

use std::path::PathBuf;

use quorate_client::files::FileError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};

use crate::check::Refusal;

/// Why nothing was published, or why a customer got no answer.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    Notary(#[from] quorate_notary::Error),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{problem}")]
    Invalid { problem: String, next: &'static str },

    #[error("{place} is refused: {refusal}")]
    Refused { place: String, refusal: Refusal },
    #[error("cannot fetch {place}: {problem}")]
    Fetch { place: String, problem: String, is_temporary: bool },
    #[error("cannot use {}, which records the latest status that this machine has seen: {problem}", path.display())]
    Memory { path: PathBuf, problem: String },

    #[error("{0} has no approved release among those that were named")]
    NothingApproved(String),
    #[error("the cluster was restored, and no administrator has accepted that yet")]
    RestorePending,
    #[error("cannot create the status ledger {name}: {source}")]
    NoLedger { name: String, source: quorate_client::Error },
    #[error("{} is not a status that this publisher wrote: {refusal}", path.display())]
    Previous { path: PathBuf, refusal: Refusal },
    #[error("the customers' trust file for {product} would not verify a new status: {problem}")]
    TrustOutdated { product: String, problem: String, remedy: &'static str },
    #[error("another publisher has locked {}", .0.display())]
    Locked(PathBuf),
}

impl Error {
    pub(crate) fn invalid(problem: impl ToString, next: &'static str) -> Self {
        Self::Invalid { problem: problem.to_string(), next }
    }

    /// Whether the same call may succeed later with the same settings.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::RestorePending) || self.diagnose().kind == Kind::Unavailable
    }
}

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Notary(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::Invalid { next, .. } => Kind::Invalid.advise(*next),
            Self::Refused { refusal, .. } => refusal.diagnose(),
            Self::Fetch { is_temporary: true, .. } => Kind::Unavailable.advise("check the URL, and try again"),
            Self::Fetch { .. } => Kind::Failed.advise("give the URL of the directory that has PRODUCT.status"),
            Self::Memory { .. } => {
                Kind::File.advise("give a writable --trust-dir; if the file is damaged, remove it")
            }
            Self::NothingApproved(_) => Kind::NotFound
                .advise("check the name and --ledger; `quorate release approve PRODUCT@VERSION` approves a release"),
            Self::RestorePending => {
                Kind::Refused.advise("reapply the lost refusals, and then run `quorate backup accept`")
            }
            Self::NoLedger { name, source } => source.diagnose().advise(format!(
                "an administrator runs `quorate ledger create {name}`, and grants the publisher the roles reader and writer in it"
            )),
            Self::Previous { .. } => Kind::Conflict.advise(
                "check --to and --signing-key; if the file is damaged, remove it, and the copy in the status ledger is used",
            ),
            Self::TrustOutdated { remedy, .. } => Kind::Conflict
                .advise(format!("{remedy}; otherwise add --new-trust-file, and give every customer the new file"))
                .because("trust_file_outdated"),
            Self::Locked(_) => Kind::Unavailable.advise("try again, or stop the other publisher"),
        }
    }
}
