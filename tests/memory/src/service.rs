//! The gRPC service `quorate.v1.Ledger` on one connection.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt as _};
use quorate_core::name::LedgerName;
use quorate_core::system::restore::RESTORE_KEY;
use quorate_proto::v1::{self, ledger_server};
use tonic::{Code, Request, Response, Status, Streaming};

use crate::errors::{refusal, unavailable, unimplemented};
use crate::ledger::Ledger;
use crate::log::{self, Subscriber};
use crate::state::State;
use crate::{keys, status, writes};

/// An idle subscription gets a message this often, as on a node.
const HEARTBEAT: Duration = Duration::from_secs(5);

type Reply<T> = Result<Response<T>, Status>;
type Messages<T> = BoxStream<'static, Result<T, Status>>;

#[derive(Debug, Clone)]
pub(crate) struct Connection {
    pub(crate) state: Arc<Mutex<State>>,
    /// The node that the client has dialled.
    pub(crate) node: u8,
    pub(crate) principal: String,
}

impl Connection {
    /// Locks the state, unless the cluster is unavailable.
    pub(crate) fn state(&self) -> Result<MutexGuard<'_, State>, Status> {
        let state = self.state.lock().unwrap();
        if state.is_available { Ok(state) } else { Err(unavailable()) }
    }

    /// Waits until a ledger satisfies a condition, but no longer than `limit`.
    async fn wait(
        &self,
        name: &str,
        limit: Duration,
        is_met: impl Fn(&Ledger) -> bool,
    ) -> Result<(), Status> {
        let mut changes = self.state()?.changes.subscribe();
        let mut timeout = std::pin::pin!(tokio::time::sleep(limit));
        while !is_met(self.state()?.ledger(name)?) {
            tokio::select! {
                () = &mut timeout => break,
                _ = changes.changed() => {}
            }
        }
        Ok(())
    }

    async fn next_message(&self, subscriber: &mut Subscriber) -> Result<v1::SubscribeResponse, Status> {
        self.wait(&subscriber.request.ledger, HEARTBEAT, |ledger| !subscriber.is_up_to_date(ledger)).await?;
        let state = self.state()?;
        let ledger = state.ledger(&subscriber.request.ledger)?;
        subscriber.message(ledger, &state.clock)
    }
}

/// Counts the bytes of a response to a read, or refuses it if it is longer than `limit`.
fn send<T: prost::Message>(state: &mut State, response: T, limit: usize) -> Reply<T> {
    let bytes = response.encoded_len();
    if bytes > limit {
        return Err(refusal(Code::ResourceExhausted, "answer_too_large", "options.max_bytes", "too large"));
    }
    state.bytes_read += bytes;
    Ok(Response::new(response))
}

#[tonic::async_trait]
impl ledger_server::Ledger for Connection {
    type CommitStreamStream = Messages<v1::CommitStreamResponse>;
    type ListTransactionsStream = Messages<v1::ListTransactionsResponse>;
    type SubscribeStream = Messages<v1::SubscribeResponse>;

    async fn commit(&self, request: Request<v1::CommitRequest>) -> Reply<v1::CommitResponse> {
        writes::commit(&mut *self.state()?, &self.principal, request.into_inner()).map(Response::new)
    }

    async fn create_ledger(
        &self,
        request: Request<v1::CreateLedgerRequest>,
    ) -> Reply<v1::CreateLedgerResponse> {
        writes::create_ledger(&mut *self.state()?, &self.principal, request.into_inner()).map(Response::new)
    }

    async fn get(&self, request: Request<v1::GetRequest>) -> Reply<v1::GetResponse> {
        let mut state = self.state()?;
        let ledger = state.ledger(&request.get_ref().ledger)?;
        let response = keys::get(ledger, &state.clock, request.into_inner())?;
        send(&mut state, response, usize::MAX)
    }

    async fn get_many(&self, request: Request<v1::GetManyRequest>) -> Reply<v1::GetManyResponse> {
        let mut state = self.state()?;
        let ledger = state.ledger(&request.get_ref().ledger)?;
        let asks_for_restore = request.get_ref().ledger == LedgerName::SYSTEM
            && request.get_ref().keys.iter().any(|key| key == RESTORE_KEY);
        let ledger = state.pending_restore.as_ref().filter(|_| asks_for_restore).unwrap_or(ledger);
        let limit = keys::max_bytes(request.get_ref().options.as_ref());
        let response = keys::get_many(ledger, &state.clock, request.into_inner())?;
        send(&mut state, response, limit)
    }

    async fn scan(&self, request: Request<v1::ScanRequest>) -> Reply<v1::ScanResponse> {
        let mut state = self.state()?;
        let ledger = state.ledger(&request.get_ref().ledger)?;
        let limit = keys::max_bytes(request.get_ref().options.as_ref());
        let response = keys::scan(ledger, &state.clock, request.into_inner())?;
        send(&mut state, response, limit)
    }

