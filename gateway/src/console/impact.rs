//! Answers impact queries from the user's verified copy of a ledger, which is the one that `quorate impact` keeps.
//!
//! The first update of a copy can take longer than a request may, so a search runs on its own. The page repeats its request until
//! the response has the result: `{"impact": …, "size": N}` or `{"unknown_advisory": ID}`. Until then, the response is
//! `{"copied": N, "size": N}`.

use std::collections::VecDeque;
use std::time::Duration;

use axum::http::StatusCode;
use bytes::Bytes;
use quorate_client::{CheckpointOptions, Client, ReadOptions};
use quorate_core::name::LedgerName;
use quorate_keys::registry::RETRACTIONS;
use quorate_mirror::{Error as MirrorError, Mirror, Subject, Target};
use serde::Deserialize;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, watch};

use super::host::Refusal;

/// A further search cancels the oldest one, whose reader has most likely left.
const SEARCHES: usize = 8;
/// How long a request waits for the result before it reports the progress.
const WAIT: Duration = Duration::from_secs(2);

#[derive(Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
struct Request {
    ledger: String,
    /// Empty for everything that is withdrawn.
    subject: String,
    /// New for each search, so that a reader never gets a result that an earlier one left behind.
    ticket: String,
}

enum State {
    Running { copied: u64, size: u64 },
    Done(Result<Bytes, Refusal>),
}

/// The searches whose results have not been fetched, oldest first.
#[derive(Default)]
pub(super) struct Searches(Mutex<VecDeque<(Request, watch::Receiver<State>)>>);

impl Searches {
    /// Starts or continues the search that `body` describes.
    pub(super) async fn answer(&self, client: Client, body: &[u8]) -> Result<Bytes, Refusal> {
        let mut state = self.find_or_start(client, serde_json::from_slice(body).map_err(invalid)?).await?;
        let done = state.wait_for(|state| matches!(state, State::Done(_)));
        let has_ended = tokio::time::timeout(WAIT, done).await.is_ok();
        let response = match &*state.borrow() {
            State::Done(result) => result.clone(),
            State::Running { .. } if has_ended => Err(Refusal::internal("the search ended without a result")),
            State::Running { copied, size } => {
                return Ok(json!({"copied": copied, "size": size}).to_string().into());
            }
        };
        self.0.lock().await.retain(|(_, other)| !other.same_channel(&state));
        response
    }

    /// Cancels all searches. They were started with other permissions.
    pub(super) async fn clear(&self) {
        self.0.lock().await.clear();
    }

    async fn find_or_start(
        &self,
        client: Client,
        request: Request,
    ) -> Result<watch::Receiver<State>, Refusal> {
        let mut searches = self.0.lock().await;
        if let Some((_, state)) = searches.iter().find(|(other, _)| *other == request) {
            return Ok(state.clone());
        }
        let ledger = LedgerName::new(&request.ledger).map_err(invalid)?;
        let subject = Some(request.subject.trim()).filter(|text| !text.is_empty());
        let subject = subject.map(Subject::parse).transpose().map_err(invalid)?;
        let (sender, state) = watch::channel(State::Running { copied: 0, size: 0 });
        let work = async move || {
            let progress = |copied, size| drop(sender.send_replace(State::Running { copied, size }));
            tokio::select! {
                result = search(&client, ledger.as_str(), subject.as_slice(), &progress) => {
                    sender.send_replace(State::Done(result));
                }
                () = sender.closed() => {}
            }
        };
        // Calls to SQLite block their thread.
        tokio::task::spawn_blocking(move || Handle::current().block_on(work()));
        if searches.len() == SEARCHES {
            searches.pop_front();
        }
        searches.push_back((request, state.clone()));
        Ok(state)
    }
}

async fn search(
    client: &Client,
    name: &str,
    subjects: &[Subject],
    progress: &dyn Fn(u64, u64),
) -> Result<Bytes, Refusal> {
    let ledger = client.ledger(name);
    // A copy that is up to date needs no read, so it would answer a principal who may not read the ledger.
    ledger.get(RETRACTIONS.prefix(), ReadOptions::new()).await?;
    let latest = ledger.checkpoint(CheckpointOptions::latest()).await?;
    let directory = quorate_context::default_artifacts_dir().map_err(Refusal::internal)?;
    let mut mirror =
        Mirror::open_for_artifacts(&Target::in_directory(&directory, &latest.checkpoint().origin)).await?;
    mirror.check_for_loss(client, name).await?;
    let mut snapshot = mirror.snapshot(&ledger, progress).await?;
    let impact = snapshot.impact(subjects).await?;
    let unmatched: Vec<_> = impact.unmatched.iter().map(|position| &subjects[*position]).collect();
    if let Some(id) = snapshot.unknown_advisory(&unmatched).await? {
        return Ok(json!({"unknown_advisory": id}).to_string().into());
    }
    let size = snapshot.updated.checkpoint.checkpoint().size.get();
    Ok(json!({"impact": impact, "size": size}).to_string().into())
}

fn invalid(error: impl ToString) -> Refusal {
    Refusal::new(StatusCode::BAD_REQUEST, error)
}

impl From<MirrorError> for Refusal {
    fn from(error: MirrorError) -> Self {
        match error {
            MirrorError::Client(error) => error.into(),
            error => Self::internal(format!(
                "the local copy of the ledger: {error}; `quorate impact` says what to do"
            )),
        }
    }
}
