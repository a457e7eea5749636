//! Images in local files: an OCI layout, the output of `docker save`, or skopeo's `dir:` format.
//!
//! Contract: Docker writes two lists, `index.json` and `manifest.json`, and programs differ in which they load. So the images
//! of both count.

use std::sync::Arc;

use quorate_verdict::Artifact;

use super::blobs::{Blob, Blobs};
use super::documents::{Descriptor, Saved};
use super::listing::Listing;
use super::manifests::images;
use super::store::{Layers, Part, Pointer, Reader, Store};
use crate::error::ImageError;

const INDEX: &str = "index.json";
const MANIFEST: &str = "manifest.json";

/// The images with a tag or a digest, or all. `place` is the source as it was given.
pub(super) fn read(place: &str, blobs: Blobs, wanted: Option<&str>) -> Result<Vec<Artifact>, ImageError> {
    let mut layout = Layout { place, blobs, skopeo_top: None };
    let (index, manifest) = (layout.file(INDEX)?, layout.file(MANIFEST)?);
    // In skopeo's format, manifest.json is a real manifest or index instead of a list.
    let object = manifest.as_ref().filter(|blob| blob.json.trim_ascii_start().starts_with(b"{"));
    let skopeo_top = match object {
        Some(blob) if index.is_none() && layout.file("version")?.is_some() => {
            Some(Descriptor::of(blob.stored))
        }
        _ => None,
    };
    layout.skopeo_top = skopeo_top.as_ref().map(|top| top.digest.clone());

    let (mut reader, mut listing) = (Reader { place, store: &mut layout }, Listing::default());
    if let Some(index) = index {
        for top in reader.manifest(INDEX, &index)?.manifests.unwrap_or_default() {
            listing.add(&mut reader, top, Layers::Verify)?;
        }
    }
    if let Some(top) = skopeo_top {
        listing.add(&mut reader, top, Layers::Verify)?;
    } else if let Some(manifest) = manifest {
        for saved in reader.json::<Vec<Saved>>(MANIFEST, &manifest)? {
            listing.add_saved(saved);
        }
    }
    if listing.images.is_empty() {
        return Err(reader.malformed("it has no index.json or manifest.json that lists an image"));
    }
    images(&mut reader, &listing, wanted, Layers::Verify)
}

struct Layout<'a> {
    place: &'a str,
    blobs: Blobs,
    /// The digest of `manifest.json`, if the files are in skopeo's format.
    skopeo_top: Option<String>,
}

impl Store for Layout<'_> {
    fn name(&self, part: Part, digest: &str) -> String {
        let hex = digest.strip_prefix("sha256:").unwrap_or(digest);
        match (&self.skopeo_top, part) {
            (None, _) => format!("blobs/{}", digest.replace(':', "/")),
            (Some(top), Part::Manifest) if top == digest => MANIFEST.to_owned(),
            (Some(_), Part::Manifest) => format!("{hex}.{MANIFEST}"),
            (Some(_), Part::Configuration | Part::Layer) => hex.to_owned(),
        }
    }

    fn get(&mut self, pointer: &Pointer) -> Result<Option<Arc<Blob>>, ImageError> {
        self.file(&pointer.name)
    }
}

impl Layout<'_> {
    fn file(&mut self, name: &str) -> Result<Option<Arc<Blob>>, ImageError> {
        self.blobs.get(name).map_err(|error| ImageError::Malformed {
            place: self.place.to_owned(),
            problem: format!("{name}: {error}"),
        })
    }
}
