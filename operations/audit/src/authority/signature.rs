//! Verifies the signature in a transaction's metadata, in whichever form it is.

use prost::Message as _;
use quorate_core::authorship::{BatchSignature, SignatureError, Signer, WriteDigest};
use quorate_core::batch::RootVerifier;
use quorate_core::hash::Hash;
use quorate_core::name::Origin;
use quorate_core::system::hardening::{AdminMeta, HardeningError, writes_subject};

use super::violation::Violation;
use crate::authored::AuthoredTransaction;

/// Returns the key that signed a transaction for this ledger. `batch` is the signature of a batch, if the cluster accepts those.
pub(super) fn verify(
    origin: &Origin,
    transaction: &AuthoredTransaction<'_>,
    batch: Option<&BatchSignature>,
    roots: &mut RootVerifier,
) -> Result<Option<Hash>, Violation> {
    let malformed = SignatureError::Malformed;
    let single = AdminMeta::decode(transaction.meta).map_err(|_| malformed("meta"))?;
    let writes = || transaction.operations.iter().map(WriteDigest::of).collect::<Vec<_>>();
    let not_after = transaction.leaf.not_after;
    match (single.signature, batch, &transaction.signer) {
        (None, None, signer) => Ok(signer.as_ref().map(Signer::key_id)),
        (Some(signature), None, _) => {
            let request = Hash::try_from(&*single.request).map_err(|_| malformed("request"))?;
            Ok(Some(signature.verify(origin, &writes_subject(&request, not_after, &writes()))?))
        }
        (None, Some(batch), None) => {
            if batch.origin != origin.as_str() {
                return Err(HardeningError::OtherOrigin.into());
            }
            if *batch.writes != *WriteDigest::concat(&writes()) {
                return Err(SignatureError::OtherWrites.into());
            }
            Ok(Some(batch.verify(origin, not_after, roots)?))
        }
        // Readers could disagree about which key signed.
        (_, Some(_), _) => Err(malformed("meta").into()),
    }
}
