//! Reads an image from a repository, so that it is verified by the same code as a layout.
//!
//! That code is sequential, and a registry is slow. So it runs on the parts that have been fetched, and what it misses is fetched
//! concurrently before it runs again. The time of a read thus depends on the depth of an index, and not on its width.
//!
//! Contract: a result counts only if its run missed nothing. A registry could otherwise withhold a platform or a layer from this
//! check, and serve it to a runtime.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::mem::take;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use quorate_core::hash::Hash;
use quorate_verdict::Artifact;
use tokio::sync::mpsc::{Receiver, channel};

use super::super::blobs::Blob;
use super::super::documents::{Descriptor, IMAGE_NAME, parse_digest};
use super::super::listing::Listing;
use super::super::manifests::images;
use super::super::store::{Layers, Part, Pointer, Reader, Store};
use super::remote::{MAX_MANIFEST, Remote, path};
use super::transport::Reply;
use crate::error::ImageError;

const MAX_CONFIGURATION: usize = 16 << 20;
/// Limits on the manifests and configurations of one reference.
const MAX_DOCUMENTS: usize = 1000;
const MAX_BYTES: usize = 128 << 20;
/// Enough for the deepest index that a listing accepts.
const MAX_RUNS: usize = 16;
pub(super) const CONCURRENT_DOCUMENTS: usize = 16;
/// Each occupies a thread.
const CONCURRENT_LAYERS: usize = 4;

/// All platforms of the image that the reference names.
pub(super) async fn read(remote: &Remote<'_>, layers: Layers) -> Result<Vec<Artifact>, ImageError> {
    let (mut repository, listing) = Repository::list(remote, layers).await?;
    repository.fetch(listing.images.iter().map(|image| image.config.clone()).collect()).await?;
    if listing.required(layers) == Layers::Verify {
        repository.fetch(listing.images.iter().flat_map(|image| image.layers.clone()).collect()).await?;
    }
    repository.run(move |reader| images(reader, &listing, None, layers)).await?
}

/// The digests of the manifest or index that the reference names, and of those below it that lead to an image.
pub(super) async fn manifests(remote: &Remote<'_>) -> Result<Vec<Hash>, ImageError> {
    let (_, listing) = Repository::list(remote, Layers::Skip).await?;
    let configurations = listing.images.iter().filter_map(|image| image.config.digest.as_deref());
    let above = configurations.flat_map(|digest| listing.above(&digest.to_ascii_lowercase()));
    let mut digests: Vec<_> = above.filter_map(parse_digest).collect();
    digests.sort();
    digests.dedup();
    Ok(digests)
}

struct Repository<'a> {
    remote: &'a Remote<'a>,
    parts: Parts,
    /// The number and the size of the manifests and configurations.
    documents: usize,
    bytes: usize,
}

#[derive(Default)]
struct Parts {
    /// Keyed by whether it is a layer, of which only digests and sizes are kept, and by name.
    fetched: BTreeMap<(bool, String), Arc<Blob>>,
    missed: Vec<Pointer>,
}

fn key(pointer: &Pointer) -> (bool, String) {
    (pointer.part == Part::Layer, pointer.name.clone())
}

impl Store for Parts {
    fn name(&self, part: Part, digest: &str) -> String {
        path(part, digest)
    }

    fn get(&mut self, pointer: &Pointer) -> Result<Option<Arc<Blob>>, ImageError> {
        let found = self.fetched.get(&key(pointer)).cloned();
        if found.is_none() {
            self.missed.push(pointer.clone());
        }
        Ok(found)
    }
}

impl<'a> Repository<'a> {
    async fn list(remote: &'a Remote<'a>, layers: Layers) -> Result<(Self, Listing), ImageError> {
        let mut repository = Self { remote, parts: Parts::default(), documents: 0, bytes: 0 };
        let top = repository.fetch_top().await?;
        // Next to a digest, a tag is ignored and must not be recorded.
        let name = remote.image.digest.is_none().then(|| remote.image.to_string());
        for _ in 0..MAX_RUNS {
            let annotations = name.clone().map(|name| [(IMAGE_NAME.to_owned(), name)].into());
            let list = move |reader: &mut Reader| {
                let mut listing = Listing::default();
                listing.add(reader, Descriptor { annotations, ..Descriptor::of(top) }, layers)?;
                if listing.images.is_empty() {
                    return Err(reader.malformed("it is an attachment or an empty index, not an image"));
                }
                Ok(listing)
            };
            let listing = repository.run(list).await?;
            let missed = take(&mut repository.parts.missed);
            if missed.is_empty() {
                return Ok((repository, listing?));
            }
            repository.fetch(missed).await?;
        }
        Err(remote.failed("its manifests are nested too deeply"))
    }

