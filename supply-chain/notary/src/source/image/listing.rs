//! Walks from indexes to the images below them, and remembers every digest that leads to each configuration.

use std::collections::{BTreeMap, BTreeSet};

use super::attachment::is_attachment;
use super::documents::{Descriptor, Saved};
use super::store::{Layers, Part, Pointer, Reader};
use crate::error::ImageError;

/// How many indexes may lie above a manifest.
const MAX_DEPTH: usize = 8;

/// An image that a list names. Its configuration and layers are not read yet.
pub(super) struct Listed {
    pub(super) tags: Vec<String>,
    /// The digest of the entry in the top-level list, which is an index or the manifest.
    pub(super) top: Option<String>,
    pub(super) manifest: Option<String>,
    pub(super) config: Pointer,
    pub(super) layers: Vec<Pointer>,
}

#[derive(Default)]
pub(super) struct Listing {
    pub(super) images: Vec<Listed>,
    /// For the digest of a configuration, a manifest or an index: the digests of the documents that list it. All are in lowercase.
    parents: BTreeMap<String, BTreeSet<String>>,
}

impl Listing {
    pub(super) fn add_saved(&mut self, saved: Saved) {
        self.images.push(Listed {
            tags: saved.repo_tags.unwrap_or_default(),
            top: None,
            manifest: None,
            config: Pointer::file(Part::Configuration, &saved.config),
            layers: saved.layers.iter().flatten().map(|name| Pointer::file(Part::Layer, name)).collect(),
        });
    }

    /// Adds the images below a manifest or an index.
    pub(super) fn add(
        &mut self,
        reader: &mut Reader,
        top: Descriptor,
        layers: Layers,
    ) -> Result<(), ImageError> {
        let (tags, top_digest) = (top.tags(), top.digest.clone());
        let (mut pending, mut seen) = (vec![(top, 0)], BTreeSet::new());
        while let Some((entry, depth)) = pending.pop() {
            if seen.contains(&entry.digest) {
                continue;
            }
            let pointer = reader.pointer(Part::Manifest, &entry);
            let blob = if depth == 0 { Some(reader.blob(&pointer)?) } else { reader.find(&pointer)? };
            // Docker saves the whole index, but only the platforms that it has pulled.
            let Some(blob) = blob else { continue };
            if depth > MAX_DEPTH {
                return Err(reader.malformed(&format!("more than {MAX_DEPTH} indexes lie within each other")));
            }
            let manifest = reader.manifest(&pointer.name, &blob)?;
            // It is not marked as seen, because another entry may list the same manifest for a real platform.
            if is_attachment(reader, &entry, &manifest, depth > 0, layers)? {
                continue;
            }
            for child in manifest.manifests.iter().flatten().chain(&manifest.config) {
                let parents = self.parents.entry(child.digest.to_ascii_lowercase()).or_default();
                parents.insert(entry.digest.to_ascii_lowercase());
            }
            match (manifest.manifests, manifest.config) {
                (Some(below), None) => pending.extend(below.into_iter().rev().map(|one| (one, depth + 1))),
                (None, Some(config)) => self.images.push(Listed {
                    tags: tags.clone(),
                    top: Some(top_digest.clone()),
                    manifest: Some(entry.digest.clone()),
                    config: reader.pointer(Part::Configuration, &config),
                    layers: manifest
                        .layers
                        .iter()
                        .flatten()
                        .map(|one| reader.pointer(Part::Layer, one))
                        .collect(),
                }),
                _ => {
                    return Err(
                        reader.malformed("it lists a manifest that is neither an index nor an image's")
                    );
                }
            }
            seen.insert(entry.digest);
        }
        Ok(())
    }

    /// An artifact stands for all manifests with its configuration, so their layers must be known to be the same.
    pub(super) fn required(&self, requested: Layers) -> Layers {
        let configurations: BTreeSet<_> =
            self.images.iter().map(|image| image.config.name.to_ascii_lowercase()).collect();
        if configurations.len() < self.images.len() { Layers::Verify } else { requested }
    }

    /// The digests of all manifests and indexes from which `digest` can be reached.
    pub(super) fn above(&self, digest: &str) -> BTreeSet<&str> {
        let (mut pending, mut found) = (vec![digest], BTreeSet::<&str>::new());
        while let Some(digest) = pending.pop() {
            let parents = self.parents.get(digest).into_iter().flatten().map(String::as_str);
            for parent in parents.filter(|parent| found.insert(*parent)) {
                pending.push(parent);
            }
        }
        found
    }

    /// Whether a tag or a digest selects the image. `1.0` and `app:1.0` both select `localhost/app:1.0`.
    pub(super) fn selects(&self, wanted: &str, image: &Listed) -> bool {
        let mut before = image.tags.iter().filter_map(|tag| tag.strip_suffix(wanted));
        before.any(|before| before.is_empty() || before.ends_with([':', '/']))
            || image.config.digest.as_deref() == Some(wanted)
            || image.manifest.as_deref().is_some_and(|own| own == wanted || self.above(own).contains(wanted))
    }
}
