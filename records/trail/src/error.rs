//! The errors of trails.

use quorate_core::failure::{Diagnose, Diagnosis, Kind};

/// Why an operation on a trail failed.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(
        "{name} cannot be the name of a trail: it must be a ledger name of at most {max} characters, and must not belong to \
         another trail"
    )]
    Name { name: String, max: usize },
    #[error("the trail {0} has reached its limit of 999,999 ledgers; start another trail")]
    Exhausted(String),
    #[error("the record {key} in ledger {ledger} {problem}")]
    Record { ledger: String, key: String, problem: &'static str },
}

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Name { .. } => {
                Kind::Invalid.advise("choose another name; docs/trails.md describes the names")
            }
            Self::Record { .. } => {
                Kind::Failed.advise("`quorate history --ledger LEDGER KEY` shows who wrote the record")
            }
            Self::Exhausted(_) => Kind::Failed.diagnosis(),
        }
    }
}
