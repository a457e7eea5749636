//! Which nodes of a cluster a piece of evidence convicts. Nodes and clients apply the same rule.

use super::error::EvidenceError;
use super::make::Evidence;
use super::verify::{Culprit, Keys, Verdict};
use crate::block::BlockPublicKey;
use crate::key::VerifierKey;
use crate::name::{ClusterOrigin, Origin};
use crate::position::NodeId;

/// The public keys of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeKeys {
    /// The cosigner key, whose name contains the node's id.
    pub cosigner: VerifierKey,
    /// The key that signs its blocks, if it is known. A policy does not contain it.
    pub block: Option<BlockPublicKey>,
}

impl NodeKeys {
    fn holds(&self, culprit: &Culprit) -> bool {
        match culprit {
            Culprit::Cosigner(key) => key.same_key(&self.cosigner),
            Culprit::Proposer(key) => self.block.as_ref() == Some(key),
        }
    }
}

impl Evidence {
    /// The maximum size of evidence that is sent over the network, in bytes. Only padding makes evidence larger.
    pub const MAX_SUBMITTED_BYTES: usize = 32 << 10;

    /// Reads evidence that arrived over the network.
    ///
    /// # Errors
    /// As [`Evidence::parse`], or if it is too large, either as received or as it would be forwarded.
    pub fn parse_submitted(json: &str) -> Result<Self, EvidenceError> {
        if json.len() <= Self::MAX_SUBMITTED_BYTES {
            let evidence = Self::parse(json)?;
            if evidence.to_json().len() <= Self::MAX_SUBMITTED_BYTES {
                return Ok(evidence);
            }
        }
        Err(EvidenceError::Field { field: "size", problem: "it exceeds 32 KiB" })
    }

    /// Returns the nodes that this evidence proves guilty. A disagreement between two nodes convicts neither.
    ///
    /// # Errors
    /// [`EvidenceError`] if it proves nothing about these nodes, or concerns another cluster.
    pub fn convicts(
        &self,
        cluster: &ClusterOrigin,
        nodes: &[NodeKeys],
    ) -> Result<Vec<NodeId>, EvidenceError> {
        // An external key may also have signed for another cluster, such as the one that this cluster was recovered from.
        let is_own = |origin: &str| Origin::parse(origin).is_ok_and(|origin| origin.cluster() == cluster);
        if !self.notes.iter().all(|note| is_own(&note.checkpoint().origin))
            || !self.blocks.iter().all(|proposed| cluster.has_id(&proposed.block.header.cluster))
        {
            return Err(EvidenceError::Field { field: "origin", problem: "it concerns another cluster" });
        }
        let cosigners: Vec<_> = nodes.iter().map(|node| node.cosigner.clone()).collect();
        let proposers: Vec<_> = nodes.iter().filter_map(|node| node.block).collect();
        let Verdict::Guilty { culprits, .. } = self.verify(&Keys::new(&cosigners, &proposers))? else {
            return Ok(Vec::new());
        };
        let guilty = nodes.iter().filter(|node| culprits.iter().any(|culprit| node.holds(culprit)));
        Ok(guilty.filter_map(|node| cluster.node_of(node.cosigner.name())).collect())
    }
}
