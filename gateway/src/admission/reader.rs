//! Reads images from their registries, and keeps what it has read.
//!
//! A digest fixes an image's content, so what was read is kept by repository and digest. A tag is resolved on every use. A caller
//! may give up at any time: the read continues, and the next request finds its result.
//!
//! What was read with pull secrets is private, so only callers that may use those of the same namespace find it.
//!
//! The pull secrets of a Pod are read for each request that has to ask a registry.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hashlink::LruCache;
use quorate_client::Hash;
use quorate_notary::{Artifact, Error, Layers, PullSecret, Registries, RegistryImage};
use serde::Deserialize;
use tokio::sync::OnceCell;

use super::flights::Flights;
use super::kubernetes::Api;
use super::paths::Scope;
use super::review::{Named, PodSpec};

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

pub(super) struct PullSecrets<'a> {
    api: &'a Api,
    namespace: String,
    names: Vec<Named>,
    service_account: String,
    /// Whether the caller may use the secrets of this namespace, and what was read with them.
    is_in_scope: bool,
    read: OnceCell<Read>,
}

struct Read {
    secrets: Arc<[PullSecret]>,
    /// The names of those that the webhook may not read.
    withheld: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ServiceAccount {
    image_pull_secrets: Vec<Named>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Secret {
    #[serde(rename = "type")]
    kind: String,
    data: BTreeMap<String, String>,
}

impl<'a> PullSecrets<'a> {
    pub(super) fn new(api: &'a Api, scope: &Scope, namespace: &str, spec: &PodSpec) -> Self {
        let account = Some(spec.service_account_name.as_str()).filter(|name| !name.is_empty());
        Self {
            api,
            namespace: namespace.to_owned(),
            names: spec.image_pull_secrets.clone(),
            service_account: account.unwrap_or("default").to_owned(),
            is_in_scope: match scope {
                Scope::All => true,
                Scope::Namespace(own) => own == namespace,
                Scope::None => false,
            },
            read: OnceCell::new(),
        }
    }

    /// The namespace that owns what is read with these secrets, or `None` if the caller may use none.
    pub(super) fn owner(&self) -> Option<&str> {
        self.is_in_scope.then_some(self.namespace.as_str())
    }

    pub(super) async fn get(&self) -> Arc<[PullSecret]> {
        Arc::clone(&self.read.get_or_init(|| self.read_all()).await.secrets)
    }

    pub(super) fn are_withheld(&self) -> bool {
        self.read.get().is_some_and(|it| !it.withheld.is_empty())
    }

    /// What to do if a registry has denied access.
    pub(super) fn advice(&self) -> String {
        let value = format!("the chart's value admission.pullSecrets.{}", self.namespace);
        match self.read.get().map(|it| it.withheld.join(", ")).filter(|names| !names.is_empty()) {
            Some(names) => {
                format!("the webhook may not read the Pod's imagePullSecrets; add {names} to {value}")
            }
            None => format!("check the name and the Pod's imagePullSecrets, and that {value} lists them"),
        }
    }

    /// Like the kubelet, this skips a secret that it cannot read. The image may be public, and otherwise the registry refuses.
    async fn read_all(&self) -> Read {
        let mut names = self.names.clone();
        // Kubernetes gives a Pod without secrets those of its service account. A template does not have them yet.
        if names.is_empty() && self.is_in_scope {
            let path = ["namespaces", &self.namespace, "serviceaccounts", &self.service_account];
            names = self.api.get::<ServiceAccount>(&path).await.unwrap_or_default().image_pull_secrets;
        }
        let (mut secrets, mut withheld) = (Vec::new(), Vec::new());
        for Named { name } in names.into_iter().filter(|it| !it.name.is_empty()) {
            let path = ["namespaces", &self.namespace, "secrets", &name];
            let secret =
                if self.is_in_scope { self.api.get_if_granted::<Secret>(&path).await } else { Ok(None) };
            match secret {
                Ok(Some(secret)) => secrets.extend(secret.parse()),
                Ok(None) => withheld.push(name),
                Err(error) => {
                    self.api.telemetry.warn_sparingly(&format!("a pull secret is not used: {error}"))
                }
            }
        }
        Read { secrets: secrets.into(), withheld }
    }
}

impl Secret {
    fn parse(&self) -> Option<PullSecret> {
        let key = match self.kind.as_str() {
            "kubernetes.io/dockerconfigjson" => ".dockerconfigjson",
            "kubernetes.io/dockercfg" => ".dockercfg",
            _ => return None,
        };
        PullSecret::parse(&STANDARD.decode(self.data.get(key)?).ok()?)
    }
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
