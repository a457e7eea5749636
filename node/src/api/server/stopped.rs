//! The interface of a node that does not take part and is up only to say so: its files are damaged, or it
//! waits for the other nodes to admit it.
//!
//! Contract: `Status` reports the reason and which node this is; every other call, tile and checkpoint is
//! refused with the reason. `/livez` returns 200, because a restart would not help; `/readyz` returns 503
//! with the reason. No Raft, signer or store runs behind it, so it cannot vote, sign or answer by mistake.

use std::{future::Future, path::PathBuf, sync::Arc};

use bytes::Bytes;
use quorate_core::{
    name::LedgerName, position::NodeId, system::features::KNOWS_SIGNED_WRITES, tree::tile::TileKind,
};
use quorate_proto::v1::{
    self,
    ledger_server::{Ledger, LedgerServer},
};
use tonic::{Request, Response, Status, Streaming};

use super::serve::{ServeError, serve};
use crate::{
    activity::RefusedPeers,
    api::{
        errors::Reason,
        limits::intake::Intake,
        log::{subscribe::Feed, transactions::Entries},
        monitoring::{metrics, resources, status::refused_peers},
        writes::commit_stream::Answers,
    },
    clock::Clock,
    config::{
        Limits,
        cluster::{Cluster, Member},
    },
    evidence::EvidenceFiles,
    http::{HttpSource, ProbeAnswer, SourceError},
    peer::SPOKEN,
    tls::Incoming,
};

/// Why a node does not take part, and what to do.
#[derive(Debug)]
pub enum Absence {
    /// It could not start.
    Fault(String),
    /// It has not started yet.
    Waiting(String),
}

impl Absence {
    fn text(&self) -> &str {
        match self {
            Self::Fault(text) | Self::Waiting(text) => text,
        }
    }

    const fn is_fault(&self) -> bool {
        matches!(self, Self::Fault(_))
    }
}

/// The interface of a node that does not take part. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Stopped {
    pub id: NodeId,
    pub cluster: Arc<Cluster>,
    pub why: Arc<Absence>,
    pub data_dir: PathBuf,
    /// Peers that this node refuses to talk to.
    pub refused: RefusedPeers,
}

type Answer<T> = Result<Response<T>, Status>;

impl Stopped {
    /// Answers clients until `shutdown` completes.
    ///
    /// # Errors
    /// [`ServeError`]; it does not happen with connections of our own accept loop.
    pub async fn serve(
        self,
        incoming: Incoming,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), ServeError> {
        let (intake, admin) = (Intake::new(&Limits::default(), None), Err(self.refusal()));
        serve((LedgerServer::new(self), admin), || false, (incoming, intake), shutdown).await
    }

    fn refusal(&self) -> Status {
        let not = if self.why.is_fault() { "was not started" } else { "is not started yet" };
        Reason::NodeStopped.refuse(format!("this node {not}: {}", self.why.text()))
    }

    fn refuse<T>(&self) -> Answer<T> {
        Err(self.refusal())
    }

    fn withheld(&self) -> SourceError {
        SourceError::Unavailable(self.why.text().to_owned())
    }
}

#[tonic::async_trait]
impl Ledger for Stopped {
    type ListTransactionsStream = Entries;
    type SubscribeStream = Feed;
    type CommitStreamStream = Answers;

    async fn commit(&self, _: Request<v1::CommitRequest>) -> Answer<v1::CommitResponse> {
        self.refuse()
    }

    async fn commit_stream(&self, _: Request<Streaming<v1::CommitStreamRequest>>) -> Answer<Answers> {
        self.refuse()
    }

    async fn get(&self, _: Request<v1::GetRequest>) -> Answer<v1::GetResponse> {
        self.refuse()
    }

    async fn get_many(&self, _: Request<v1::GetManyRequest>) -> Answer<v1::GetManyResponse> {
        self.refuse()
    }

    async fn scan(&self, _: Request<v1::ScanRequest>) -> Answer<v1::ScanResponse> {
        self.refuse()
    }

    async fn history(&self, _: Request<v1::HistoryRequest>) -> Answer<v1::HistoryResponse> {
        self.refuse()
    }

    async fn get_transaction(
        &self,
        _: Request<v1::GetTransactionRequest>,
    ) -> Answer<v1::GetTransactionResponse> {
        self.refuse()
    }

