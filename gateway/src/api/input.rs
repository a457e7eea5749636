//! Parses the parameters, headers and bodies of requests. An unknown parameter is an error, and an empty one is unset.
//!
//! In a JSON body, an unknown field is an error, because ignoring a misspelt condition would drop it.
//!
//! Generated clients send an unset field as `null`, or as the zero value of its type. Every optional field accepts `null`. A zero value
//! means unset only where the operation says so, because some have a meaning, such as revision 0.

use std::{collections::BTreeMap, fmt, marker::PhantomData, sync::Arc};

use axum::{
    Extension,
    body::to_bytes,
    extract::{FromRequest, Request},
    http::{HeaderMap, Method, StatusCode, header::CONTENT_TYPE},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use quorate_client::{Client, Ledger, LogIndex, ReadOptions};
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, Error as _, MapAccess, Visitor, value::MapAccessDeserializer},
};

use super::{
    callers::Callers,
    conditions::{Conditions, reject_conditions},
};
use crate::{problem::Problem, web::JSON};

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
    method: Method,
    headers: HeaderMap,
    body: Bytes,
}

type Names = &'static [&'static str];

/// A layer that names the query parameters of an operation. Without it, the operation accepts none.
pub(super) fn parameters(names: Names) -> Extension<Names> {
    Extension(names)
}

/// Marks the operations that evaluate [`Call::conditions`].
#[derive(Clone)]
pub(super) struct Conditional;

/// Keys and prefixes can be any bytes, whereas axum's `Path` and `Query` accept only UTF-8.
impl FromRequest<Arc<Callers>> for Call {
    type Rejection = Problem;

    async fn from_request(request: Request, callers: &Arc<Callers>) -> Result<Self, Problem> {
        let (head, body) = request.into_parts();
        let segment =
            |position| percent_decode_str(head.uri.path().splitn(6, '/').nth(position).unwrap_or_default());
        let client = callers.client(&head.headers)?;
        let ledger = client.ledger(&*segment(3).decode_utf8_lossy());
        if head.extensions.get::<Conditional>().is_none() {
            reject_conditions(&head.method, &head.headers)?;
        }
        let known = head.extensions.get::<Names>().copied().unwrap_or_default();
        let mut parameters = BTreeMap::new();
        for pair in head.uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value = percent_decode_str(&value.replace('+', " ")).collect();
            if !known.contains(&name) || parameters.insert(name.to_owned(), value).is_some() {
                return Err(Problem::invalid(format!(
                    "the parameter {name:?} is unknown or repeated; this operation takes {known:?}"
                ))
                .about(name));
            }
        }
        let body = to_bytes(body, usize::MAX).await.map_err(Problem::failed)?;
        let target = segment(5).collect();
        let mut call =
            Self { client, ledger, target, parameters, method: head.method, headers: head.headers, body };
        if call.flag("single_ledger")? {
            call.ledger = call.ledger.single_ledger();
        }
        Ok(call)
    }
}

impl Call {
    pub(super) fn bytes(&self, name: &str) -> Option<&[u8]> {
        self.parameters.get(name).map(Vec::as_slice).filter(|value| !value.is_empty())
    }

    pub(super) fn parameter<T>(
        &self,
        name: &str,
        expected: &str,
        parse: fn(&str) -> Option<T>,
    ) -> Result<Option<T>, Problem> {
        let invalid = || Problem::invalid_field(name, format!("expected {expected}"));
        self.bytes(name)
            .map(|value| str::from_utf8(value).ok().and_then(parse).ok_or_else(invalid))
            .transpose()
    }

    /// Python's HTTP libraries send `True`.
    pub(super) fn flag(&self, name: &str) -> Result<bool, Problem> {
        Ok(self
            .parameter(name, "true or false", |text| text.to_ascii_lowercase().parse().ok())?
            .unwrap_or(false))
    }

    pub(super) fn limit(&self) -> Result<u16, Problem> {
        let parse = |text: &str| decimal(text)?.try_into().ok().filter(|limit| *limit <= MAX_LIMIT);
        let limit = self.parameter("limit", &format!("a number from 1 to {MAX_LIMIT}"), parse)?;
        Ok(nonzero(limit).unwrap_or(DEFAULT_LIMIT))
    }

    pub(super) fn index(&self, name: &str) -> Result<Option<u64>, Problem> {
        self.parameter(name, "an index", decimal)
    }

    pub(super) fn idempotency_key(&self) -> Result<Option<&[u8]>, Problem> {
        idempotency_key(&self.headers)
    }

    pub(super) fn conditions(&self) -> Result<Conditions, Problem> {
        Conditions::parse(&self.method, &self.headers)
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
            return Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "invalid_argument", detail)
                .about("Content-Type"));
        }
        parse(&self.body)
    }
}

pub(super) fn idempotency_key(headers: &HeaderMap) -> Result<Option<&[u8]>, Problem> {
    match headers.get("idempotency-key").map(|value| value.as_bytes()) {
        Some(key) if !(1..=64).contains(&key.len()) || !key.iter().all(u8::is_ascii_graphic) => {
            Err(Problem::invalid_field(
                "Idempotency-Key",
                "expected 1 to 64 visible ASCII characters, such as a UUID",
            ))
        }
        key => Ok(key),
    }
}

pub(super) fn decimal(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| text.len() <= 18 && !text.starts_with('+'))
}

pub(super) fn as_of(index: Option<u64>) -> ReadOptions {
    index.map(LogIndex::new).into_iter().fold(ReadOptions::new(), ReadOptions::at)
}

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
