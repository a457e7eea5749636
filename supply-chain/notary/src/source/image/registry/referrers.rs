//! Finds the signatures and attestations that are attached to an image in its repository.
//!
//! Contract: anyone who can push to the repository can attach anything, so nothing here says who made a document or what it is
//! about. One that cannot be read is reported, and does not stop the others. The number and the size of downloads are limited.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use futures::{StreamExt as _, stream};
use quorate_core::hash::Hash;

use super::super::documents::{Descriptor, Manifest, parse_digest};
use super::super::store::Part;
use super::remote::{MAX_MANIFEST, Remote};
use super::repository::{self, CONCURRENT_DOCUMENTS};
use crate::error::ImageError;

/// The beginnings of the media types of Sigstore's layers. Other layers are not downloaded.
const MEDIA_TYPES: [&str; 3] = [
    "application/vnd.dev.sigstore.bundle",
    "application/vnd.dsse.envelope.",
    "application/vnd.dev.cosign.simplesigning.",
];
const MAX_LAYER: usize = 64 << 20;
/// These limits apply to the referrers' manifests, and again to the layers.
const MAX_DOWNLOADS: usize = 1000;
const MAX_BYTES: usize = 256 << 20;

/// What is attached to an image. None of it has been verified.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Attachments {
    /// The digests of the image's index and platform manifests, which were hashed.
    pub subjects: Vec<Hash>,
    /// The signatures and attestations.
    pub documents: Vec<Attachment>,
    /// The attachments that are missing, malformed or too large, and the lists that could not be read.
    pub unread: Vec<Unread>,
    /// Whether a failure of the registry or a limit may have hidden a valid document. `unread` has the reason.
    pub is_incomplete: bool,
}

/// One layer of a referrer, or of cosign's `.sig` or `.att` manifest.
#[derive(Debug)]
#[non_exhaustive]
pub struct Attachment {
    /// The digest of the layer, as `sha256:HEX`.
    pub origin: String,
    /// The media type of the layer.
    pub media_type: String,
    /// The annotations of the layer, in which cosign keeps signatures, certificates and log entries.
    pub annotations: BTreeMap<String, String>,
    /// The content of the layer.
    pub bytes: Vec<u8>,
}

/// Something attached to an image that could not be read.
#[derive(Debug)]
#[non_exhaustive]
pub struct Unread {
    /// Its digest or tag.
    pub origin: String,
    /// Why it could not be read.
    pub reason: String,
}

pub(super) async fn attachments(remote: &Remote<'_>) -> Result<Attachments, ImageError> {
    let mut found = Attachments { subjects: repository::manifests(remote).await?, ..Attachments::default() };
    let mut referrers = Vec::new();
    let mut layers = Vec::new();
    let lists = stream::iter(found.subjects.clone()).map(|subject| lists_of(remote, subject));
    let mut lists = lists.buffered(CONCURRENT_DOCUMENTS / 4).flat_map(stream::iter);
    let mut bytes = 0;
    while let Some((origin, list)) = lists.next().await {
        let pages = list.inspect_err(|error| found.fail(&origin, error)).unwrap_or_default();
        bytes += pages.iter().map(Vec::len).sum::<usize>();
        if bytes > MAX_BYTES {
            found.fail(&origin, format!("the lists exceed the limit of {} MiB", MAX_BYTES >> 20));
            break;
        }
        for page in pages {
            let Some(manifest) = found.parse(&origin, &page) else { continue };
            referrers.extend(manifest.manifests.into_iter().flatten());
            layers.extend(manifest.layers.into_iter().flatten());
        }
    }
    for (referrer, bytes) in found.download(remote, Part::Manifest, referrers).await {
        layers.extend(found.parse(&referrer.digest, &bytes).and_then(|it| it.layers).into_iter().flatten());
    }
    let is_wanted = |media_type: &str| MEDIA_TYPES.iter().any(|start| media_type.starts_with(start));
    layers.retain(|layer| layer.media_type.as_deref().is_some_and(is_wanted));
    for (layer, bytes) in found.download(remote, Part::Layer, layers).await {
        found.documents.push(Attachment {
            origin: layer.digest,
            media_type: layer.media_type.unwrap_or_default(),
            annotations: layer.annotations.unwrap_or_default(),
            bytes,
        });
    }
    Ok(found)
}

