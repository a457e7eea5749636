//! DSSE envelopes.

use std::sync::Arc;

use serde::{Deserialize, Deserializer};

use super::json::Base64;
use crate::error::Error;

/// Rekor's limit. Each signature may have to be tried with each key.
pub(crate) const MAX_SIGNATURES: usize = 10;

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Envelope {
    /// Shared, because a document and its bundle both have the envelope.
    #[serde(deserialize_with = "shared")]
    pub(crate) payload: Arc<Base64>,
    #[serde(rename = "payloadType", alias = "payload_type")]
    pub(crate) payload_type: String,
    #[serde(default, deserialize_with = "shared")]
    signatures: Arc<Option<Vec<Signature>>>,
}

#[derive(Debug, Clone, Deserialize)]
struct Signature {
    sig: Base64,
}

fn shared<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Arc<T>, D::Error> {
    T::deserialize(deserializer).map(Arc::new)
}

impl Envelope {
    /// The message that is signed: DSSE's pre-authentication encoding.
    pub(crate) fn signed_message(&self) -> Vec<u8> {
        let (kind, payload) = (&self.payload_type, &self.payload.0);
        [format!("DSSEv1 {} {kind} {} ", kind.len(), payload.len()).as_bytes(), payload].concat()
    }

    pub(crate) fn signatures(&self) -> Result<Vec<&Base64>, Error> {
        let signatures: Vec<_> = self.signatures.iter().flatten().map(|signature| &signature.sig).collect();
        if signatures.len() > MAX_SIGNATURES {
            return Err(Error::invalid(
                "envelope",
                format!("at most {MAX_SIGNATURES} signatures are allowed"),
            ));
        }
        Ok(signatures)
    }
}
