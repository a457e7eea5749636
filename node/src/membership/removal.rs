//! Removes a node in two transactions, and carries the administrator's approval from the first to the second.
//!
//! Only clients verify the approval. It is stored with the leaving node's record, so that any leader can attach it to the next
//! cosigner set. A hardened cluster has it in the record, where the leader cannot omit it. Other clusters have it in the record's
//! attributes, because a new field would stop the nodes of earlier releases.

use bytes::Bytes;
use quorate_core::{
    position::{Epoch, NodeId},
    system::change::node_write,
};
use quorate_ledger::registry::{NodeRecord, NodeState, node_key};

use super::{
    refusal::Refusal,
    service::{MembershipService, planning, set_change, with_records},
};
use crate::store::{faults::StoreFault, state::StoredContent};

impl MembershipService {
    /// Starts to remove a node. Returns the epoch that is then in force.
    ///
    /// # Errors
    /// [`Refusal`].
    pub async fn remove(&self, node: NodeId, expected: u64, approval: Bytes) -> Result<Epoch, Refusal> {
        let _one_at_a_time = self.alone().await;
        let registry = self.lead().await?;
        let (in_record, attributes) =
            if self.is_hardened() { (Some(approval), Bytes::new()) } else { (None, approval) };
        let records = planning(&registry, expected).remove(node, in_record)?;
        if records.is_empty() {
            return Ok(registry.epoch());
        }
        if registry.node(node).is_some_and(NodeRecord::cosigns) {
            self.may_change().await?;
            self.keeps_quorum(&with_records(&registry, &records)).await?;
        }
        self.write_with_attributes(&registry, records.iter().map(node_write).collect(), attributes).await?;
        Ok(registry.epoch())
    }

    /// Takes leaving nodes, which no longer vote, out of the cosigner set.
    pub(crate) async fn retire(&self, nodes: &[NodeId]) -> Result<(), Refusal> {
        let _one_at_a_time = self.alone().await;
        let registry = self.lead().await?;
        let epoch = registry.epoch().get().saturating_add(1);
        let leaving = nodes.iter().filter_map(|node| registry.node(*node));
        let records: Vec<NodeRecord> = leaving
            .filter(|record| record.standing() == NodeState::Leaving)
            .map(|record| NodeRecord { removed_in_epoch: epoch, ..record.in_state(NodeState::Removed) })
            .collect();
        let Some(first) = records.first() else { return Ok(()) };
        let approval = self.approval_of(first)?;
        self.write_with_attributes(&registry, set_change(&registry, &records), approval).await
    }

    /// Empty if the removal is part of a replacement, or was requested without a key.
    fn approval_of(&self, record: &NodeRecord) -> Result<Bytes, StoreFault> {
        if self.is_hardened() {
            return Ok(record.approval.clone());
        }
        let view = self.node().state.view();
        let key = node_key(NodeId::new(record.node_id));
        if let Some(system) = view.system()
            && let Some(write) = system.newest(&key)?
            && let StoredContent::Present(content) = system.written(write.index(), &key)?
        {
            return Ok(content.attributes);
        }
        Ok(Bytes::new())
    }

    fn is_hardened(&self) -> bool {
        self.node().state.view().cluster().access.hardening().is_some()
    }
}
