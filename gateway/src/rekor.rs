//! The HTTP interface of Rekor v2. Reads are public, and a submission is authorised by its signature.

use std::borrow::Borrow;
use std::path::PathBuf;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{StatusCode, Uri, header::CACHE_CONTROL};
use axum::middleware::map_request_with_state;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use bytes::Bytes;
use quorate_base::service::Reloading;
use quorate_client::Client;
use quorate_net::tls::files::read_secret;
use quorate_sigstore::{Error, Log, SecretKey, Sequencer, Submission};
use tokio::sync::OnceCell;

use crate::config::LogConfig;
use crate::problem::{Problem, allow};
use crate::telemetry::Telemetry;
use crate::web::{Document, RouterExt as _, TEXT, response};

const PREFIX: &str = "/api/v2/";
/// Longer requests hold an envelope, and hashing it would delay the other tasks of the thread.
const INLINE_BYTES: usize = 16 << 10;

pub(crate) struct Rekor {
    client: Client,
    pub(crate) config: LogConfig,
    key: Arc<LogKey>,
    /// Started on first use, so that a gateway can start while the cluster is down.
    sequencer: OnceCell<Arc<Sequencer>>,
}

struct LogKey {
    secret: Reloading<SecretKey>,
    telemetry: Arc<Telemetry>,
}

impl LogKey {
    /// Reads the file again only if the key in memory is not the wanted one, so that a wrong file never displaces the key in force.
    fn find(&self, public_key: &[u8; 32]) -> Option<Arc<SecretKey>> {
        let warn = |why: &str| self.telemetry.warn(&format!("cannot load the Sigstore log's key: {why}"));
        let is_wanted = |key: &Arc<SecretKey>| key.public_key() == *public_key;
        Some(self.secret.value())
            .filter(is_wanted)
            .or_else(|| Some(self.secret.reload(warn)).filter(is_wanted))
    }
}

fn read_key([path]: &[PathBuf; 1]) -> Result<SecretKey, Box<dyn std::error::Error>> {
    Ok(SecretKey::from_pem(&read_secret(path)?)?)
}

impl Rekor {
    pub(crate) fn new(client: &Client, config: LogConfig, telemetry: &Arc<Telemetry>) -> Self {
        let secret = match config.key_file.clone() {
            Some(path) => Reloading::new(config.key.clone(), [path], read_key),
            None => Reloading::fixed(config.key.clone()),
        };
        let key = Arc::new(LogKey { secret, telemetry: Arc::clone(telemetry) });
        Self { client: client.clone(), config, key, sequencer: OnceCell::new() }
    }

    pub(crate) async fn sequencer(&self) -> Result<&Arc<Sequencer>, Error> {
        let start = || async {
            let (log, key) =
                (Log::open(self.client.ledger(&self.config.ledger)).await?, Arc::clone(&self.key));
            // Only a successor or a restore explains another key. Either must not stop the gateway's other interfaces.
            if log.closed().is_empty()
                && key.find(log.descriptor().key.public_key()).is_none()
                && !log.is_inherited().await?
            {
                let problem = format!("it is not the key of the log at {}", log.descriptor().url);
                return Err(Error::Invalid { what: "log key", problem });
            }
            Ok(Arc::new(Sequencer::with_keys(log, move |public_key| key.find(public_key))))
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