    async fn list_transactions(&self, _: Request<v1::ListTransactionsRequest>) -> Answer<Entries> {
        self.refuse()
    }

    async fn subscribe(&self, _: Request<v1::SubscribeRequest>) -> Answer<Feed> {
        self.refuse()
    }

    async fn inclusion_proof(
        &self,
        _: Request<v1::InclusionProofRequest>,
    ) -> Answer<v1::InclusionProofResponse> {
        self.refuse()
    }

    async fn consistency_proof(
        &self,
        _: Request<v1::ConsistencyProofRequest>,
    ) -> Answer<v1::ConsistencyProofResponse> {
        self.refuse()
    }

    async fn get_checkpoint(
        &self,
        _: Request<v1::GetCheckpointRequest>,
    ) -> Answer<v1::GetCheckpointResponse> {
        self.refuse()
    }

    async fn create_ledger(&self, _: Request<v1::CreateLedgerRequest>) -> Answer<v1::CreateLedgerResponse> {
        self.refuse()
    }

    async fn list_ledgers(&self, _: Request<v1::ListLedgersRequest>) -> Answer<v1::ListLedgersResponse> {
        self.refuse()
    }

    async fn list_epochs(&self, _: Request<v1::ListEpochsRequest>) -> Answer<v1::ListEpochsResponse> {
        self.refuse()
    }

    async fn submit_evidence(
        &self,
        _: Request<v1::SubmitEvidenceRequest>,
    ) -> Answer<v1::SubmitEvidenceResponse> {
        self.refuse()
    }

    async fn login(&self, _: Request<v1::LoginRequest>) -> Answer<v1::LoginResponse> {
        self.refuse()
    }

    async fn status(&self, _: Request<v1::StatusRequest>) -> Answer<v1::StatusResponse> {
        let used = resources::read(&self.data_dir);
        let evidence = EvidenceFiles::open(&self.data_dir);
        let (why, is_fault) = (self.why.text().to_owned(), self.why.is_fault());
        let (fault, limitation) = if is_fault { (why, String::new()) } else { (String::new(), why) };
        Ok(Response::new(v1::StatusResponse {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: crate::build_info::commit().to_owned(),
            cluster: self.cluster.origin.as_str().to_owned(),
            cluster_id: self.cluster.id.as_bytes().to_vec().into(),
            node_id: self.id.get(),
            role: if is_fault { "stopped" } else { "waiting" }.to_owned(),
            members: founders(&self.cluster),
            fault,
            limitation,
            time: Clock::system().now().get(),
            memory_bytes: used.memory_bytes,
            written_bytes: used.written_bytes,
            evidence_files: u64::try_from(evidence.count()).unwrap_or(u64::MAX),
            evidence_dir: evidence.directory().display().to_string(),
            oldest_wire: SPOKEN.oldest,
            newest_wire: SPOKEN.newest,
            refused_peers: refused_peers(&self.refused),
            system_documents: KNOWS_SIGNED_WRITES,
            ..v1::StatusResponse::default()
        }))
    }
}

/// The members according to the cluster file: later changes are in the state, which cannot be read here.
fn founders(cluster: &Cluster) -> Vec<v1::Member> {
    let member = |member: &Member| v1::Member {
        node_id: member.id.get(),
        client_address: member.client.clone(),
        peer_address: member.peer.clone(),
        cosigner_vkey: member.cosigner.to_string(),
        voter: true,
        state: "member".to_owned(),
    };
    cluster.members.values().map(member).collect()
}

impl HttpSource for Stopped {
    fn ready(&self) -> ProbeAnswer {
        let refused = self.refused.in_words().map(|words| format!("; {words}")).unwrap_or_default();
        ProbeAnswer::Bad(format!("{}{refused}", self.why.text()))
    }

    fn metrics(&self) -> String {
        metrics::measured_when_stopped(&self.data_dir, self.why.is_fault())
    }

    async fn checkpoint(&self, _: &LedgerName) -> Result<Bytes, SourceError> {
        Err(self.withheld())
    }

    async fn tile(&self, _: &LedgerName, _: TileKind, _: u64, _: u16) -> Result<Bytes, SourceError> {
        Err(self.withheld())
    }
}
