//! What a follower of a hardened cluster checks before Raft sees an entry, because the transition function cannot.
//!
//! The transition function knows neither the cluster file, the log secret nor Raft's configuration. A follower therefore refuses:
//!
//! * a first block or first transaction that differs from its cluster file, and any other system record before it, except for
//!   [renewals](renewal) that the cluster needs;
//! * a block whose proposer is not a member, because evidence against such a key would convict no member;
//! * a ledger with a log key that is not derived from the log secret;
//! * a Raft configuration that [does not follow from the node records](super::voters), and the removal of a node that still votes.
//!
//! Only applied records count, because a request in an unapplied block may yet be rejected. They lag behind the log, so an entry is
//! refused only once it is *settled*: all earlier entries are in the log, and the committed ones are applied. An honest leader acts
//! on applied records too, so everything that its entry depends on is committed.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use prost::Message as _;
use quorate_core::{
    key::LogKey,
    name::LedgerName,
    position::NodeId,
    system::{
        access::{CLUSTER, LEDGER_PREFIX},
        hardening::HARDENING_KEY,
    },
};
use quorate_ledger::{
    block::{Block, Genesis, Request, Write},
    registry::{NODE_PREFIX, NodeRecord, NodeState},
    renewal,
    system::LedgerRecord,
};
use tower::BoxError;
use zeroize::Zeroizing;

use super::{
    block::CarriedBlock,
    first_transaction::{self, FirstTransactionError},
    voters,
};
use crate::{
    config::cluster::Cluster,
    consensus::{Membership, Unauthorised, decode_membership},
    context::NodeContext,
    store::{
        log::{LogEntry, LogFault, LogId, LogStore, Payload, next_index},
        state::{ReadView, StateStore},
    },
};

#[cfg(test)]
mod tests;

/// Bytes of log entries that are read at once.
const READ_BYTES: usize = 1 << 20;

/// Checks the authority of a leader's entries.
pub(crate) struct EntryAuthority {
    cluster: Arc<Cluster>,
    state: Arc<StateStore>,
    log: LogStore,
    log_secret: Zeroizing<[u8; 32]>,
    /// Whether a block has tried to harden the cluster. The entries after it must not escape while it is unapplied.
    has_seen_hardening: AtomicBool,
}

/// The result for an entry that is not refused.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Accept,
    /// It must be checked again once it is settled.
    Wait,
}

#[derive(Debug, thiserror::Error)]
enum BlockViolation {
    #[error("the first block does not match the cluster file, which must be the same on all nodes")]
    Genesis,
    #[error("the first transaction does not match the cluster file, which must be the same on all nodes")]
    FirstTransaction,
    #[error(transparent)]
    Records(#[from] FirstTransactionError),
    #[error("the block is signed as node {0}, which is not a member")]
    Proposer(NodeId),
    #[error(
        "the log key of ledger {0} is not derived from the log secret, which must be the same on all nodes"
    )]
    LogKey(LedgerName),
    #[error("node {0} would leave the cosigner set while it still votes")]
    RemovesVoter(u64),
}

impl EntryAuthority {
    pub(crate) fn new(node: &NodeContext, log: LogStore, log_secret: Zeroizing<[u8; 32]>) -> Self {
        Self {
            cluster: Arc::clone(&node.cluster),
            state: Arc::clone(&node.state),
            log,
            log_secret,
            has_seen_hardening: AtomicBool::new(false),
        }
    }

    /// Fails with [`Unauthorised`] if the leader is certainly at fault.
    pub(super) fn check_block(
        &self,
        id: LogId,
        carried: &CarriedBlock,
        block: &Block,
        is_settled: bool,
    ) -> Result<Decision, BoxError> {
        if writes_record(block, HARDENING_KEY) {
            self.has_seen_hardening.store(true, Ordering::Relaxed);
        }
        let view = self.state.view();
        let checked = match self.check_contents(&view, carried, block) {
            // The leader is not at fault if this node cannot read its own state.
            Err(BlockViolation::Records(FirstTransactionError::Store(fault))) => return Err(fault.into()),
            checked => checked,
        };
        let nodes = records::<NodeRecord>(block, NODE_PREFIX);
        let mut removed = nodes.filter(|node| node.standing() == NodeState::Removed).peekable();
        if (checked.is_ok() && removed.peek().is_none()) || !self.applies_to(id, &view)? {
            return Ok(Decision::Accept);
        }
        if !is_settled {
            return Ok(Decision::Wait);
        }
        checked.map_err(|violation| self.refusal(id, &view, violation))?;
        let membership = self.membership_before(id, &view)?;
        match removed.find(|node| membership.is_voter(node.node_id)) {
            Some(node) => Err(Unauthorised::new(id, BlockViolation::RemovesVoter(node.node_id)).into()),
            None => Ok(Decision::Accept),
        }
    }

