//! The HTTP interface of Rekor v2. Reads are public, and a submission is authorised by its signature.

use std::borrow::Borrow;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{StatusCode, Uri, header::CACHE_CONTROL};
use axum::middleware::map_request_with_state;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use bytes::Bytes;
use quorate_client::{Client, Ledger};
use quorate_sigstore::{Error, Log, Sequencer, Submission};
use tokio::sync::OnceCell;

use crate::config::LogConfig;
use crate::problem::{Problem, allow};
use crate::web::{Document, RouterExt as _, TEXT, response};

const PREFIX: &str = "/api/v2/";
/// Longer requests hold an envelope, and hashing it would delay the other tasks of the thread.
const INLINE_BYTES: usize = 16 << 10;

pub(crate) struct Rekor {
    ledger: Ledger,
    pub(crate) config: LogConfig,
    /// Started on first use, so that a gateway can start while the cluster is down.
    sequencer: OnceCell<Arc<Sequencer>>,
}

impl Rekor {
    pub(crate) fn new(client: &Client, config: LogConfig) -> Self {
        Self { ledger: client.ledger(&config.ledger), config, sequencer: OnceCell::new() }
    }

    pub(crate) async fn sequencer(&self) -> Result<&Arc<Sequencer>, Error> {
        let start = || async {
            let log = Log::open(self.ledger.clone()).await?;
            Sequencer::start(log, self.config.key.clone()).map(Arc::new)
        };
        self.sequencer.get_or_try_init(start).await
    }

    pub(crate) fn routes(self: Arc<Self>) -> Router {
        Router::new()
            .route("/api/v2/log/entries", allow("POST").post(submit))
            .route("/api/v2/checkpoint", allow("GET, HEAD").get(checkpoint))
            .prefix(PREFIX, allow("GET, HEAD").get(tile))
            .layer(map_request_with_state(self, add_sequencer))
    }
}

async fn add_sequencer(State(rekor): State<Arc<Rekor>>, mut request: Request) -> Result<Request, Problem> {
    let sequencer = rekor.sequencer().await.map_err(own_failure)?;
    request.extensions_mut().insert(Arc::clone(sequencer));
    Ok(request)
}

async fn submit(sequencer: Extension<Arc<Sequencer>>, body: Bytes) -> Result<impl IntoResponse, Problem> {
    let inclusion = sequencer.submit(parse(body.clone()).await?).await.map_err(own_failure)?;
    Ok((StatusCode::CREATED, Document(inclusion.to_json())))
}

async fn checkpoint(sequencer: Extension<Arc<Sequencer>>) -> Result<Response, Problem> {
    Ok(response(TEXT, sequencer.checkpoint().await.map_err(own_failure)?.to_string()))
}

async fn tile(sequencer: Extension<Arc<Sequencer>>, uri: Uri) -> Result<impl IntoResponse, Problem> {
    let path = uri.path()[PREFIX.len()..].parse().map_err(Problem::not_found)?;
    let tile = sequencer.log().tile(path).await.map_err(own_failure)?;
    let tile = tile.ok_or_else(|| Problem::not_found("the log has not reached this tile"))?;
    Ok(([(CACHE_CONTROL, "max-age=31536000, immutable")], response("application/octet-stream", tile)))
}

async fn parse(body: Bytes) -> Result<Submission, Problem> {
    if body.len() <= INLINE_BYTES {
        return Ok(Submission::parse(&body)?);
    }
    Ok(tokio::task::spawn_blocking(move || Submission::parse(&body)).await.map_err(Problem::overloaded)??)
}

/// The gateway uses the ledger with its own identity, so a refusal by the cluster is not the caller's fault. In particular, status
/// 409 must mean only that the entry is in the log.
fn own_failure(error: impl Borrow<Error>) -> Problem {
    let error = error.borrow();
    let problem = Problem::from(error);
    if problem.is_server_error() || matches!(error, Error::Duplicate(_) | Error::SignerRefused(_)) {
        return problem;
    }
    Problem::new(StatusCode::BAD_GATEWAY, "log_unusable", format!("the gateway cannot use its log: {error}"))
}
