//! What the ledger knows about the digest of an image that cannot be read from its registry.
//!
//! Contract: a digest only adds refusals. It never admits an image, and no result for it is saved for an outage.

use quorate_client::{Client, Hash};
use quorate_gate::{Enforcement, Gate, GatePolicy, Refusal, Report};
use quorate_notary::{Artifact, Outcome};

pub(super) struct DigestGate(Gate);

impl DigestGate {
    pub(super) fn new(client: &Client, policy: GatePolicy, default_ledger: &str) -> Self {
        Self(Gate::new(client, policy, default_ledger, None))
    }

    /// Takes the reference and a digest of each image. The decisions are in the same order, and contain only withdrawals.
    pub(super) async fn check(&self, images: &[(&str, Hash)]) -> Report {
        let artifact = |(name, digest): &(&str, Hash)| Artifact {
            name: (*name).to_owned(),
            ..Artifact::from_hash(*digest)
        };
        let artifacts: Vec<_> = images.iter().map(artifact).collect();
        let mut report = self.0.check(&artifacts.into()).await;
        for decision in &mut report.decisions {
            decision.refusals.retain(is_withdrawal);
        }
        report
    }
}

/// A manifest has no record or approvals of its own, so the other rules say nothing about the image.
fn is_withdrawal(refusal: &Refusal) -> bool {
    refusal.stops(Enforcement::BreakGlass) || refusal.outcome == Outcome::Unsupported
}

/// The digest in `NAME@sha256:HEX`, or the image ID in `sha256:HEX` or `HEX`, by which a runtime finds an image that it has.
pub(super) fn digest_in(reference: &str) -> Option<Hash> {
    let digest = reference.rsplit('@').next()?;
    Hash::from_hex(digest.strip_prefix("sha256:").unwrap_or(digest)).ok()
}