    async fn history(&self, request: Request<v1::HistoryRequest>) -> Reply<v1::HistoryResponse> {
        let mut state = self.state()?;
        let ledger = state.ledger(&request.get_ref().ledger)?;
        let limit = keys::max_bytes(request.get_ref().options.as_ref());
        let response = keys::history(ledger, &state.clock, request.into_inner())?;
        send(&mut state, response, limit)
    }

    async fn get_transaction(
        &self,
        request: Request<v1::GetTransactionRequest>,
    ) -> Reply<v1::GetTransactionResponse> {
        let mut state = self.state()?;
        let ledger = state.ledger(&request.get_ref().ledger)?;
        let limit = keys::max_bytes(request.get_ref().options.as_ref());
        let response = log::transaction(ledger, &state.clock, &self.principal, request.into_inner())?;
        send(&mut state, response, limit)
    }

    async fn list_transactions(
        &self,
        request: Request<v1::ListTransactionsRequest>,
    ) -> Reply<Self::ListTransactionsStream> {
        let request = request.into_inner();
        let messages = log::list(self.state()?.ledger(&request.ledger)?, &request)?;
        Ok(Response::new(stream::iter(messages).map(Ok).boxed()))
    }

    async fn subscribe(&self, request: Request<v1::SubscribeRequest>) -> Reply<Self::SubscribeStream> {
        let state = self.state()?;
        let ledger = state.ledger(&request.get_ref().ledger)?;
        let subscriber = Subscriber::new(ledger, request.into_inner())?;
        let messages =
            stream::try_unfold((self.clone(), subscriber), |(connection, mut subscriber)| async move {
                let message = connection.next_message(&mut subscriber).await?;
                Ok(Some((message, (connection, subscriber))))
            });
        Ok(Response::new(messages.boxed()))
    }

    async fn inclusion_proof(
        &self,
        request: Request<v1::InclusionProofRequest>,
    ) -> Reply<v1::InclusionProofResponse> {
        let request = request.into_inner();
        log::inclusion(self.state()?.ledger(&request.ledger)?, &request).map(Response::new)
    }

    async fn consistency_proof(
        &self,
        request: Request<v1::ConsistencyProofRequest>,
    ) -> Reply<v1::ConsistencyProofResponse> {
        let request = request.into_inner();
        log::consistency(self.state()?.ledger(&request.ledger)?, &request).map(Response::new)
    }

    async fn get_checkpoint(
        &self,
        request: Request<v1::GetCheckpointRequest>,
    ) -> Reply<v1::GetCheckpointResponse> {
        let request = request.into_inner();
        let limit = Duration::from_millis(request.wait_ms.into());
        self.wait(&request.ledger, limit, |ledger| ledger.size() >= request.size).await?;
        let state = self.state()?;
        let ledger = state.ledger(&request.ledger)?;
        let size = ledger.resolve_size(request.size, "size")?;
        let checkpoint = ledger.checkpoint(size, request.trusted_size, &state.clock)?;
        Ok(Response::new(v1::GetCheckpointResponse { checkpoint: Some(checkpoint) }))
    }

    async fn list_ledgers(&self, _: Request<v1::ListLedgersRequest>) -> Reply<v1::ListLedgersResponse> {
        let state = self.state()?;
        let ledgers = state.ledgers.iter().map(|(name, ledger)| status::ledger_info(name, ledger));
        Ok(Response::new(v1::ListLedgersResponse { ledgers: ledgers.collect() }))
    }

    async fn list_epochs(&self, request: Request<v1::ListEpochsRequest>) -> Reply<v1::ListEpochsResponse> {
        let state = self.state()?;
        let mut response = v1::ListEpochsResponse::default();
        if request.get_ref().from_epoch <= state.first_epoch.epoch {
            response.epochs.push(state.first_epoch.clone());
        }
        Ok(Response::new(response))
    }

    async fn status(&self, _: Request<v1::StatusRequest>) -> Reply<v1::StatusResponse> {
        Ok(Response::new(status::status(&*self.state()?, self.node)))
    }

    async fn commit_stream(
        &self,
        _: Request<Streaming<v1::CommitStreamRequest>>,
    ) -> Reply<Self::CommitStreamStream> {
        Err(unimplemented("CommitStream"))
    }

    async fn login(&self, _: Request<v1::LoginRequest>) -> Reply<v1::LoginResponse> {
        Err(unimplemented("Login"))
    }

    async fn submit_evidence(
        &self,
        _: Request<v1::SubmitEvidenceRequest>,
    ) -> Reply<v1::SubmitEvidenceResponse> {
        Err(unimplemented("SubmitEvidence"))
    }
}