    /// Fetches the document that the reference names. A tag is read once, so it cannot move during the check.
    async fn fetch_top(&mut self) -> Result<Hash, ImageError> {
        let remote = self.remote;
        let bytes = match remote.image.digest {
            Some(digest) => remote.document(Part::Manifest, digest, MAX_MANIFEST).await?,
            None => remote.tagged(remote.image.tag.as_deref().unwrap_or_default()).await?,
        };
        let blob = Blob::of_document(bytes.ok_or_else(|| remote.absent())?);
        let digest = blob.stored;
        self.insert((false, path(Part::Manifest, &format!("sha256:{digest}"))), blob)?;
        Ok(digest)
    }

    /// Parsing can take long, so it has a thread of its own.
    async fn run<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut Reader) -> T + Send + 'static,
    ) -> Result<T, ImageError> {
        let place = self.remote.place.to_owned();
        let mut parts = take(&mut self.parts);
        let task = tokio::task::spawn_blocking(move || {
            let result = work(&mut Reader { place: &place, store: &mut parts });
            (parts, result)
        });
        let (parts, result) = task.await.map_err(|error| self.remote.failed(error))?;
        self.parts = parts;
        Ok(result)
    }

    async fn fetch(&mut self, pointers: Vec<Pointer>) -> Result<(), ImageError> {
        let mut wanted: BTreeMap<_, _> = pointers.into_iter().map(|it| (key(&it), it)).collect();
        wanted.retain(|key, _| !self.parts.fetched.contains_key(key));
        let has_layers = wanted.values().any(|it| it.part == Part::Layer);
        let remote = self.remote;
        let mut fetches = futures::stream::iter(wanted.into_values())
            .map(|pointer| async move { (key(&pointer), fetch_one(remote, &pointer).await) })
            .buffer_unordered(if has_layers { CONCURRENT_LAYERS } else { CONCURRENT_DOCUMENTS });
        while let Some((key, blob)) = fetches.next().await {
            self.insert(key, blob?)?;
        }
        Ok(())
    }

    fn insert(&mut self, key: (bool, String), blob: Blob) -> Result<(), ImageError> {
        let (is_layer, _) = key;
        self.documents += usize::from(!is_layer);
        self.bytes += blob.json.len();
        if self.documents > MAX_DOCUMENTS || self.bytes > MAX_BYTES {
            let limit =
                format!("{MAX_DOCUMENTS} manifests and configurations, or {} MiB of them", MAX_BYTES >> 20);
            return Err(self.remote.failed(format!("it has more than {limit}")));
        }
        self.parts.fetched.insert(key, Arc::new(blob));
        Ok(())
    }
}

async fn fetch_one(remote: &Remote<'_>, pointer: &Pointer) -> Result<Blob, ImageError> {
    let Pointer { part, name, digest, size } = pointer;
    let digest = digest.as_deref().and_then(parse_digest);
    let digest = digest.ok_or_else(|| remote.failed(format!("{name:?} is not named by a SHA-256")))?;
    let missing = || remote.failed(format!("{name} is missing from the registry"));
    if *part != Part::Layer {
        let limit = if *part == Part::Manifest { MAX_MANIFEST } else { MAX_CONFIGURATION };
        return remote.document(*part, digest, limit).await?.map(Blob::of_document).ok_or_else(missing);
    }
    let reply = remote.blob(digest).await?.ok_or_else(missing)?;
    let blob = read_layer(reply, *size).await;
    let blob = blob.map_err(|cause| remote.failed(format!("the download of {name} failed: {cause}")))?;
    blob.ok_or_else(|| {
        remote.corrupt(format!("{name} does not have the {size} bytes that its manifest states"))
    })
}

const BUFFERED_CHUNKS: usize = 8;

/// Hashes and unpacks a layer while it is being downloaded.
///
/// Contract: only a few chunks are held at a time, and a broken connection is not mistaken for a corrupt layer. The thread that
/// unpacks never uses the network, so it ends as soon as the download is cancelled.
///
/// Returns `None` if the body does not have exactly `size` bytes, and an error if it cannot be downloaded.
async fn read_layer(mut reply: Reply, size: u64) -> Result<Option<Blob>, String> {
    let (sender, receiver) = channel(BUFFERED_CHUNKS);
    // One more byte reveals a layer that is too long.
    let body = Chunks { receiver, current: Bytes::new() }.take(size.saturating_add(1));
    let unpacking = tokio::task::spawn_blocking(move || Blob::read(body, size));
    while let Some(chunk) = reply.chunk().await? {
        if sender.send(chunk).await.is_err() {
            break;
        }
    }
    drop(sender);
    let blob = unpacking.await.map_err(|error| error.to_string())?;
    Ok(blob.ok().map(|blob| Blob { json: Vec::new(), ..blob }))
}

struct Chunks {
    receiver: Receiver<Bytes>,
    current: Bytes,
}

impl Read for Chunks {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(chunk) = self.receiver.blocking_recv() else { return Ok(0) };
            self.current = chunk;
        }
        let len = into.len().min(self.current.len());
        into[..len].copy_from_slice(&self.current.split_to(len));
        Ok(len)
    }
}
