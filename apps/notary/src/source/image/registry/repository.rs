//! A repository as a store of images, so that it is verified by the same code as a layout.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::runtime::{Builder, Runtime};

use super::super::blobs::Blob;
use super::super::documents::{Descriptor, IMAGE_NAME, parse_digest};
use super::super::listing::Listing;
use super::super::manifests::images;
use super::super::store::{Part, Reader, Store};
use super::auth_files;
use super::client::Client;
use super::credential::Credential;
use super::reference::Reference;
use super::settings::Settings;
use crate::artifact::Artifact;
use crate::error::ImageError;

/// Limits on the manifests and configurations of one reference.
const MAX_DOCUMENTS: usize = 1000;
const MAX_BYTES: usize = 128 << 20;

/// All platforms of the image that `reference` names. Blocks, and must not be called within a runtime.
pub(in super::super) fn read(
    place: &str,
    reference: &str,
    settings: &Settings,
) -> Result<Vec<Artifact>, ImageError> {
    let image = Reference::parse(reference)?;
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| failed(&image, error))?;
    let credential = async || auth_files::find(settings, &image).await;
    let client = runtime.block_on(Client::connect(&image, settings.tls(&image.registry)?, credential));
    let mut repository =
        Repository { image: &image, client, runtime: &runtime, fetched: BTreeMap::new(), bytes: 0 };
    let top = repository.resolve()?;
    let (mut reader, mut listing) = (Reader { place, store: &mut repository }, Listing::default());
    listing.add(&mut reader, top)?;
    if listing.images.is_empty() {
        return Err(reader.malformed("it is an attachment or an empty index, not an image"));
    }
    images(&mut reader, &listing, None)
}

struct Repository<'a, C> {
    image: &'a Reference,
    client: Client<'a, C>,
    runtime: &'a Runtime,
    fetched: BTreeMap<String, Arc<Blob>>,
    bytes: usize,
}

impl<C: AsyncFn() -> Result<Option<Credential>, ImageError>> Repository<'_, C> {
    /// Fetches the document that the reference names. A tag is read once, so it cannot move during the check.
    fn resolve(&mut self) -> Result<Descriptor, ImageError> {
        let Reference { digest, tag, .. } = self.image;
        let selector = digest.map(|digest| format!("sha256:{digest}")).or(tag.clone()).unwrap_or_default();
        let blob = self.fetch(&self.name(Part::Manifest, &selector))?;
        let blob = blob.ok_or_else(|| ImageError::NotInRegistry(self.image.to_string()))?;
        // The reader compares the content with this digest.
        let mut top = Descriptor::of(digest.unwrap_or(blob.stored));
        self.fetched.insert(self.name(Part::Manifest, &top.digest), blob);
        // Next to a digest, a tag is ignored and must not be recorded.
        top.annotations = digest.is_none().then(|| [(IMAGE_NAME.to_owned(), self.image.to_string())].into());
        Ok(top)
    }

    fn fetch(&mut self, name: &str) -> Result<Option<Arc<Blob>>, ImageError> {
        let Some(bytes) = self.runtime.block_on(self.client.get(name))? else { return Ok(None) };
        self.bytes += bytes.len();
        if self.fetched.len() >= MAX_DOCUMENTS || self.bytes > MAX_BYTES {
            let limit =
                format!("{MAX_DOCUMENTS} manifests and configurations, or {} MiB of them", MAX_BYTES >> 20);
            return Err(failed(self.image, format!("it has more than {limit}")));
        }
        Ok(Some(Arc::new(Blob::of_document(bytes))))
    }
}

impl<C: AsyncFn() -> Result<Option<Credential>, ImageError>> Store for Repository<'_, C> {
    fn name(&self, part: Part, digest: &str) -> String {
        format!("{}/{digest}", if part == Part::Manifest { "manifests" } else { "blobs" })
    }

    fn get(&mut self, name: &str) -> Result<Option<Arc<Blob>>, ImageError> {
        if let Some(known) = self.fetched.get(name) {
            return Ok(Some(Arc::clone(known)));
        }
        // The name comes from a document, and becomes part of a URL.
        if name.split_once('/').and_then(|(_, digest)| parse_digest(digest)).is_none() {
            return Err(failed(self.image, format!("{name:?} is not named by a SHA-256")));
        }
        // A platform is never skipped: the registry could withhold it from this check and serve it to a runtime.
        let blob = self.fetch(name)?.ok_or_else(|| failed(self.image, format!("{name} is missing")))?;
        self.fetched.insert(name.to_owned(), Arc::clone(&blob));
        Ok(Some(blob))
    }

    fn has_layers(&self) -> bool {
        false
    }
}

fn failed(image: &Reference, cause: impl ToString) -> ImageError {
    ImageError::Registry { image: image.to_string(), cause: cause.to_string() }
}
