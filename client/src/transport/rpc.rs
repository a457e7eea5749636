//! The calls: where each request goes, and what it is answered with.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::BoxStream;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use quorate_base::time::clock::Deadline;
use quorate_core::system::hardening::AdminSignature;
use quorate_proto::codec::SizedCodec;
use quorate_proto::{ADMIN_SIGNATURE_METADATA, v1};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::metadata::MetadataValue;
use tonic::{Request, Status};

use super::Replica;
use super::failure::{Failure, failure};
use super::link::Link;
use crate::credentials::Identity;

/// Which replica a request goes to first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// The leader: requests that change something, and those that only the leader answers.
    Leader,
    /// Any replica: reads.
    Any,
}

/// A request that is answered with one message, or with a stream.
pub(crate) trait Rpc: Clone + Send + Sync {
    type Response: Send + 'static;

    const ROUTE: Route;
    /// Whether a response means that the cluster has changed something.
    const IS_CHANGE: bool = matches!(Self::ROUTE, Route::Leader);

    /// Sends it on a link, and waits no longer than `timeout`.
    fn send_on(
        self,
        link: &Arc<Link>,
        timeout: Duration,
    ) -> impl Future<Output = Result<Self::Response, Failure>> + Send;

    /// Sends it to a replica with this identity, or with the current one.
    fn send_as(
        self,
        identity: Option<&Arc<Identity>>,
        replica: &Replica,
        timeout: Duration,
    ) -> impl Future<Output = Result<Self::Response, Failure>> + Send {
        async move {
            let link = replica.link(identity).map_err(|error| Failure::Final(error.into()))?;
            let attempt = replica.diagnostics().attempt::<Self>(replica.endpoint());
            let result = self.send_on(&link, timeout).await;
            if let Some(mut attempt) = attempt {
                attempt.end(result.as_ref().err());
            }
            result.map_err(|failure| link.allow_for_rotation(failure, Self::ROUTE == Route::Leader))
        }
    }

    /// Sends it to a replica with the current identity.
    fn send(
        self,
        replica: &Replica,
        timeout: Duration,
    ) -> impl Future<Output = Result<Self::Response, Failure>> + Send {
        self.send_as(None, replica, timeout)
    }

    /// Sends a request that only this replica can answer, and that nothing else repeats.
    ///
    /// tonic keeps the connection attempt of an abandoned call, and gives its failure to the next call, however much later. So
    /// a replica counts as unreachable only after a second attempt.
    fn probe(
        self,
        replica: &Replica,
        timeout: Duration,
    ) -> impl Future<Output = Result<Self::Response, Failure>> + Send {
        async move {
            let deadline = Deadline::after(timeout);
            match (self.clone().send(replica, timeout).await, deadline.remaining()) {
                (Err(Failure::TryAgain { no_effect: true, .. }), Some(left)) => {
                    self.send(replica, left).await
                }
                (answer, _) => answer,
            }
        }
    }

    /// How many cosignatures it asks for, if it asks for any.
    fn min_cosigners(&mut self) -> Option<&mut u32> {
        None
    }

    /// Its size on the wire, where that matters for retries.
    fn bytes(&self) -> usize {
        0
    }
}

/// The field of a request in which it says how many cosignatures it asks for.
trait AsksForCosigners {
    fn min_cosigners(&mut self) -> Option<&mut u32>;
}

impl AsksForCosigners for u32 {
    fn min_cosigners(&mut self) -> Option<&mut u32> {
        Some(self)
    }
}

impl AsksForCosigners for Option<v1::ReadOptions> {
    fn min_cosigners(&mut self) -> Option<&mut u32> {
        self.as_mut().map(|options| &mut options.min_cosigners)
    }
}

macro_rules! unary {
    ($service:ident, $route:ident, is_change = $is_change:literal: $($request:ident $([$field:ident])? => $method:ident -> $response:ident;)*) => { $(
        impl Rpc for v1::$request {
            type Response = v1::$response;

            const ROUTE: Route = Route::$route;
            const IS_CHANGE: bool = $is_change;

            /// Not an `async fn`, which every crate that awaits it would compile again, with gRPC and the decoder of the answer.
            fn send_on(self, link: &Arc<Link>, timeout: Duration) -> impl Future<Output = Result<v1::$response, Failure>> {
                let call = async move {
                    let mut client = link.$service.clone();
                    let mut request = Request::new(self);
                    request.set_timeout(timeout);
                    // Passed by value, it would be in this future twice.
                    let answer = pin!(client.$method(request));
                    within(link, timeout, answer).await
                };
                call.boxed()
            }

            fn bytes(&self) -> usize {
                prost::Message::encoded_len(self)
            }

            $(fn min_cosigners(&mut self) -> Option<&mut u32> {
                self.$field.min_cosigners()
            })?
        }
    )* };
}