    /// The same for an entry that carries a Raft configuration.
    pub(super) fn check_membership(
        &self,
        entry: &LogEntry,
        bytes: &[u8],
        is_settled: bool,
    ) -> Result<Decision, BoxError> {
        let view = self.state.view();
        let id = entry.id;
        if !self.applies_to(id, &view)? || self.log.read(id.index, next_index(Some(id)), 0)?.contains(entry) {
            return Ok(Decision::Accept);
        }
        if !is_settled {
            return Ok(Decision::Wait);
        }
        let next = decode_membership(bytes)?;
        let registry = &view.cluster().registry;
        let checked = match registry.cosigners() {
            None => voters::check_initial(&self.cluster, &next),
            Some(_) => voters::check_step(registry, &self.membership_before(id, &view)?, &next),
        };
        checked.map_err(|violation| self.refusal(id, &view, violation))?;
        Ok(Decision::Accept)
    }

    /// Whether the entry is unapplied, and the cluster is hardened or may be by then.
    fn applies_to(&self, id: LogId, view: &ReadView) -> Result<bool, LogFault> {
        if id.index < next_index(view.applied().last) {
            return Ok(false);
        }
        Ok(self.cluster.hardening.is_some()
            || view.cluster().access.hardening().is_some()
            || self.has_seen_hardening.load(Ordering::Relaxed)
            // These blocks may have been accepted before a restart, or proposed by this node.
            || self.has_write(self.log.bounds().committed.max(view.applied().last), id, HARDENING_KEY)?)
    }

    /// An honest leader may report a commit late. It is not deposed while an unapplied node record could authorise its entry, and
    /// reports the commit when it sends the entry again.
    fn refusal(&self, id: LogId, view: &ReadView, violation: impl Into<BoxError>) -> BoxError {
        match self.has_write(view.applied().last, id, NODE_PREFIX) {
            Ok(false) => Unauthorised::new(id, violation).into(),
            Ok(true) => {
                format!("entry {id} cannot be accepted before the node records that precede it are committed")
                    .into()
            }
            Err(fault) => fault.into(),
        }
    }

    /// Whether a block between two entries of the log writes a system record with this prefix.
    fn has_write(&self, after: Option<LogId>, before: LogId, prefix: &[u8]) -> Result<bool, LogFault> {
        let mut is_found = false;
        self.scan(after, before, |payload| {
            if let Payload::Block(bytes) = payload
                && let Ok(carried) = CarriedBlock::parse(self.cluster.id, bytes)
            {
                is_found |= Block::decode(carried.body).is_ok_and(|block| writes_record(&block, prefix));
            }
        })?;
        Ok(is_found)
    }

    fn membership_before(&self, id: LogId, view: &ReadView) -> Result<Membership, BoxError> {
        let mut latest = view.applied().membership.clone().map(|(_, bytes)| bytes);
        self.scan(view.applied().last, id, |payload| {
            if let Payload::Membership(bytes) = payload {
                latest = Some(bytes);
            }
        })?;
        Ok(decode_membership(&latest.unwrap_or_default())?)
    }

    /// Visits the entries that the log holds between two others.
    fn scan(
        &self,
        after: Option<LogId>,
        before: LogId,
        mut visit: impl FnMut(Payload),
    ) -> Result<(), LogFault> {
        let mut next = next_index(after);
        while next < before.index {
            let entries = self.log.read(next, before.index, READ_BYTES)?;
            let Some(last) = entries.last() else { break };
            next = next_index(Some(last.id));
            entries.into_iter().for_each(|entry| visit(entry.payload));
        }
        Ok(())
    }

