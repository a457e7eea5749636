//! A repository as a store of images, so that it is verified by the same code as a layout.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::Arc;

use quorate_core::hash::Hash;
use tokio::runtime::{Builder, Runtime};

use super::super::blobs::Blob;
use super::super::documents::{Descriptor, IMAGE_NAME, parse_digest};
use super::super::listing::Listing;
use super::super::manifests::{Layers, images};
use super::super::store::{Part, Pointer, Reader, Store};
use super::auth_files;
use super::client::Client;
use super::credential::Credential;
use super::download::Download;
use super::reference::Reference;
use super::settings::Settings;
use crate::artifact::Artifact;
use crate::error::ImageError;

/// The limit of the distribution specification, in bytes.
const MAX_MANIFEST: usize = 4 << 20;
const MAX_CONFIGURATION: usize = 16 << 20;
/// Limits on the manifests and configurations of one reference.
const MAX_DOCUMENTS: usize = 1000;
const MAX_BYTES: usize = 128 << 20;

/// All platforms of the image that `reference` names. Blocks, and must not be called within a runtime.
pub(in super::super) fn read(
    place: &str,
    reference: &str,
    settings: &Settings,
    layers: Layers,
) -> Result<Vec<Artifact>, ImageError> {
    open(place, &Reference::parse(reference)?, settings, |mut reader, top| {
        let mut listing = Listing::default();
        listing.add(&mut reader, top)?;
        if listing.images.is_empty() {
            return Err(reader.malformed("it is an attachment or an empty index, not an image"));
        }
        images(&mut reader, &listing, None, layers)
    })
}

/// The digest of the manifest or index that `image` names. Blocks like [`read`].
pub(super) fn resolve(image: &Reference, settings: &Settings) -> Result<Hash, ImageError> {
    open(&image.to_string(), image, settings, |mut reader, top| {
        Ok(reader.blob(&reader.pointer(Part::Manifest, &top))?.stored)
    })
}

fn open<T>(
    place: &str,
    image: &Reference,
    settings: &Settings,
    work: impl FnOnce(Reader<'_>, Descriptor) -> Result<T, ImageError>,
) -> Result<T, ImageError> {
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| failed(image, error))?;
    let credential = async || auth_files::find(settings, image).await;
    let client = runtime.block_on(Client::connect(image, settings.tls(&image.registry)?, credential));
    let mut repository = Repository {
        place,
        image,
        client,
        runtime: &runtime,
        documents: BTreeMap::new(),
        bytes: 0,
        layers: BTreeMap::new(),
    };
    let top = repository.resolve()?;
    work(Reader { place, store: &mut repository }, top)
}

struct Repository<'a, C> {
    place: &'a str,
    image: &'a Reference,
    client: Client<'a, C>,
    runtime: &'a Runtime,
    documents: BTreeMap<String, Arc<Blob>>,
    /// The size of all documents.
    bytes: usize,
    /// Only their digests and sizes are kept.
    layers: BTreeMap<String, Arc<Blob>>,
}

impl<C: AsyncFn() -> Result<Option<Credential>, ImageError>> Repository<'_, C> {
    /// Fetches the document that the reference names. A tag is read once, so it cannot move during the check.
    fn resolve(&mut self) -> Result<Descriptor, ImageError> {
        let Reference { digest, tag, .. } = self.image;
        let selector = digest.map(|digest| format!("sha256:{digest}")).or(tag.clone()).unwrap_or_default();
        let blob = self.document(&self.name(Part::Manifest, &selector), MAX_MANIFEST)?;
        let blob = blob.ok_or_else(|| ImageError::NotInRegistry(self.image.to_string()))?;
        // The reader compares the content with this digest.
        let mut top = Descriptor::of(digest.unwrap_or(blob.stored));
        self.documents = [(self.name(Part::Manifest, &top.digest), blob)].into();
        // Next to a digest, a tag is ignored and must not be recorded.
        top.annotations = digest.is_none().then(|| [(IMAGE_NAME.to_owned(), self.image.to_string())].into());
        Ok(top)
    }

    fn document(&mut self, name: &str, limit: usize) -> Result<Option<Arc<Blob>>, ImageError> {
        if let Some(known) = self.documents.get(name) {
            return Ok(Some(Arc::clone(known)));
        }
        let Some(reply) = self.runtime.block_on(self.client.get(name))? else { return Ok(None) };
        let bytes = self.runtime.block_on(reply.body(limit)).map_err(|cause| failed(self.image, cause))?;
        self.bytes += bytes.len();
        if self.documents.len() >= MAX_DOCUMENTS || self.bytes > MAX_BYTES {
            let limit =
                format!("{MAX_DOCUMENTS} manifests and configurations, or {} MiB of them", MAX_BYTES >> 20);
            return Err(failed(self.image, format!("it has more than {limit}")));
        }
        let blob = Arc::new(Blob::of_document(bytes));
        self.documents.insert(name.to_owned(), Arc::clone(&blob));
        Ok(Some(blob))
    }

    fn layer(&mut self, name: &str, size: u64) -> Result<Option<Arc<Blob>>, ImageError> {
        if let Some(known) = self.layers.get(name) {
            return Ok(Some(Arc::clone(known)));
        }
        let Some(reply) = self.runtime.block_on(self.client.get(name))? else { return Ok(None) };
        let mut download = Download::new(self.runtime, reply);
        // One more byte reveals a layer that is too long.
        let read = Blob::read(download.by_ref().take(size.saturating_add(1)), size);
        let blob = read.map_err(|_| match download.failure {
            Some(cause) => failed(self.image, format!("the download of {name} failed: {cause}")),
            None => ImageError::Corrupt {
                place: self.place.to_owned(),
                problem: format!("{name} does not have the {size} bytes that its manifest states"),
            },
        })?;
        let blob = Arc::new(Blob { json: Vec::new(), ..blob });
        self.layers.insert(name.to_owned(), Arc::clone(&blob));
        Ok(Some(blob))
    }
}

impl<C: AsyncFn() -> Result<Option<Credential>, ImageError>> Store for Repository<'_, C> {
    fn name(&self, part: Part, digest: &str) -> String {
        format!("{}/{digest}", if part == Part::Manifest { "manifests" } else { "blobs" })
    }

    fn get(&mut self, pointer: &Pointer) -> Result<Option<Arc<Blob>>, ImageError> {
        let name = &pointer.name;
        // The name comes from a document, and becomes part of a URL.
        if name.split_once('/').and_then(|(_, digest)| parse_digest(digest)).is_none() {
            return Err(failed(self.image, format!("{name:?} is not named by a SHA-256")));
        }
        let blob = match pointer.part {
            Part::Manifest => self.document(name, MAX_MANIFEST)?,
            Part::Configuration => self.document(name, MAX_CONFIGURATION)?,
            Part::Layer => self.layer(name, pointer.size)?,
        };
        // Nothing is skipped: the registry could withhold a platform or a layer from this check and serve it to a runtime.
        blob.map(Some).ok_or_else(|| failed(self.image, format!("{name} is missing from the registry")))
    }
}

fn failed(image: &Reference, cause: impl ToString) -> ImageError {
    ImageError::Registry { image: image.to_string(), cause: cause.to_string() }
}
