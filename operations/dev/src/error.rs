//! Why a development cluster does not run.

use quorate_client::files::FileError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};

#[derive(Debug, thiserror::Error)]
pub enum DevError {
    #[error(transparent)]
    File(#[from] FileError),
    /// The options do not fit the folder or the machine.
    #[error("{problem}")]
    Invalid { problem: String, next: &'static str },
    #[error("{0}")]
    Failed(String),
}

impl DevError {
    pub(crate) fn invalid(problem: impl ToString, next: &'static str) -> Self {
        Self::Invalid { problem: problem.to_string(), next }
    }

    pub(crate) fn failed(problem: impl ToString) -> Self {
        Self::Failed(problem.to_string())
    }
}

impl Diagnose for DevError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::File(error) => error.diagnose(),
            Self::Invalid { next, .. } => Kind::Invalid.advise(*next),
            Self::Failed(_) => Kind::Failed.diagnosis(),
        }
    }
}
