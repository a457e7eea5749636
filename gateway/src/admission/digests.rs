//! What the ledger knows about the digest of an image that cannot be read from its registry.
//!
//! Contract: a digest only adds refusals. It never admits an image, and no result for it is saved for an outage.

use quorate_client::Hash;
use quorate_gate::{Enforcement, Refusal};
use quorate_notary::{Artifact, Outcome};

/// The artifact that stands for an image of which only a digest is known.
pub(super) fn by_digest(reference: &str, digest: Hash) -> Artifact {
    Artifact { name: reference.to_owned(), ..Artifact::from_hash(digest) }
}

/// A manifest has no record or approvals of its own, so the other rules say nothing about the image.
pub(super) fn is_withdrawal(refusal: &Refusal) -> bool {
    refusal.stops(Enforcement::BreakGlass) || refusal.outcome == Outcome::Unsupported
}

/// The digest in `NAME@sha256:HEX`, or the image ID in `sha256:HEX` or `HEX`, by which a runtime finds an image that it has.
pub(super) fn digest_in(reference: &str) -> Option<Hash> {
    let digest = reference.rsplit('@').next()?;
    Hash::from_hex(digest.strip_prefix("sha256:").unwrap_or(digest)).ok()
}

/// An image ID parses as a name on Docker Hub, but selects any image that the node has.
pub(super) fn is_image_id(reference: &str) -> bool {
    !reference.contains('@') && digest_in(reference).is_some()
}
