//! From the lists of a layout or an archive to its images, with every digest on the way checked.
//!
//! Contract: Docker writes two lists, `index.json` and `manifest.json`, and programs differ in which they load. So the images
//! of both count.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_core::hash::Hash;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::blobs::{Blob, Blobs};
use crate::artifact::{Artifact, Kind};
use crate::error::ImageError;

/// An index has `manifests`; the manifest of an image has the others.
#[derive(Deserialize)]
struct Manifest {
    manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Descriptor {
    digest: String,
    media_type: Option<String>,
    annotations: Option<BTreeMap<String, String>>,
    platform: Option<Platform>,
}

/// An entry of `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Saved {
    config: String,
    repo_tags: Option<Vec<String>>,
    layers: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Configuration {
    #[serde(flatten)]
    platform: Platform,
    rootfs: RootFs,
}

#[derive(Deserialize)]
struct Platform {
    os: Option<String>,
    architecture: Option<String>,
    variant: Option<String>,
}

#[derive(Deserialize)]
struct RootFs {
    diff_ids: Option<Vec<String>>,
}

/// An image that a list names. Its configuration and layers are not read yet.
struct Listed {
    tags: Vec<String>,
    /// Of the indexes above it, and last of its manifest.
    digests: Vec<String>,
    config: String,
    layers: Vec<String>,
}

const TAGS: [&str; 2] = ["io.containerd.image.name", "org.opencontainers.image.ref.name"];
/// How many indexes may lie above a manifest.
const MAX_DEPTH: usize = 8;

/// The images with a tag or a digest, or all. `place` is what the user called them.
pub(super) fn images(place: &str, blobs: Blobs, wanted: Option<&str>) -> Result<Vec<Artifact>, ImageError> {
    let mut reader = Reader { place, blobs };
    let listed = reader.list()?;
    let (mut images, mut seen) = (Vec::new(), BTreeSet::new());
    for image in listed.iter().filter(|image| wanted.is_none_or(|wanted| image.is_called(wanted))) {
        images.extend(Some(reader.check(image)?).filter(|image| seen.insert(image.sha256)));
    }
    if listed.is_empty() {
        return Err(reader.unreadable("it has no index.json or manifest.json that lists an image"));
    }
    if images.is_empty() {
        let names = listed.iter().filter_map(|image| image.tags.first().or(image.digests.first()));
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

impl Listed {
    /// `1.0` and `app:1.0` both name `localhost/app:1.0`.
    fn is_called(&self, wanted: &str) -> bool {
        let mut before = self.tags.iter().filter_map(|tag| tag.strip_suffix(wanted));
        before.any(|before| before.is_empty() || before.ends_with([':', '/']))
            || self.digests.iter().any(|digest| digest == wanted)
            || named_digest(&self.config).is_some_and(|id| format!("sha256:{id}") == wanted)
    }
}

impl Descriptor {
    fn path(&self) -> String {
        format!("blobs/{}", self.digest.replace(':', "/"))
    }
}

/// The digest that the name of a blob or of a saved configuration promises.
fn named_digest(path: &str) -> Option<Hash> {
    Hash::from_hex(path.strip_prefix("blobs/sha256/").or_else(|| path.strip_suffix(".json"))?).ok()
}

struct Reader<'a> {
    place: &'a str,
    blobs: Blobs,
}

impl Reader<'_> {
    fn list(&mut self) -> Result<Vec<Listed>, ImageError> {
        let mut listed = Vec::new();
        if self.find("index.json")?.is_some() {
            for top in self.json::<Manifest>("index.json")?.manifests.unwrap_or_default() {
                self.list_below(top, &mut listed)?;
            }
        }
        if self.find("manifest.json")?.is_some() {
            listed.extend(self.json::<Vec<Saved>>("manifest.json")?.into_iter().map(|saved| Listed {
                tags: saved.repo_tags.unwrap_or_default(),
                digests: Vec::new(),
                config: saved.config,
                layers: saved.layers.unwrap_or_default(),
            }));
        }
        Ok(listed)
    }

    fn list_below(&mut self, top: Descriptor, listed: &mut Vec<Listed>) -> Result<(), ImageError> {
        let tags: Vec<String> =
            TAGS.iter().filter_map(|name| top.annotations.as_ref()?.get(*name).cloned()).collect();
        let (mut pending, mut seen) = (vec![(top, Vec::new())], BTreeSet::new());
        while let Some((descriptor, mut digests)) = pending.pop() {
            let is_nested = !digests.is_empty();
            // Docker saves the whole index, but only the platforms that it has pulled.
            if seen.contains(&descriptor.digest) || (is_nested && self.find(&descriptor.path())?.is_none()) {
                continue;
            }
            if digests.len() > MAX_DEPTH {
                return Err(self.unreadable(&format!("more than {MAX_DEPTH} indexes lie within each other")));
            }
            let manifest: Manifest = self.json(&descriptor.path())?;
            let layers = manifest.layers.unwrap_or_default();
            // BuildKit adds statements about an image, as an image that no platform runs.
            let is_attestation = (is_nested || tags.is_empty())
                && descriptor
                    .platform
                    .map_or(!is_nested, |platform| platform.os.as_deref() == Some("unknown"))
                && !layers.is_empty()
                && layers
                    .iter()
                    .all(|layer| layer.media_type.as_deref() == Some("application/vnd.in-toto+json"));
            if is_attestation {
                continue;
            }
            seen.insert(descriptor.digest.clone());
            digests.push(descriptor.digest);
            match (manifest.manifests, manifest.config) {
                (Some(below), None) => {
                    pending.extend(below.into_iter().rev().map(|one| (one, digests.clone())))
                }
                (None, Some(config)) => {
                    let layers = layers.iter().map(Descriptor::path).collect();
                    listed.push(Listed { tags: tags.clone(), digests, config: config.path(), layers });
                }
                _ => {
                    return Err(
                        self.unreadable("it lists a manifest that is neither an index nor an image's")
                    );
                }
            }
        }
        Ok(())
    }

    /// The image, if its layers are those that its configuration names.
    fn check(&mut self, image: &Listed) -> Result<Artifact, ImageError> {
        let Configuration { platform, rootfs } = self.json(&image.config)?;
        let expected = rootfs.diff_ids.unwrap_or_default();
        if expected.len() != image.layers.len() {
            let (has, named) = (image.layers.len(), expected.len());
            return Err(self.changed(&format!("it has {has} layers, and its configuration names {named}")));
        }
        let mut size = 0;
        for (layer, expected) in image.layers.iter().zip(expected) {
            match self.blob(layer)?.unpacked {
                Some((hash, len)) if format!("sha256:{hash}") == expected => size += len,
                _ => return Err(self.changed(&format!("{layer} does not unpack to the layer {expected}"))),
            }
        }
        let platform: Vec<String> =
            [platform.os, platform.architecture, platform.variant].into_iter().flatten().collect();
        let metadata = [
            ("image.platform", Some(platform.join("/"))),
            ("image.tag", image.tags.first().cloned()),
            ("image.manifest", image.digests.last().cloned()),
        ];
        Ok(Artifact {
            name: self.place.to_owned(),
            kind: Kind::Image,
            size,
            sha256: self.blob(&image.config)?.stored,
            aliases: Vec::new(),
            metadata: metadata
                .into_iter()
                .filter_map(|(name, value)| Some((name.to_owned(), value?)))
                .collect(),
        })
    }

    fn find(&mut self, path: &str) -> Result<Option<Arc<Blob>>, ImageError> {
        self.blobs.get(path).map_err(|error| self.unreadable(&format!("{path}: {error}")))
    }

    fn blob(&mut self, path: &str) -> Result<Arc<Blob>, ImageError> {
        let blob = self.find(path)?.ok_or_else(|| self.unreadable(&format!("{path} is missing")))?;
        match named_digest(path) {
            Some(named) if named != blob.stored => {
                Err(self.changed(&format!("{path} has the SHA-256 {}", blob.stored)))
            }
            None if path.starts_with("blobs/") => {
                Err(self.unreadable(&format!("{path} is not named by a SHA-256")))
            }
            _ => Ok(blob),
        }
    }

    fn json<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, ImageError> {
        let blob = self.blob(path)?;
        if blob.json.is_empty() {
            return Err(self.unreadable(&format!("{path} is no JSON of at most 16 MiB")));
        }
        serde_json::from_slice(&blob.json)
            .map_err(|error| self.unreadable(&format!("{path} does not describe a container image: {error}")))
    }

    fn unreadable(&self, problem: &str) -> ImageError {
        ImageError::Malformed { place: self.place.to_owned(), problem: problem.to_owned() }
    }

    fn changed(&self, problem: &str) -> ImageError {
        ImageError::Corrupt { place: self.place.to_owned(), problem: problem.to_owned() }
    }
}
