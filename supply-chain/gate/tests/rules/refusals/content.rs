//! Gives the names of the universe their real digests, documents and keys.

use std::fs;
use std::path::PathBuf;

use quorate_core::hash::{Hash, sha256};
use quorate_core::system::access::Role;
use quorate_keys::registry::{ATTESTATION, ATTESTATION_DOCUMENT, SBOM};
use quorate_notary::rule::Slot;
use quorate_notary::{Artifact, Identity, Kind, Record, Status};
use serde_json::json;
use sha2::{Digest as _, Sha512};
use tempfile::TempDir;

use super::operation::Value;
use super::universe::{Actor, Key, Level, Name, Sbom, View};

/// A directory with the file that `Name::File` stands for.
pub(super) struct Files(pub(super) TempDir);

impl Files {
    pub(super) fn new() -> Self {
        let files = Self(tempfile::tempdir().unwrap());
        files.write("app", &Name::File.bytes());
        files
    }

    pub(super) fn write(&self, name: &str, bytes: &[u8]) -> PathBuf {
        let path = self.0.path().join(name);
        fs::write(&path, bytes).unwrap();
        path
    }

    /// The artifact as its source would produce it.
    pub(super) fn artifact(&self, view: View) -> Artifact {
        let bare = view.own().artifact();
        if view == View::File {
            let name = self.0.path().join("app").to_str().unwrap().to_owned();
            return Artifact { name, kind: Kind::File, ..bare };
        }
        let manifests: Vec<_> = view.manifests().iter().map(|name| name.digest()).collect();
        let Some(manifest) = manifests.first() else { return bare };
        Artifact {
            name: format!("{view:?}"),
            kind: Kind::Image,
            metadata: [("image.manifest".to_owned(), format!("sha256:{manifest}"))].into(),
            aliases: manifests.iter().copied().map(Identity::Digest).collect(),
            manifests,
            ..bare
        }
    }
}

impl Name {
    pub(super) fn bytes(self) -> Vec<u8> {
        format!("{self:?}").into_bytes()
    }

    pub(super) fn artifact(self) -> Artifact {
        match self {
            Self::Left => quorate_notary::identify("pkg:npm/left@1.0.0").unwrap(),
            Self::Right => quorate_notary::identify("pkg:npm/right@1.0.0").unwrap(),
            _ => Artifact::from_hash(sha256(&[&self.bytes()])),
        }
    }

    pub(super) fn digest(self) -> Hash {
        self.artifact().sha256
    }

    /// The algorithm and the digest by which an attestation names it.
    fn subject(self) -> (&'static str, String) {
        match self {
            Self::FileSha512 => ("sha512", hex::encode(Sha512::digest(Self::File.bytes()))),
            _ => ("sha256", self.digest().to_string()),
        }
    }
}

impl Sbom {
    fn json(self) -> serde_json::Value {
        let component = match self.0 {
            None => json!({"name": "library", "purl": "pkg:npm/harmless@1.0.0"}),
            Some(name @ (Name::Left | Name::Right)) => {
                json!({"name": "library", "purl": name.artifact().name})
            }
            Some(name) => {
                json!({"name": format!("{name:?}"), "hashes": [{"alg": "SHA-256", "content": name.digest().to_string()}]})
            }
        };
        json!({"bomFormat": "CycloneDX", "components": [component]})
    }
}

impl Key {
    /// The bytes of the document that the key holds or refers to.
    pub(super) fn document_bytes(self) -> Vec<u8> {
        let document = match self {
            Self::SbomFile(sbom) => sbom.json(),
            Self::Attestation(name, sbom) | Self::AttestationFile(name, sbom) => {
                let (algorithm, digest) = name.subject();
                json!({
                    "_type": "https://in-toto.io/Statement/v1",
                    "subject": [{"digest": {algorithm: digest}}],
                    "predicateType": "https://cyclonedx.org/bom",
                    "predicate": sbom.json(),
                })
            }
            Self::Record(_) | Self::Aliases(_) => panic!("{self:?} has no document"),
        };
        document.to_string().into_bytes()
    }

    pub(super) fn document_digest(self) -> String {
        sha256(&[&self.document_bytes()]).to_string()
    }

    pub(super) fn in_ledger(self) -> quorate_keys::Key {
        match self {
            Self::Record(name) => Slot::Record(name.digest()).key(),
            Self::Aliases(name) => Slot::aliases_of(&name.artifact().identity()).key(),
            Self::Attestation(name, _) => {
                ATTESTATION.key(format!("{}/{}", name.subject().1, self.document_digest()))
            }
            Self::AttestationFile(..) => ATTESTATION_DOCUMENT.key(format!("{}/0", self.document_digest())),
            Self::SbomFile(_) => SBOM.key(format!("{}/0", self.document_digest())),
        }
    }
}

impl Value {
    pub(super) fn bytes(self, key: Key) -> Vec<u8> {
        match (self, key) {
            (Self::Record(level), Key::Record(name)) => record(&name.artifact(), level),
            (Self::EmptyAliases, _) => br#"{"refers_to":[],"known_as":[]}"#.to_vec(),
            _ => b"junk".to_vec(),
        }
    }
}

impl Actor {
    pub(super) fn roles(self) -> Vec<Role> {
        let own = format!("{self:?}").to_lowercase();
        let names = match self {
            Self::Leader => vec![],
            Self::Security => vec!["notary"],
            Self::Thief => vec!["builder"],
            Self::Client => vec!["builder", "writer"],
            _ => vec![own.as_str()],
        };
        names.into_iter().map(|name| Role::named(name).unwrap()).collect()
    }

    pub(super) fn principal(self) -> String {
        match self {
            Self::Leader => "operator".to_owned(),
            _ => format!("the-{self:?}").to_lowercase(),
        }
    }
}

pub(super) fn record(artifact: &Artifact, level: Level) -> Vec<u8> {
    let status = match level {
        Level::Trusted => Status::Trusted,
        Level::Unsupported => Status::Unsupported,
        Level::Untrusted => Status::Untrusted,
    };
    Record::new(artifact, status, "", &[]).to_bytes()
}
