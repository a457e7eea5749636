//! The entry point for reading from registries.

use std::path::PathBuf;

use quorate_core::hash::Hash;
use quorate_verdict::Artifact;
use tokio::runtime::Builder;

use super::super::store::Layers;
use super::auth_files::PullSecret;
use super::client::Client;
use super::connections::Connections;
use super::reference::RegistryImage;
use super::referrers::{self, Attachments};
use super::remote::Remote;
use super::settings::Settings;
use super::{mirrors, repository};
use crate::error::{Error, ImageError};

/// Reads images, and keeps connections and tokens between calls. Use it within one Tokio runtime.
///
/// Each method tries the given pull secrets in order, and then the credentials of this process.
pub struct Registries {
    settings: Settings,
    mirrors: Vec<PathBuf>,
    connections: Connections,
}

impl Registries {
    /// Uses the credentials and certificates of Docker and Podman, and no mirrors.
    pub fn from_environment() -> Self {
        Self::new(Settings::from_environment())
    }

    pub(super) fn new(settings: Settings) -> Self {
        Self { settings, mirrors: Vec::new(), connections: Connections::default() }
    }

    /// Also reads from mirrors. Each path is a directory of containerd's `hosts.toml` files, or a `registries.conf`.
    ///
    /// A mirror then decides what a tag names, so do not notarize or untrust the images that are read this way.
    #[must_use]
    pub fn with_mirrors(self, mirrors: Vec<PathBuf>) -> Self {
        Self { mirrors, ..self }
    }

    /// The digest of the manifest or index that the reference names now, according to the registry.
    pub async fn resolve(&self, image: &RegistryImage, secrets: &[PullSecret]) -> Result<Hash, Error> {
        Ok(self.open(&image.to_string(), image, secrets)?.resolve().await?)
    }

    /// One artifact for each platform. Unless the layers are verified, only the manifest's digest identifies them.
    pub async fn read(
        &self,
        image: &RegistryImage,
        secrets: &[PullSecret],
        layers: Layers,
    ) -> Result<Vec<Artifact>, Error> {
        Ok(repository::read(&self.open(&image.to_string(), image, secrets)?, layers).await?)
    }

    /// The signatures and attestations of an image and of its platforms, as they are stored.
    pub async fn attachments(
        &self,
        image: &RegistryImage,
        secrets: &[PullSecret],
    ) -> Result<Attachments, Error> {
        Ok(referrers::attachments(&self.open(&image.to_string(), image, secrets)?).await?)
    }

    fn open<'a>(
        &'a self,
        place: &'a str,
        image: &'a RegistryImage,
        secrets: &[PullSecret],
    ) -> Result<Remote<'a>, ImageError> {
        let mut clients = Vec::new();
        for route in mirrors::routes(&self.mirrors, image)? {
            let connection = self.connections.to(&route.server, &self.settings)?;
            clients.push(Client::new(image, route, connection, &self.settings, secrets));
        }
        Ok(Remote::new(place, image, clients))
    }
}

/// All platforms of an image, with their layers verified. Blocks, and must not be called within a runtime.
pub(in super::super) fn read(
    place: &str,
    reference: &str,
    settings: Settings,
) -> Result<Vec<Artifact>, ImageError> {
    let image = RegistryImage::parse(reference)?;
    let registries = Registries::new(settings);
    let remote = registries.open(place, &image, &[])?;
    let runtime = Builder::new_current_thread().enable_all().build().map_err(|error| remote.failed(error))?;
    runtime.block_on(repository::read(&remote, Layers::Verify))
}
