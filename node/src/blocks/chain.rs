//! The chain of blocks in this node's log: what the last block is, and whether the next ones follow it.
//!
//! The log is the truth. Memory holds only what was read from it or from the applied state, by (Raft index,
//! term): an entry that replaces another has a different term, so a stale record is never taken for the new
//! entry.
//!
//! A follower checks every block *before* Raft sees it (docs/security.md, rule 6): the signature of its proposer, its
//! link to the chain, and a time at most a minute ahead of this node's clock,
//! or of the others' if a majority of them agrees that this node's clock is wrong. A second block for an entry
//! whose block is known is refused; if both are signed they are evidence, because a leader uses each (term,
//! height) only once. Only a later leader can replace such a block, after consensus has discarded it from the log.
//!
//! A checked block is kept decoded until it is applied ([`DecodedBlocks`]).
//!
//! The applied state says whose signatures count; before there is one, the founders' do. A node that catches
//! up may get blocks signed by a new node together with the earlier block that registers it, and has applied
//! neither. So the keys that a checked block registers count for the blocks after it at once: the
//! registration proves that the node holds them, and a known proposer signed that block. Blocks of removed
//! nodes count as long as Raft accepts them, which means that they were made while the node was a member.
//! A hardened cluster is [stricter](super::authority).

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    block::{BlockHeader, BlockPublicKey, SignedBlock},
    evidence::Evidence,
    hash::Hash,
    name::{ClusterId, ClusterOrigin, LedgerName},
    position::{BlockHeight, Micros, NodeId, Term},
};
use quorate_ledger::{
    block::Block,
    registry::{NODE_PREFIX, NodeRecord, Registry},
};
use quorate_proto::peer::v1 as pb;
use tokio::sync::Notify;
use tower::BoxError;

use super::{
    authority::{Decision, EntryAuthority},
    block::CarriedBlockError,
};
use crate::{
    blocks::{CarriedBlock, DecodedBlock, DecodedBlocks, Link},
    clock::Clock,
    consensus::{BlockGuard, Guarded},
    context::NodeContext,
    evidence::EvidenceFiles,
    store::{
        faults::StoreFault,
        log::{LogEntry, LogFault, LogId, LogStore, Payload},
        state::StateStore,
    },
    sync::lock,
};

/// How far a block's time may be ahead of this node's clock, microseconds.
const MAX_AHEAD_US: u64 = 60 * 1_000_000;

/// Maximum number of remembered keys that are not registered yet.
const ANNOUNCED: usize = 64;

/// Maximum number of remembered blocks, without their bodies.
const REMEMBERED: usize = 4_096;

pub struct Chain {
    cluster: ClusterId,
    origin: ClusterOrigin,
    /// Whose signatures count before the state says so.
    founders: BTreeMap<NodeId, BlockPublicKey>,
    log: LogStore,
    state: Arc<StateStore>,
    clock: Clock,
    /// Of the last block that was refused for it, microseconds.
    refused_date: AtomicU64,
    evidence: EvidenceFiles,
    known: Mutex<BTreeMap<(u64, u64), Known>>,
    /// The last entry that has passed, and the last block up to it. A leader sends the next ones before Raft has put it into the log.
    passed: Mutex<Option<(LogId, Option<Link>)>>,
    keys: Mutex<Keys>,
    decoded: Arc<DecodedBlocks>,
    authority: Option<EntryAuthority>,
    suspected_fork: Notify,
}

/// An accepted block: its position, and what its proposer signed. It is in the log, unless Raft did not
/// accept it.
#[derive(Debug, Clone, Copy)]
struct Known {
    link: Link,
    proposer: NodeId,
    signed: SignedBlock,
}

impl Known {
    fn of(block: &CarriedBlock) -> Self {
        Self { link: block.link(), proposer: block.proposer, signed: *block.signed() }
    }
}

/// Keys that blocks are signed with, as last read.
#[derive(Default)]
struct Keys {
    /// The registry that `registered` was read from.
    registry: Arc<Registry>,
    registered: BTreeMap<NodeId, BlockPublicKey>,
    /// From registrations in blocks that are checked and not applied yet.
    announced: BTreeMap<NodeId, BlockPublicKey>,
}

