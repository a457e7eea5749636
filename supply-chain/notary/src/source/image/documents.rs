//! The JSON documents that describe images, in the formats of OCI and Docker.

use std::collections::BTreeMap;

use quorate_core::hash::Hash;
use serde::Deserialize;
use serde_json::Value;

/// An index has `manifests`; the manifest of an image has `config` and `layers`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Manifest {
    pub(super) media_type: Option<String>,
    pub(super) manifests: Option<Vec<Descriptor>>,
    pub(super) config: Option<Descriptor>,
    pub(super) layers: Option<Vec<Descriptor>>,
    pub(super) subject: Option<Value>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Descriptor {
    pub(super) digest: String,
    pub(super) media_type: Option<String>,
    pub(super) size: Option<i64>,
    pub(super) annotations: Option<BTreeMap<String, String>>,
    pub(super) platform: Option<Platform>,
}

/// An entry of the `manifest.json` that `docker save` writes.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Saved {
    pub(super) config: String,
    pub(super) repo_tags: Option<Vec<String>>,
    pub(super) layers: Option<Vec<String>>,
}

#[derive(Deserialize)]
pub(super) struct Configuration {
    #[serde(flatten)]
    pub(super) platform: Platform,
    pub(super) rootfs: RootFs,
}

#[derive(Deserialize)]
pub(super) struct Platform {
    pub(super) os: Option<String>,
    pub(super) architecture: Option<String>,
    pub(super) variant: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct RootFs {
    pub(super) diff_ids: Option<Vec<String>>,
}

/// The annotation that holds the full name of an image.
pub(super) const IMAGE_NAME: &str = "io.containerd.image.name";

impl Descriptor {
    pub(super) fn of(digest: Hash) -> Self {
        Self { digest: format!("sha256:{digest}"), ..Self::default() }
    }

    pub(super) fn tags(&self) -> Vec<String> {
        let names = [IMAGE_NAME, "org.opencontainers.image.ref.name"];
        names.iter().filter_map(|name| self.annotations.as_ref()?.get(*name).cloned()).collect()
    }
}

/// Parses `sha256:HEX`.
pub(super) fn parse_digest(digest: &str) -> Option<Hash> {
    Hash::from_hex(digest.strip_prefix("sha256:")?).ok()
}

/// Finds a field of a manifest or an index that a runtime would use, but [`Manifest`] would not.
///
/// Go ignores the case of JSON fields, so `Layers` would replace the `layers` that were checked. `fsLayers` belongs to Docker's
/// schema 1, which has no configuration.
pub(super) fn foreign_field(value: &Value) -> Option<&str> {
    const READ: [&str; 7] = ["manifests", "config", "layers", "digest", "mediaType", "platform", "os"];
    match value {
        Value::Array(items) => items.iter().find_map(foreign_field),
        Value::Object(fields) => fields.iter().find_map(|(name, value)| {
            if READ.contains(&name.as_str()) {
                return foreign_field(value);
            }
            let folded = name.to_uppercase();
            let is_used = READ.iter().chain(&["fsLayers"]).any(|read| read.eq_ignore_ascii_case(&folded));
            is_used.then_some(name.as_str())
        }),
        _ => None,
    }
}
