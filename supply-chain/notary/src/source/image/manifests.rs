//! From listed images to artifacts, with the configuration and the layers of each checked.

use std::collections::BTreeSet;

use quorate_verdict::{Artifact, Identity, Kind};

use super::documents::{Configuration, parse_digest};
use super::listing::{Listed, Listing};
use super::store::{Layers, Pointer, Reader};
use crate::error::ImageError;

/// The images with a tag or a digest, or all: at least one, and one for each configuration.
pub(super) fn images(
    reader: &mut Reader,
    listing: &Listing,
    wanted: Option<&str>,
    layers: Layers,
) -> Result<Vec<Artifact>, ImageError> {
    let layers = listing.required(layers);
    let place = reader.place;
    let (mut images, mut seen) = (Vec::new(), BTreeSet::new());
    for listed in listing.images.iter().filter(|image| wanted.is_none_or(|name| listing.selects(name, image)))
    {
        let mut image = check(reader, listed, layers)?;
        if seen.insert(image.sha256) {
            let above = listing.above(&format!("sha256:{}", image.sha256));
            image.manifests = above.into_iter().filter_map(parse_digest).collect();
            image.aliases = image.manifests.iter().copied().map(Identity::Digest).collect();
            images.push(image);
        }
    }
    if images.is_empty() {
        let names = listing.images.iter().filter_map(|image| image.tags.first().or(image.top.as_ref()));
        let available = names.collect::<BTreeSet<_>>().into_iter().take(20).cloned().collect();
        return Err(ImageError::NotFound { place: place.to_owned(), available });
    }
    if images.len() > 1 {
        for image in &mut images {
            let parts = ["image.tag", "image.platform"].iter().filter_map(|name| image.metadata.get(*name));
            image.name = format!("{place} ({})", parts.map(String::as_str).collect::<Vec<_>>().join(", "));
        }
    }
    Ok(images)
}

/// The image, if its layers are those that its configuration names.
fn check(reader: &mut Reader, image: &Listed, layers: Layers) -> Result<Artifact, ImageError> {
    let config = reader.blob(&image.config)?;
    let Configuration { platform, rootfs } = reader.json(&image.config.name, &config)?;
    let expected = rootfs.diff_ids.unwrap_or_default();
    if expected.len() != image.layers.len() {
        let (has, named) = (image.layers.len(), expected.len());
        return Err(reader.corrupt(&format!("it has {has} layers, and its configuration names {named}")));
    }
    let mut size = 0_u64;
    for (layer, expected) in image.layers.iter().zip(expected).filter(|_| layers == Layers::Verify) {
        size = size.saturating_add(check_layer(reader, layer, &expected)?);
    }
    let platform: Vec<String> =
        [platform.os, platform.architecture, platform.variant].into_iter().flatten().collect();
    let metadata = [
        ("image.platform", Some(platform.join("/"))),
        ("image.tag", image.tags.first().cloned()),
        ("image.manifest", image.manifest.clone()),
    ];
    let metadata = metadata.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect();
    Ok(Artifact { size, metadata, ..Artifact::new(reader.place.to_owned(), Kind::Image, config.stored) })
}

/// Returns the unpacked size.
fn check_layer(reader: &mut Reader, layer: &Pointer, diff_id: &str) -> Result<u64, ImageError> {
    match reader.blob(layer)?.unpacked {
        Some(content) if format!("sha256:{}", content.digest) == diff_id => Ok(content.len),
        _ => Err(reader.corrupt(&format!("{} does not unpack to the layer {diff_id}", layer.name))),
    }
}