impl Keys {
    fn follow(&mut self, registry: Arc<Registry>) {
        if Arc::ptr_eq(&self.registry, &registry) {
            return;
        }
        let key = |(id, node): (&NodeId, &NodeRecord)| {
            BlockPublicKey::try_from(&*node.block_public_key).ok().map(|key| (*id, key))
        };
        self.registered = registry.nodes().iter().filter_map(key).collect();
        let registered = &self.registered;
        self.announced.retain(|id, _| !registered.contains_key(id));
        self.registry = registry;
    }
}

impl Chain {
    pub fn new(node: &NodeContext, log: LogStore, evidence: EvidenceFiles) -> Self {
        let cluster = &node.cluster;
        Self {
            cluster: cluster.id,
            origin: cluster.origin.clone(),
            founders: cluster.members.values().map(|member| (member.id, member.block_key)).collect(),
            log,
            state: Arc::clone(&node.state),
            clock: node.clock.clone(),
            refused_date: AtomicU64::new(0),
            evidence,
            known: Mutex::default(),
            passed: Mutex::default(),
            keys: Mutex::default(),
            decoded: Arc::default(),
            authority: None,
            suspected_fork: Notify::new(),
        }
    }

    /// Adds the checks of a hardened cluster.
    pub(crate) fn with_authority(self, authority: EntryAuthority) -> Self {
        Self { authority: Some(authority), ..self }
    }

    /// The blocks that were sealed or checked here, for the thread that applies them.
    pub fn decoded(&self) -> &Arc<DecodedBlocks> {
        &self.decoded
    }

    /// The key of a proposer, if it is or was a node of this cluster.
    fn key_of(&self, proposer: NodeId) -> Option<BlockPublicKey> {
        let registry = Arc::clone(&self.state.view().cluster().registry);
        let mut keys = lock(&self.keys);
        keys.follow(registry);
        let founder = self.founders.get(&proposer).filter(|_| keys.registered.is_empty());
        keys.registered.get(&proposer).or(founder).or_else(|| keys.announced.get(&proposer)).copied()
    }

    /// Remembers the keys that a checked block registers.
    fn announce(&self, block: &Block) {
        let system = block.requests.iter().filter(|request| request.ledger == LedgerName::SYSTEM);
        for write in
            system.flat_map(|request| &request.writes).filter(|write| write.key.starts_with(NODE_PREFIX))
        {
            let put = write.put.as_ref().and_then(|put| NodeRecord::decode(put.value.clone()).ok());
            let Some(record) = put.filter(|record| record.check(&self.cluster, &self.origin).is_ok()) else {
                continue;
            };
            if let Ok(key) = BlockPublicKey::try_from(&*record.block_public_key) {
                let mut keys = lock(&self.keys);
                if keys.announced.len() < ANNOUNCED {
                    keys.announced.entry(NodeId::new(record.node_id)).or_insert(key);
                }
            }
        }
    }

    /// The last block of the log, applied or not; `None` before the first.
    ///
    /// # Errors
    /// The stored data is unreadable: fatal.
    pub fn last(&self) -> Result<Option<Link>, StoreFault> {
        let applied = Applied::read(&self.state);
        match self.log.bounds().last {
            Some(last) => self.at_or_before(last.index, &applied),
            None => Ok(applied.last_block),
        }
    }

    /// Whether the cluster was founded, by a block or by the history that it continues.
    pub fn is_founded(&self) -> bool {
        self.state.view().cluster().origin.is_some()
    }

