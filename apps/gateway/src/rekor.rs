//! The HTTP interface of Rekor v2. Reads are public, and a submission is authorised by its signature.

use hyper::header::{CACHE_CONTROL, HeaderValue};
use hyper::{Method, StatusCode};
use quorate_client::{Client, Ledger};
use quorate_sigstore::{Error, Log, Sequencer, Submission};
use tokio::sync::OnceCell;

use crate::config::LogConfig;
use crate::message::{Request, Response, TEXT, json, response};
use crate::problem::Problem;

/// Longer requests hold an envelope, and hashing it would delay the other tasks of the thread.
const INLINE_BYTES: usize = 16 << 10;

pub(crate) struct Rekor {
    ledger: Ledger,
    pub(crate) config: LogConfig,
    /// Started on first use, so that a gateway can start while the cluster is down.
    sequencer: OnceCell<Sequencer>,
}

impl Rekor {
    pub(crate) const PREFIX: &str = "/api/v2/";

    pub(crate) fn new(client: &Client, config: LogConfig) -> Self {
        Self { ledger: client.ledger(&config.ledger), config, sequencer: OnceCell::new() }
    }

    pub(crate) async fn sequencer(&self) -> Result<&Sequencer, Error> {
        let start =
            || async { Sequencer::start(Log::open(self.ledger.clone()).await?, self.config.key.clone()) };
        self.sequencer.get_or_try_init(start).await
    }

    pub(crate) async fn respond(&self, request: &Request) -> Result<Response, Problem> {
        let sequencer = self.sequencer().await.map_err(|error| own_failure(&error))?;
        match (request.method(), &request.uri().path()[Self::PREFIX.len()..]) {
            (&Method::POST, "log/entries") => {
                let inclusion =
                    sequencer.submit(parse(request).await?).await.map_err(|error| own_failure(&error))?;
                Ok(json(StatusCode::CREATED, &inclusion.to_json()))
            }
            (_, "log/entries") => Err(Problem::wrong_method("POST")),
            (&Method::GET | &Method::HEAD, "checkpoint") => {
                let note = sequencer.checkpoint().await.map_err(|error| own_failure(&error))?;
                Ok(response(StatusCode::OK, TEXT, note.to_string()))
            }
            (&Method::GET | &Method::HEAD, path) => {
                let tile = sequencer
                    .log()
                    .tile(path.parse().map_err(Problem::not_found)?)
                    .await
                    .map_err(|error| own_failure(&error))?;
                let tile = tile.ok_or_else(|| Problem::not_found("the log has not reached this tile"))?;
                let mut response = response(StatusCode::OK, "application/octet-stream", tile);
                response
                    .headers_mut()
                    .insert(CACHE_CONTROL, HeaderValue::from_static("max-age=31536000, immutable"));
                Ok(response)
            }
            _ => Err(Problem::wrong_method("GET, HEAD")),
        }
    }
}

async fn parse(request: &Request) -> Result<Submission, Problem> {
    let body = request.body().clone();
    if body.len() <= INLINE_BYTES {
        return Ok(Submission::parse(&body)?);
    }
    Ok(tokio::task::spawn_blocking(move || Submission::parse(&body)).await.map_err(Problem::overloaded)??)
}

/// The gateway uses the ledger with its own identity, so a refusal by the cluster is not the caller's fault. In particular, status
/// 409 must mean only that the entry is in the log.
fn own_failure(error: &Error) -> Problem {
    match Problem::from(error) {
        problem
            if problem.is_server_error()
                || matches!(error, Error::Duplicate(_) | Error::SignerRefused(_)) =>
        {
            problem
        }
        _ => Problem::new(
            StatusCode::BAD_GATEWAY,
            "log_unusable",
            format!("the gateway cannot use its log: {error}"),
        ),
    }
}
