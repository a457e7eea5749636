//! Signed requests in blocks: the [feature](crate::features) `signing keys`.
//!
//! Contract: every replica makes the [`Statement`] anew from the request. A signed request that passes has exactly the meta that
//! later verifiers need, so a leader can neither change what was asked for nor spoil the proof of it.

use prost::Message;
use quorate_core::{
    authorship::{RequestSignature, SignatureError, Signer, Statement, WriteDigest, hash_preconditions},
    entry::request_id,
    hash::Hash,
    name::{LedgerName, Origin},
    position::Micros,
    system::access::{CREDENTIAL_PREFIX, CredentialRecord},
};

use crate::block::{Precondition, Request, Write};

/// The fields of a [`SignedMeta`](quorate_core::authorship::SignedMeta) that release 0.3.0 knows. Its replicas accept anything in
/// the other fields, so decoding those here would let a leader make replicas disagree during an upgrade.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct SigningKeyMeta {
    #[prost(string, tag = "1")]
    pub(crate) author: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) signature: Option<RequestSignature>,
}

impl SigningKeyMeta {
    pub(crate) fn of(request: &Request) -> Result<Self, SignatureError> {
        Self::decode(&*request.meta).map_err(|_| SignatureError::Malformed("meta"))
    }
}

/// What the author of a request has to sign; `None` if the request is malformed.
#[must_use]
pub fn statement(request: &Request, origin: Origin) -> Option<Statement<'_>> {
    let (preconditions, writes) = digests(request)?;
    Some(Statement {
        origin,
        author: &request.author,
        request_id: request_id(&request.author, &request.idempotency_key).ok()?,
        not_after: Micros::new(request.not_after),
        preconditions,
        writes,
    })
}

/// The digest of a request's preconditions, and those of its writes; `None` if the request is malformed.
pub(crate) fn digests(request: &Request) -> Option<(Hash, Vec<WriteDigest>)> {
    let preconditions: Vec<_> =
        request.preconditions.iter().map(Precondition::parse).collect::<Option<_>>()?;
    Some((hash_preconditions(&preconditions), request.writes.iter().map(digest).collect::<Option<_>>()?))
}

fn digest(write: &Write) -> Option<WriteDigest> {
    match (&write.put, write.erase) {
        (Some(put), None) => {
            let salt = (*put.salt).try_into().ok()?;
            Some(WriteDigest::put(&write.key, &salt, &put.attributes, &put.value, put.expires_at))
        }
        (None, Some(revision)) => Some(WriteDigest::erase(&write.key, revision)),
        (None, None) => Some(WriteDigest::delete(&write.key)),
        (Some(_), Some(_)) => None,
    }
}

/// Verifies the signature in the meta of a request to the ledger of this origin.
pub(crate) fn verify(
    request: &Request,
    origin: Origin,
    signed: &RequestSignature,
) -> Result<Signer, SignatureError> {
    let statement = statement(request, origin).ok_or(SignatureError::Malformed("request"))?;
    if statement.meta(&signed.public_key, &signed.signature).encode_to_vec() != request.meta {
        return Err(SignatureError::OtherWrites);
    }
    statement.verify(&signed.public_key, &signed.signature)
}

/// Whether a request registers a signing key. Signatures are judged only once there is one.
pub(crate) fn is_in(request: &Request) -> bool {
    let registers = |write: &Write| {
        let document = write.put.as_ref().filter(|_| write.key.starts_with(CREDENTIAL_PREFIX));
        document
            .is_some_and(|put| CredentialRecord::decode(put.value.clone()).is_ok_and(|record| record.signs))
    };
    request.ledger == LedgerName::SYSTEM && request.writes.iter().any(registers)
}
