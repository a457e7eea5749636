//! Reads images from their registries, and keeps what it has read.
//!
//! A digest fixes an image's content, so what was read is kept by repository and digest. A tag is resolved on every use. A caller
//! may give up at any time: the read continues, and the next request finds its result.
//!
//! What was read with pull secrets is private, so only callers that may use those of the same namespace find it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hashlink::LruCache;
use quorate_client::Hash;
use quorate_notary::{Artifact, Error, Layers, Registries, RegistryImage};

use super::flights::Flights;
use super::secrets::PullSecrets;

const MAX_IMAGES: usize = 20_000;

pub(super) struct ImageReader {
    registries: Arc<Registries>,
    images: Arc<Mutex<LruCache<String, Arc<Image>>>>,
    tags: Flights<Hash>,
    reads: Flights<Arc<Image>>,
    downloads: Flights<()>,
}

struct Image {
    platforms: Vec<Artifact>,
    are_layers_accepted: AtomicBool,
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
        self.image.are_layers_accepted.store(true, Ordering::Relaxed);
    }
}

impl ImageReader {
    pub(super) fn new(registries: Arc<Registries>) -> Self {
        Self {
            registries,
            images: Arc::new(Mutex::new(LruCache::new(MAX_IMAGES))),
            tags: Flights::new(32, Duration::from_secs(20)),
            reads: Flights::new(16, Duration::from_secs(120)),
            downloads: Flights::new(2, Duration::from_secs(3600)),
        }
    }

    /// Whether reading this reference needs no registry.
    pub(super) fn knows(&self, source: &RegistryImage, secrets: &PullSecrets<'_>) -> bool {
        source.digest().is_some_and(|digest| self.known(&source.at(digest), secrets).is_some())
    }

    fn known(&self, source: &RegistryImage, secrets: &PullSecrets<'_>) -> Option<Arc<Image>> {
        let mut images = self.images.lock().unwrap_or_else(PoisonError::into_inner);
        [None, secrets.owner()].into_iter().find_map(|owner| images.get(&cache_key(source, owner)).cloned())
    }

    /// The digest that a reference names now.
    pub(super) async fn resolve(
        &self,
        source: &RegistryImage,
        secrets: &PullSecrets<'_>,
    ) -> Result<Hash, Arc<Error>> {
        if let Some(digest) = source.digest() {
            return Ok(digest);
        }
        let secrets = secrets.get().await;
        let work = {
            let (registries, source, secrets) =
                (Arc::clone(&self.registries), source.clone(), Arc::clone(&secrets));
            async move { registries.resolve(&source, &secrets).await }
        };
        self.tags.join(source, &secrets, work).await
    }

    /// Reads the manifests and configurations of a reference, but not its layers. `resolved` is set as soon as the digest is
    /// known, so that the caller has it even if the rest fails or is cancelled.
    pub(super) async fn read(
        &self,
        reference: &str,
        secrets: &PullSecrets<'_>,
        resolved: &mut Option<Hash>,
    ) -> Result<Found, Arc<Error>> {
        let source = RegistryImage::parse(reference).map_err(Error::from)?;
        let digest = self.resolve(&source, secrets).await?;
        *resolved = Some(digest);
        let source = source.at(digest);
        let image = self.image(&source, secrets).await?;
        let named = |artifact: &Artifact| {
            let platform = artifact.metadata.get("image.platform").filter(|_| image.platforms.len() > 1);
            let name = platform.map_or_else(|| reference.to_owned(), |it| format!("{reference} ({it})"));
            Artifact { name, ..artifact.clone() }
        };
        let artifacts = image.platforms.iter().map(named).collect();
        Ok(Found { source, image, artifacts })
    }

    async fn image(
        &self,
        source: &RegistryImage,
        secrets: &PullSecrets<'_>,
    ) -> Result<Arc<Image>, Arc<Error>> {
        let known = || self.known(source, secrets);
        if let Some(image) = known() {
            return Ok(image);
        }
        let (owner, secrets) = (secrets.owner(), secrets.get().await);
        let key = cache_key(source, owner.filter(|_| !secrets.is_empty()));
        // An earlier read may have finished during that wait.
        if let Some(image) = known() {
            return Ok(image);
        }
        let work = {
            let (registries, source, secrets) =
                (Arc::clone(&self.registries), source.clone(), Arc::clone(&secrets));
            let (images, key) = (Arc::clone(&self.images), key.clone());
            async move {
                let platforms = registries.read(&source, &secrets, Layers::Skip).await?;
                let image = Arc::new(Image { platforms, are_layers_accepted: AtomicBool::new(false) });
                Ok(keep(&images, key, image))
            }
        };
        // The read may be that of another namespace with the same secrets.
        let image = self.reads.join(source, &secrets, work).await?;
        Ok(keep(&self.images, key, image))
    }

    /// Compares the layers with the configurations, once for each image.
    pub(super) async fn check_layers(
        &self,
        found: &Found,
        secrets: &PullSecrets<'_>,
    ) -> Result<(), Arc<Error>> {
        if found.image.are_layers_accepted.load(Ordering::Relaxed) {
            return Ok(());
        }
        let secrets = secrets.get().await;
        let work = {
            let (registries, source, secrets) =
                (Arc::clone(&self.registries), found.source.clone(), Arc::clone(&secrets));
            let image = Arc::clone(&found.image);
            async move {
                registries.read(&source, &secrets, Layers::Verify).await?;
                image.are_layers_accepted.store(true, Ordering::Relaxed);
                Ok(())
            }
        };
        self.downloads.join(&found.source, &secrets, work).await
    }
}

/// A reference has no spaces, so no two pairs have the same key.
fn cache_key(source: &RegistryImage, owner: Option<&str>) -> String {
    owner.map_or_else(|| source.to_string(), |namespace| format!("{source} {namespace}"))
}

/// Returns the value that the key has afterwards, which is the earlier one if there is one.
fn keep<V: Clone>(cache: &Mutex<LruCache<String, V>>, key: String, value: V) -> V {
    let mut cache = cache.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = cache.get(&key) {
        return known.clone();
    }
    cache.insert(key, value.clone());
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_least_recently_used_entry_is_forgotten() {
        let cache = Mutex::new(LruCache::new(3));
        for (key, value) in [("a", 1), ("b", 2), ("c", 3), ("a", 4), ("d", 5)] {
            keep(&cache, key.to_owned(), value);
        }
        let mut cache = cache.into_inner().unwrap();
        assert_eq!(
            ["a", "b", "c", "d"].map(|key| cache.get(key).copied()),
            [Some(1), None, Some(3), Some(5)]
        );
    }
}
