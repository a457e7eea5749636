//! The interface of a node that does not take part and is up only to say so: its files are damaged, or it
//! waits for the other nodes to admit it.
//!
//! Contract: `Status` reports the reason and which node this is; every other call, tile and checkpoint is
//! refused with the reason. `/livez` returns 200, because a restart would not help; `/readyz` returns 503
//! with the reason. No Raft, signer or store runs behind it, so it cannot vote, sign or answer by mistake.

use std::{future::Future, path::PathBuf, sync::Arc};

use bytes::Bytes;
use futures::{FutureExt as _, future};
use quorate_core::{
    name::LedgerName, position::NodeId, system::features::KNOWS_SIGNED_WRITES, tree::tile::TileKind,
};
use quorate_proto::{codec::SizedCodec, v1};
use tonic::{Request, Response, Status, body::Body, server::Grpc};
use tower::service_fn;

use super::serve::{ServeError, serve};
use crate::{
    activity::RefusedPeers,
    api::{
        errors::Reason,
        limits::intake::Intake,
        monitoring::{metrics, resources, status::refused_peers},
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

const STATUS: &str = "/quorate.v1.Ledger/Status";

/// Why a node does not take part, and what to do.
#[derive(Debug)]
pub enum Absence {
    /// It could not start.
    Fault(String),
    /// It cannot start until a key or a certificate is back.
    FileMissing(String),
    /// It has not started yet.
    Waiting(String),
}

impl Absence {
    fn text(&self) -> &str {
        match self {
            Self::Fault(text) | Self::FileMissing(text) | Self::Waiting(text) => text,
        }
    }

    const fn is_fault(&self) -> bool {
        matches!(self, Self::Fault(_) | Self::FileMissing(_))
    }

    const fn trouble(&self) -> v1::Trouble {
        match self {
            Self::FileMissing(_) => v1::Trouble::FileMissing,
            Self::Fault(_) | Self::Waiting(_) => v1::Trouble::Unspecified,
        }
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
        let ledger = service_fn(move |request| self.clone().answer(request).never_error());
        serve((ledger, admin), || false, (incoming, intake), shutdown).await
    }

    fn refusal(&self) -> Status {
        let not = if self.why.is_fault() { "was not started" } else { "is not started yet" };
        Reason::NodeStopped.refuse(format!("this node {not}: {}", self.why.text()))
    }

    async fn answer(self, request: hyper::Request<Body>) -> hyper::Response<Body> {
        if request.uri().path() != STATUS {
            return self.refusal().into_http();
        }
        let status = service_fn(move |_: Request<v1::StatusRequest>| {
            future::ok::<_, Status>(Response::new(self.status()))
        });
        Grpc::new(SizedCodec::<v1::StatusResponse, v1::StatusRequest>::default()).unary(status, request).await
    }

    fn status(&self) -> v1::StatusResponse {
        let used = resources::read(&self.data_dir);
        let evidence = EvidenceFiles::open(&self.data_dir);
        let (why, is_fault) = (self.why.text().to_owned(), self.why.is_fault());
        let (fault, limitation) = if is_fault { (why, String::new()) } else { (String::new(), why) };
        v1::StatusResponse {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: crate::build_info::commit().to_owned(),
            cluster: self.cluster.origin.as_str().to_owned(),
            cluster_id: self.cluster.id.as_bytes().to_vec().into(),
            node_id: self.id.get(),
            role: if is_fault { "stopped" } else { "waiting" }.to_owned(),
            members: founders(&self.cluster),
            fault,
            limitation,
            trouble: self.why.trouble().into(),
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
        }
    }

    fn withheld(&self) -> SourceError {
        SourceError::Unavailable(self.why.text().to_owned())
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
