//! The service `quorate.v1.Ledger`: every call enters here, where it is bounded, timed and counted.
//!
//! A call is refused at once if too many are in flight or the node has a fault. It may take as long as the
//! caller allows, up to the node's own limit. A store fault on the way stops the node.

use std::{future::Future, pin::pin, time::Duration};

use quorate_core::position::NodeId;
use quorate_proto::{
    convert,
    v1::{self, ledger_server::Ledger},
};
use tonic::{Code, Request, Response, Status, Streaming, metadata::MetadataMap};

use crate::{
    api::{
        auth::{
            access::Reading,
            caller::Caller,
            needs::{AnyLedger, Subject},
        },
        callers::CallOrigin,
        errors::{Problem, Reason},
        interface::{Api, Deadline},
        limits::shares::Holder,
        log::{subscribe::Feed, transactions::Entries},
        writes::commit_stream::Answers,
    },
    stages::Stages,
    traces::Trace,
};

impl Api {
    pub(in crate::api) async fn call<Q, A, F>(
        &self,
        name: &'static str,
        request: Request<Q>,
        work: impl FnOnce(Q, Deadline) -> F + Send,
    ) -> Result<Response<A>, Status>
    where
        Q: Subject + Send + Sync,
        F: Future<Output = Result<A, Problem>> + Send,
    {
        self.call_by(name, request, |asked, until, _| work(asked, until)).await
    }

    /// The same for work that depends on who is calling.
    pub(in crate::api) async fn call_by<Q, A, F>(
        &self,
        name: &'static str,
        request: Request<Q>,
        work: impl FnOnce(Q, Deadline, Caller) -> F + Send,
    ) -> Result<Response<A>, Status>
    where
        Q: Subject + Send + Sync,
        F: Future<Output = Result<A, Problem>> + Send,
    {
        let origin = CallOrigin::of(&request);
        let headers = self.note_expiry(&origin);
        let caller = self.authorise(name, &origin, request.get_ref()).await?;
        let caller = self.with_admin_signature(name, caller, request.metadata())?;
        self.charge_read(name, request.get_ref().ledger(), &caller.name)
            .map_err(|over| self.refusal(over))?;
        let (asked, holder) = (timeout_of(request.metadata()), self.holder(&caller));
        let trace = Trace::of_caller(request.metadata().as_ref());
        let reading = Reading::of(name, &origin, request.get_ref());
        let work = |deadline| work(request.into_inner(), deadline, caller);
        let mut answer = self.timed(name, (asked, &holder), trace, work).await;
        if let Some(reading) = reading {
            answer = reading.confirm(self, answer);
        }
        answer
            .map(|message| headers.on(message))
            .inspect_err(|refusal| self.count_denial(name, &origin, refusal))
    }

