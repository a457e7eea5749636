//! The two files with which Sigstore clients find and verify a log.

use std::path::{Path, PathBuf};

use quorate_client::files::{create_public_directory, publish, read_text};
use serde_json::{Value, json};

use super::descriptor::Descriptor;
use super::succession::Succession;
use crate::error::Error;
use crate::format::json::{Base64, parse};

pub(super) const TRUSTED_ROOT: &str = "trusted_root.json";
pub(super) const SIGNING_CONFIG: &str = "signing_config.json";
const ROOT_TYPE: &str = "application/vnd.dev.sigstore.trustedroot+json;version=0.1";
const CONFIG_TYPE: &str = "application/vnd.dev.sigstore.signingconfig.v0.2+json";
/// What precedes an Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410).
const SPKI_PREFIX: [u8; 12] = [0x30, 42, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 33, 0];
/// A key is limited by the tree's size, and not by time. A fixed start keeps the files reproducible, and suits slow clocks.
const VALID_FROM: &str = "2020-01-01T00:00:00Z";

/// The documents to which a log is added.
pub(super) struct ClientFiles {
    root: Value,
    config: Value,
}

impl ClientFiles {
    /// Each document comes from the given file, or else from `directory`, or else is empty.
    pub(super) fn read(
        directory: &Path,
        root: Option<&PathBuf>,
        config: Option<&PathBuf>,
    ) -> Result<Self, Error> {
        Ok(Self {
            root: base(directory, root, TRUSTED_ROOT, ROOT_TYPE)?,
            config: base(directory, config, SIGNING_CONFIG, CONFIG_TYPE)?,
        })
    }

    /// The URL under which the trusted root lists this key.
    pub(super) fn url_of(&self, log: &Descriptor) -> Option<&str> {
        self.root["tlogs"].as_array()?.iter().find(|it| it["logId"] == log_id(log))?["baseUrl"].as_str()
    }

    /// Verifiers get every key of the log, and signers only `current`, which has the current key and the URL to use.
    pub(super) fn write(
        mut self,
        directory: &Path,
        keys: &Succession,
        current: &Descriptor,
    ) -> Result<(), Error> {
        let mut logs = self.root["tlogs"].as_array().cloned().unwrap_or_default();
        for log in keys.closed.iter().map(|closed| &closed.descriptor).chain([current]) {
            logs.retain(|other| other["logId"] != log_id(log));
            logs.push(json!({
                "baseUrl": log.url,
                "hashAlgorithm": "SHA2_256",
                "logId": log_id(log),
                "publicKey": {
                    "rawBytes": Base64([SPKI_PREFIX.as_slice(), log.key.public_key()].concat()),
                    "keyDetails": "PKIX_ED25519",
                    "validFor": {"start": VALID_FROM},
                },
            }));
        }
        self.root["tlogs"] = logs.into();
        self.config["rekorTlogUrls"] = json!([{
            "url": current.url,
            "majorApiVersion": 2,
            "validFor": {"start": VALID_FROM},
            "operator": current.key.name(),
        }]);
        self.config["rekorTlogConfig"] = json!({"selector": "ANY"});
        create_public_directory(directory)?;
        for (name, document) in [(TRUSTED_ROOT, self.root), (SIGNING_CONFIG, self.config)] {
            publish(&directory.join(name), format!("{document:#}\n").as_bytes())?;
        }
        Ok(())
    }
}

fn log_id(log: &Descriptor) -> Value {
    json!({"keyId": log.id().to_base64()})
}

fn base(
    directory: &Path,
    given: Option<&PathBuf>,
    name: &'static str,
    media_type: &str,
) -> Result<Value, Error> {
    let Some(path) = given.cloned().or_else(|| Some(directory.join(name)).filter(|path| path.exists()))
    else {
        return Ok(json!({"mediaType": media_type}));
    };
    let document: Value = parse(name, read_text(&path)?.as_bytes())?;
    if document["mediaType"] != media_type {
        return Err(Error::invalid(name, format!("{} must have the mediaType {media_type}", path.display())));
    }
    Ok(document)
}
