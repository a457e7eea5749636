//! Sigstore bundles, of versions 0.1 to 0.3.

use serde::Deserialize;

use super::entry::Digest;
use super::envelope::Envelope;
use super::json::{self, Base64, Der};
use crate::error::Error;

const WHAT: &str = "Sigstore bundle";

/// A parsed bundle. Nothing in it has been verified.
#[derive(Debug, Clone)]
pub struct Bundle {
    pub(crate) content: Content,
    /// The signer's certificate in DER.
    pub(crate) certificate: Option<Vec<u8>>,
    pub(crate) log_entries: Vec<LogEntry>,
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
    pub(crate) inclusion_proof: Option<InclusionProof>,
    pub(crate) canonicalized_body: Base64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct LogId {
    pub(crate) key_id: Base64,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct InclusionProof {
    pub(crate) hashes: Vec<Base64>,
    pub(crate) checkpoint: Note,
}

#[derive(Debug, Clone, Default, Deserialize)]
pub(crate) struct Note {
    pub(crate) envelope: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Wire {
    media_type: String,
    verification_material: Material,
    message_signature: Option<MessageSignature>,
    dsse_envelope: Option<Envelope>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Material {
    certificate: Option<Der>,
    x509_certificate_chain: Option<Chain>,
    tlog_entries: Option<Vec<LogEntry>>,
}

#[derive(Deserialize)]
struct Chain {
    certificates: Vec<Der>,
}

impl Bundle {
    /// Parses a file that holds one bundle, or several as JSON Lines, as `cosign download` writes them.
    pub fn parse_all(file: &[u8]) -> Result<Vec<Self>, Error> {
        json::split(WHAT, &quorate_core::text::restore(file))?.into_iter().map(Self::parse).collect()
    }

    pub(crate) fn parse(text: &[u8]) -> Result<Self, Error> {
        let wire: Wire = json::parse(WHAT, text)?;
        if !wire.media_type.starts_with("application/vnd.dev.sigstore.bundle") {
            return Err(Error::invalid(
                WHAT,
                "the mediaType is not that of a bundle; cosign 3 writes one with --bundle",
            ));
        }
        let content = match (wire.message_signature, wire.dsse_envelope) {
            (Some(signature), None) => Content::Message(signature),
            (None, Some(envelope)) => Content::Envelope(envelope),
            _ => return Err(Error::invalid(WHAT, "expected either messageSignature or dsseEnvelope")),
        };
        let Material { certificate, x509_certificate_chain, tlog_entries } = wire.verification_material;
        let certificate = certificate.or_else(|| x509_certificate_chain?.certificates.into_iter().next());
        Ok(Self {
            content,
            certificate: certificate.map(|der| der.bytes.0),
            log_entries: tlog_entries.unwrap_or_default(),
        })
    }
}