/// Reads the referrers API, the tag that replaces it on older registries, and cosign's tags. A tool may have used any of them.
async fn lists_of(remote: &Remote<'_>, subject: Hash) -> Vec<(String, Result<Vec<Vec<u8>>, ImageError>)> {
    let tags = ["", ".sig", ".att"].map(|suffix| async move {
        let tag = format!("sha256-{subject}{suffix}");
        let list = remote.tagged(&tag).await.map(Vec::from_iter);
        (tag, list)
    });
    let (referrers, mut lists) = futures::join!(remote.referrers(subject), join_all(tags));
    lists.push((format!("the referrers of sha256:{subject}"), referrers));
    lists
}

impl Attachments {
    /// The smallest come first, so that a few large attachments cannot use up the limit.
    async fn download(
        &mut self,
        remote: &Remote<'_>,
        part: Part,
        mut descriptors: Vec<Descriptor>,
    ) -> Vec<(Descriptor, Vec<u8>)> {
        let limit = if part == Part::Manifest { MAX_MANIFEST } else { MAX_LAYER };
        // Signatures by different keys share a layer, and differ only in its annotations.
        let mut seen = BTreeSet::new();
        descriptors.retain(|it| {
            let annotations = it.annotations.clone().filter(|_| part == Part::Layer);
            seen.insert((it.digest.clone(), it.media_type.clone(), it.size, annotations))
        });
        descriptors.sort_by_key(|it| it.size);
        let mut wanted = Vec::new();
        let mut bytes = 0;
        for (number, descriptor) in descriptors.into_iter().enumerate() {
            let size = descriptor.size.and_then(|it| usize::try_from(it).ok()).filter(|it| *it <= limit);
            bytes += size.unwrap_or_default();
            if number >= MAX_DOWNLOADS || bytes > MAX_BYTES {
                let limits = format!("{MAX_DOWNLOADS} attachments or {} MiB", MAX_BYTES >> 20);
                self.fail(&descriptor.digest, format!("it and the rest exceed the limit of {limits}"));
                break;
            }
            match (parse_digest(&descriptor.digest), size) {
                (Some(digest), Some(size)) => wanted.push((descriptor, digest, size)),
                (None, _) => self.skip(&descriptor.digest, "it is not named by a SHA-256"),
                (_, None) => {
                    self.skip(&descriptor.digest, format!("its size is not within {} MiB", limit >> 20))
                }
            }
        }
        let mut downloads = stream::iter(wanted)
            .map(|(descriptor, digest, size)| async move {
                (descriptor, remote.document(part, digest, size).await)
            })
            .buffered(CONCURRENT_DOCUMENTS);
        let mut documents = Vec::new();
        while let Some((descriptor, result)) = downloads.next().await {
            match result {
                Ok(Some(bytes)) => documents.push((descriptor, bytes)),
                Ok(None) => self.skip(&descriptor.digest, "it is missing from the registry"),
                Err(ImageError::Corrupt { problem, .. }) => self.skip(&descriptor.digest, problem),
                Err(error) => self.fail(&descriptor.digest, error),
            }
        }
        documents
    }

    fn parse(&mut self, origin: &str, bytes: &[u8]) -> Option<Manifest> {
        let parsed = serde_json::from_slice(bytes);
        parsed.map_err(|error| self.skip(origin, format!("it is not a manifest or an index: {error}"))).ok()
    }

    fn skip(&mut self, origin: &str, reason: impl ToString) {
        self.unread.push(Unread { origin: origin.to_owned(), reason: reason.to_string() });
    }

    fn fail(&mut self, origin: &str, reason: impl ToString) {
        self.is_incomplete = true;
        self.skip(origin, reason);
    }
}
