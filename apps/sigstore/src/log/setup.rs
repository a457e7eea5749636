//! Creates a log, and writes the files with which Sigstore clients find and verify it.
//!
//! The key is saved before the log is created and is reused if it exists, so an interrupted setup can be repeated.

use std::path::PathBuf;

use quorate_client::files::{create_directory, read_text, write_atomically, write_secret};
use quorate_client::{Client, Ledger, Precondition, PutOptions, Transaction};
use quorate_core::tree::Frontier;
use quorate_signature::SecretKey;
use serde_json::{Value, json};

use super::descriptor::Descriptor;
use super::handle::Log;
use super::layout;
use crate::error::Error;
use crate::format::json::{Base64, encode, parse};
use crate::signer::registry::Signers;

/// What precedes an Ed25519 key in a `SubjectPublicKeyInfo` (RFC 8410).
const SPKI_PREFIX: [u8; 12] = [0x30, 42, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 33, 0];
/// A log has one key for its whole life. A fixed start keeps the files reproducible, and suits clients with slow clocks.
const VALID_FROM: &str = "2020-01-01T00:00:00Z";

/// The parameters of a new log.
#[derive(Debug, Clone, Default)]
pub struct Setup {
    /// The URL at which clients reach the gateways.
    pub url: String,
    /// Where the key and the two client files are written.
    pub directory: PathBuf,
    /// A trusted root whose authorities and logs are kept. The default is the one in the directory, if any.
    pub trusted_root: Option<PathBuf>,
    /// A signing configuration whose other services are kept, with the same default.
    pub signing_config: Option<PathBuf>,
}

impl Setup {
    /// The file name of the log's private key.
    pub const KEY: &str = "log.key";
    /// The file name of the trusted root.
    pub const TRUSTED_ROOT: &str = "trusted_root.json";
    /// The file name of the signing configuration.
    pub const SIGNING_CONFIG: &str = "signing_config.json";

    /// Creates the ledger and the log unless they exist, and writes the files.
    pub async fn run(&self, client: &Client, ledger: &str) -> Result<Log, Error> {
        let root = self.base(
            self.trusted_root.as_ref(),
            Self::TRUSTED_ROOT,
            "application/vnd.dev.sigstore.trustedroot+json;version=0.1",
        )?;
        let config = self.base(
            self.signing_config.as_ref(),
            Self::SIGNING_CONFIG,
            "application/vnd.dev.sigstore.signingconfig.v0.2+json",
        )?;
        let log = match Log::open(client.ledger(ledger)).await {
            Err(Error::NoLog(_)) => self.create(client, client.ledger(ledger)).await?,
            opened => opened?,
        };
        // The port and path may change, because the origin is only the host name.
        let descriptor = Descriptor::new(&self.url, log.descriptor.key.public_key())?;
        if descriptor.key != log.descriptor.key {
            let problem = format!(
                "ledger {ledger} already holds the log at {}, and a log cannot change its host name",
                log.descriptor.url
            );
            return Err(Error::invalid("URL", problem));
        }
        create_directory(&self.directory)?;
        for (name, document) in [
            (Self::TRUSTED_ROOT, trusted_root(root, &descriptor)),
            (Self::SIGNING_CONFIG, signing_config(config, &descriptor)),
        ] {
            write_atomically(&self.directory.join(name), format!("{document:#}\n").as_bytes())?;
        }
        Ok(log)
    }

    async fn create(&self, client: &Client, ledger: Ledger) -> Result<Log, Error> {
        let path = self.directory.join(Self::KEY);
        let invalid = |error| Error::invalid(Self::KEY, error);
        let exists = path.exists();
        let pem = if exists { read_text(&path)? } else { SecretKey::generate_pem().map_err(invalid)? };
        let descriptor =
            Descriptor::new(&self.url, &SecretKey::from_pem(pem.as_bytes()).map_err(invalid)?.public_key())?;
        if !exists {
            create_directory(&self.directory)?;
            write_secret(&path, pem.as_bytes())?;
        } else if self.directory.join(Self::TRUSTED_ROOT).exists() {
            // Two logs with one key would sign conflicting checkpoints.
            return Err(Error::invalid(
                Self::KEY,
                "the directory holds the files of another log; choose a new directory",
            ));
        }
        if matches!(ledger.policy().await, Err(quorate_client::Error::NotFound { .. })) {
            client.create_ledger(ledger.name()).await?;
        }
        let mut transaction = Transaction::new();
        for (key, value) in [
            (layout::DESCRIPTOR, descriptor.encode()),
            (layout::HEAD, layout::encode_head(&Frontier::new())),
            (layout::SIGNERS, encode(&Signers::default())),
        ] {
            let unwritten = Precondition::at_revision(key.clone(), 0);
            transaction = transaction.put_reserved(key, value, PutOptions::new()).precondition(unwritten);
        }
        ledger.commit(transaction.seal(layout::SIGNERS)).await?;
        Ok(Log { ledger, descriptor })
    }

    fn base(&self, given: Option<&PathBuf>, name: &'static str, media_type: &str) -> Result<Value, Error> {
        let Some(path) =
            given.cloned().or_else(|| Some(self.directory.join(name)).filter(|path| path.exists()))
        else {
            return Ok(json!({"mediaType": media_type}));
        };
        let document: Value = parse(name, read_text(&path)?.as_bytes())?;
        if document["mediaType"] != media_type {
            return Err(Error::invalid(
                name,
                format!("{} must have the mediaType {media_type}", path.display()),
            ));
        }
        Ok(document)
    }
}

fn trusted_root(mut root: Value, log: &Descriptor) -> Value {
    let id = json!({"keyId": log.id().to_base64()});
    let mut logs = root["tlogs"].as_array().cloned().unwrap_or_default();
    logs.retain(|other| other["logId"] != id);
    logs.push(json!({
        "baseUrl": log.url,
        "hashAlgorithm": "SHA2_256",
        "logId": id,
        "publicKey": {
            "rawBytes": Base64([SPKI_PREFIX.as_slice(), log.key.public_key()].concat()),
            "keyDetails": "PKIX_ED25519",
            "validFor": {"start": VALID_FROM},
        },
    }));
    root["tlogs"] = logs.into();
    root
}

fn signing_config(mut config: Value, log: &Descriptor) -> Value {
    config["rekorTlogUrls"] = json!([{"url": log.url, "majorApiVersion": 2, "validFor": {"start": VALID_FROM}, "operator": log.key.name()}]);
    config["rekorTlogConfig"] = json!({"selector": "ANY"});
    config
}
