//! Reads images from their registries, and applies one gate to them.
//!
//! A digest fixes an image's content, so what was read is kept by digest. A tag is resolved on every use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared, join_all};
use quorate_client::Hash;
use quorate_gate::{Decision, Gate, Refusal, Report, Rule};
use quorate_notary::{Artifact, Error, ImageError, Layers, RegistryImage};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::digests::{DigestGate, digest_in};
use super::secrets::PullSecrets;
use crate::telemetry::Telemetry;

/// When there are more, all are forgotten and read again as they are needed.
const MAX_IMAGES: usize = 20_000;
/// Each call to a registry occupies two threads.
const REGISTRY_CALLS: usize = 32;
const LAYER_DOWNLOADS: usize = 2;

/// The comparison of an image's layers with its configuration, which continues after a request has given up.
type LayerCheck = Shared<BoxFuture<'static, Result<(), Arc<Error>>>>;

pub(super) struct ImageGate {
    pub(super) gate: Gate,
    digests: DigestGate,
    telemetry: Arc<Telemetry>,
    images: Mutex<BTreeMap<Hash, Arc<Image>>>,
    calls: Arc<Semaphore>,
    downloads: Arc<Semaphore>,
}

struct Image {
    platforms: Vec<Artifact>,
    layers: Mutex<Option<LayerCheck>>,
}

/// An image that has been read for one reference.
pub(super) struct Found {
    /// The repository and the digest.
    source: RegistryImage,
    image: Arc<Image>,
    /// One for each platform, named after the reference.
    pub(super) artifacts: Vec<Artifact>,
}

impl ImageGate {
    pub(super) fn new(gate: Gate, digests: DigestGate, telemetry: Arc<Telemetry>) -> Self {
        let [calls, downloads] = [REGISTRY_CALLS, LAYER_DOWNLOADS].map(|it| Arc::new(Semaphore::new(it)));
        Self { gate, digests, telemetry, images: Mutex::default(), calls, downloads }
    }

    /// The digest that a reference names now.
    pub(super) async fn resolve(
        &self,
        source: &RegistryImage,
        secrets: &PullSecrets<'_>,
    ) -> Result<Hash, Error> {
        if let Some(digest) = source.digest() {
            return Ok(digest);
        }
        let (source, secrets) = (source.clone(), secrets.get().await);
        limited(Arc::clone(&self.calls), async move { source.resolve(&secrets).await }).await
    }

    /// Reads the manifests and configurations of a reference, but not its layers. `resolved` is set as soon as the digest is
    /// known, so that the caller has it even if the rest fails or is cancelled.
    pub(super) async fn read(
        &self,
        reference: &str,
        secrets: &PullSecrets<'_>,
        resolved: &mut Option<Hash>,
    ) -> Result<Found, Error> {
        let source = RegistryImage::parse(reference)?;
        let digest = self.resolve(&source, secrets).await?;
        *resolved = Some(digest);
        let (source, known) = (source.at(digest), lock(&self.images).get(&digest).cloned());
        let image = match known {
            Some(image) => image,
            None => {
                let (source, secrets) = (source.clone(), secrets.get().await);
                let read = async move { source.read(&secrets, Layers::Skip).await };
                let platforms = limited(Arc::clone(&self.calls), read).await?;
                let mut images = lock(&self.images);
                if images.len() >= MAX_IMAGES {
                    images.clear();
                }
                Arc::clone(
                    images.entry(digest).or_insert(Arc::new(Image { platforms, layers: Mutex::default() })),
                )
            }
        };
        let named = |artifact: &Artifact| {
            let platform = artifact.metadata.get("image.platform").filter(|_| image.platforms.len() > 1);
            let name = platform.map_or_else(|| reference.to_owned(), |it| format!("{reference} ({it})"));
            Artifact { name, ..artifact.clone() }
        };
        let artifacts = image.platforms.iter().map(named).collect();
        Ok(Found { source, image, artifacts })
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
            reads.push(timeout_at(deadline, self.read(reference, secrets, digest)));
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
            *lock(&found.image.layers) = Some(futures::future::ready(Ok(())).boxed().shared());
        }
        let is_settled = |it: &Decision| it.is_manifest_approved || it.is_unknown;
        if decisions.iter().any(|it| !it.refusals.is_empty()) || decisions.iter().all(is_settled) {
            return;
        }
        let name = &found.artifacts[0].name;
        decisions[0].refusals.extend(match timeout_at(deadline, self.check_layers(found, secrets)).await {
            Ok(result) => result.err().map(|error| unreadable(name, &error)),
            Err(_) => Some(too_slow(
                name,
                "no approval names its manifest, and its layers are still being verified",
            )),
        });
    }

    async fn check_layers(&self, found: &Found, secrets: &PullSecrets<'_>) -> Result<(), Arc<Error>> {
        // Another request may have other credentials or another registry, so a failure is not remembered.
        let is_usable = |check: &LayerCheck| check.peek().is_none_or(Result::is_ok);
        let started = lock(&found.image.layers).clone().filter(is_usable);
        if let Some(check) = started {
            return check.await;
        }
        let (source, secrets) = (found.source.clone(), secrets.get().await);
        let read = async move { source.read(&secrets, Layers::Verify).await.map(drop) };
        let check =
            limited(Arc::clone(&self.downloads), read).map(|it| it.map_err(Arc::new)).boxed().shared();
        let check = {
            let mut slot = lock(&found.image.layers);
            slot.take_if(|check| !is_usable(check));
            slot.get_or_insert(check).clone()
        };
        tokio::spawn(check.clone());
        check.await
    }
}

/// Runs `work` when a permit is free, and holds that until its threads have ended, even if the caller gives up.
async fn limited<T: Send + 'static>(
    permits: Arc<Semaphore>,
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    let permit = permits.acquire_owned().await;
    let task = tokio::spawn(work.inspect(move |_| drop(permit)));
    task.await.map_err(|error| Error::Internal(error.to_string()))?
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
