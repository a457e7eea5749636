//! The replicas of a cluster, and which one to ask first.
//!
//! [`Replicas`] remembers which replica leads and which one last answered a read, and begins there. It passes that on to the
//! next process ([`Learnt`]).

use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};

use futures::future::BoxFuture;
use quorate_base::time::clock::{self, Deadline, Stopwatch};
use quorate_core::position::NodeId;
use tokio::sync::{OnceCell, watch};

use super::learnt::Learnt;
use super::patience::{Patience, SecondReads};
use super::write_limit::WriteLimit;
use crate::changes::ChangeCounter;
use crate::credentials::Identity;
use crate::error::ConfigError;
use crate::transport::{Dialling, EndpointAddress, Replica, Route};

/// Most replicas that a client can know, whatever other replicas tell it.
const MAX_REPLICAS: usize = 32;
/// How long a read waits for one replica alone at first, milliseconds: several times what an answer and the connection for it
/// take in one place, and less than a person notices.
const READ_PATIENCE_MS: u32 = 50;
/// How long a write waits before the other replicas are asked who leads. It takes longer: a majority has to have it on disk.
const WRITE_PATIENCE_MS: u32 = 150;
/// Later processes begin their reads elsewhere than at the first endpoint for this long, seconds: it may be well again.
const READER_KEPT: u64 = 600;

/// The replicas of a cluster.
#[derive(Debug)]
pub(crate) struct Replicas {
    /// Never shrinks, so that positions remain valid. First those that the user named.
    known: RwLock<Vec<Arc<Replica>>>,
    /// How many the user named.
    pub(super) named: usize,
    pub(crate) dialling: Dialling,
    pub(crate) changes: ChangeCounter,
    pub(super) before_call: Option<BeforeCall>,
    /// Calls that wait for a replica are told when this changes.
    pub(super) places: watch::Sender<Places>,
    pub(super) read_patience: Patience,
    pub(super) write_patience: Patience,
    pub(super) second_reads: SecondReads,
    pub(super) write_limit: WriteLimit,
    /// Locked while the replicas are asked who they are, so that only one call asks.
    pub(super) identifying: tokio::sync::Mutex<()>,
    /// Locked while the replicas are asked who leads.
    pub(super) claims: tokio::sync::Mutex<Claims>,
    /// Whether the endpoints that the user named belong to the cluster of the policy, once that was asked.
    pub(super) is_own_cluster: OnceCell<bool>,
    /// When the replicas were last asked which others there are. Locked while they are.
    pub(super) others_asked: tokio::sync::Mutex<Option<Stopwatch>>,
    /// Members that are only asked for their checkpoints, and when they were looked up.
    pub(super) unlisted: tokio::sync::Mutex<Option<(Stopwatch, Vec<Arc<Replica>>)>>,
    /// What later processes know already.
    learnt: Mutex<Learnt>,
}

/// Where calls begin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Places {
    /// Position of the replica that last accepted a write, or that others have named since.
    pub(super) leader: Option<usize>,
    /// Position of the replica that last answered a read.
    pub(super) reader: usize,
    /// Since when, seconds since the Unix epoch.
    reader_since: u64,
}

/// Which node leads, as others have said.
#[derive(Debug, Default)]
pub(super) struct Claims {
    pub(super) last_asked: Option<Stopwatch>,
    /// The newest term that was named. What is said about an older one is out of date.
    pub(super) term: u64,
}

impl Replicas {
    /// The replicas at these addresses; nothing is dialled yet. `learnt` is what another process had to
    /// [say](Self::news) about them.
    pub(crate) fn new(
        addresses: Vec<EndpointAddress>,
        dialling: Dialling,
        learnt: Option<&str>,
    ) -> Result<Self, ConfigError> {
        let known =
            addresses.into_iter().map(|address| Replica::new(address, dialling.clone()).map(Arc::new));
        let known = known.collect::<Result<Vec<_>, _>>()?;
        let endpoints: Vec<String> = known.iter().map(|replica| replica.endpoint().to_string()).collect();
        let learnt = learnt.and_then(Learnt::parse).filter(|learnt| learnt.endpoints == endpoints);
        let replicas = Self {
            named: known.len(),
            known: RwLock::new(known),
            dialling,
            changes: ChangeCounter::default(),
            before_call: None,
            places: watch::Sender::new(Places { leader: None, reader: 0, reader_since: 0 }),
            read_patience: Patience::new(READ_PATIENCE_MS),
            write_patience: Patience::new(WRITE_PATIENCE_MS),
            second_reads: SecondReads::new(),
            write_limit: WriteLimit::new(),
            identifying: tokio::sync::Mutex::default(),
            claims: tokio::sync::Mutex::default(),
            is_own_cluster: learnt.as_ref().map_or_else(OnceCell::new, |_| OnceCell::new_with(Some(true))),
            others_asked: tokio::sync::Mutex::default(),
            unlisted: tokio::sync::Mutex::default(),
            learnt: Mutex::default(),
        };
        if let Some(learnt) = &learnt {
            replicas.begin_with(learnt);
        }
        *replicas.learnt.lock().unwrap_or_else(PoisonError::into_inner) =
            learnt.unwrap_or_else(|| replicas.lessons(endpoints));
        Ok(replicas)
    }

