//! Finds the predicate type of an attestation, which says whether it is an SBOM.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use quorate_core::text::restore;
use serde::Deserialize;

/// An in-toto statement, a DSSE envelope or a Sigstore bundle. Some clients write the field names of the .proto files.
#[derive(Deserialize)]
struct Attestation {
    #[serde(rename = "predicateType", alias = "predicate_type")]
    predicate_type: Option<String>,
    payload: Option<String>,
    #[serde(rename = "dsseEnvelope", alias = "dsse_envelope")]
    envelope: Option<Envelope>,
}

#[derive(Deserialize)]
struct Envelope {
    payload: String,
}

/// Returns `None` if the document is not an attestation.
pub(crate) fn predicate_type(document: &[u8]) -> Option<String> {
    let outer: Attestation = serde_json::from_slice(&restore(document)).ok()?;
    let Some(payload) = outer.envelope.map(|envelope| envelope.payload).or(outer.payload) else {
        return outer.predicate_type;
    };
    let statement = decode_payload(&payload).ok()?;
    serde_json::from_slice::<Attestation>(&restore(&statement)).ok()?.predicate_type
}

/// DSSE allows both alphabets of base64.
pub(super) fn decode_payload(payload: &str) -> Result<Vec<u8>, base64::DecodeError> {
    let mut encoded = payload.replace('-', "+").replace('_', "/");
    encoded.retain(|digit| digit != '=' && !digit.is_ascii_whitespace());
    STANDARD_NO_PAD.decode(encoded)
}
