//! Why a benchmark cannot run.

use tokio::task::JoinError;

/// Why a benchmark cannot run. Calls that fail during a run are counted in its measurement instead.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The named parameter has an unusable value, such as zero.
    #[error("the parameter `{0}` is out of range")]
    OutOfRange(&'static str),
    /// A transaction writes each key at most once.
    #[error("{keys} keys are too few for transactions of {batch} writes")]
    TooFewKeys {
        /// The number of keys.
        keys: u64,
        /// The number of writes in a transaction.
        batch: u32,
    },
    /// The keys cannot all be distinct.
    #[error("keys of {key_bytes} bytes leave too little room after the prefix {prefix:?}")]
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
