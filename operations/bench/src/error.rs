//! Why a benchmark cannot run.

use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use tokio::task::JoinError;

/// Why a benchmark cannot run. Calls that fail during a run are counted in its measurement instead.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The named parameter has an unusable value, such as zero.
    #[error("the parameter `{0}` is out of range")]
    OutOfRange(&'static str),
    /// A transaction writes each key at most once.
    #[error("--keys {keys} is less than --batch {batch}, and a transaction writes each key once")]
    TooFewKeys {
        /// The number of keys.
        keys: u64,
        /// The number of writes in a transaction.
        batch: u32,
    },
    /// The keys cannot all be distinct.
    #[error(
        "--key-bytes {key_bytes} leaves {} bytes after the prefix {prefix:?}, too few for that many keys",
        key_bytes.saturating_sub(prefix.len())
    )]
    KeyTooShort {
        /// The length of a key.
        key_bytes: usize,
        /// The prefix of every key.
        prefix: String,
    },
    /// A request failed before or after the run.
    #[error(transparent)]
    Client(Box<quorate_client::Error>),
    /// The random number generator cannot be seeded.
    #[error("the operating system gives no random bytes: {0}")]
    Random(getrandom::Error),
    /// The task of a client panicked or was cancelled.
    #[error("a client stopped: {0}")]
    ClientStopped(JoinError),
    /// The task that paces an open loop panicked or was cancelled.
    #[error("the pacer stopped: {0}")]
    PacerStopped(JoinError),
}

impl From<quorate_client::Error> for Error {
    fn from(error: quorate_client::Error) -> Self {
        Self::Client(Box::new(error))
    }
}

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::TooFewKeys { .. } => {
                Kind::Invalid.advise("give at least as many --keys as --batch, or leave out --keys")
            }
            Self::KeyTooShort { .. } => {
                Kind::Invalid.advise("give a larger --key-bytes, a shorter --prefix, or fewer --keys")
            }
            Self::OutOfRange(_) | Self::Random(_) | Self::ClientStopped(_) | Self::PacerStopped(_) => {
                Kind::Failed.diagnosis()
            }
        }
    }
}
