//! Decodes the payload of a DSSE envelope.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

/// DSSE allows both alphabets of base64.
pub(crate) fn decode_payload(payload: &str) -> Result<Vec<u8>, base64::DecodeError> {
    let mut encoded = payload.replace('-', "+").replace('_', "/");
    encoded.retain(|digit| digit != '=' && !digit.is_ascii_whitespace());
    STANDARD_NO_PAD.decode(encoded)
}
