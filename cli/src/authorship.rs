//! Who wrote a transaction: proven by the author's signature, or reported by the leader.

use quorate_client::{Hash, LogIndex, Receipt, Signer, VerifiedReceipt};
use quorate_core::name::Origin;

use crate::error::CliError;
use crate::output::text;
use crate::session::Session;

/// The receipt of a transaction, and what it proves.
pub(crate) async fn receipt_of(
    session: &Session,
    index: LogIndex,
) -> Result<(Receipt, VerifiedReceipt), CliError> {
    let receipt = session.ledger.receipt_for(index).await?;
    let policy = session.ledger.policy().await?;
    let verified = receipt.verify(&policy).map_err(|error| {
        CliError::unverified(
            format!("the receipt of transaction {index}: {error}"),
            "`quorate policy show` shows whose signatures are required",
        )
    })?;
    Ok((receipt, verified))
}

/// What the transaction of a receipt put under a key, if that is shown.
pub(crate) fn value_in<'a>(receipt: &'a VerifiedReceipt, key: &[u8]) -> Option<&'a [u8]> {
    let VerifiedReceipt::Transaction(receipt) = receipt else { return None };
    Some(&receipt.transaction().operation_on(key)?.contents()?.value)
}

/// Who signed the transaction of a receipt; `None` if nobody did, or if it is a receipt of state.
pub(crate) fn signer_of(receipt: &VerifiedReceipt) -> Result<Option<Signer>, CliError> {
    let VerifiedReceipt::Transaction(receipt) = receipt else { return Ok(None) };
    let origin = Origin::parse(&receipt.checkpoint().checkpoint().origin).map_err(CliError::other)?;
    Signer::of(receipt.transaction(), origin.ledger()).map_err(|error| {
        CliError::unverified(
            format!("transaction {}: {error}", receipt.transaction().index()),
            "the nodes certified a forged signature: keep the receipt, and stop relying on this cluster until it is explained",
        )
    })
}

/// Why a transaction does not count for somebody who demands a signature by one of these keys.
pub(crate) fn not_signed_by(keys: &[Hash], signer: Option<&Signer>) -> Option<String> {
    match signer.map(Signer::key_id) {
        _ if keys.is_empty() => None,
        Some(key) if keys.contains(&key) => None,
        Some(key) => Some(format!("signed by another key, {key}")),
        None => Some("not signed".to_owned()),
    }
}

/// Reads the id of a key. It has to be whole: a forger can find a key whose id only begins alike.
pub(crate) fn parse_key_id(text: &str) -> Result<Hash, &'static str> {
    let bytes = hex::decode(text.trim()).ok().and_then(|bytes| bytes.try_into().ok());
    bytes
        .map(Hash::new)
        .ok_or("expected all 64 hex digits of the key's id; `quorate access list -o json` has them")
}

/// The author, and what that rests on, for people.
pub(crate) fn shown(author: Option<&str>, signed_by: Option<&str>) -> String {
    let author = author.map_or_else(|| "not shown".to_owned(), text::line);
    match signed_by {
        Some(key) => format!("{author} (signed with the key {key})"),
        None => format!("{author} (unverified, reported by the leader)"),
    }
}
