//! Reads fields in the JSON mapping of Protocol Buffers, with the differences that OTLP specifies.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// `null` stands for the default of any field.
pub(super) fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    from: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or_default())
}

/// A message that is decoded later.
pub(super) fn encoded<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<u8>>, D::Error> {
    Ok(Option::<&RawValue>::deserialize(from)?.map(|raw| raw.get().into()))
}

pub(super) fn encoded_list<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Vec<u8>>, D::Error> {
    Ok(or_default::<_, Vec<&RawValue>>(from)?.into_iter().map(|raw| raw.get().into()).collect())
}

pub(super) fn number<'de, D: Deserializer<'de>, T: FromStr + Default>(from: D) -> Result<T, D::Error> {
    Ok(optional_number(from)?.unwrap_or_default())
}

/// A number can also be a string, which is the only form of `NaN` and `Infinity`.
pub(super) fn optional_number<'de, D: Deserializer<'de>, T: FromStr>(from: D) -> Result<Option<T>, D::Error> {
    let Some(raw) = Option::<&RawValue>::deserialize(from)? else { return Ok(None) };
    let text = raw.get().trim_matches('"');
    text.parse().map(Some).map_err(|_| Error::custom("expected a number in the range of this field"))
}

/// Trace and span IDs are hexadecimal, unlike other bytes.
pub(super) fn id<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u8>, D::Error> {
    hex::decode(or_default::<_, String>(from)?).map_err(|_| Error::custom("expected an ID in hexadecimal"))
}

/// Either alphabet of base64, with or without padding.
pub(super) fn bytes<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<u8>>, D::Error> {
    let config = GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    let decode = |text: String| {
        GeneralPurpose::new(&STANDARD, config).decode(text.replace('-', "+").replace('_', "/"))
    };
    Option::deserialize(from)?.map(decode).transpose().map_err(|_| Error::custom("expected base64"))
}

/// A string as bytes. JavaScript can cut a string within a surrogate pair, which must not make a whole request invalid.
pub(super) fn text<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<u8>>, D::Error> {
    struct Text;
    impl<'de> Visitor<'de> for Text {
        type Value = Option<Vec<u8>>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a string")
        }

        fn visit_none<E>(self) -> Result<Self::Value, E> {
            Ok(None)
        }

        fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
            from.deserialize_bytes(self)
        }

        fn visit_bytes<E>(self, bytes: &[u8]) -> Result<Self::Value, E> {
            Ok(Some(bytes.to_vec()))
        }
    }
    from.deserialize_option(Text)
}
