//! Sigstore bundles, of versions 0.1 to 0.3.

use quorate_client::Bytes;
use quorate_core::hash::Hash;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::entry::Digest;
use super::envelope::Envelope;
use super::json::{self, Base64, Der};
use super::published;
use crate::error::Error;

const WHAT: &str = "Sigstore bundle";
pub(super) const MEDIA_TYPE_PREFIX: &str = "application/vnd.dev.sigstore.bundle";
pub(crate) const MEDIA_TYPE_0_1: &str = "application/vnd.dev.sigstore.bundle+json;version=0.1";
pub(crate) const MEDIA_TYPES: [&str; 4] = [
    MEDIA_TYPE_0_1,
    "application/vnd.dev.sigstore.bundle+json;version=0.2",
    "application/vnd.dev.sigstore.bundle+json;version=0.3",
    published::MEDIA_TYPE_0_3,
];

/// A parsed bundle. Nothing in it has been verified.
#[derive(Debug, Clone)]
pub struct Bundle {
    pub(crate) media_type: String,
    pub(crate) content: Content,
    /// The envelope as it was written; empty for a message signature.
    pub(crate) envelope_json: Bytes,
    /// The signer's certificate in DER.
    pub(crate) certificate: Option<Vec<u8>>,
    pub(crate) log_entries: Vec<LogEntry>,
    /// RFC 3161 responses in DER.
    pub(crate) timestamps: Vec<Base64>,
    pub(super) signed_image: Option<Hash>,
}

#[derive(Debug, Clone)]
pub(crate) enum Content {
    Message(MessageSignature),
    Envelope(Envelope),
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MessageSignature {
    pub(crate) message_digest: Digest,
    pub(crate) signature: Base64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct LogEntry {
    #[serde(deserialize_with = "json::integer")]
    pub(crate) log_index: u64,
    pub(crate) log_id: LogId,
    /// In seconds. Only the promise makes it more than a claim.
    #[serde(deserialize_with = "json::optional_integer")]
    pub(crate) integrated_time: Option<u64>,
    #[serde(deserialize_with = "json::if_well_formed")]
    pub(crate) inclusion_promise: Option<InclusionPromise>,
    pub(crate) inclusion_proof: Option<InclusionProof>,
    pub(crate) canonicalized_body: Base64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LogId {
    pub(crate) key_id: Base64,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct InclusionPromise {
    pub(crate) signed_entry_timestamp: Base64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct InclusionProof {
    #[serde(deserialize_with = "json::optional_integer")]
    pub(crate) log_index: Option<u64>,
    pub(crate) hashes: Vec<Base64>,
    pub(crate) checkpoint: Note,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Note {
    pub(crate) envelope: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Wire<'a> {
    media_type: String,
    verification_material: Material,
    message_signature: Option<MessageSignature>,
    #[serde(borrow)]
    dsse_envelope: Option<&'a RawValue>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Material {
    certificate: Option<Der>,
    x509_certificate_chain: Option<Chain>,
    tlog_entries: Option<Vec<LogEntry>>,
    #[serde(default, deserialize_with = "json::if_well_formed")]
    timestamp_verification_data: Option<Timestamps>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Timestamps {
    rfc3161_timestamps: Vec<Timestamp>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Timestamp {
    signed_timestamp: Base64,
}

#[derive(Deserialize)]
struct Chain {
    certificates: Vec<Der>,
}

impl Bundle {
    /// Parses a file that holds one bundle, or several as JSON Lines, as `cosign download` writes them.
    ///
    /// The responses of GitHub's and npm's APIs, PEP 740 files and envelopes with a `cert` are converted to bundles.
    pub fn parse_all(file: &[u8]) -> Result<Vec<Self>, Error> {
        let mut bundles = Vec::new();
        let text = quorate_core::text::read(file).map_err(|error| Error::invalid(WHAT, error))?;
        for value in json::split(WHAT, text.as_bytes())? {
            bundles.extend(published::bundles(value)?.unwrap_or_else(|| vec![value.to_vec()]));
        }
        bundles.iter().map(|text| Self::parse(text)).collect()
    }

    /// For a signature in cosign's earlier registry format, the digest of the manifest that its payload names.
    ///
    /// The message digest of such a bundle is that of the payload, and not of the image.
    pub const fn signed_image(&self) -> Option<Hash> {
        self.signed_image
    }

    pub(crate) fn parse(text: &[u8]) -> Result<Self, Error> {
        json::within(WHAT, text.len(), || Self::parse_shared(&Bytes::copy_from_slice(text)))
    }

    /// The result refers to `text` instead of copying the envelope.
    pub(super) fn parse_shared(text: &Bytes) -> Result<Self, Error> {
        let wire: Wire<'_> = json::parse(WHAT, text)?;
        if !wire.media_type.starts_with(MEDIA_TYPE_PREFIX) {
            return Err(Error::invalid(
                WHAT,
                "the mediaType is not that of a bundle; cosign 3 writes one with --bundle",
            ));
        }
        let content = match (wire.message_signature, &wire.dsse_envelope) {
            (Some(signature), None) => Content::Message(signature),
            (None, Some(envelope)) => {
                Content::Envelope(json::parse("dsseEnvelope", envelope.get().as_bytes())?)
            }
            _ => return Err(Error::invalid(WHAT, "expected either messageSignature or dsseEnvelope")),
        };
        let Material { certificate, x509_certificate_chain, tlog_entries, timestamp_verification_data } =
            wire.verification_material;
        let certificate = certificate.or_else(|| x509_certificate_chain?.certificates.into_iter().next());
        let timestamps = timestamp_verification_data.into_iter().flat_map(|it| it.rfc3161_timestamps);
        Ok(Self {
            media_type: wire.media_type,
            content,
            envelope_json: wire
                .dsse_envelope
                .map(|envelope| text.slice_ref(envelope.get().as_bytes()))
                .unwrap_or_default(),
            certificate: certificate.map(|der| der.bytes.0),
            log_entries: tlog_entries.unwrap_or_default(),
            timestamps: timestamps.map(|it| it.signed_timestamp).collect(),
            signed_image: None,
        })
    }
}
