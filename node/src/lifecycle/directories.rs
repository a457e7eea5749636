//! Records of the data directories of the cluster's nodes, and of whether this node takes part. They are kept
//! permanently.
//!
//! A directory gets a random id when it is created, so a node that lost its directory is recognised. The
//! records are in the log store, under its floor: `life/own` (this directory's id, 16 bytes),
//! `life/takes-part` (empty), and `life/<node>`, the first id that a founder reported. Nothing is overwritten
//! or removed. The directory id of a node that joined later is in its record in `_system`.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use bytes::Bytes;
use quorate_core::position::NodeId;
use tokio::sync::Mutex;

use super::open::Stores;
use crate::{
    config::cluster::Cluster,
    peer::{EnrollError, Enrolled},
    store::{
        log::{DirectoryId, LogStore},
        state::{IMPORTED_AT, StateStore},
    },
};

const OWN: &[u8] = b"life/own";
const TAKES_PART: &[u8] = b"life/takes-part";

/// Why a record cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryRecordError {
    #[error(
        "the record of the data directory of {0} is damaged: replace this node by a new one under a new id"
    )]
    Damaged(String),
    #[error("no random bytes from the operating system: {0}")]
    Random(#[from] getrandom::Error),
}

/// The records of this node. Clones share them.
#[derive(Clone, Debug)]
pub(super) struct KnownDirectories(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    log: LogStore,
    state: Arc<StateStore>,
    /// The nodes that this one asks.
    others: BTreeSet<NodeId>,
    founders: BTreeSet<NodeId>,
    own: DirectoryId,
    takes_part: AtomicBool,
    /// Held from the lookup of a record until it is written.
    recording: Mutex<()>,
}

impl KnownDirectories {
    /// Reads the records, and draws an id for this directory if it has none. A log with entries or a vote
    /// means that this node takes part, even if it is older than these records. A log that was only imported
    /// ([`IMPORTED_AT`]) does not: nothing was acknowledged from it yet.
    pub(super) async fn open(
        me: NodeId,
        cluster: &Cluster,
        stores: &Stores,
    ) -> Result<Self, DirectoryRecordError> {
        let log = stores.log.clone();
        let own = match log.record(OWN) {
            Some(record) => DirectoryId::from_bytes(&record)
                .ok_or_else(|| DirectoryRecordError::Damaged("this node".to_owned()))?,
            None => {
                let own = DirectoryId::random()?;
                log.put_records(vec![(OWN.to_vec(), own.to_bytes())]).await;
                own
            }
        };
        let bounds = log.bounds();
        let has_entries = bounds.last.is_some_and(|last| last != IMPORTED_AT);
        let takes_part = log.record(TAKES_PART).is_some() || has_entries || bounds.vote.is_some();
        let others = cluster.peers().into_keys().filter(|id| *id != me).collect();
        let founders = cluster.members.keys().copied().collect();
        let (state, takes_part) = (Arc::clone(&stores.state), AtomicBool::new(takes_part));
        Ok(Self(Arc::new(Inner {
            log,
            state,
            others,
            founders,
            own,
            takes_part,
            recording: Mutex::default(),
        })))
    }

    /// The other nodes that the cluster file names.
    pub(super) fn others(&self) -> &BTreeSet<NodeId> {
        &self.0.others
    }

    /// The id of this node's directory.
    pub(super) fn own(&self) -> DirectoryId {
        self.0.own
    }

    /// Whether this node may have voted or acknowledged entries.
    pub(super) fn takes_part(&self) -> bool {
        self.0.takes_part.load(Ordering::Acquire)
    }

    /// Whether `node` reported its directory here, which it does before it takes part.
    pub(super) fn knows(&self, node: NodeId) -> bool {
        self.0.log.record(&key(node)).is_some()
    }

    /// Records that this node takes part from now on. Returns once that is on disk.
    pub(super) async fn take_part(&self) {
        self.0.log.put_records(vec![(TAKES_PART.to_vec(), Bytes::new())]).await;
        self.0.takes_part.store(true, Ordering::Release);
    }

    /// The first directory id that `node` reported; `reported` itself if there was none before.
    async fn record(&self, node: NodeId, reported: DirectoryId) -> Result<DirectoryId, DirectoryRecordError> {
        let _one_at_a_time = self.0.recording.lock().await;
        if let Some(record) = self.0.log.record(&key(node)) {
            return DirectoryId::from_bytes(&record)
                .ok_or_else(|| DirectoryRecordError::Damaged(format!("node {node}")));
        }
        self.0.log.put_records(vec![(key(node), reported.to_bytes())]).await;
        tracing::info!(peer = %node, "a node reports its first start");
        Ok(reported)
    }
}

fn key(node: NodeId) -> Vec<u8> {
    format!("life/{node}").into_bytes()
}

impl KnownDirectories {
    /// Answers `peer`, which is starting with this data directory. What the answer says is on disk before it
    /// is sent.
    pub(super) async fn enroll(&self, peer: NodeId, directory: DirectoryId) -> Result<Enrolled, EnrollError> {
        let registry = Arc::clone(&self.0.state.view().cluster().registry);
        let registered = registry.node(peer).and_then(|record| DirectoryId::from_bytes(&record.life));
        let first = match registered {
            // The directory id of a node that joined is in its registration.
            Some(agreed) => agreed,
            None if self.0.founders.contains(&peer) => {
                self.record(peer, directory).await.map_err(|error| EnrollError::Internal(error.into()))?
            }
            None => return Err(EnrollError::NotRegistered { peer }),
        };
        if first != directory {
            tracing::error!(peer = %peer, "refused: a node without its old data directory asks to take part");
        }
        Ok(Enrolled { directory_id: first, takes_part: self.takes_part() })
    }
}
