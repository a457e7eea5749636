//! Reads images from their registries, and keeps what it has read.
//!
//! A digest fixes an image's content, so what was read is kept by digest. A tag is resolved on every use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use quorate_client::Hash;
use quorate_notary::{Artifact, Error, Layers, RegistryImage};
use tokio::sync::Semaphore;

use super::secrets::PullSecrets;

/// When there are more, all are forgotten and read again as they are needed.
const MAX_IMAGES: usize = 20_000;
/// Each call to a registry occupies two threads.
const REGISTRY_CALLS: usize = 32;
const LAYER_DOWNLOADS: usize = 2;

/// The comparison of an image's layers with its configuration, which continues after a request has given up.
type LayerCheck = Shared<BoxFuture<'static, Result<(), Arc<Error>>>>;

pub(super) struct ImageReader {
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

impl Found {
    /// Records that the layers need no comparison, because the approvals name every manifest.
    pub(super) fn accept_layers(&self) {
        *lock(&self.image.layers) = Some(futures::future::ready(Ok(())).boxed().shared());
    }
}

impl ImageReader {
    pub(super) fn new() -> Self {
        let [calls, downloads] = [REGISTRY_CALLS, LAYER_DOWNLOADS].map(|it| Arc::new(Semaphore::new(it)));
        Self { images: Mutex::default(), calls, downloads }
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

    /// Compares the layers with the configurations, once for each digest.
    pub(super) async fn check_layers(
        &self,
        found: &Found,
        secrets: &PullSecrets<'_>,
    ) -> Result<(), Arc<Error>> {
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