    /// Runs a call that passed the access check within the caller's timeout and share, and counts it.
    pub(in crate::api) async fn timed<A, F>(
        &self,
        name: &'static str,
        (asked, holder): (Option<Duration>, &Holder),
        #[cfg_attr(not(feature = "otel"), expect(unused_variables, reason = "it is empty"))] trace: Trace,
        work: impl FnOnce(Deadline) -> F,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<A, Problem>> + Send,
    {
        let clock = &self.parts().node.clock;
        let started = clock.monotonic();
        let limit = Duration::from_millis(self.parts().node.limits.call_timeout_ms);
        let time = asked.map_or(limit, |asked| asked.min(limit));
        let deadline = Deadline::after(clock, time);
        let stages = Stages::start(clock);
        // Each async function that took it by value would hold it twice, and every call would copy all of that.
        let work = pin!(work(deadline.clone()));
        let result = stages.of(self.admitted(holder, deadline, work)).await;
        let code = result.as_ref().map_or_else(Status::code, |_| Code::Ok);
        let took = clock.monotonic().saturating_sub(started);
        self.0.call_metrics.answered(name, code, took);
        stages.log_if_slow(name, code, took);
        #[cfg(feature = "otel")]
        trace.answered(
            (name, crate::api::monitoring::call_metrics::code_name(code)),
            clock,
            started,
            &stages,
        );
        result
    }

    async fn admitted<A>(
        &self,
        holder: &Holder,
        deadline: Deadline,
        work: impl Future<Output = Result<A, Problem>> + Send,
    ) -> Result<A, Status> {
        if let Some(fault) = self.parts().node.health.fault() {
            return Err(Reason::NodeStopped.refuse(format!("this node has stopped serving: {fault}")));
        }
        let Some(_share) = self.0.calls.take(holder, 1) else {
            return Err(Reason::TooManyCalls.refuse("too many calls are in flight: try again in a moment"));
        };
        match tokio::time::timeout(deadline.remaining(), work).await {
            Ok(result) => result.map_err(|problem| self.refusal(problem)),
            Err(_) => Err(Reason::Timeout.refuse("no answer in time: send the same request again")),
        }
    }

    /// Turns a problem into a refusal; a fault stops the node.
    pub(in crate::api) fn refusal(&self, problem: Problem) -> Status {
        match problem {
            Problem::Refused(status) => self.with_leader_address(status),
            Problem::Outdated => {
                Reason::Timeout.refuse("the ledger changed during the call: send the same request again")
            }
            Problem::Fault(fault) => {
                let text = fault.to_string();
                self.parts().node.health.fail(text.clone());
                Reason::StoreFault.refuse(format!("this node has stopped serving: {text}"))
            }
        }
    }

    /// Adds where clients reach the leader that a refusal names: who refuses knows only its id.
    fn with_leader_address(&self, status: Status) -> Status {
        let Some(mut detail) = convert::detail(&status).filter(|detail| detail.leader != 0) else {
            return status;
        };
        let view = self.view();
        let Some(leader) = view.cluster().registry.node(NodeId::new(detail.leader)) else {
            return status;
        };
        detail.leader_address.clone_from(&leader.client_address);
        convert::status(status.code(), status.message(), &detail)
    }
}

/// The caller's timeout (gRPC over HTTP/2, `grpc-timeout`): up to 8 digits and a unit.
fn timeout_of(metadata: &MetadataMap) -> Option<Duration> {
    let text = metadata.get("grpc-timeout")?.to_str().ok()?;
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if number.len() > 8 {
        return None;
    }
    let number: u64 = number.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(number.saturating_mul(3_600)),
        "M" => Duration::from_secs(number.saturating_mul(60)),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

type Answer<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Ledger for Api {
    type ListTransactionsStream = Entries;
    type SubscribeStream = Feed;
    type CommitStreamStream = Answers;

    async fn commit(&self, request: Request<v1::CommitRequest>) -> Answer<v1::CommitResponse> {
        let compares = CallOrigin::of(&request).compares_answers;
        let work = |asked, until, caller| self.answer_commit(asked, until, caller, compares);
        self.call_by("Commit", request, work).await
    }

    async fn commit_stream(&self, request: Request<Streaming<v1::CommitStreamRequest>>) -> Answer<Answers> {
        let origin = CallOrigin::of(&request);
        let of_commits = origin.clone();
        let work = move |asked: Streaming<_>, _| async move { self.answer_commit_stream(asked, of_commits) };
        let answers = self.call("CommitStream", request, work).await?;
        Ok(answers.map(|answers| self.while_permitted("CommitStream", origin, AnyLedger, answers)))
    }

    async fn get(&self, request: Request<v1::GetRequest>) -> Answer<v1::GetResponse> {
        self.call("Get", request, |asked, until| self.get_with_time(asked, until)).await
    }

    async fn get_many(&self, request: Request<v1::GetManyRequest>) -> Answer<v1::GetManyResponse> {
        self.call("GetMany", request, |asked, until| self.get_many_with_times(asked, until)).await
    }

    async fn scan(&self, request: Request<v1::ScanRequest>) -> Answer<v1::ScanResponse> {
        self.call("Scan", request, |asked, until| self.scan_with_times(asked, until)).await
    }

    async fn history(&self, request: Request<v1::HistoryRequest>) -> Answer<v1::HistoryResponse> {
        self.call("History", request, |asked, until| self.answer_history(asked, until)).await
    }

    async fn get_transaction(
        &self,
        request: Request<v1::GetTransactionRequest>,
    ) -> Answer<v1::GetTransactionResponse> {
        let origin = CallOrigin::of(&request);
        let work = |asked, until| self.answer_get_transaction(asked, until, &origin);
        self.call("GetTransaction", request, work).await
    }

    async fn list_transactions(&self, request: Request<v1::ListTransactionsRequest>) -> Answer<Entries> {
        let (origin, subject) = (CallOrigin::of(&request), request.get_ref().clone());
        let work = |asked, _, caller| async move { self.answer_list_transactions(asked, &caller).await };
        let entries = self.call_by("ListTransactions", request, work).await?;
        Ok(entries.map(|entries| self.while_permitted("ListTransactions", origin, subject, entries)))
    }

    async fn subscribe(&self, request: Request<v1::SubscribeRequest>) -> Answer<Feed> {
        let (origin, subject) = (CallOrigin::of(&request), request.get_ref().clone());
        let work = |asked, _, caller| async move { self.answer_subscribe(asked, &caller).await };
        let feed = self.call_by("Subscribe", request, work).await?;
        Ok(feed.map(|feed| self.while_permitted("Subscribe", origin, subject, feed)))
    }

    async fn inclusion_proof(
        &self,
        request: Request<v1::InclusionProofRequest>,
    ) -> Answer<v1::InclusionProofResponse> {
        self.call("InclusionProof", request, |asked, _| self.answer_inclusion_proof(asked)).await
    }

    async fn consistency_proof(
        &self,
        request: Request<v1::ConsistencyProofRequest>,
    ) -> Answer<v1::ConsistencyProofResponse> {
        self.call("ConsistencyProof", request, |asked, _| self.answer_consistency_proof(asked)).await
    }

    async fn get_checkpoint(
        &self,
        request: Request<v1::GetCheckpointRequest>,
    ) -> Answer<v1::GetCheckpointResponse> {
        self.call("GetCheckpoint", request, |asked, until| self.answer_get_checkpoint(asked, until)).await
    }

    async fn create_ledger(
        &self,
        request: Request<v1::CreateLedgerRequest>,
    ) -> Answer<v1::CreateLedgerResponse> {
        let work = |asked, _, caller| async move { self.answer_create_ledger(asked, &caller).await };
        self.call_by("CreateLedger", request, work).await
    }

    async fn list_ledgers(
        &self,
        request: Request<v1::ListLedgersRequest>,
    ) -> Answer<v1::ListLedgersResponse> {
        let origin = CallOrigin::of(&request);
        self.call("ListLedgers", request, |_, _| self.answer_list_ledgers(&origin)).await
    }

    async fn list_epochs(&self, request: Request<v1::ListEpochsRequest>) -> Answer<v1::ListEpochsResponse> {
        self.call("ListEpochs", request, |asked, until| self.answer_list_epochs(asked, until)).await
    }

    async fn submit_evidence(
        &self,
        request: Request<v1::SubmitEvidenceRequest>,
    ) -> Answer<v1::SubmitEvidenceResponse> {
        self.call("SubmitEvidence", request, |asked, _| self.answer_submit_evidence(asked)).await
    }

    async fn login(&self, request: Request<v1::LoginRequest>) -> Answer<v1::LoginResponse> {
        let work = |asked, _, caller| async move { self.answer_login(asked, &caller).await };
        self.call_by("Login", request, work).await
    }

    async fn status(&self, request: Request<v1::StatusRequest>) -> Answer<v1::StatusResponse> {
        // Not by way of `call`: a node that has stopped serving answers too.
        let origin = CallOrigin::of(&request);
        let headers = self.note_expiry(&origin);
        let caller = self.authorise("Status", &origin, request.get_ref()).await?;
        Ok(headers.on(self.status_for(&caller)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_callers_time_is_understood() {
        let read = |text: &str| {
            let mut metadata = MetadataMap::new();
            metadata.insert("grpc-timeout", text.parse().expect("an ASCII value"));
            timeout_of(&metadata)
        };
        assert_eq!(read("5S"), Some(Duration::from_secs(5)));
        assert_eq!(read("250m"), Some(Duration::from_millis(250)));
        assert_eq!(read("1H"), Some(Duration::from_secs(3_600)));
        assert_eq!((read("S"), read("5x"), read("123456789S"), read("-1S")), (None, None, None, None));
        assert_eq!(timeout_of(&MetadataMap::new()), None);
    }
}
