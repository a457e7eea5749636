//! Parses the parameters and bodies of requests. Unknown names are errors, because ignoring a misspelt condition would drop it.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Extension;
use axum::body::to_bytes;
use axum::extract::{FromRequest, Request};
use axum::http::{HeaderMap, StatusCode, header::CONTENT_TYPE};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use quorate_client::{Client, Ledger, LogIndex, ReadOptions};
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::callers::Callers;
use crate::problem::Problem;
use crate::web::JSON;

const DEFAULT_LIMIT: u16 = 100;
const MAX_LIMIT: u16 = 1_000;

/// A request below `/v1/ledgers/LEDGER/`, with the ledger as its caller sees it.
pub(super) struct Call {
    /// Has the caller's credentials.
    pub(super) client: Client,
    pub(super) ledger: Ledger,
    /// The rest of the path after the collection, such as a key with its slashes.
    pub(super) target: Vec<u8>,
    parameters: BTreeMap<String, Vec<u8>>,
    headers: HeaderMap,
    body: Bytes,
}

type Names = &'static [&'static str];

/// A layer that names the query parameters of an operation. Without it, the operation accepts none.
pub(super) fn parameters(names: Names) -> Extension<Names> {
    Extension(names)
}

/// Keys and prefixes can be any bytes, whereas axum's `Path` and `Query` accept only UTF-8.
impl FromRequest<Arc<Callers>> for Call {
    type Rejection = Problem;

    async fn from_request(request: Request, callers: &Arc<Callers>) -> Result<Self, Problem> {
        let (head, body) = request.into_parts();
        let segment =
            |position| percent_decode_str(head.uri.path().splitn(6, '/').nth(position).unwrap_or_default());
        let client = callers.client(&head.headers)?;
        let ledger = client.ledger(&*segment(3).decode_utf8_lossy());
        let known = head.extensions.get::<Names>().copied().unwrap_or_default();
        let mut parameters = BTreeMap::new();
        for pair in head.uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value = percent_decode_str(&value.replace('+', " ")).collect();
            if !known.contains(&name) || parameters.insert(name.to_owned(), value).is_some() {
                return Err(Problem::invalid(format!(
                    "the parameter {name:?} is unknown or repeated; this operation takes {known:?}"
                )));
            }
        }
        let body = to_bytes(body, usize::MAX).await.map_err(Problem::failed)?;
        Ok(Self { client, ledger, target: segment(5).collect(), parameters, headers: head.headers, body })
    }
}

impl Call {
    pub(super) fn bytes(&self, name: &str) -> Option<&[u8]> {
        self.parameters.get(name).map(Vec::as_slice)
    }

    pub(super) fn parameter<T>(
        &self,
        name: &str,
        expected: &str,
        parse: fn(&str) -> Option<T>,
    ) -> Result<Option<T>, Problem> {
        let invalid = || Problem::invalid(format!("{name}: expected {expected}"));
        self.bytes(name)
            .map(|value| str::from_utf8(value).ok().and_then(parse).ok_or_else(invalid))
            .transpose()
    }

    pub(super) fn limit(&self) -> Result<u16, Problem> {
        let parse =
            |text: &str| decimal(text)?.try_into().ok().filter(|limit| (1..=MAX_LIMIT).contains(limit));
        Ok(self
            .parameter("limit", &format!("a number from 1 to {MAX_LIMIT}"), parse)?
            .unwrap_or(DEFAULT_LIMIT))
    }

    pub(super) fn index(&self, name: &str) -> Result<Option<u64>, Problem> {
        self.parameter(name, "an index", decimal)
    }

    pub(super) fn idempotency_key(&self) -> Result<Option<&[u8]>, Problem> {
        match self.headers.get("idempotency-key").map(|value| value.as_bytes()) {
            Some(key) if !(1..=64).contains(&key.len()) || !key.iter().all(u8::is_ascii_graphic) => {
                Err(Problem::invalid(
                    "Idempotency-Key: expected 1 to 64 visible ASCII characters, such as a UUID",
                ))
            }
            key => Ok(key),
        }
    }

    /// For bodies that grow severalfold when they are parsed, before the cluster has authorised the caller.
    pub(super) fn body_within<T: DeserializeOwned>(&self, limit: usize) -> Result<T, Problem> {
        if self.body.len() > limit {
            return Err(Problem::too_large(format!(
                "the body of this operation may have at most {limit} bytes"
            )));
        }
        self.body()
    }

    pub(super) fn body<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        let media_type =
            self.headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
        if !media_type.is_some_and(|it| it.trim().eq_ignore_ascii_case(JSON)) {
            let detail = "send the body with `Content-Type: application/json`, as `curl --json` does";
            return Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "invalid_argument", detail));
        }
        // .NET's writers begin UTF-8 with a byte order mark.
        let body = &self.body;
        let parsed = serde_json::from_slice(body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body));
        parsed.map(|Object(body)| body).map_err(|error| Problem::invalid(format!("body: {error}")))
    }
}

pub(super) fn decimal(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| text.len() <= 18 && !text.starts_with('+'))
}

pub(super) fn as_of(index: Option<u64>) -> ReadOptions {
    index.map(LogIndex::new).into_iter().fold(ReadOptions::new(), ReadOptions::at)
}

/// A JSON object. Serde would also accept a struct as an array of its fields.
pub(super) struct Object<T>(pub(super) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Fields<T>(std::marker::PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Fields<T> {
            type Value = T;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<T, A::Error> {
                T::deserialize(MapAccessDeserializer::new(map))
            }
        }
        deserializer.deserialize_map(Fields(std::marker::PhantomData)).map(Self)
    }
}

/// A key or a value: a string, `{"utf8": …}` or `{"base64": …}`.
pub(super) struct Data(pub(super) Vec<u8>);

impl<'de> Deserialize<'de> for Data {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Forms;
        impl<'de> Visitor<'de> for Forms {
            type Value = Vec<u8>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a string, or an object with either utf8 or base64")
            }

            fn visit_str<E>(self, text: &str) -> Result<Vec<u8>, E> {
                Ok(text.into())
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Vec<u8>, A::Error> {
                match (map.next_entry::<String, String>()?, map.next_key::<String>()?) {
                    (Some((form, text)), None) if form == "utf8" => Ok(text.into()),
                    (Some((form, text)), None) if form == "base64" => {
                        STANDARD.decode(text).map_err(|_| A::Error::custom("expected padded standard base64"))
                    }
                    _ => Err(A::Error::invalid_value(serde::de::Unexpected::Map, &self)),
                }
            }
        }
        deserializer.deserialize_any(Forms).map(Self)
    }
}

/// An index or a revision. It is a string, because JavaScript's numbers cannot hold 64 bits.
#[derive(Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Decimal(pub(super) u64);

impl TryFrom<String> for Decimal {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        decimal(&text).map(Self).ok_or("expected a string of up to 18 digits")
    }
}
