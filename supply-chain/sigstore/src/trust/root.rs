//! The keys and authorities of a Sigstore instance, as its `trusted_root.json` lists them.

use std::sync::Arc;

use quorate_client::{Hash, Micros};
use quorate_core::hash::sha256;
use quorate_core::text;
use quorate_signature::PublicKey;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use x509_parser::prelude::X509Certificate;

use super::der;
use crate::error::Error;
use crate::format::bundle::LogId;
use crate::format::json::{self, Der};

const WHAT: &str = "trusted root";
const MEDIA_TYPES: [&str; 3] = [
    "application/vnd.dev.sigstore.trustedroot+json;version=0.1",
    "application/vnd.dev.sigstore.trustedroot.v0.1+json",
    "application/vnd.dev.sigstore.trustedroot.v0.2+json",
];

/// The trusted root of one Sigstore instance. Roots are never merged, because what each lists also states what it requires.
#[derive(Debug, Clone)]
pub struct TrustedRoot {
    json: Arc<str>,
    pub(super) services: Arc<Services>,
}

// An unknown field is an error, because a misspelt list of logs would otherwise waive the requirement of a log entry.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub(super) struct Services {
    #[serde(rename = "mediaType")]
    _media_type: String,
    #[serde(deserialize_with = "json::nullable")]
    pub(super) tlogs: Vec<Log>,
    #[serde(deserialize_with = "json::nullable")]
    pub(super) ctlogs: Vec<Log>,
    #[serde(deserialize_with = "json::nullable")]
    pub(super) certificate_authorities: Vec<Authority>,
    #[serde(deserialize_with = "json::nullable")]
    pub(super) timestamp_authorities: Vec<Authority>,
}

/// A Rekor log or a certificate transparency log.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Log {
    #[serde(default)]
    pub(super) base_url: String,
    pub(super) log_id: LogId,
    public_key: LogKey,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LogKey {
    /// `None` for an unsupported algorithm. Such a log verifies nothing, but does not make the rest of its root unusable.
    #[serde(rename = "rawBytes", deserialize_with = "supported_key")]
    key: Option<PublicKey>,
    valid_for: Period,
}

/// A certificate authority or a timestamp authority.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Authority {
    cert_chain: Chain,
    valid_for: Option<Period>,
}

#[derive(Debug, Deserialize)]
struct Chain {
    certificates: Vec<Der>,
}

/// Both ends are included.
#[derive(Debug, Deserialize)]
struct Period {
    start: Time,
    end: Option<Time>,
}

#[derive(Debug)]
struct Time(Micros);

impl TrustedRoot {
    /// Parses a file that holds one root, or several as JSON Lines, as `gh attestation trusted-root` prints them.
    pub fn parse_all(file: &[u8]) -> Result<Vec<Self>, Error> {
        let text = text::read(file).map_err(|error| Error::invalid(WHAT, error))?;
        json::split(WHAT, text.as_bytes())?.into_iter().map(Self::parse).collect()
    }

    /// Parses one root.
    pub fn parse(text: &[u8]) -> Result<Self, Error> {
        let value: serde_json::Value = json::parse(WHAT, text)?;
        if !MEDIA_TYPES.iter().any(|known| value["mediaType"] == *known) {
            let problem = format!("expected a trusted_root.json, with the mediaType {}", MEDIA_TYPES[0]);
            return Err(Error::invalid(WHAT, problem));
        }
        let services: Services = json::parse(WHAT, text)?;
        for authority in services.certificate_authorities.iter().chain(&services.timestamp_authorities) {
            if authority.chain().is_empty() || authority.parsed().count() != authority.chain().len() {
                return Err(Error::invalid(WHAT, "each certChain must hold X.509 certificates in DER"));
            }
        }
        if services.tlogs.is_empty() && services.timestamp_authorities.is_empty() {
            let problem =
                "it has neither tlogs nor timestampAuthorities, so it cannot prove a time of signing";
            return Err(Error::invalid(WHAT, problem));
        }
        Ok(Self { json: value.to_string().into(), services: Arc::new(services) })
    }

    /// The root as compact JSON, which [`Self::parse`] reads back.
    pub fn json(&self) -> &str {
        &self.json
    }

    /// The SHA-256 of [`Self::json`].
    pub fn id(&self) -> Hash {
        sha256(&[self.json.as_bytes()])
    }
}

impl Log {
    pub(super) fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        self.public_key.key.as_ref().is_some_and(|key| key.verifies_message(message, signature))
    }

    pub(super) fn is_valid_at(&self, time: Micros) -> bool {
        self.public_key.valid_for.contains(time)
    }
}

impl Authority {
    /// At least one certificate. The last is the anchor.
    pub(super) fn chain(&self) -> &[Der] {
        &self.cert_chain.certificates
    }

    pub(super) fn parsed(&self) -> impl Iterator<Item = X509Certificate<'_>> {
        self.chain().iter().filter_map(|it| der::certificate(&it.bytes.0))
    }

    pub(super) fn is_valid_at(&self, time: Micros) -> bool {
        self.valid_for.as_ref().is_none_or(|period| period.contains(time))
    }
}

impl Period {
    fn contains(&self, time: Micros) -> bool {
        self.start.0 <= time && self.end.as_ref().is_none_or(|end| time <= end.0)
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let time = chrono::DateTime::parse_from_rfc3339(&String::deserialize(deserializer)?)
            .map_err(|_| D::Error::custom("validFor: expected a time such as 2024-05-13T00:00:00Z"))?;
        Ok(Self(Micros::new(time.timestamp_micros().max(0).unsigned_abs())))
    }
}

fn supported_key<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<PublicKey>, D::Error> {
    Ok(PublicKey::from_der(&json::Base64::deserialize(deserializer)?.0).ok())
}
