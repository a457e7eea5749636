//! Receives OpenTelemetry logs (OTLP/HTTP) and appends them as events. A request succeeds only when its records are certified.
//!
//! OTLP has no request ID. Without an `Idempotency-Key`, a retry is recognised by its records, if they are unique. The log keeps a hash of
//! that key for ever, so the key includes the caller's secret: a reader must not be able to confirm a guess of an erased event.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::Response;
use bytes::Bytes;
use quorate_client::{Error as ClientError, EventStream, Hash, PutOptions};
use quorate_core::entry::MAX_OPS;
use quorate_core::hash::sha256;
use quorate_events::MAX_EVENT_BYTES;
use quorate_events::otlp::{self, Converted, Encoding, RequestError};
use quorate_trail::{AppendOptions, Route};
use tokio::sync::Semaphore;

use super::callers::{Callers, secret};
use super::conditions::reject_conditions;
use super::input::idempotency_key;
use crate::limits::Budget;
use crate::problem::Problem;
use crate::web::{JSON, response};

/// The memory for events that are not committed yet.
const BUFFERED_BYTES: usize = 256 << 20;
/// A decoded request is several times the size of its body, so few are decoded at a time.
const CONVERSIONS: usize = 4;
const REPEATED: &str = "an identical request was committed before, so its records were not stored again";

pub(crate) struct Logs {
    callers: Arc<Callers>,
    body_bytes: usize,
    conversions: Arc<Semaphore>,
    events: Budget,
}

/// How a repetition of a request is recognised.
#[derive(Clone, Copy)]
enum Identity<'a> {
    Given(&'a [u8]),
    Derived(Hash),
    Unknown,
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
    let route = logs.callers.route(&headers, name(&headers, "quorate-ledger")?)?;
    reject_conditions(&Method::POST, &headers)?;
    let key = idempotency_key(&headers)?;
    let stream = EventStream::new(name(&headers, "quorate-stream")?)?;
    let encoding = Logs::encoding(&headers)
        .ok_or_else(|| unsupported("Content-Type: expected application/x-protobuf or application/json"))?;
    let secret = secret(&headers)?.filter(|_| key.is_none());
    let (converted, digest) = logs.convert(&headers, body.clone(), encoding, secret).await?;
    let Converted { json, lengths, rejected, mut warnings, .. } = converted;
    let busy = || Problem::overloaded("too many records are waiting for the cluster; try again later");
    let identity = match (key, digest) {
        (Some(key), _) => Identity::Given(key),
        (None, Some(digest)) => Identity::Derived(sha256(&[digest.as_bytes(), stream.name().as_bytes()])),
        (None, None) => Identity::Unknown,
    };
    let is_known =
        commit(&route, &stream, logs.events.hold(json).ok_or_else(busy)?, lengths, identity).await?;
    if is_known && matches!(identity, Identity::Derived(_)) {
        warnings.push(REPEATED.to_owned());
    }
    Ok(response(encoding.media_type(), otlp::success(encoding, rejected, &warnings)))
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

    /// With a secret, this also returns a keyed digest of the records, if they are unique.
    async fn convert(
        &self,
        headers: &HeaderMap,
        body: Bytes,
        encoding: Encoding,
        secret: Option<Hash>,
    ) -> Result<(Converted, Option<Hash>), Problem> {
        let compression = headers.get(CONTENT_ENCODING).map(|it| it.as_bytes().to_ascii_lowercase());
        let inflate_to = match compression.as_deref() {
            None | Some(b"" | b"identity") => None,
            Some(b"gzip") => Some(self.body_bytes),
            Some(_) => return Err(unsupported("Content-Encoding: expected gzip or none")),
        };
        let permit = Arc::clone(&self.conversions).acquire_owned().await.map_err(Problem::overloaded)?;
        let conversion = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let converted = otlp::convert(&body, encoding, inflate_to)?;
            // Not of the body, because gzip includes the time of each attempt.
            let digest = secret.filter(|_| converted.is_unique).map(|secret| {
                sha256(&[secret.as_bytes(), encoding.media_type().as_bytes(), &converted.json])
            });
            Ok((converted, digest))
        });
        conversion.await.map_err(Problem::failed)?.map_err(|error| match error {
            RequestError::Malformed(..) => Problem::invalid(error),
            RequestError::TooLarge(..) => Problem::too_large(error),
        })
    }
}

/// Commits the events in order, in as few transactions as possible. Returns whether an earlier request had committed any of them.
async fn commit(
    route: &Route,
    stream: &EventStream,
    mut json: Bytes,
    lengths: Vec<usize>,
    identity: Identity<'_>,
) -> Result<bool, Problem> {
    let mut lengths = lengths.into_iter().peekable();
    let mut committed = 0;
    let mut is_known = false;
    while lengths.peek().is_some() {
        let (mut events, mut bytes) = (Vec::new(), 0);
        while let Some(length) =
            lengths.next_if(|length| events.len() < MAX_OPS && bytes + length <= MAX_EVENT_BYTES)
        {
            bytes += length;
            events.push(json.split_to(length));
        }
        let key = match &identity {
            Identity::Given(key) => Some(*key),
            Identity::Derived(key) => Some(key.as_bytes().as_slice()),
            Identity::Unknown => None,
        };
        let options = AppendOptions {
            put: PutOptions::new().content_type(JSON),
            // Each transaction of the request needs its own key.
            idempotency_key: key
                .map(|key| sha256(&[format!("log record {committed}\n").as_bytes(), key]).to_string().into()),
            ..AppendOptions::default()
        };
        is_known |= match route.append(stream, &events, &options).await {
            Ok(appended) => appended.known,
            // The key implies the same records, so the first copy differs only because it was erased.
            Err(ClientError::IdempotencyKeyReused { .. }) if matches!(identity, Identity::Derived(_)) => true,
            Err(error) => return Err(failure(error, identity, committed)),
        };
        committed += events.len();
    }
    Ok(is_known)
}

fn failure(error: ClientError, identity: Identity<'_>, committed: usize) -> Problem {
    let mut problem = match error {
        // Exporters drop their records after a 409, but a freeze can end.
        ClientError::Frozen { .. } => Problem::new(StatusCode::SERVICE_UNAVAILABLE, "ledger_frozen", error),
        // The same holds for a 500 and a full disk. This transaction was not sent, but a retry must also recognise earlier ones.
        ClientError::TrustStore(_) if committed == 0 || !matches!(identity, Identity::Unknown) => {
            Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", error)
        }
        error => Problem::from(error),
    };
    if !matches!(identity, Identity::Given(_)) {
        problem.detail = problem.detail.replace(": repeat the request with the same idempotency key", "");
    }
    if committed > 0 {
        problem.detail = format!("after {committed} records were committed: {}", problem.detail);
    }
    problem
}

fn name<'a>(headers: &'a HeaderMap, header: &str) -> Result<&'a str, Problem> {
    let value = headers.get(header).map_or(Ok("default"), |value| str::from_utf8(value.as_bytes()));
    value.map_err(|_| Problem::invalid_field(header, "expected UTF-8"))
}

fn unsupported(detail: &str) -> Problem {
    Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "invalid_argument", detail)
}
