//! Receives OpenTelemetry logs (OTLP/HTTP) and appends them as events. A request succeeds only when its records are certified.
//!
//! A repeated request is stored again, unless it has an `Idempotency-Key`. OTLP has no request ID, and one derived from the body would
//! leave a permanent hash of erasable events in the log.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::Response;
use bytes::Bytes;
use quorate_client::{EventStream, Ledger, PutOptions, Transaction};
use quorate_core::entry::MAX_OPS;
use quorate_core::hash::sha256;
use quorate_events::MAX_EVENT_BYTES;
use quorate_events::otlp::{self, Converted, Encoding, RequestError};
use tokio::sync::Semaphore;

use super::callers::Callers;
use super::conditions::reject_conditions;
use super::input::idempotency_key;
use crate::budget::Budget;
use crate::problem::Problem;
use crate::web::{JSON, response};

/// The memory for events that are not committed yet.
const BUFFERED_BYTES: usize = 256 << 20;
/// A decoded request is several times the size of its body, so few are decoded at a time.
const CONVERSIONS: usize = 4;

pub(crate) struct Logs {
    callers: Arc<Callers>,
    body_bytes: usize,
    conversions: Arc<Semaphore>,
    events: Budget,
}

pub(super) async fn export(
    State(logs): State<Arc<Logs>>,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    if uri.query().is_some_and(|query| !query.is_empty()) {
        return Err(Problem::invalid(
            "this path takes no parameters; use the headers Quorate-Ledger and Quorate-Stream",
        ));
    }
    let ledger = logs.callers.client(&headers)?.ledger(name(&headers, "quorate-ledger")?);
    reject_conditions(&Method::POST, &headers)?;
    let key = idempotency_key(&headers)?;
    let stream = EventStream::new(name(&headers, "quorate-stream")?)?;
    let encoding = Logs::encoding(&headers)
        .ok_or_else(|| unsupported("Content-Type: expected application/x-protobuf or application/json"))?;
    let Converted { json, lengths, rejected } = logs.convert(&headers, body.clone(), encoding).await?;
    let busy = || Problem::overloaded("too many records are waiting for the cluster; try again later");
    commit(&ledger, &stream, logs.events.hold(json).ok_or_else(busy)?, lengths, key).await?;
    Ok(response(encoding.media_type(), otlp::success(encoding, rejected)))
}

impl Logs {
    pub(super) fn new(callers: Arc<Callers>, body_bytes: usize) -> Self {
        Self {
            callers,
            body_bytes,
            conversions: Arc::new(Semaphore::new(CONVERSIONS)),
            events: Budget::new(BUFFERED_BYTES),
        }
    }

    pub(crate) fn encoding(headers: &HeaderMap) -> Option<Encoding> {
        let media_type = headers.get(CONTENT_TYPE)?.to_str().ok()?.split(';').next()?.trim();
        [Encoding::Protobuf, Encoding::Json]
            .into_iter()
            .find(|it| it.media_type().eq_ignore_ascii_case(media_type))
    }

    async fn convert(
        &self,
        headers: &HeaderMap,
        body: Bytes,
        encoding: Encoding,
    ) -> Result<Converted, Problem> {
        let compression = headers.get(CONTENT_ENCODING).map(|it| it.as_bytes().to_ascii_lowercase());
        let inflate_to = match compression.as_deref() {
            None | Some(b"" | b"identity") => None,
            Some(b"gzip") => Some(self.body_bytes),
            Some(_) => return Err(unsupported("Content-Encoding: expected gzip or none")),
        };
        let permit = Arc::clone(&self.conversions).acquire_owned().await.map_err(Problem::overloaded)?;
        let conversion = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            otlp::convert(&body, encoding, inflate_to)
        });
        conversion.await.map_err(Problem::failed)?.map_err(|error| match error {
            RequestError::Malformed(..) => Problem::invalid(error),
            RequestError::TooLarge(..) => Problem::too_large(error),
        })
    }
}

/// Commits the events in order, in as few transactions as possible.
async fn commit(
    ledger: &Ledger,
    stream: &EventStream,
    mut json: Bytes,
    lengths: Vec<usize>,
    idempotency_key: Option<&[u8]>,
) -> Result<(), Problem> {
    let (mut lengths, mut committed) = (lengths.into_iter().peekable(), 0);
    while lengths.peek().is_some() {
        let (mut events, mut bytes) = (Vec::new(), 0);
        while let Some(length) =
            lengths.next_if(|length| events.len() < MAX_OPS && bytes + length <= MAX_EVENT_BYTES)
        {
            bytes += length;
            events.push(json.split_to(length));
        }
        let options = PutOptions::new().content_type(JSON);
        // Each transaction of the request needs its own key.
        let key = idempotency_key
            .map(|key| sha256(&[format!("log record {committed}\n").as_bytes(), key]).to_string());
        let transaction = key.into_iter().fold(Transaction::new(), Transaction::idempotency_key);
        match ledger.append_with(stream.name(), events, options, transaction).await {
            Ok(appended) => committed += appended.keys.len(),
            Err(error) => {
                let mut problem = Problem::from(error);
                if idempotency_key.is_none() {
                    problem.detail =
                        problem.detail.replace(": repeat the request with the same idempotency key", "");
                }
                if committed > 0 {
                    problem.detail = format!("after {committed} records were committed: {}", problem.detail);
                }
                return Err(problem);
            }
        }
    }
    Ok(())
}

fn name<'a>(headers: &'a HeaderMap, header: &str) -> Result<&'a str, Problem> {
    let value = headers.get(header).map_or(Ok("default"), |value| str::from_utf8(value.as_bytes()));
    value.map_err(|_| Problem::invalid_field(header, "expected UTF-8"))
}

fn unsupported(detail: &str) -> Problem {
    Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "invalid_argument", detail)
}
