//! `POST /add-checkpoint` (c2sp.org/tlog-witness), for the ledgers that are audited here and for other logs.
//!
//! Plain HTTP: requests and answers are public and signed. Bodies, connections and times are bounded.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::header::CONTENT_TYPE;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::follow::Submitted;
use crate::log_witness::LogWitness;
use crate::store::StoreError;
use crate::submission::{Answer, MAX_BODY, Refusal, Submission};

/// At a time.
const CONNECTIONS: usize = 64;
/// Limits the head of a request, and so how long a connection may be idle.
const HEAD: Duration = Duration::from_secs(10);
/// Limits the rest of a request and its answer.
const ANSWER: Duration = Duration::from_secs(10);
const TEXT: &str = "text/plain; charset=utf-8";

#[derive(Debug)]
pub(crate) struct Witnesses {
    /// For the logs that are not audited.
    pub(crate) others: LogWitness,
    /// The audits, by origin. Only the audit of a ledger cosigns its checkpoints, because it remembers what it signed.
    pub(crate) audited: BTreeMap<String, mpsc::Sender<Submitted>>,
    /// Origins that were audited before a restore. `others` does not know what was signed for them.
    pub(crate) retired: BTreeSet<String>,
}

/// Serves until it is dropped.
pub(crate) async fn serve(listener: TcpListener, witnesses: Witnesses) {
    let (witnesses, permits) = (Arc::new(witnesses), Arc::new(Semaphore::new(CONNECTIONS)));
    loop {
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        match listener.accept().await {
            Ok((stream, _)) => {
                let witnesses = Arc::clone(&witnesses);
                tokio::spawn(async move {
                    serve_connection(stream, witnesses).await;
                    drop(permit);
                });
            }
            // Out of file descriptors, or the client is gone already: an immediate retry helps neither.
            Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    }
}

/// Answers the requests of one connection. Its errors concern only the client.
async fn serve_connection(stream: TcpStream, witnesses: Arc<Witnesses>) {
    let service = service_fn(move |request: Request<Incoming>| {
        let witnesses = Arc::clone(&witnesses);
        async move {
            let answered = tokio::time::timeout(ANSWER, answer(request, witnesses)).await;
            let late = |_| respond(StatusCode::REQUEST_TIMEOUT, TEXT, "too slow\n".to_owned());
            Ok::<_, Infallible>(answered.unwrap_or_else(late))
        }
    });
    let mut server = http1::Builder::new();
    server.timer(TokioTimer::new()).header_read_timeout(HEAD);
    server.serve_connection(TokioIo::new(stream), service).await.ok();
}

async fn answer(request: Request<Incoming>, witnesses: Arc<Witnesses>) -> Response<Full<Bytes>> {
    if request.uri().path() != "/add-checkpoint" {
        return respond(StatusCode::NOT_FOUND, TEXT, "POST /add-checkpoint\n".to_owned());
    }
    if request.method() != Method::POST {
        return respond(StatusCode::METHOD_NOT_ALLOWED, TEXT, "POST /add-checkpoint\n".to_owned());
    }
    let Ok(body) = Limited::new(request.into_body(), MAX_BODY).collect().await else {
        return respond(
            StatusCode::BAD_REQUEST,
            TEXT,
            "the body cannot be read, or is too long\n".to_owned(),
        );
    };
    let body = body.to_bytes();
    match add_checkpoint(witnesses, body).await {
        Ok(Ok(Answer::Cosigned(line))) => respond(StatusCode::OK, TEXT, line),
        Ok(Ok(Answer::Refused(refusal))) => {
            let status = StatusCode::from_u16(refusal.status()).unwrap_or(StatusCode::BAD_REQUEST);
            let text = refusal.to_string();
            let text = if text.ends_with('\n') { text } else { text + "\n" };
            respond(status, refusal.content_type(), text)
        }
        Ok(Err(error)) => respond(StatusCode::INTERNAL_SERVER_ERROR, TEXT, format!("{error}\n")),
        Err(Failed) => respond(StatusCode::INTERNAL_SERVER_ERROR, TEXT, "the witness failed\n".to_owned()),
    }
}

/// The witness or the audit has stopped.
struct Failed;

async fn add_checkpoint(
    witnesses: Arc<Witnesses>,
    body: Bytes,
) -> Result<Result<Answer, StoreError>, Failed> {
    let submission = match Submission::parse(&body) {
        Ok(submission) => submission,
        Err(refusal) => return Ok(Ok(Answer::Refused(refusal))),
    };
    if witnesses.retired.contains(submission.origin()) {
        return Ok(Ok(Answer::Refused(Refusal::UnknownOrigin(submission.origin().to_owned()))));
    }
    let Some(audit) = witnesses.audited.get(submission.origin()).cloned() else {
        let answered = tokio::task::spawn_blocking(move || witnesses.others.add_checkpoint(&body)).await;
        return answered.map_err(|_| Failed);
    };
    let (answer, answered) = oneshot::channel();
    audit.send(Submitted { submission, answer }).await.map_err(|_| Failed)?;
    answered.await.map(Ok).map_err(|_| Failed)
}

fn respond(status: StatusCode, content_type: &'static str, text: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(text)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, hyper::header::HeaderValue::from_static(content_type));
    response
}