unary! {
    client, Any, is_change = false:
    GetRequest [options] => get -> GetResponse;
    GetManyRequest [options] => get_many -> GetManyResponse;
    ScanRequest [options] => scan -> ScanResponse;
    HistoryRequest [options] => history -> HistoryResponse;
    GetTransactionRequest [options] => get_transaction -> GetTransactionResponse;
    InclusionProofRequest => inclusion_proof -> InclusionProofResponse;
    ConsistencyProofRequest => consistency_proof -> ConsistencyProofResponse;
    GetCheckpointRequest [min_cosigners] => get_checkpoint -> GetCheckpointResponse;
    ListLedgersRequest => list_ledgers -> ListLedgersResponse;
    ListEpochsRequest => list_epochs -> ListEpochsResponse;
    StatusRequest => status -> StatusResponse;
    SubmitEvidenceRequest => submit_evidence -> SubmitEvidenceResponse;
}

unary! {
    client, Leader, is_change = true:
    CommitRequest [min_cosigners] => commit -> CommitResponse;
    CreateLedgerRequest => create_ledger -> CreateLedgerResponse;
    LoginRequest => login -> LoginResponse;
}

unary! {
    admin, Leader, is_change = false:
    ListMembersRequest => list_members -> ListMembersResponse;
    ListAccessRequest => list_access -> ListAccessResponse;
}

unary! {
    admin, Leader, is_change = true:
    InviteRequest => invite -> InviteResponse;
    PromoteRequest => promote -> ChangeResponse;
    RemoveRequest => remove -> ChangeResponse;
    ReplaceRequest => replace -> ChangeResponse;
    MoveNodesRequest => move_nodes -> ChangeResponse;
    TransferLeadershipRequest => transfer_leadership -> TransferLeadershipResponse;
    DrainRequest => drain -> DrainResponse;
    DeposeRequest => depose -> DeposeResponse;
    FreezeRequest => freeze -> FreezeResponse;
    ThawRequest => thaw -> FreezeResponse;
    DropLedgerRequest => drop_ledger -> DropLedgerResponse;
    ExpireLedgerRequest => expire_ledger -> ChangeAccessResponse;
    ChangeAccessRequest => change_access -> ChangeAccessResponse;
    HardenRequest => harden -> ChangeAccessResponse;
    AcceptRestoreRequest => accept_restore -> ChangeAccessResponse;
    ReportBackupRequest => report_backup -> ReportBackupResponse;
}

/// A call that carries an administrator's signature in its metadata.
#[derive(Debug, Clone)]
pub(crate) struct Signed<R> {
    pub(crate) request: R,
    pub(crate) signature: AdminSignature,
}

macro_rules! signed {
    ($($request:ident => $service:ident.$method:ident;)*) => { $(
        impl Rpc for Signed<v1::$request> {
            type Response = <v1::$request as Rpc>::Response;
            const ROUTE: Route = Route::Leader;

            fn send_on(self, link: &Arc<Link>, timeout: Duration) -> impl Future<Output = Result<Self::Response, Failure>> {
                let call = async move {
                    let mut client = link.$service.clone();
                    let mut request = Request::new(self.request);
                    request.set_timeout(timeout);
                    let signature = MetadataValue::from_bytes(&prost::Message::encode_to_vec(&self.signature));
                    request.metadata_mut().insert_bin(ADMIN_SIGNATURE_METADATA, signature);
                    let response = pin!(client.$method(request));
                    within(link, timeout, response).await
                };
                call.boxed()
            }

            fn min_cosigners(&mut self) -> Option<&mut u32> {
                Rpc::min_cosigners(&mut self.request)
            }

            fn bytes(&self) -> usize {
                self.request.bytes()
            }
        }
    )* };
}

signed! {
    CommitRequest => client.commit;
    InviteRequest => admin.invite;
    PromoteRequest => admin.promote;
    RemoveRequest => admin.remove;
    ReplaceRequest => admin.replace;
    MoveNodesRequest => admin.move_nodes;
    FreezeRequest => admin.freeze;
    ThawRequest => admin.thaw;
    DropLedgerRequest => admin.drop_ledger;
    ExpireLedgerRequest => admin.expire_ledger;
    ChangeAccessRequest => admin.change_access;
    HardenRequest => admin.harden;
    AcceptRestoreRequest => admin.accept_restore;
}

