//! Signatures and attestations in a container registry.
//!
//! cosign 3 stores a bundle as a layer. Earlier versions store only the signed payload or the envelope there, and the rest in the
//! layer's annotations, from which a bundle of version 0.1 is assembled.

use std::collections::BTreeMap;

use quorate_core::hash::{Hash, sha256};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::bundle::{Bundle, Content, MEDIA_TYPE_0_1, MEDIA_TYPE_PREFIX};
use super::document::Document;
use super::json::{self, Base64};
use crate::error::Error;

const WHAT: &str = "cosign layer";
const SIMPLE_SIGNING: &str = "application/vnd.dev.cosign.simplesigning.v1+json";
const ENVELOPE: &str = "application/vnd.dsse.envelope.v1+json";
const SIGNATURE: &str = "dev.cosignproject.cosign/signature";
const CERTIFICATE: &str = "dev.sigstore.cosign/certificate";
const LOG_ENTRY: &str = "dev.sigstore.cosign/bundle";
const TIMESTAMP: &str = "dev.sigstore.cosign/rfc3161timestamp";

type Annotations = BTreeMap<String, String>;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Assembled<'a> {
    media_type: &'static str,
    verification_material: Value,
    #[serde(flatten)]
    content: Signed<'a>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum Signed<'a> {
    MessageSignature(Value),
    /// Verbatim, because log entries and timestamps can cover its bytes.
    DsseEnvelope(&'a RawValue),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct PromisedEntry {
    signed_entry_timestamp: Base64,
    payload: Promise,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Promise {
    body: Base64,
    integrated_time: u64,
    log_index: u64,
    #[serde(rename = "logID")]
    log_id: String,
}

#[derive(Deserialize)]
struct Timestamp {
    #[serde(rename = "SignedRFC3161Timestamp")]
    response: Base64,
}

impl Bundle {
    /// Parses a layer of a referrer, or of a `.sig` or `.att` manifest, given the media type and annotations of that layer.
    pub fn from_layer(media_type: &str, layer: &[u8], annotations: &Annotations) -> Result<Self, Error> {
        let mut bundle = Self::parse(&bundle_json(media_type, layer, annotations)?)?;
        if media_type == SIMPLE_SIGNING {
            bundle.signed_image = Some(signed_image(layer)?);
        }
        Ok(bundle)
    }
}

impl Document {
    /// Like [`Bundle::from_layer`]. Returns `None` for a signature that has no envelope, and is therefore not an attestation.
    pub fn from_layer(
        media_type: &str,
        layer: &[u8],
        annotations: &Annotations,
    ) -> Result<Option<Self>, Error> {
        let text = bundle_json(media_type, layer, annotations)?;
        match Bundle::parse(&text)?.content {
            Content::Message(_) => Ok(None),
            Content::Envelope(_) => Self::parse(text).map(Some),
        }
    }
}

fn bundle_json(media_type: &str, layer: &[u8], annotations: &Annotations) -> Result<Vec<u8>, Error> {
    let content = match media_type {
        SIMPLE_SIGNING => {
            let missing = || Error::invalid(WHAT, format!("the annotation {SIGNATURE} is missing"));
            Signed::MessageSignature(json!({
                "messageDigest": {"algorithm": "SHA2_256", "digest": sha256(&[layer]).to_base64()},
                "signature": annotations.get(SIGNATURE).ok_or_else(missing)?,
            }))
        }
        ENVELOPE => {
            Signed::DsseEnvelope(serde_json::from_slice(layer).map_err(|error| Error::invalid(WHAT, error))?)
        }
        _ if media_type.starts_with(MEDIA_TYPE_PREFIX) => return Ok(layer.to_vec()),
        _ => return Err(Error::invalid(WHAT, format!("the media type {media_type} is unsupported"))),
    };
    let verification_material = material(annotations)?;
    Ok(json::encode(&Assembled { media_type: MEDIA_TYPE_0_1, verification_material, content }))
}

/// The annotation with the certificate's chain is left out, because only a trusted root supplies issuers.
fn material(annotations: &Annotations) -> Result<Value, Error> {
    let annotation = |name| annotations.get(name).map(String::as_bytes).filter(|text| !text.is_empty());
    let mut material = match annotation(CERTIFICATE).map(CertificateDer::from_pem_slice) {
        Some(Ok(der)) => {
            json!({"x509CertificateChain": {"certificates": [{"rawBytes": Base64(der.to_vec())}]}})
        }
        Some(Err(_)) => return Err(Error::invalid(CERTIFICATE, "expected a certificate in PEM")),
        None => json!({"publicKey": {}}),
    };
    if let Some(text) = annotation(LOG_ENTRY) {
        let PromisedEntry { signed_entry_timestamp, payload } = json::parse(LOG_ENTRY, text)?;
        let body: Value = json::parse(LOG_ENTRY, &payload.body.0)?;
        let log_id =
            hex::decode(payload.log_id).map_err(|_| Error::invalid(LOG_ENTRY, "logID is not in hex"))?;
        material["tlogEntries"] = json!([{
            "canonicalizedBody": payload.body,
            "inclusionPromise": {"signedEntryTimestamp": signed_entry_timestamp},
            "integratedTime": payload.integrated_time.to_string(),
            "kindVersion": {"kind": body["kind"], "version": body["apiVersion"]},
            "logId": {"keyId": Base64(log_id)},
            "logIndex": payload.log_index.to_string(),
        }]);
    }
    if let Some(text) = annotation(TIMESTAMP) {
        let Timestamp { response } = json::parse(TIMESTAMP, text)?;
        material["timestampVerificationData"] = json!({"rfc3161Timestamps": [{"signedTimestamp": response}]});
    }
    Ok(material)
}

/// The manifest that a "simple signing" payload names.
fn signed_image(payload: &[u8]) -> Result<Hash, Error> {
    #[derive(Deserialize)]
    struct Payload {
        critical: Critical,
    }
    #[derive(Deserialize)]
    struct Critical {
        r#type: String,
        image: Image,
    }
    #[derive(Deserialize)]
    struct Image {
        #[serde(rename = "docker-manifest-digest", alias = "Docker-manifest-digest")]
        digest: String,
    }
    let Payload { critical } = json::parse(WHAT, payload)?;
    let digest = critical.image.digest.strip_prefix("sha256:").and_then(|hex| Hash::from_hex(hex).ok());
    digest
        .filter(|_| critical.r#type == "cosign container image signature")
        .ok_or_else(|| Error::invalid(WHAT, "expected a cosign container image signature of a sha256 digest"))
}
