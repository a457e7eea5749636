//! Parses the parameters and headers of requests. An unknown parameter is an error, and an empty one is unset.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Extension;
use axum::body::to_bytes;
use axum::extract::{FromRequest, Request};
use axum::http::{HeaderMap, Method, StatusCode, header::CONTENT_TYPE};
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use quorate_client::{Client, Ledger, LogIndex, ReadOptions};
use serde::de::DeserializeOwned;

use super::body;
use super::callers::Callers;
use super::conditions::{Conditions, reject_conditions};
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
        Ok(body::nonzero(limit).unwrap_or(DEFAULT_LIMIT))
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
        body::parse(&self.body)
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
