//! Gets records into `_audit`: at once on the leader, or from any node as soon as one leads.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    hash::{Hash, sha256},
    name::LedgerName,
    position::NodeId,
    precondition::Precondition,
    system::access::AUDIT_LOGIN_PREFIX,
};
use quorate_ledger::{block::Request, outcome::RequestOutcome, system::ledger_key};
use serde_json::Value;
use tokio::{sync::Semaphore, task::JoinHandle};

use super::denials::Denials;
use crate::{
    context::NodeContext,
    peer::Peers,
    sequencer::{Sequencer, SubmitError, system_records},
    signer::Signer,
    sync::lock,
};

/// The largest record with its key, bytes.
pub(crate) const MAX_RECORD: usize = 64 << 10;

/// How often the counts of denials are written.
const DENIALS_EVERY: Duration = Duration::from_secs(60);

/// Records that wait for a leader, at most: the denials of a day.
const WAITING: usize = 1_440;

/// The pause after a record was not written. It doubles, up to [`DENIALS_EVERY`].
const FIRST_PAUSE: Duration = Duration::from_millis(50);

/// How long a caller waits for a record that can also be written later.
const PATIENCE: Duration = Duration::from_millis(500);

/// What is written under one key.
#[derive(Debug, Clone)]
pub(crate) struct Record {
    key: String,
    pub(crate) value: Value,
}

/// The audit trail of a node. Cheap to clone.
#[derive(Clone)]
pub struct AuditTrail(Arc<Inner>);

struct Inner {
    node: NodeContext,
    sequencer: Sequencer,
    signer: Signer,
    peers: Peers,
    denials: Mutex<Denials>,
    waiting: Semaphore,
}

impl AuditTrail {
    /// Starts to write the counts of denials.
    pub(crate) fn start(node: &NodeContext, sequencer: &Sequencer, signer: &Signer, peers: &Peers) -> Self {
        let trail = Self(Arc::new(Inner {
            node: node.clone(),
            sequencer: sequencer.clone(),
            signer: signer.clone(),
            peers: peers.clone(),
            denials: Mutex::default(),
            waiting: Semaphore::new(WAITING),
        }));
        let counting = trail.clone();
        tokio::spawn(async move {
            while counting.0.node.health.is_good() {
                tokio::time::sleep(DENIALS_EVERY).await;
                counting.write_denials().await;
            }
        });
        trail
    }

    /// A record of this node and this moment.
    pub(crate) fn record(&self, kind: &str, value: Value) -> Record {
        Record { key: format!("{kind}/{}/node-{}", self.now(), self.0.node.id), value }
    }

    /// A record of who logged in with this key.
    pub(crate) fn login_record(&self, key: &Hash, value: Value) -> Record {
        Record { key: format!("{AUDIT_LOGIN_PREFIX}{}/{key}", self.now()), value }
    }

    fn now(&self) -> String {
        quorate_base::time::rfc3339(self.0.node.clock.agreed())
    }

    pub(crate) fn count_denial(&self, principal: &str, call: &'static str, reason: String) {
        lock(&self.0.denials).count(principal, call, reason);
    }

    /// Writes what was counted since the last time.
    pub(crate) async fn write_denials(&self) {
        let denials = std::mem::take(&mut *lock(&self.0.denials));
        if let Some(value) = denials.into_record() {
            self.write_soon(self.record("denials", value)).await;
        }
    }

    /// Writes a record, if this node leads.
    pub(crate) async fn write_now(&self, record: &Record) -> Result<(), SubmitError> {
        self.put(&record.key, record.value.to_string()).await
    }

    /// Like [`Self::write_later`], but waits a moment for the record to be written.
    pub(crate) async fn write_soon(&self, record: Record) {
        drop(tokio::time::timeout(PATIENCE, self.write_later(record)).await);
    }

    /// Writes a record through whoever leads, and keeps trying for as long as this node runs.
    pub(crate) fn write_later(&self, record: Record) -> JoinHandle<()> {
        let trail = self.clone();
        tokio::spawn(async move {
            let Ok(_place) = trail.0.waiting.try_acquire() else {
                return lost(&record.key, &record.value.to_string(), "too many records wait for a leader");
            };
            let mut pause = FIRST_PAUSE;
            while !trail.try_write(&record).await {
                tokio::time::sleep(pause).await;
                pause = pause.saturating_mul(2).min(DENIALS_EVERY);
            }
        })
    }

    async fn try_write(&self, record: &Record) -> bool {
        match self.write_now(record).await {
            Err(SubmitError::NotLeader { leader: Some(leader) }) => self
                .0
                .peers
                .record(leader, record.key.clone(), record.value.to_string())
                .await
                .unwrap_or(false),
            written => written.is_ok(),
        }
    }

    /// Writes the record of another node, if this one leads. A node speaks only for itself.
    pub(crate) async fn write_for(&self, peer: NodeId, key: &str, value: String) -> bool {
        let is_its_own = key.ends_with(&format!("/node-{peer}")) && key.len() + value.len() <= MAX_RECORD;
        is_its_own && self.put(key, value).await.is_ok()
    }

    async fn put(&self, key: &str, value: String) -> Result<(), SubmitError> {
        self.create_ledger().await?;
        // The request ID and the node's log outlive an erasure, so neither may depend on a login's subject.
        let permanent = if key.starts_with(AUDIT_LOGIN_PREFIX) { "" } else { &value };
        let once = Bytes::copy_from_slice(sha256(&[key.as_bytes(), permanent.as_bytes()]).as_bytes());
        let request = system_records::request(
            once,
            vec![(key.into(), value.clone().into())],
            Vec::new(),
            &self.0.node.clock,
        );
        let request = Request {
            ledger: LedgerName::AUDIT.to_owned(),
            ..request.map_err(|error| SubmitError::Stopped(error.to_string()))?
        };
        // What the cluster's settings never allow must not lock its operators out.
        if let RequestOutcome::Rejected(rejection) = self.0.sequencer.submit(request).await? {
            lost(key, permanent, &rejection.to_string());
        }
        Ok(())
    }

    async fn create_ledger(&self) -> Result<(), SubmitError> {
        let (Inner { node, sequencer, signer, .. }, name) = (&*self.0, LedgerName::audit());
        let view = node.state.view();
        if view.cluster().continues.is_some() {
            return Err(SubmitError::NotFounded);
        }
        if view.ledger(&name).is_some() {
            return Ok(());
        }
        let key = ledger_key(&name);
        let record = system_records::ledger_record(node, &name, signer.log_key(&name).verifier().to_string());
        let (put, new) = ((key.clone(), record.encode_to_vec()), Precondition::Absent(key.clone().into()));
        let request = system_records::request(key.into(), vec![put], vec![new], &node.clock);
        sequencer.submit(request.map_err(|error| SubmitError::Stopped(error.to_string()))?).await.map(drop)
    }
}

fn lost(key: &str, record: &str, why: &str) {
    metrics::counter!("quorate_trail_records_lost_total").increment(1);
    tracing::error!(key, record, why, "a record is missing in _audit");
}
