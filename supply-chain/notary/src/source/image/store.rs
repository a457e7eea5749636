//! Reads the parts of images from a layout or a registry.
//!
//! Contract: a [`Reader`] returns a blob only after comparing its SHA-256 with the digest that named it.

use std::sync::Arc;

use serde::de::DeserializeOwned;

use super::blobs::Blob;
use super::documents::{Descriptor, Manifest, foreign_field, parse_digest};
use crate::error::ImageError;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    /// A manifest or an index.
    Manifest,
    Configuration,
    Layer,
}

/// Whether the layers of an image are compared with its configuration.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Layers {
    /// Reads and unpacks every layer.
    Verify,
    /// Reads only manifests and configurations. Another manifest can combine a trusted configuration with other layers, so the
    /// caller must know that the manifest is one whose layers were verified.
    Skip,
}

/// Unverified content.
pub(super) trait Store {
    /// The name under which the part with this digest is stored.
    fn name(&self, part: Part, digest: &str) -> String;

    /// Returns `None` if nothing has this name and the store may be incomplete.
    fn get(&mut self, pointer: &Pointer) -> Result<Option<Arc<Blob>>, ImageError>;
}

/// A name in a store, and what the referring document says about the content.
#[derive(Clone)]
pub(super) struct Pointer {
    pub(super) part: Part,
    pub(super) name: String,
    pub(super) digest: Option<String>,
    /// Limits the download of a layer.
    pub(super) size: u64,
}

impl Pointer {
    /// A file of a layout. The name of a blob or of a saved configuration promises a digest.
    pub(super) fn file(part: Part, name: &str) -> Self {
        let of_blob = name.strip_prefix("blobs/").map(|rest| rest.replacen('/', ":", 1));
        let of_config = name.strip_suffix(".json").map(|hex| format!("sha256:{hex}"));
        let digest = of_blob.or(of_config.filter(|digest| parse_digest(digest).is_some()));
        Self { part, name: name.to_owned(), digest, size: 0 }
    }
}

pub(super) struct Reader<'a> {
    /// The source as it was given.
    pub(super) place: &'a str,
    pub(super) store: &'a mut dyn Store,
}

impl Reader<'_> {
    pub(super) fn pointer(&self, part: Part, descriptor: &Descriptor) -> Pointer {
        Pointer {
            part,
            name: self.store.name(part, &descriptor.digest),
            digest: Some(descriptor.digest.clone()),
            size: descriptor.size.and_then(|size| size.try_into().ok()).unwrap_or_default(),
        }
    }

    pub(super) fn find(&mut self, pointer: &Pointer) -> Result<Option<Arc<Blob>>, ImageError> {
        let (name, found) = (&pointer.name, self.store.get(pointer)?);
        let (Some(blob), Some(digest)) = (&found, &pointer.digest) else {
            return Ok(found);
        };
        match parse_digest(digest) {
            None => Err(self.malformed(&format!("{name} is not named by a SHA-256"))),
            Some(named) if named != blob.stored => {
                Err(self.corrupt(&format!("{name} has the SHA-256 {}", blob.stored)))
            }
            Some(_) => Ok(found),
        }
    }

    pub(super) fn blob(&mut self, pointer: &Pointer) -> Result<Arc<Blob>, ImageError> {
        self.find(pointer)?.ok_or_else(|| self.malformed(&format!("{} is missing", pointer.name)))
    }

    pub(super) fn json<T: DeserializeOwned>(&self, name: &str, blob: &Blob) -> Result<T, ImageError> {
        if blob.json.is_empty() {
            return Err(self.malformed(&format!("{name} is not a JSON document of at most 16 MiB")));
        }
        serde_json::from_slice(&blob.json)
            .map_err(|error| self.malformed(&format!("{name} does not describe a container image: {error}")))
    }

    pub(super) fn manifest(&self, name: &str, blob: &Blob) -> Result<Manifest, ImageError> {
        match foreign_field(&self.json(name, blob)?) {
            Some("fsLayers") => Err(self.malformed(&format!("{name} uses Docker's obsolete schema 1"))),
            Some(field) => Err(self.malformed(&format!("{name} has the ambiguous field {field:?}"))),
            None => self.json(name, blob),
        }
    }

    pub(super) fn malformed(&self, problem: &str) -> ImageError {
        ImageError::Malformed { place: self.place.to_owned(), problem: problem.to_owned() }
    }

    pub(super) fn corrupt(&self, problem: &str) -> ImageError {
        ImageError::Corrupt { place: self.place.to_owned(), problem: problem.to_owned() }
    }
}
