//! Parses JSON bodies. An unknown field is an error, because ignoring a misspelt condition would drop it.
//!
//! Generated clients send an unset field as `null`, or as the zero value of its type. Every optional field accepts `null`. A zero value
//! means unset only where the operation says so, because some have a meaning, such as revision 0.

use std::fmt;
use std::marker::PhantomData;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::problem::Problem;

pub(super) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    // .NET's writers begin UTF-8 with a byte order mark.
    let mut json =
        serde_json::Deserializer::from_slice(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body));
    let Object(parsed) = serde_path_to_error::deserialize(&mut json).map_err(|error| locate(&error))?;
    json.end().map_err(|error| Problem::invalid(format!("body: {error}")))?;
    Ok(parsed)
}

fn locate(error: &serde_path_to_error::Error<serde_json::Error>) -> Problem {
    let cause = error.inner();
    let message = cause.to_string();
    let mut path = Vec::from_iter(error.path().iter().next().map(|_| error.path().to_string()));
    // Serde reports these at the object that contains the field.
    let named = ["missing field `", "duplicate field `"].iter().find_map(|start| message.strip_prefix(start));
    path.extend(named.and_then(|rest| rest.split('`').next()).map(str::to_owned));
    if path.is_empty() || !cause.is_data() {
        return Problem::invalid(format!("body: {message}"));
    }
    Problem::invalid_field(path.join("."), message)
}

/// Treats the zero value of a type as unset.
pub(super) fn nonzero<T: Default + PartialEq>(value: Option<T>) -> Option<T> {
    value.filter(|value| *value != T::default())
}

/// A JSON object. Serde would also accept a struct as an array of its fields.
#[derive(Default, PartialEq)]
pub(super) struct Object<T>(pub(super) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Fields<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Fields<T> {
            type Value = T;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
                T::deserialize(MapAccessDeserializer::new(map))
            }
        }
        deserializer.deserialize_map(Fields(PhantomData)).map(Self)
    }
}

/// A key, a value or a file: a string, `{"utf8": …}` or `{"base64": …}`.
#[derive(Default, PartialEq)]
pub(super) struct Data(pub(super) Vec<u8>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Encodings {
    utf8: Option<String>,
    base64: Option<String>,
}

impl<'de> Deserialize<'de> for Data {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Forms;
        impl<'de> Visitor<'de> for Forms {
            type Value = Vec<u8>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string, or an object with either utf8 or base64")
            }

            fn visit_str<E>(self, text: &str) -> Result<Vec<u8>, E> {
                Ok(text.into())
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Vec<u8>, A::Error> {
                let Encodings { utf8, base64 } = Encodings::deserialize(MapAccessDeserializer::new(map))?;
                match (utf8.as_deref(), base64.as_deref()) {
                    (Some(text), None | Some("")) => Ok(text.into()),
                    (None | Some(""), Some(text)) => {
                        STANDARD.decode(text).map_err(|_| A::Error::custom("expected padded standard base64"))
                    }
                    _ => Err(A::Error::custom("expected either utf8 or base64")),
                }
            }
        }
        deserializer.deserialize_any(Forms).map(Self)
    }
}
