//! Builds OCI layouts for tests.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use flate2::write::GzEncoder;
use quorate_core::hash::{Hash, sha256};
use quorate_verdict::{Artifact, Identity};
use serde_json::{Value, json};

use super::documents::parse_digest;

pub(super) const INDEX: &str = "application/vnd.oci.image.index.v1+json";
pub(super) const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
pub(super) const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
pub(super) const LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";

pub(super) struct Fixture(tempfile::TempDir);

/// The descriptors of an image's parts.
pub(super) struct Image {
    pub(super) manifest: Value,
    pub(super) config: Value,
    pub(super) layer: Value,
}

impl Fixture {
    pub(super) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("blobs/sha256")).unwrap();
        Self(dir)
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(super) fn file(&self, descriptor: &Value) -> PathBuf {
        self.path().join(format!("blobs/sha256/{}", digest(descriptor)))
    }

    /// Stores a blob, and returns its descriptor.
    pub(super) fn blob(&self, media_type: &str, bytes: impl AsRef<[u8]>) -> Value {
        let bytes = bytes.as_ref();
        let digest = format!("sha256:{}", sha256(&[bytes]));
        let descriptor = json!({"mediaType": media_type, "digest": digest, "size": bytes.len()});
        fs::write(self.file(&descriptor), bytes).unwrap();
        descriptor
    }

    /// Stores a manifest or an index with these fields.
    pub(super) fn document(&self, media_type: &str, fields: Value) -> Value {
        self.blob(media_type, with(&fields, json!({"schemaVersion": 2, "mediaType": media_type})).to_string())
    }

    pub(super) fn index(&self, entries: &[&Value]) -> Value {
        self.document(INDEX, json!({"manifests": entries}))
    }

    pub(super) fn image(&self, architecture: &str) -> Image {
        let mut packed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        packed.write_all(&tar(architecture)).unwrap();
        self.image_with(architecture, &tar(architecture), self.blob(LAYER, packed.finish().unwrap()))
    }

    /// An image whose only layer unpacks to `content`.
    pub(super) fn image_with(&self, architecture: &str, content: &[u8], layer: Value) -> Image {
        let rootfs = json!({"type": "layers", "diff_ids": [format!("sha256:{}", sha256(&[content]))]});
        let config = self
            .blob(CONFIG, json!({"os": "linux", "architecture": architecture, "rootfs": rootfs}).to_string());
        Image {
            manifest: self.document(MANIFEST, json!({"config": config, "layers": [layer]})),
            config,
            layer,
        }
    }

    /// Writes `index.json`.
    pub(super) fn list(&self, entries: &[&Value]) {
        fs::write(self.path().join("index.json"), json!({"manifests": entries}).to_string()).unwrap();
    }
}

/// Whether a test can use `program`. If not, the test is reported as skipped, or fails under `QUORATE_NO_SKIP`.
pub(super) fn is_installed(program: &str) -> bool {
    let found =
        env::split_paths(&env::var_os("PATH").unwrap_or_default()).any(|dir| dir.join(program).is_file());
    if !found {
        let mut skip = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tools/skip"));
        skip.arg(format!("tests of images: {program} is not installed")).arg("QUORATE_NO_SKIP");
        assert!(skip.status().unwrap().success(), "{program} is not installed, and QUORATE_NO_SKIP is set");
    }
    found
}

/// A tar file with one file of this name.
pub(super) fn tar(name: &str) -> Vec<u8> {
    let (mut builder, mut header) = (tar::Builder::new(Vec::new()), tar::Header::new_gnu());
    header.set_size(0);
    builder.append_data(&mut header, name, [].as_slice()).unwrap();
    builder.into_inner().unwrap()
}

/// A copy of `object` with more fields.
pub(super) fn with(object: &Value, fields: Value) -> Value {
    let entries = [object, &fields].into_iter().flat_map(|value| value.as_object().unwrap().clone());
    Value::Object(entries.collect())
}

pub(super) fn digest(descriptor: &Value) -> Hash {
    parse_digest(descriptor["digest"].as_str().unwrap()).unwrap()
}

pub(super) type Identities = (Hash, Vec<Identity>);

pub(super) fn identities(artifacts: Vec<Artifact>) -> Vec<Identities> {
    artifacts.into_iter().map(|artifact| (artifact.sha256, artifact.aliases)).collect()
}

impl Image {
    /// The expected identities, if these documents lead to the image besides its own manifest.
    pub(super) fn below(&self, documents: &[&Value]) -> Identities {
        let documents = documents.iter().copied().chain([&self.manifest]);
        let mut aliases: Vec<_> = documents.map(|one| Identity::Digest(digest(one))).collect();
        aliases.sort();
        (digest(&self.config), aliases)
    }
}