    fn check_contents(
        &self,
        view: &ReadView,
        carried: &CarriedBlock,
        block: &Block,
    ) -> Result<(), BlockViolation> {
        let registry = &view.cluster().registry;
        let is_member = match registry.cosigners() {
            None => self.cluster.members.contains_key(&carried.proposer),
            Some(_) => registry.node(carried.proposer).is_some_and(NodeRecord::cosigns),
        };
        if !is_member {
            return Err(BlockViolation::Proposer(carried.proposer));
        }
        if registry.cosigners().is_none() && self.cluster.hardening.is_some() {
            self.check_genesis(view, carried, block)?;
            system_requests(block).try_for_each(|request| self.check_first_transaction(view, request))?;
        }
        for record in records::<LedgerRecord>(block, LEDGER_PREFIX) {
            if let Ok(name) = LedgerName::new(&record.name)
                && record.log_vkey != self.log_vkey(&name)
            {
                return Err(BlockViolation::LogKey(name));
            }
        }
        Ok(())
    }

    fn check_genesis(
        &self,
        view: &ReadView,
        carried: &CarriedBlock,
        block: &Block,
    ) -> Result<(), BlockViolation> {
        let is_expected = if self.cluster.continues.is_some() {
            block.genesis.is_none() && view.cluster().continues.is_some()
        } else if carried.header().height.get() == 0 {
            let cluster_id = self.cluster.id.as_bytes().to_vec().into();
            let genesis = Genesis { cluster_id, cluster_name: self.cluster.origin.name().to_owned() };
            block.genesis == Some(genesis) && block.requests.is_empty()
        } else {
            block.genesis.is_none()
        };
        is_expected.then_some(()).ok_or(BlockViolation::Genesis)
    }

    /// Requests to other ledgers need no check, because they are rejected until this transaction is applied.
    fn check_first_transaction(&self, view: &ReadView, request: &Request) -> Result<(), BlockViolation> {
        // The caller checks the log keys of a renewal, and the transition function everything else.
        if renewal::is_renewal(view.cluster(), request)
            && first_transaction::needs_renewals(&self.cluster, view)?
        {
            return Ok(());
        }
        let records = first_transaction::records(&self.cluster, view, |name| self.log_vkey(name))?;
        let writes = |records: &[(Vec<u8>, Vec<u8>)]| {
            let is_record = |(write, (key, value)): (&Write, &(Vec<u8>, Vec<u8>))| {
                let put = write.put.as_ref().filter(|put| put.attributes.is_empty());
                write.key == *key && put.is_some_and(|put| put.value == *value)
            };
            request.writes.len() == records.len() && request.writes.iter().zip(records).all(is_record)
        };
        // No cluster file of release 0.3.0 has signed writes.
        let may_be_older = self.cluster.hardening.as_ref().is_none_or(|keys| !keys.signed_writes);
        let is_expected =
            writes(&records) || (may_be_older && writes(&first_transaction::as_of_release_0_3(records)));
        (request.author == CLUSTER && is_expected).then_some(()).ok_or(BlockViolation::FirstTransaction)
    }

    fn log_vkey(&self, ledger: &LedgerName) -> String {
        LogKey::derive(&self.log_secret, &self.cluster.origin.ledger(ledger)).verifier().to_string()
    }
}

fn system_requests(block: &Block) -> impl Iterator<Item = &Request> {
    block.requests.iter().filter(|request| request.ledger == LedgerName::SYSTEM)
}

fn writes_record(block: &Block, prefix: &[u8]) -> bool {
    system_requests(block).flat_map(|request| &request.writes).any(|write| write.key.starts_with(prefix))
}

/// The system records of one kind in a block. The transition function rejects those that do not decode.
fn records<M: prost::Message + Default>(block: &Block, prefix: &'static [u8]) -> impl Iterator<Item = M> {
    let writes = system_requests(block).flat_map(|request| &request.writes);
    writes
        .filter(move |write| write.key.starts_with(prefix))
        .filter_map(|write| M::decode(write.put.as_ref()?.value.clone()).ok())
}
