//! The JSON mapping of Protocol Buffers, in which Sigstore's messages are written.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::error::Error;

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
        let text = String::deserialize(deserializer)?;
        let lenient = |_| {
            STANDARD_NO_PAD.decode(
                text.replace('-', "+").replace('_', "/").replace(['\r', '\n'], "").trim_end_matches('='),
            )
        };
        STANDARD.decode(&text).or_else(lenient).map(Self).map_err(|_| D::Error::custom("expected base64"))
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
    let value = serde_json::Value::deserialize(deserializer)?;
    value
        .as_u64()
        .or_else(|| value.as_str()?.parse().ok())
        .ok_or_else(|| D::Error::custom("expected an integer"))
}

/// An optional field that reads as absent if it is malformed.
///
/// Stored bundles must stay readable, and missing evidence proves nothing.
pub(crate) fn if_well_formed<'de, D: Deserializer<'de>, T: DeserializeOwned>(
    deserializer: D,
) -> Result<Option<T>, D::Error> {
    Ok(serde_json::from_value(serde_json::Value::deserialize(deserializer)?).ok())
}

/// An [`integer`] that reads as absent if it is malformed.
pub(crate) fn optional_integer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    Ok(integer(serde_json::Value::deserialize(deserializer)?).ok())
}

/// A list, for which `null` means empty.
pub(crate) fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    deserializer: D,
) -> Result<Vec<T>, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

pub(crate) fn parse<T: DeserializeOwned>(what: &'static str, json: &[u8]) -> Result<T, Error> {
    serde_json::from_slice(json).map_err(|error| Error::invalid(what, error))
}

/// Splits a text into its JSON values, of which there must be at least one.
pub(crate) fn split<'a>(what: &'static str, text: &'a [u8]) -> Result<Vec<&'a [u8]>, Error> {
    let values = serde_json::Deserializer::from_slice(text).into_iter::<&serde_json::value::RawValue>();
    match values.map(|value| value.map(|raw| raw.get().as_bytes())).collect::<Result<Vec<_>, _>>() {
        Ok(values) if values.is_empty() => Err(Error::invalid(what, "the file is empty")),
        values => values.map_err(|error| Error::invalid(what, format!("it is not JSON: {error}"))),
    }
}

pub(crate) fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all maps have string keys")
}
