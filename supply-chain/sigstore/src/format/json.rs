//! The JSON mapping of Protocol Buffers, in which Sigstore's messages are written.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_verdict::allowance::{self, Limit, Scalar};
use serde::de::{DeserializeOwned, Error as _, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

use crate::error::Error;

/// The most JSON values in one file.
const MAX_VALUES: usize = 10_000;

/// Bytes in base64. Both alphabets are accepted, with or without padding and line breaks.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Base64(pub(crate) Vec<u8>);

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(Self::default())
    }
}

/// Decodes without a copy of the text, which can be most of a document.
impl Visitor<'_> for Base64 {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Self, E> {
        let digits = text.trim_end_matches(['=', '\r', '\n']);
        let is_plain = !['=', ' ', '\t', '\x0c'].into_iter().any(|other| digits.contains(other));
        let decoded = is_plain.then(|| allowance::decode_base64(digits).ok()).flatten();
        decoded.map(Self).ok_or_else(|| E::custom("expected base64"))
    }
}

/// A key or a certificate in DER.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Der {
    #[serde(rename = "rawBytes", alias = "raw_bytes")]
    pub(crate) bytes: Base64,
}

/// A 64-bit integer, which is usually written as a string.
pub(crate) fn integer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    optional_integer(deserializer)?.ok_or_else(|| D::Error::custom("expected an integer"))
}

/// An optional field that reads as absent if it is malformed.
///
/// Stored bundles must stay readable, and missing evidence proves nothing.
pub(crate) fn if_well_formed<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    Ok(allowance::from_str(<&RawValue>::deserialize(deserializer)?.get()).ok())
}

/// A field that contains values of any shape.
pub(crate) fn tree<'de, D: Deserializer<'de>, T: DeserializeOwned>(deserializer: D) -> Result<T, D::Error> {
    allowance::tree(<&RawValue>::deserialize(deserializer)?.get()).map_err(D::Error::custom)
}

/// An [`integer`] that reads as absent if it is malformed.
pub(crate) fn optional_integer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    Ok(match Scalar::deserialize(deserializer)? {
        Scalar::Number(number) => number.as_u64(),
        Scalar::Text(text) => text.parse().ok(),
        Scalar::Other => None,
    })
}

/// A list, for which `null` means empty.
pub(crate) fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

pub(crate) fn parse<'a, T: Deserialize<'a>>(what: &'static str, json: &'a [u8]) -> Result<T, Error> {
    within(what, json.len(), || allowance::from_slice(json).map_err(|error| Error::invalid(what, error)))
}

/// Runs the parser of a document of `size` bytes within one allowance.
pub(crate) fn within<T>(
    what: &'static str,
    size: usize,
    parse: impl FnOnce() -> Result<T, Error>,
) -> Result<T, Error> {
    allowance::within(size, parse).map_err(exceeded(what))?
}

pub(crate) fn exceeded(what: &'static str) -> impl Fn(Limit) -> Error {
    move |limit| Error::invalid(what, limit)
}

/// Splits a text into its JSON values, of which there must be at least one.
pub(crate) fn split<'a>(what: &'static str, text: &'a [u8]) -> Result<Vec<&'a [u8]>, Error> {
    within(what, text.len(), || {
        let values = allowance::sequence(text).map_err(exceeded(what))?.take(MAX_VALUES + 1);
        match values.map(|value| value.map(|raw| raw.get().as_bytes())).collect::<Result<Vec<_>, _>>() {
            Ok(values) if values.is_empty() => Err(Error::invalid(what, "the file is empty")),
            Ok(values) if values.len() > MAX_VALUES => {
                Err(Error::invalid(what, "it exceeds the limit of 10,000 documents in one file"))
            }
            values => values.map_err(|error| Error::invalid(what, format!("it is not JSON: {error}"))),
        }
    })
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all maps have string keys")
}
