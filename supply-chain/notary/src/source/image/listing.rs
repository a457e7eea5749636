//! Walks from indexes to the images below them, and remembers every digest that leads to each configuration.

use std::collections::{BTreeMap, BTreeSet};

use super::documents::{Descriptor, Manifest, Saved};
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

const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const IN_TOTO: &str = "application/vnd.in-toto+json";
/// The digest of `{}`.
const EMPTY_JSON: &str = "sha256:44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a";

/// Distinguishes signatures, attestations and other attachments from images.
///
/// Contract: a manifest is an attachment only if no runtime can start it. A `subject`, an `artifactType`, a tag or an annotation
/// is never enough, because runtimes ignore them. In case of doubt the manifest is treated as an image, and must pass as one.
/// The one exception is that [`Layers::Skip`] does not read the attestations that an index lists for the platform `unknown`.
///
/// `entry` is the descriptor that lists `manifest`. It `is_nested` if it is in an index that a runtime selects a platform from.
fn is_attachment(
    reader: &mut Reader,
    entry: &Descriptor,
    manifest: &Manifest,
    is_nested: bool,
    reading: Layers,
) -> Result<bool, ImageError> {
    let os = entry.platform.as_ref().map(|platform| platform.os.as_deref());
    if manifest.manifests.is_some() || os.is_some_and(|os| os != Some("unknown")) {
        return Ok(false);
    }
    if is_referrer(entry, manifest) {
        return Ok(true);
    }
    // cosign and BuildKit write an image configuration, with documents in place of layers.
    let layers = manifest.layers.as_deref().unwrap_or_default();
    if layers.is_empty() || !layers.iter().all(is_labelled_as_document) {
        return Ok(false);
    }
    let is_selectable = os.is_none() && (is_nested || !entry.tags().is_empty());
    let mut are_documents = true;
    // Every layer is looked up, so that a registry is asked for all of them at once.
    for layer in layers {
        let is_dispensable = !is_selectable && layer.media_type.as_deref() == Some(IN_TOTO);
        // No node selects this entry from its index, whatever it contains, and an SBOM can be larger than the image.
        if is_dispensable && is_nested && reading == Layers::Skip {
            continue;
        }
        are_documents &= match reader.find(&reader.pointer(Part::Layer, layer))? {
            // Some runtimes unpack a layer whatever its media type is.
            Some(blob) => blob.unpacked.is_some_and(|content| !content.is_tar),
            // An archive may list an attestation without containing it. In a registry, a missing layer is an error.
            None => is_dispensable,
        };
    }
    Ok(are_documents)
}

/// A referrer of OCI 1.1, as oras, notation and cosign 3 write it. Its layers may be anything, even tar files: runtimes refuse an
/// OCI manifest whose configuration has another type. They do not all check that type in a Docker manifest.
fn is_referrer(entry: &Descriptor, manifest: &Manifest) -> bool {
    let mut types = [&entry.media_type, &manifest.media_type].into_iter().flatten().peekable();
    let is_oci = types.peek().is_some() && types.all(|media_type| media_type == OCI_MANIFEST);
    let is_artifact = |config: &Descriptor| {
        let media_type = config.media_type.as_deref().unwrap_or_default().to_ascii_lowercase();
        let runnable = ["application/vnd.oci.image.", "application/vnd.docker."];
        config.digest == EMPTY_JSON
            && media_type.starts_with("application/vnd.")
            && !runnable.iter().any(|prefix| media_type.starts_with(prefix))
    };
    is_oci && manifest.subject.is_some() && manifest.config.as_ref().is_some_and(is_artifact)
}

fn is_labelled_as_document(layer: &Descriptor) -> bool {
    let media_type = layer.media_type.as_deref().unwrap_or_default();
    (media_type.ends_with("json") || media_type.ends_with("xml") || media_type.starts_with("text/"))
        && !media_type.contains(".image.")
}