    /// The last block at or before a Raft index: from the log down to the applied position, else the applied one.
    fn at_or_before(&self, index: u64, applied: &Applied) -> Result<Option<Link>, StoreFault> {
        let damaged = |fault: &dyn std::fmt::Display| StoreFault::damaged("log", fault);
        let mut at = index;
        while applied.index().is_none_or(|applied| at > applied) {
            let entries = self.log.read(at, at.saturating_add(1), 0).map_err(|fault| damaged(&fault))?;
            let Some(entry) = entries.into_iter().next() else {
                return Err(damaged(&format!("no entry {at}")));
            };
            if let Payload::Block(payload) = entry.payload {
                if let Some(known) = self.recall(entry.id) {
                    return Ok(Some(known.link));
                }
                let block = CarriedBlock::parse(self.cluster, payload).map_err(|error| damaged(&error))?;
                let known = Known::of(&block);
                self.remember(entry.id, known);
                return Ok(Some(known.link));
            }
            match at.checked_sub(1) {
                Some(before) => at = before,
                None => break,
            }
        }
        Ok(applied.last_block)
    }

    /// Completes when a peer has claimed a different committed block since this last completed.
    pub(crate) async fn suspected_fork(&self) {
        self.suspected_fork.notified().await;
    }

    /// The newest blocks accepted here, without their bodies.
    pub fn held(&self) -> Vec<pb::BlockClaim> {
        let known = lock(&self.known);
        known.values().map(|known| claim(known.proposer, &known.signed)).collect()
    }

    /// The blocks accepted here that differ from `theirs` for the same term, height and proposer. Two
    /// signatures of one proposer are kept as evidence; a block that is not signed by the node it names is
    /// skipped.
    pub fn compare(&self, theirs: &[pb::BlockClaim]) -> Vec<pb::BlockClaim> {
        let own: BTreeMap<_, Known> = {
            let known = lock(&self.known);
            let place = |known: &Known| {
                let header = &known.signed.header;
                (header.term.get(), header.height.get(), known.proposer.get())
            };
            known.values().map(|known| (place(known), *known)).collect()
        };
        let mut others = Vec::new();
        for block in theirs {
            let held = own.get(&(block.term, block.height, block.proposer));
            let Some((held, other)) = held.zip(signed(self.cluster, block)) else {
                continue;
            };
            if held.signed.header.hash() == other.header.hash() {
                continue;
            }
            let key = self.key_of(held.proposer);
            let both = key.and_then(|key| Some((held.signed.verify(&key).ok()?, other.verify(&key).ok()?)));
            if let Some(evidence) = both.and_then(|(held, other)| Evidence::of_blocks(&held, &other)) {
                self.evidence.keep(&evidence);
                others.push(claim(held.proposer, &held.signed));
            }
        }
        others
    }

    fn recall(&self, id: LogId) -> Option<Known> {
        lock(&self.known).get(&(id.index, id.term)).copied()
    }

    fn remember(&self, id: LogId, block: Known) {
        let mut known = lock(&self.known);
        known.insert((id.index, id.term), block);
        while known.len() > REMEMBERED {
            known.pop_first();
        }
    }

    /// The block accepted for an entry, from memory or else from the log.
    fn taken(&self, id: LogId) -> Result<Option<Known>, ChainError> {
        let known = self.recall(id);
        if known.is_some() || self.log.id_at(id.index) != Some(id) {
            return Ok(known);
        }
        let entries = self.log.read(id.index, id.index.saturating_add(1), 0)?;
        match entries.into_iter().next().filter(|entry| entry.id == id).map(|entry| entry.payload) {
            Some(Payload::Block(payload)) => {
                let block = CarriedBlock::parse(self.cluster, payload)?;
                Ok(Some(Known::of(&block)))
            }
            _ => Ok(None),
        }
    }

    /// Refuses a different block for an entry that already has one: a Raft entry is one block of one leader,
    /// and the first one accepted stays until a later leader replaces it. Two signatures of one proposer are kept as evidence.
    fn no_second(&self, id: LogId, known: &Known, block: &CarriedBlock) -> Result<(), ChainError> {
        if known.link == block.link() {
            return Ok(());
        }
        let (term, height) = (block.header().term, block.header().height);
        let key = self.key_of(block.proposer);
        let signed = block.verify_signature(key.as_ref())?;
        if known.proposer != block.proposer {
            // The remembered block may be from a node that Raft did not follow.
            return match self.log.id_at(id.index) == Some(id) {
                true => Err(ChainError::TwoProposers { first: known.proposer, second: block.proposer }),
                false => Ok(()),
            };
        }
        let first = key.and_then(|key| known.signed.verify(&key).ok());
        let both = first.and_then(|first| Evidence::of_blocks(&first, &signed));
        both.iter().for_each(|evidence| self.evidence.keep(evidence));
        let has_later_leader = self.log.bounds().vote.is_some_and(|vote| vote.term > id.term);
        if has_later_leader && self.log.id_at(id.index) != Some(id) {
            return Ok(());
        }
        Err(ChainError::Equivocation { proposer: block.proposer, term, height })
    }

