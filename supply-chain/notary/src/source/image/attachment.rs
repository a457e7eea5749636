//! Distinguishes signatures, attestations and other attachments from images.
//!
//! Contract: a manifest is an attachment only if no runtime can start it. A `subject`, an `artifactType`, a tag or an annotation
//! is never enough, because runtimes ignore them. In case of doubt the manifest is treated as an image, and must pass as one.
//! The one exception is that [`Layers::Skip`] does not read the attestations that an index lists for the platform `unknown`.

use super::documents::{Descriptor, Manifest};
use super::store::{Layers, Part, Reader};
use crate::error::ImageError;

const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const IN_TOTO: &str = "application/vnd.in-toto+json";
/// The digest of `{}`.
const EMPTY_JSON: &str = "sha256:44136fa355b3678a1146ad16f7e8649e94fb4fc21fe77e8310c060f61caaff8a";

/// `entry` is the descriptor that lists `manifest`. It `is_nested` if it is in an index that a runtime selects a platform from.
pub(super) fn is_attachment(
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
