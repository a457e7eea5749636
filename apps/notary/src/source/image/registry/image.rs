//! An image in a registry, for callers that read it in steps and bring their own credentials.

use std::fmt;

use quorate_core::hash::Hash;

use super::super::manifests::Layers;
use super::auth_files::PullSecret;
use super::reference::Reference;
use super::repository::{read, resolve};
use super::settings::Settings;
use crate::artifact::Artifact;
use crate::error::{Error, ImageError};
use crate::source::digest::{blocking, outside_runtime};

/// A reference to an image in a registry.
///
/// Each method tries the given pull secrets in order, and then the credentials of this process.
#[derive(Debug, Clone)]
pub struct RegistryImage(Reference);

impl RegistryImage {
    /// Parses `[HOST[:PORT]/]NAME[:TAG][@sha256:HEX]` by Docker's rules.
    pub fn parse(reference: &str) -> Result<Self, ImageError> {
        Reference::parse(reference).map(Self)
    }

    /// The digest in the reference, if it has one.
    pub const fn digest(&self) -> Option<Hash> {
        self.0.digest
    }

    /// The same repository with this digest, and without a tag.
    #[must_use]
    pub fn at(&self, digest: Hash) -> Self {
        Self(Reference { digest: Some(digest), tag: None, ..self.0.clone() })
    }

    /// Downloads and hashes the manifest or index that the reference names now.
    pub async fn resolve(&self, secrets: &[PullSecret]) -> Result<Hash, Error> {
        self.with_credentials(secrets, resolve).await
    }

    /// One artifact for each platform. Unless the layers are verified, only the manifest's digest identifies them.
    pub async fn read(&self, secrets: &[PullSecret], layers: Layers) -> Result<Vec<Artifact>, Error> {
        self.with_credentials(secrets, move |image, settings| {
            let reference = image.to_string();
            read(&reference, &reference, settings, layers)
        })
        .await
    }

    async fn with_credentials<T: Send + 'static>(
        &self,
        secrets: &[PullSecret],
        call: impl Fn(&Reference, &Settings) -> Result<T, ImageError> + Send + 'static,
    ) -> Result<T, Error> {
        let image = self.0.clone();
        let credentials: Vec<_> = secrets.iter().filter_map(|secret| secret.credential(&image)).collect();
        let attempts = move || {
            let mut denied = None;
            for credential in credentials.into_iter().map(Some).chain([None]) {
                match call(&image, &Settings { credential, ..Settings::from_environment() }) {
                    Err(error @ ImageError::Denied { .. }) => denied = denied.or(Some(error)),
                    result => return Ok(result?),
                }
            }
            Err(denied.expect("the last attempt is always made").into())
        };
        blocking("reading an image", || outside_runtime(attempts)).await
    }
}

impl fmt::Display for RegistryImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
