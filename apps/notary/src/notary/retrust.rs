//! The setting of a ledger that decides what it takes to lift an untrust.

use quorate_client::{KeyState, PutOptions, Transaction};
use quorate_keys::{Key, registry};

use super::handle::Notary;
use crate::error::Error;

/// What happens when an untrusted artifact is notarized without [`retrust`](crate::NotarizeOptions::retrust).
///
/// Clients enforce it. It prevents accidents, such as a build that runs again; it does not restrict a principal who may lift.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetrustPolicy {
    /// The artifact is recorded as trusted, with a warning. This is the default.
    Warn,
    /// The operation fails with [`Error::RetrustRequired`].
    Explicit,
}

impl RetrustPolicy {
    /// The policy is `Explicit` while this key exists. A client that may not read can still test that with a precondition.
    pub(super) const KEY: Key = registry::EXPLICIT_RETRUST.root();

    /// The stable name that is used in JSON output.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Warn => "warn",
            Self::Explicit => "explicit",
        }
    }
}

impl Notary {
    /// Reads the retrust policy of the ledger.
    pub async fn retrust_policy(&self) -> Result<RetrustPolicy, Error> {
        Ok(match self.ledger.get(RetrustPolicy::KEY, self.read_options).await?.state {
            KeyState::Present | KeyState::Erased { .. } => RetrustPolicy::Explicit,
            KeyState::NeverWritten | KeyState::Deleted | KeyState::Expired => RetrustPolicy::Warn,
        })
    }

    /// Sets the retrust policy of the ledger. Nothing is written if it already has this policy.
    pub async fn set_retrust_policy(&self, policy: RetrustPolicy) -> Result<(), Error> {
        // The setting is sealed, so that relaxing it takes the same authority as a lift.
        let is_sealed = !self.sealed([RetrustPolicy::KEY.to_string()].into_iter()).await?.is_empty();
        let mut transaction = match (self.retrust_policy().await?, policy) {
            (RetrustPolicy::Explicit, RetrustPolicy::Warn) => Transaction::new().delete(RetrustPolicy::KEY),
            (RetrustPolicy::Warn, RetrustPolicy::Explicit) => {
                Transaction::new().put_reserved(RetrustPolicy::KEY, "true", PutOptions::new())
            }
            _ => Transaction::new(),
        };
        transaction = match (policy, is_sealed) {
            (RetrustPolicy::Explicit, false) => transaction.seal(RetrustPolicy::KEY),
            (RetrustPolicy::Warn, true) => transaction.unseal(RetrustPolicy::KEY),
            _ => transaction,
        };
        if !transaction.is_empty() {
            self.ledger.commit(transaction).await?;
        }
        Ok(())
    }
}
