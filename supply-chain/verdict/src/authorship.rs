//! Who wrote a transaction: proven by the author's signature, or reported by the leader.

use std::collections::BTreeSet;

use quorate_core::authorship::{SignatureError, SignedMeta, Signer};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::hash::Hash;
use quorate_core::mark::Authority;
use quorate_core::name::{NameError, Origin};
use quorate_core::position::LogIndex;
use quorate_core::receipt::VerifiedReceipt;
use quorate_core::system::access::ANONYMOUS;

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

impl Diagnose for AuthorshipError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Origin(_) => Kind::Failed.diagnosis(),
            Self::Forged { .. } => Kind::Unverified.advise(
                "the nodes certified a forged signature: keep the receipt, and stop relying on this cluster until it is explained",
            ),
        }
    }
}

/// The principal that a transaction names as its author.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Author {
    name: String,
    is_unsigned: bool,
}

impl Author {
    /// Reads the verified metadata of a transaction, whose unmarked puts have this authority. Returns `None` if it is malformed.
    pub fn read(meta: &[u8], authority: Authority) -> Option<Self> {
        let SignedMeta { author: name, unsigned, .. } = SignedMeta::read(meta).ok()?;
        // `anonymous` never signs, and needs no declaration. It keeps its approvals only where anybody may approve.
        let is_unsigned = unsigned || (name == ANONYMOUS && authority == Authority::None);
        Some(Self { name, is_unsigned })
    }

    /// The name of the principal.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether it is one of the `authors` of a policy. An unsigned author never is, because a leader can write in its name.
    pub(crate) fn counts_among<'a>(&self, authors: impl IntoIterator<Item = &'a String>) -> bool {
        !self.is_unsigned && self.is_among(authors)
    }

    fn is_among<'a>(&self, authors: impl IntoIterator<Item = &'a String>) -> bool {
        authors.into_iter().any(|name| *name == self.name)
    }
}

/// The end of a refusal's reason, which names those of a policy's `authors` that have written but do not count.
pub(crate) fn unsigned_among<'a>(
    authors: impl IntoIterator<Item = &'a String> + Copy,
    writers: impl Iterator<Item = &'a Author>,
) -> String {
    let unsigned = writers.filter(|it| it.is_unsigned && it.is_among(authors));
    let names: BTreeSet<_> = unsigned.map(Author::name).collect();
    if names.is_empty() {
        return String::new();
    }
    format!("; {} wrote without a signature, which confers no trust", Vec::from_iter(names).join(" and "))
}

/// Who signed the transaction of a receipt; `None` if nobody did, or if it is a receipt of state.
pub fn signer_of(receipt: &VerifiedReceipt) -> Result<Option<Signer>, AuthorshipError> {
    let VerifiedReceipt::Transaction(receipt) = receipt else { return Ok(None) };
    let origin = Origin::parse(&receipt.checkpoint().checkpoint().origin)?;
    Signer::of(receipt.transaction(), origin.ledger())
        .map_err(|source| AuthorshipError::Forged { index: receipt.transaction().index(), source })
}

/// Whether the transaction of a receipt was written with a credential that is declared unsigned.
pub fn is_declared_unsigned(receipt: &VerifiedReceipt) -> bool {
    let VerifiedReceipt::Transaction(receipt) = receipt else { return false };
    receipt.transaction().meta().is_some_and(|meta| SignedMeta::read(meta).is_ok_and(|meta| meta.unsigned))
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