    fn is_ahead(&self, date_us: u64) -> bool {
        date_us > self.clock.agreed().get().saturating_add(MAX_AHEAD_US)
    }

    /// Returns `None` if the block must be checked again once it is settled.
    fn check_entry(
        &self,
        id: LogId,
        payload: bytes::Bytes,
        previous: Option<Link>,
        is_settled: bool,
    ) -> Result<Option<Link>, ChainError> {
        let block = CarriedBlock::parse(self.cluster, payload.clone())?;
        let link = block.link();
        if let Some(known) = self.taken(id)? {
            self.no_second(id, &known, &block)?;
            if (known.proposer, &known.signed) == (block.proposer, block.signed()) {
                return Ok(Some(link));
            }
        }
        if block.header().term.get() != id.term {
            return Err(ChainError::WrongTerm { term: block.header().term });
        }
        let body = Block::decode(block.body.clone())?;
        // This comes first, so that a hardened cluster never verifies a block with a key that is only announced.
        if let Some(authority) = &self.authority
            && authority.check_block(id, &block, &body, is_settled).map_err(ChainError::Authority)?
                == Decision::Wait
        {
            return Ok(None);
        }
        let key = self.key_of(block.proposer);
        block.verify(key.as_ref(), previous)?;
        let time = Micros::new(body.time);
        if self.is_ahead(body.time) {
            self.refused_date.store(body.time, Ordering::Relaxed);
            let now = self.clock.agreed();
            return Err(ChainError::FutureTime { time, now });
        }
        self.announce(&body);
        self.remember(id, Known::of(&block));
        self.decoded.keep(payload, DecodedBlock { carried: block, block: body });
        Ok(Some(link))
    }
}

fn claim(proposer: NodeId, signed: &SignedBlock) -> pb::BlockClaim {
    let SignedBlock { header, signature } = signed;
    pb::BlockClaim {
        term: header.term.get(),
        height: header.height.get(),
        previous: Bytes::copy_from_slice(header.previous.as_bytes()),
        proposer: proposer.get(),
        body_hash: Bytes::copy_from_slice(header.body_hash.as_bytes()),
        signature: Bytes::copy_from_slice(signature),
    }
}

/// A block claim in the form that was signed; `None` if it is malformed.
fn signed(cluster: ClusterId, claim: &pb::BlockClaim) -> Option<SignedBlock> {
    let header = BlockHeader {
        cluster,
        term: Term::new(claim.term),
        height: BlockHeight::new(claim.height),
        previous: Hash::try_from(claim.previous.as_ref()).ok()?,
        body_hash: Hash::try_from(claim.body_hash.as_ref()).ok()?,
    };
    Some(SignedBlock { header, signature: claim.signature.as_ref().try_into().ok()? })
}

impl BlockGuard for Chain {
    fn awaits_date(&self) -> bool {
        self.is_ahead(self.refused_date.load(Ordering::Relaxed))
    }

    fn last_block(&self, id: LogId) -> Option<Hash> {
        let is_held = || self.log.id_at(id.index) == Some(id);
        let mut applied = Applied::read(&self.state);
        // After a snapshot, only the state has the block.
        let in_state = applied.last_block.filter(|_| applied.id == Some(id));
        if applied.index() >= Some(id.index) {
            // The applied block may be a later one. Reading the log also remembers the signature, which a comparison needs.
            applied = Applied { id: None, last_block: None };
        }
        let in_log = is_held().then(|| self.at_or_before(id.index, &applied).ok()?).flatten();
        // A new leader may have replaced the entries while they were read.
        in_log.filter(|_| is_held()).or(in_state).map(|link| link.hash)
    }

