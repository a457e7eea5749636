//! Who wrote a transaction: proven by the author's signature, or reported by the leader.

use quorate_core::authorship::{SignatureError, Signer};
use quorate_core::hash::Hash;
use quorate_core::name::{NameError, Origin};
use quorate_core::position::LogIndex;
use quorate_core::receipt::VerifiedReceipt;

/// Why the signer of a transaction cannot be determined.
#[derive(Debug, thiserror::Error)]
pub enum AuthorshipError {
    /// The checkpoint does not name a Quorate ledger.
    #[error(transparent)]
    Origin(#[from] NameError),
    /// The nodes certified a transaction whose signature is invalid.
    #[error("transaction {index}: {source}")]
    Forged {
        /// The log index of the transaction.
        index: LogIndex,
        /// What is wrong with the signature.
        source: SignatureError,
    },
}

/// What the transaction of a receipt put under a key, if that is shown.
pub fn value_in<'a>(receipt: &'a VerifiedReceipt, key: &[u8]) -> Option<&'a [u8]> {
    let VerifiedReceipt::Transaction(receipt) = receipt else { return None };
    Some(&receipt.transaction().operation_on(key)?.contents()?.value)
}

/// Who signed the transaction of a receipt; `None` if nobody did, or if it is a receipt of state.
pub fn signer_of(receipt: &VerifiedReceipt) -> Result<Option<Signer>, AuthorshipError> {
    let VerifiedReceipt::Transaction(receipt) = receipt else { return Ok(None) };
    let origin = Origin::parse(&receipt.checkpoint().checkpoint().origin)?;
    Signer::of(receipt.transaction(), origin.ledger())
        .map_err(|source| AuthorshipError::Forged { index: receipt.transaction().index(), source })
}

/// Why a transaction does not count for somebody who demands a signature by one of these keys.
pub fn not_signed_by(keys: &[Hash], signer: Option<&Signer>) -> Option<String> {
    match signer.map(Signer::key_id) {
        _ if keys.is_empty() => None,
        Some(key) if keys.contains(&key) => None,
        Some(key) => Some(format!("signed by another key, {key}")),
        None => Some("not signed".to_owned()),
    }
}
