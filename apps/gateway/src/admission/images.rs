//! Applies one gate to the images of a workload.

use std::sync::Arc;

use futures::future::join_all;
use quorate_client::Hash;
use quorate_gate::{Decision, Gate, Refusal, Report, Rule};
use quorate_notary::{Artifact, Error, ImageError};
use tokio::time::{Instant, timeout_at};

use super::digests::{DigestGate, digest_in};
use super::reader::{Found, ImageReader};
use super::secrets::PullSecrets;
use crate::telemetry::Telemetry;

pub(super) struct ImageGate {
    pub(super) gate: Gate,
    pub(super) reader: ImageReader,
    digests: DigestGate,
    telemetry: Arc<Telemetry>,
}

impl ImageGate {
    pub(super) fn new(gate: Gate, digests: DigestGate, telemetry: Arc<Telemetry>) -> Self {
        Self { gate, reader: ImageReader::new(), digests, telemetry }
    }

    /// Applies the gate, and reports a failure to the administrator.
    pub(super) async fn evaluate(&self, artifacts: Vec<Artifact>) -> Report {
        self.observe(self.gate.check(&artifacts.into()).await)
    }

    /// Finds the withdrawals of images of which only a digest is known. Returns `None` if there are no images.
    pub(super) async fn evaluate_digests(&self, images: &[(&str, Hash)]) -> Option<Report> {
        if images.is_empty() {
            return None;
        }
        Some(self.observe(self.digests.check(images).await))
    }

    fn observe(&self, report: Report) -> Report {
        if let Some(failure) = &report.failure {
            if failure.rule() == Rule::Unverified {
                self.telemetry.verification_failure();
            }
            self.telemetry.warn_sparingly(&format!("images cannot be checked: {failure}"));
        }
        if let Some(error) = &report.unsaved {
            self.telemetry.warn_sparingly(&format!("results cannot be saved for an outage: {error}"));
        }
        report
    }

    /// Decides on every platform of these references. Waiting for a registry ends at `deadline`, with a refusal.
    pub(super) async fn admit(
        &self,
        references: &[&str],
        secrets: &PullSecrets<'_>,
        deadline: Instant,
    ) -> Vec<Decision> {
        let mut digests: Vec<_> = references.iter().map(|it| digest_in(it)).collect();
        let mut reads = Vec::new();
        for (reference, digest) in references.iter().zip(&mut digests) {
            reads.push(timeout_at(deadline, self.reader.read(reference, secrets, digest)));
        }
        let reads = join_all(reads).await;
        let (mut found, mut unread, mut by_digest) = (Vec::new(), Vec::new(), Vec::new());
        for ((reference, read), digest) in references.iter().zip(reads).zip(digests) {
            let refusal = match read {
                Ok(Ok(image)) => {
                    found.push(image);
                    continue;
                }
                Ok(Err(error)) => unreadable(reference, &error),
                Err(_) => too_slow(reference, "its registry does not respond"),
            };
            unread.push(Decision::refused(refusal));
            // A node may have the image already, and break-glass overrides the refusal above.
            by_digest.extend(digest.map(|digest| (*reference, digest)));
        }
        let (mut decisions, withdrawals) =
            tokio::join!(self.decide(&found, secrets, deadline), self.evaluate_digests(&by_digest));
        decisions.extend(withdrawals.into_iter().flat_map(|it| it.decisions));
        decisions.extend(unread);
        decisions
    }

    async fn decide(&self, found: &[Found], secrets: &PullSecrets<'_>, deadline: Instant) -> Vec<Decision> {
        if found.is_empty() {
            return Vec::new();
        }
        let artifacts = found.iter().flat_map(|it| it.artifacts.clone()).collect();
        let mut decisions = self.evaluate(artifacts).await.decisions;
        let (mut rest, mut checks) = (decisions.as_mut_slice(), Vec::new());
        for image in found {
            let own = rest.split_off_mut(..image.artifacts.len()).expect("a decision for each artifact");
            checks.push(self.require_layers(image, own, secrets, deadline));
        }
        join_all(checks).await;
        decisions
    }

    /// Trust belongs to a configuration, and some runtimes do not compare the layers with it. So unless the approvals name the
    /// manifest too, the layers are downloaded and compared here, once for each digest.
    async fn require_layers(
        &self,
        found: &Found,
        decisions: &mut [Decision],
        secrets: &PullSecrets<'_>,
        deadline: Instant,
    ) {
        if decisions.iter().all(|it| it.is_manifest_approved) {
            // During an outage, the approvals cannot be read again.
            found.accept_layers();
        }
        let is_settled = |it: &Decision| it.is_manifest_approved || it.is_unknown;
        if decisions.iter().any(|it| !it.refusals.is_empty()) || decisions.iter().all(is_settled) {
            return;
        }
        let name = &found.artifacts[0].name;
        let check = timeout_at(deadline, self.reader.check_layers(found, secrets));
        decisions[0].refusals.extend(match check.await {
            Ok(result) => result.err().map(|error| unreadable(name, &error)),
            Err(_) => Some(too_slow(
                name,
                "no approval names its manifest, and its layers are still being verified",
            )),
        });
    }
}

pub(super) fn unreadable(reference: &str, error: &Error) -> Refusal {
    let next = match error {
        Error::Image(ImageError::Denied { .. }) => "check the name, and the Pod's imagePullSecrets",
        Error::Image(ImageError::Corrupt { .. }) => "do not run it; push it again from its source",
        _ => "check the image's name, and that the webhook can reach its registry",
    };
    Refusal::new(Rule::Unreadable, reference, error, next)
}

fn too_slow(reference: &str, reason: &str) -> Refusal {
    Refusal::new(Rule::Unreadable, reference, reason, "try again")
}