    fn suspect_fork(&self) {
        self.suspected_fork.notify_one();
    }

    fn check(&self, prev: Option<LogId>, entries: &[LogEntry]) -> Result<Guarded, BoxError> {
        self.check_entries(prev, entries, false)
    }

    fn check_settled(&self, prev: Option<LogId>, entries: &[LogEntry]) -> Result<Guarded, BoxError> {
        self.check_entries(prev, entries, true)
    }
}

impl Chain {
    fn check_entries(
        &self,
        prev: Option<LogId>,
        entries: &[LogEntry],
        is_first_settled: bool,
    ) -> Result<Guarded, BoxError> {
        let applied = Applied::read(&self.state);
        let passed = || lock(&self.passed);
        let mut previous = match prev.filter(|prev| applied.index() < Some(prev.index)) {
            None => applied.last_block,
            Some(prev) if self.log.id_at(prev.index) == Some(prev) => {
                self.at_or_before(prev.index, &applied)?
            }
            Some(prev) => match *passed() {
                Some((id, block)) if id == prev => block,
                _ => return Ok(Guarded::Unlinked),
            },
        };
        for (position, entry) in entries.iter().enumerate() {
            let is_settled = is_first_settled && position == 0;
            if let (Payload::Membership(bytes), Some(authority)) = (&entry.payload, &self.authority)
                && authority.check_membership(entry, bytes, is_settled)? == Decision::Wait
            {
                return Ok(Guarded::Unsettled { position });
            }
            let Payload::Block(payload) = &entry.payload else {
                continue;
            };
            let refused = |error| match error {
                ChainError::Authority(error) => error,
                error => RefusedEntry { id: entry.id, error }.into(),
            };
            // Consensus compares what is already applied here: a different term there is a fault. A different
            // block of the same term no longer changes anything, but it is evidence.
            if applied.index().is_some_and(|index| entry.id.index <= index) {
                if let Some(known) = self.recall(entry.id) {
                    let block = CarriedBlock::parse(self.cluster, payload.clone());
                    let block = block.map_err(|error| refused(error.into()))?;
                    self.no_second(entry.id, &known, &block).map_err(refused)?;
                }
                continue;
            }
            match self.check_entry(entry.id, payload.clone(), previous, is_settled).map_err(refused)? {
                Some(link) => previous = Some(link),
                None => return Ok(Guarded::Unsettled { position }),
            }
        }
        *passed() = entries.last().map(|last| (last.id, previous));
        Ok(Guarded::Passed)
    }
}

/// The applied position and the last block as of it, read together.
struct Applied {
    id: Option<LogId>,
    last_block: Option<Link>,
}

impl Applied {
    fn read(state: &StateStore) -> Self {
        let view = state.view();
        let last_block = view.cluster().last_block.map(|(height, hash)| Link { height, hash });
        Self { id: view.applied().last, last_block }
    }

    fn index(&self) -> Option<u64> {
        self.id.map(|id| id.index)
    }
}

#[cfg(test)]
mod tests;

/// Why a block cannot extend the chain.
#[derive(Debug, thiserror::Error)]
enum ChainError {
    #[error("{0}")]
    Authority(BoxError),
    #[error(transparent)]
    Log(#[from] LogFault),
    #[error(transparent)]
    Block(#[from] CarriedBlockError),
    #[error(transparent)]
    Body(#[from] prost::DecodeError),
    #[error("nodes {first} and {second} both signed a block for it: the second is refused")]
    TwoProposers { first: NodeId, second: NodeId },
    #[error("node {proposer} signed two blocks for term {term} and height {height}: this one is refused")]
    Equivocation { proposer: NodeId, term: Term, height: BlockHeight },
    #[error("the block was sealed in term {term}")]
    WrongTerm { term: Term },
    #[error("the block is dated {time} µs, and the clock here says {now} µs")]
    FutureTime { time: Micros, now: Micros },
}

#[derive(Debug, thiserror::Error)]
#[error("entry {id}: {error}")]
struct RefusedEntry {
    id: LogId,
    error: ChainError,
}
