//! Who wrote a transaction.

use bytes::Bytes;
use quorate_core::answer::IncludedTransaction;
use quorate_core::authorship::{SignatureError, SignedMeta, Signer};
use quorate_core::entry::{Operation, TransactionLeaf};
use quorate_core::mark::Authority;
use quorate_core::name::LedgerName;
use quorate_core::position::Micros;

/// The proven metadata of a transaction, with what is needed to verify its author's signature.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attribution {
    meta: Bytes,
    unmarked_authority: Authority,
    leaf: TransactionLeaf,
    /// The operations that the response has shown, with their positions.
    operations: Vec<(u32, Operation)>,
}

impl Attribution {
    /// Returns `None` if the response has left out the metadata.
    #[must_use]
    pub fn of(transaction: &IncludedTransaction) -> Option<Self> {
        let shown = transaction.operations().iter();
        Some(Self {
            meta: Bytes::copy_from_slice(transaction.meta()?),
            unmarked_authority: transaction.unmarked_authority()?,
            leaf: transaction.leaf().clone(),
            operations: shown.map(|it| (it.position(), it.operation().clone())).collect(),
        })
    }

    /// The encoded `TransactionMeta` message.
    #[must_use]
    pub fn meta(&self) -> &[u8] {
        &self.meta
    }

    /// The time of the transaction.
    #[must_use]
    pub const fn time(&self) -> Micros {
        self.leaf.time
    }

    /// The authority of its puts that have no [mark](quorate_core::mark).
    #[must_use]
    pub const fn unmarked_authority(&self) -> Authority {
        self.unmarked_authority
    }

    /// Verifies who signed the operations that were shown; `None` if the request was not signed.
    ///
    /// # Errors
    /// [`SignatureError`] if the signature is not one of this transaction in this ledger.
    pub fn signer(&self, ledger: &LedgerName) -> Result<Option<Signer>, SignatureError> {
        let operations = self.operations.iter().map(|(position, operation)| (*position, operation));
        SignedMeta::read(&self.meta)?.signer(ledger, &self.leaf, operations)
    }
}