    /// The client's current identity.
    pub(crate) fn identity(&self) -> Arc<Identity> {
        self.dialling.credentials.identity()
    }

    fn begin_with(&self, learnt: &Learnt) {
        let position = |endpoint: &str| self.add(EndpointAddress::parse(endpoint, false).ok()?);
        let leader = learnt.leader.as_deref().and_then(position);
        let reader = learnt.reader.as_ref().and_then(|(reader, since)| Some((position(reader)?, *since)));
        let is_recent = |since: u64| clock::now().as_secs().saturating_sub(since) < READER_KEPT;
        let (reader, reader_since) = reader.filter(|(_, since)| is_recent(*since)).unwrap_or_default();
        self.places.send_replace(Places { leader, reader, reader_since });
        self.read_patience.set(learnt.read_patience);
        self.write_patience.set(learnt.write_patience);
    }

    /// What later processes should know.
    fn lessons(&self, endpoints: Vec<String>) -> Learnt {
        let Places { leader, reader, reader_since } = *self.places.borrow();
        let endpoint = |position| self.at(position).map(|replica| replica.endpoint().to_string());
        Learnt {
            endpoints,
            leader: leader.and_then(endpoint),
            reader: endpoint(reader).filter(|_| reader != 0).map(|reader| (reader, reader_since)),
            read_patience: self.read_patience.get(),
            write_patience: self.write_patience.get(),
        }
    }

    /// What later processes should know and do not know yet. Whoever asks has to tell them.
    pub(crate) fn news(&self) -> Option<String> {
        let mut learnt = self.learnt.lock().unwrap_or_else(PoisonError::into_inner);
        let now = self.lessons(learnt.endpoints.clone());
        (now != *learnt).then(|| {
            *learnt = now;
            learnt.to_string()
        })
    }

    pub(crate) fn with_before_call(self, before_call: Option<BeforeCall>) -> Self {
        Self { before_call, ..self }
    }

    /// All replicas that have not left the cluster: first those that the user named.
    pub(crate) fn all(&self) -> Vec<Arc<Replica>> {
        self.known().iter().filter(|replica| !replica.has_left()).cloned().collect()
    }

    /// The same, but for other addresses of nodes that the user named.
    pub(crate) fn distinct(&self) -> Vec<Arc<Replica>> {
        let known = self.known();
        let present = known.iter().enumerate().filter(|(_, replica)| !replica.has_left());
        let named = present.clone().filter(|(place, _)| *place < self.named);
        let named: Vec<NodeId> = named.filter_map(|(_, replica)| replica.node()).collect();
        let is_new = |replica: &Replica| replica.node().is_none_or(|node| !named.contains(&node));
        let distinct = present.filter(|(place, replica)| *place < self.named || is_new(replica));
        distinct.map(|(_, replica)| Arc::clone(replica)).collect()
    }

    /// The position where a call begins. As long as no leader is known, a write begins at a replica that answers.
    pub(super) fn first(&self, route: Route) -> usize {
        let Places { leader, reader, .. } = *self.places.borrow();
        match route {
            Route::Leader => leader.unwrap_or(reader),
            Route::Any => reader,
        }
    }

    pub(crate) fn at(&self, position: usize) -> Option<Arc<Replica>> {
        self.known().get(position).cloned()
    }

    /// The replica at this position, or the next one if it has left the cluster.
    pub(super) fn usable_at(&self, position: usize) -> Option<(usize, Arc<Replica>)> {
        let known = self.known();
        let round = (position..known.len()).chain(0..position.min(known.len()));
        let mut replicas = round.filter_map(|place| Some((place, known.get(place)?)));
        let first = replicas.clone().next();
        replicas
            .find(|(_, replica)| !replica.has_left())
            .or(first)
            .map(|(place, replica)| (place, Arc::clone(replica)))
    }

    /// The positions of the other replicas that have not left the cluster, beginning with the one after this.
    pub(super) fn others(&self, position: usize) -> Vec<usize> {
        let known = self.known();
        let round = (position.saturating_add(1)..known.len()).chain(0..position.min(known.len()));
        round.filter(|place| known.get(*place).is_some_and(|replica| !replica.has_left())).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.known().len()
    }

    /// Remembers where a call was answered.
    pub(crate) fn answered(&self, route: Route, position: usize) {
        let now = *self.places.borrow();
        match route {
            Route::Leader if now.leader != Some(position) => self.set_leader(Some(position)),
            Route::Any if now.reader != position => self.set_reader(position),
            _ => {}
        }
    }

