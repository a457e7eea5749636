//! Verifies receipts of `_system` without a cluster, so that one policy serves every ledger of a trail.

use quorate_client::{Client, Error, Receipt, ReceiptRefusal, Signers, VerifiedReceipt};
use quorate_core::answer::{IncludedTransaction, Reading};
use quorate_core::name::{ClusterOrigin, LedgerName, Origin};
use quorate_core::receipt::StateReceipt;
use quorate_verifier::{cluster_of, registry};

/// Why an offline proof about a trail is refused.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum ProofError {
    #[error(
        "the policy does not list the log of _system, which holds the keys and rotations of a trail's ledgers"
    )]
    NoSystem,
    #[error(
        "the proof is of the cluster {proof}, but the policy is of {policy}; a restored cluster has a new policy"
    )]
    OtherCluster { proof: String, policy: String },
    #[error(transparent)]
    Receipt(#[from] ReceiptRefusal),
    #[error("{0}")]
    Invalid(&'static str),
}

/// Fetches the receipt that [`System::signers_of`] needs for a ledger.
///
/// # Errors
/// [`Error`].
pub async fn log_key_receipt(client: &Client, ledger: &str) -> Result<Receipt, Error> {
    let key = [registry::LEDGER_PREFIX, ledger.as_bytes()].concat();
    Box::pin(client.ledger(LedgerName::SYSTEM).state_receipt(key)).await
}

/// The `_system` ledger of the cluster that a policy describes.
#[derive(Debug)]
pub struct System<'a> {
    signers: &'a Signers,
    cluster: ClusterOrigin,
}

impl<'a> System<'a> {
    /// # Errors
    /// [`ProofError::NoSystem`].
    pub fn new(signers: &'a Signers) -> Result<Self, ProofError> {
        let logs = signers.logs_only();
        let cluster = cluster_of(logs).map_err(|_| ProofError::NoSystem)?;
        logs.log(cluster.ledger(&LedgerName::system()).as_str()).ok_or(ProofError::NoSystem)?;
        Ok(Self { signers, cluster })
    }

    /// The signers that were passed to [`System::new`].
    #[must_use]
    pub const fn signers(&self) -> &'a Signers {
        self.signers
    }

    /// The signers of a ledger's checkpoints. They accept no other log.
    ///
    /// # Errors
    /// [`ProofError`] unless `receipt` proves that ledger's log key.
    pub fn signers_of(&self, ledger: &str, receipt: &Receipt) -> Result<Signers, ProofError> {
        let unproven = || ProofError::Invalid("the receipt does not prove the log key of this ledger");
        let name = LedgerName::new(ledger).map_err(|_| unproven())?;
        let reading = self.state(receipt)?.get(&registry::ledger_key(&name)).map_err(|_| unproven())?;
        let Reading::Value(record) = reading else { return Err(unproven()) };
        let origin = self.cluster.ledger(&name);
        let (_, key) = registry::parse(record.bytes(), &name, origin.as_str()).map_err(|_| unproven())?;
        self.signers.for_log(&key).map_err(|_| unproven())
    }

    /// # Errors
    /// [`ProofError`] unless `receipt` proves a state of `_system`.
    pub fn state(&self, receipt: &Receipt) -> Result<Box<StateReceipt>, ProofError> {
        self.check_origin(receipt)?;
        match self.signers.verify_receipt(receipt)? {
            VerifiedReceipt::State(state) => Ok(state),
            VerifiedReceipt::Transaction(_) => Err(ProofError::Invalid("expected a receipt of state")),
        }
    }

    /// # Errors
    /// [`ProofError`] unless `receipt` proves a transaction of `_system`.
    pub fn transaction(&self, receipt: &Receipt) -> Result<IncludedTransaction, ProofError> {
        self.check_origin(receipt)?;
        transaction_of(self.signers, receipt)
    }

    /// The policy may list other logs too, in which any writer could imitate a system record.
    fn check_origin(&self, receipt: &Receipt) -> Result<(), ProofError> {
        match Origin::parse(&receipt.note().checkpoint().origin) {
            Ok(origin) if *origin.cluster() != self.cluster => Err(ProofError::OtherCluster {
                proof: origin.cluster().to_string(),
                policy: self.cluster.to_string(),
            }),
            Ok(origin) if origin.ledger().is_registry() => Ok(()),
            _ => Err(ProofError::Invalid("expected a receipt of _system")),
        }
    }
}

/// Verifies a receipt of a transaction.
///
/// # Errors
/// [`ProofError`].
pub fn transaction_of(signers: &Signers, receipt: &Receipt) -> Result<IncludedTransaction, ProofError> {
    match signers.verify_receipt(receipt)? {
        VerifiedReceipt::Transaction(receipt) => Ok(receipt.transaction().clone()),
        VerifiedReceipt::State(_) => Err(ProofError::Invalid("expected a receipt of a transaction")),
    }
}
