//! Reads a JWK set (RFC 7517) as leniently as other verifiers do.
//!
//! A key that cannot verify tokens is skipped, so that it does not invalidate the others (RFC 7517 §5). Numbers may be padded, use
//! the standard base64 alphabet, and have too many or too few leading zeros.

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use jsonwebtoken::DecodingKey;
use serde::Deserialize;
use serde_json::Value;

/// The keys of a set that can verify tokens.
#[derive(Clone, Default, Deserialize)]
#[serde(from = "RawSet")]
pub(super) struct KeySet(Vec<(Option<String>, DecodingKey)>);

#[derive(Deserialize)]
struct RawSet {
    keys: Vec<Value>,
}

impl From<RawSet> for KeySet {
    fn from(set: RawSet) -> Self {
        let read = |key: &Value| Some((text(key, "kid").map(str::to_owned), verification_key(key)?));
        Self(set.keys.iter().filter_map(read).collect())
    }
}

impl KeySet {
    /// The keys that may have signed a token with this key ID. IDs are optional on both sides, and need not be unique.
    pub(super) fn candidates(&self, id: Option<&str>) -> impl Iterator<Item = &DecodingKey> {
        let fits = move |own: Option<&str>| own.zip(id).is_none_or(|(own, id)| own == id);
        self.0.iter().filter(move |(own, _)| fits(own.as_deref())).map(|(_, key)| key)
    }
}

fn verification_key(key: &Value) -> Option<DecodingKey> {
    if text(key, "use") == Some("enc") {
        return None;
    }
    let coordinate = |name, len| {
        let digits = number(key, name)?;
        Some(
            BASE64_URL_SAFE_NO_PAD.encode([vec![0; usize::checked_sub(len, digits.len())?], digits].concat()),
        )
    };
    let point = |len| DecodingKey::from_ec_components(&coordinate("x", len)?, &coordinate("y", len)?).ok();
    match (text(key, "kty")?, text(key, "crv")) {
        ("RSA", _) => Some(DecodingKey::from_rsa_raw_components(&number(key, "n")?, &number(key, "e")?)),
        ("EC", Some("P-256")) => point(32),
        ("EC", Some("P-384")) => point(48),
        ("OKP", Some("Ed25519")) => DecodingKey::from_ed_components(&coordinate("x", 32)?).ok(),
        _ => None,
    }
}

fn text<'k>(key: &'k Value, member: &str) -> Option<&'k str> {
    key.get(member)?.as_str().filter(|text| !text.is_empty())
}

/// A big-endian number without leading zeros.
fn number(key: &Value, member: &str) -> Option<Vec<u8>> {
    let text = text(key, member)?.trim_end_matches('=').replace('+', "-").replace('/', "_");
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
    Some(bytes.into_iter().skip_while(|byte| *byte == 0).collect())
}