/// A commit that may share a stream with others, see [`commit_stream`](super::commit_stream). Cheap to clone, since the stream
/// takes a copy of its own.
#[derive(Debug, Clone)]
pub(crate) struct StreamableCommit(pub(crate) Arc<v1::CommitRequest>);

impl Rpc for StreamableCommit {
    type Response = v1::CommitResponse;

    const ROUTE: Route = Route::Leader;

    async fn send_on(self, link: &Arc<Link>, timeout: Duration) -> Result<v1::CommitResponse, Failure> {
        let deadline = Deadline::after(timeout);
        let in_flight = link.commits.begin();
        match in_flight.send_on_stream(&self.0, timeout).await {
            Some(answer) => answer,
            None => {
                Arc::unwrap_or_clone(self.0).send_on(link, deadline.remaining().unwrap_or_default()).await
            }
        }
    }

    fn min_cosigners(&mut self) -> Option<&mut u32> {
        Arc::make_mut(&mut self.0).min_cosigners()
    }

    fn bytes(&self) -> usize {
        self.0.bytes()
    }
}

/// The messages of a stream, as they arrive.
type Messages<M> = BoxStream<'static, Result<M, Failure>>;

/// Leaves of the log up to a known end.
pub(crate) type EntryStream = Messages<v1::ListTransactionsResponse>;

/// The log as it grows.
pub(crate) type FeedStream = Messages<v1::SubscribeResponse>;

macro_rules! streams {
    ($($request:ident $([$field:ident])? => $method:ident -> $stream:ident;)*) => { $(
        impl Rpc for v1::$request {
            type Response = $stream;

            const ROUTE: Route = Route::Any;

            /// The timeout is for the beginning of the stream.
            async fn send_on(self, link: &Arc<Link>, timeout: Duration) -> Result<$stream, Failure> {
                let mut client = link.client.clone();
                let stream = within(link, timeout, client.$method(Request::new(self))).await?;
                let link = Arc::clone(link);
                let ended = move |status| link.allow_for_rotation(failure(&link.endpoint, &status), false);
                Ok(stream.map_err(ended).boxed())
            }

            $(fn min_cosigners(&mut self) -> Option<&mut u32> {
                self.$field.min_cosigners()
            })?
        }
    )* };
}

streams! {
    ListTransactionsRequest => list_transactions -> EntryStream;
    SubscribeRequest [min_cosigners] => subscribe -> FeedStream;
}

/// The standard gRPC health check. It fails unless the replica is ready.
#[derive(Clone)]
pub(crate) struct HealthCheck;

impl Rpc for HealthCheck {
    type Response = ();

    const ROUTE: Route = Route::Any;

    fn send_on(self, link: &Arc<Link>, timeout: Duration) -> impl Future<Output = Result<(), Failure>> {
        const SERVING: i32 = 1;
        let check = async {
            let mut grpc = tonic::client::Grpc::new(link.channel.clone());
            grpc.ready().await.map_err(|error| Status::from_error(error.into()))?;
            // The request is empty and the response has one integer, so neither needs a generated type.
            let path = PathAndQuery::from_static("/grpc.health.v1.Health/Check");
            let response = grpc.unary(Request::new(()), path, SizedCodec::<(), i32>::default()).await?;
            if *response.get_ref() == SERVING {
                Ok(response.map(drop))
            } else {
                Err(Status::unavailable("it is not ready"))
            }
        };
        // Health checks are not authenticated, so their responses say nothing about credentials.
        response_within(link, timeout, check).map(|response| response.map(drop)).boxed()
    }
}

/// Waits for an answer, but not longer. The server's own notice of the same deadline may come first.
pub(super) async fn within<T>(
    link: &Link,
    timeout: Duration,
    answer: impl Future<Output = Result<tonic::Response<T>, Status>> + Send,
) -> Result<T, Failure> {
    let response = response_within(link, timeout, answer).await?;
    link.note_expiry(response.metadata());
    Ok(response.into_inner())
}

async fn response_within<T>(
    link: &Link,
    timeout: Duration,
    answer: impl Future<Output = Result<tonic::Response<T>, Status>> + Send,
) -> Result<tonic::Response<T>, Failure> {
    match tokio::time::timeout(timeout, answer).await {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(status)) => Err(failure(&link.endpoint, &status)),
        Err(_) => Err(Failure::try_again(
            format!("{}: no answer within {} ms", link.endpoint, timeout.as_millis()),
            false,
        )),
    }
}