    pub(super) fn set_leader(&self, leader: Option<usize>) {
        self.places.send_modify(|places| places.leader = leader);
    }

    fn set_reader(&self, reader: usize) {
        let reader_since = clock::now().as_secs();
        self.places.send_modify(|places| *places = Places { reader, reader_since, ..*places });
    }

    /// Whether the replica at a position is the one that writes go to.
    pub(super) fn leads(&self, position: usize) -> bool {
        self.places.borrow().leader == Some(position)
    }

    /// Makes calls begin with another replica, after this one gave an answer that was rejected.
    pub(crate) fn avoid(&self, replica: &Replica) {
        let Places { leader, reader, .. } = *self.places.borrow();
        let is_at = |position| self.at(position).is_some_and(|at| at.endpoint() == replica.endpoint());
        if leader.is_some_and(is_at) {
            self.set_leader(None);
        }
        if is_at(reader)
            && let Some(next) = self.others(reader).first()
        {
            self.set_reader(*next);
        }
    }

    /// Makes reads begin with this replica.
    pub(crate) fn prefer(&self, replica: &Replica) {
        if let Some(position) = self.add(replica.address().clone()) {
            self.answered(Route::Any, position);
        }
    }

    /// The replicas other than the one with which reads begin.
    pub(crate) fn other_readers(&self) -> Vec<Arc<Replica>> {
        self.others(self.first(Route::Any)).into_iter().filter_map(|position| self.at(position)).collect()
    }

    /// Where a node is asked now. It may have been known at another address before, such as that of a load balancer.
    pub(super) fn position_of(&self, node: NodeId) -> Option<usize> {
        self.known().iter().position(|replica| replica.node() == Some(node) && !replica.has_left())
    }

    /// Adds a replica that is proven to be a member of the cluster, unless the user asked for another cluster
    /// ([`Self::check_cluster`]).
    pub(crate) fn add_proven(&self, node: NodeId, address: &str) {
        if self.is_own_cluster.get() == Some(&false) {
            return;
        }
        let Some(position) = self.add_member(node, address) else { return };
        for (place, replica) in self.known().iter().enumerate() {
            // Somebody else may be listening at its former address by now.
            if place == position {
                replica.set_node(node);
            } else if replica.node() == Some(node) {
                replica.set_left();
            }
        }
    }

    /// Takes back the endpoints that the user named and that were left because their node is recorded elsewhere. The record may
    /// be the older of the two: after all nodes have moved, it is until one of them leads.
    pub(super) fn recall_named(&self) {
        let members: Vec<NodeId> = self.all().iter().filter_map(|replica| replica.node()).collect();
        for named in (0..self.named).filter_map(|position| self.at(position)) {
            if named.has_left() && named.node().is_some_and(|node| members.contains(&node)) {
                self.add(named.address().clone());
            }
        }
    }

    /// Marks all replicas that are known to be other nodes than these as having left the cluster.
    pub(crate) fn keep_only(&self, nodes: &[NodeId]) {
        for replica in self.all() {
            if replica.node().is_some_and(|node| !nodes.contains(&node)) {
                replica.set_left();
            }
        }
    }

    /// Adds a replica that others named, as `host:port`, and returns its position.
    pub(crate) fn add_member(&self, node: NodeId, address: &str) -> Option<usize> {
        let position = self.add(self.at(0)?.address().sibling(address).ok()?)?;
        self.at(position)?.set_node(node);
        Some(position)
    }

    fn add(&self, address: EndpointAddress) -> Option<usize> {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        // A node that has left may have had the same address.
        let is_it = |replica: &Arc<Replica>| replica.address() == &address && !replica.has_left();
        if let Some(position) = known.iter().position(is_it) {
            return Some(position);
        }
        if known.len() >= MAX_REPLICAS {
            return None;
        }
        known.push(Arc::new(Replica::new(address, self.dialling.clone()).ok()?));
        known.len().checked_sub(1)
    }

    fn known(&self) -> RwLockReadGuard<'_, Vec<Arc<Replica>>> {
        self.known.read().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The application's chance to hold back a call, for example until it has renewed its login.
/// See [`ClientBuilder::before_call`](crate::ClientBuilder::before_call).
#[derive(Clone, derive_more::Debug)]
#[debug("BeforeCall")]
pub(crate) struct BeforeCall(pub(crate) Arc<dyn Fn() -> Option<BoxFuture<'static, ()>> + Send + Sync>);

impl BeforeCall {
    /// Leaves half of the time to the call, which may succeed without the preparation, or else report what is missing.
    pub(super) async fn wait(&self, deadline: Deadline) {
        if let Some(preparation) = (self.0)() {
            tokio::time::timeout(deadline.remaining().unwrap_or_default() / 2, preparation).await.ok();
        }
    }
}
