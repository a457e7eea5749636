//! Looks into a running node.

use quorate_core::position::TreeSize;
use quorate_ledger::registry::NodeState;
use quorate_node::{
    blocks::CarriedBlock,
    consensus::{Consensus, LogId, Payload, Role},
    context::NodeContext,
};
use quorate_simulation::{Ledger, Observation, Statement};
use quorate_store::{
    log::Bounds,
    state::{LedgerView, ReadView},
};
use turmoil::Result;

/// What tells that a node has changed: its log, what it applied, and what it promised to sign.
type Position = (Bounds, Option<LogId>, Vec<u8>);

pub(crate) struct Observer {
    pub(crate) node: NodeContext,
    pub(crate) consensus: Consensus,
    last: Option<Position>,
}

impl Observer {
    pub(crate) fn new(node: &NodeContext, consensus: &Consensus) -> Self {
        Self { node: node.clone(), consensus: consensus.clone(), last: None }
    }

    pub(crate) fn leads(&self) -> bool {
        self.consensus.status().borrow().role == Role::Leader
    }

    /// `None` if nothing has changed.
    pub(crate) fn observe(&mut self) -> Result<Option<Observation>> {
        let (log, view) = (self.consensus.log(), self.node.state.view());
        let (bounds, applied) = (log.bounds(), view.applied());
        let promises = log.records_with_prefix(b"signed/").into_iter().map(|(_, record)| record);
        let before = self.last.replace((bounds, applied.last, promises.collect::<Vec<_>>().concat()));
        if before == self.last {
            return Ok(None);
        }
        let index = |id: Option<LogId>| id.map(|id| id.index);
        let (status, registry) = (self.consensus.status().borrow().clone(), &view.cluster().registry);
        let is_applied = status.membership_id == applied.membership.as_ref().map(|(id, _)| *id);
        let cosigners = registry.cosigners().into_iter().flat_map(|set| &set.cosigners);
        let members = registry.nodes().values();
        Ok(Some(Observation {
            node: self.node.id.get(),
            is_first: before.is_none(),
            directory_id: log.record(b"life/own").ok_or("the directory has no id")?.into(),
            committed: index(bounds.committed),
            flushed: index(self.node.state.durable()?.last),
            purged: index(bounds.purged),
            applied: applied.last.map(|id| (id.index, id.term)),
            blocks: self.blocks(before.and_then(|(bounds, ..)| index(bounds.committed)))?,
            ledgers: view.ledgers().iter().map(|ledger| self.ledger(&view, ledger)).collect::<Result<_>>()?,
            epoch: registry.epoch().get(),
            cosigners: cosigners.map(|cosigner| cosigner.node_id).collect(),
            voters: status.membership.configs.into_iter().flatten().filter(|_| is_applied).collect(),
            members: members
                .map(|one| (one.node_id, one.vkey.clone(), one.standing() == NodeState::Removed))
                .collect(),
        }))
    }

    fn blocks(&self, after: Option<u64>) -> Result<Vec<(u64, u64, [u8; 32])>> {
        let mut blocks = Vec::new();
        for entry in self.consensus.log().read(after.map_or(0, |index| index + 1), u64::MAX, usize::MAX)? {
            if let Payload::Block(bytes) = entry.payload {
                let header = *CarriedBlock::parse(self.node.cluster.id, bytes)?.header();
                blocks.push((header.term.get(), header.height.get(), *header.hash().as_bytes()));
            }
        }
        Ok(blocks)
    }

    fn ledger(&self, view: &ReadView, ledger: &LedgerView) -> Result<Ledger> {
        let name = ledger.head().name.to_string();
        let promised = match self.consensus.log().record(format!("signed/{name}").as_bytes()) {
            Some(record) => Statement {
                size: u64::from_be_bytes(record[..8].try_into()?),
                root: record[8..40].try_into()?,
                time: u64::from_be_bytes(record[40..].try_into()?),
            },
            None => Statement::default(),
        };
        let signatures = view.cosignatures(ledger.id(), TreeSize::new(promised.size))?;
        if promised.size == 0
            && view.cosignatures(ledger.id(), ledger.size())?.iter().any(|one| one.node == self.node.id)
        {
            return Err(format!("it has signed for {name} without a record of that").into());
        }
        let is_signed = signatures.iter().any(|one| one.node == self.node.id && one.time_s == promised.time);
        Ok(Ledger {
            name,
            size: ledger.size().get(),
            root: *ledger.head().frontier.root().as_bytes(),
            promised,
            is_signed,
        })
    }
}
