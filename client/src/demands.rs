//! The cosignatures that a policy requires.

use quorate_core::name::{ClusterOrigin, LedgerName};
use quorate_core::policy::{Policy, Witness};

use crate::error::ConfigError;

/// The cosignatures that a policy makes each request ask for.
#[derive(Debug)]
pub(crate) struct Demands {
    pub(crate) cosigners: u32,
    /// The key ids of the outside witnesses that count.
    pub(crate) witnesses: Vec<u32>,
    /// How many of them are required in any case.
    pub(crate) min_witnesses: u32,
}

impl Demands {
    pub(crate) fn of(policy: &Policy, cluster: &ClusterOrigin) -> Self {
        let is_outside = |witness: &Witness| cluster.node_of(witness.key().name()).is_none();
        let counted = policy.counted_witnesses().filter(|witness| is_outside(witness));
        Self {
            cosigners: u32::try_from(policy.threshold()).unwrap_or(u32::MAX),
            witnesses: counted.map(|witness| u32::from_be_bytes(*witness.key().id().as_bytes())).collect(),
            min_witnesses: u32::try_from(policy.least_of(is_outside)).unwrap_or(u32::MAX),
        }
    }
}

/// The policy for `_system` without its outside witnesses, which need not follow that ledger. It requires as many nodes as before, and
/// at least a majority. `None` if it has no such witnesses.
pub(crate) fn without_outside_witnesses(
    policy: &Policy,
    cluster: &ClusterOrigin,
) -> Result<Option<Policy>, ConfigError> {
    let system = LedgerName::system();
    let log = policy.log(cluster.ledger(&system).as_str());
    let Some(log) = log.filter(|_| !Demands::of(policy, cluster).witnesses.is_empty()) else {
        return Ok(None);
    };
    let nodes: Vec<_> = policy.replicas(cluster).map(|node| node.key().clone()).collect();
    let required = policy.least_of(|witness| nodes.contains(witness.key())).max(nodes.len() / 2 + 1);
    let of_nodes = Policy::k_of_n(log.key(), &nodes, required);
    of_nodes.map(Some).map_err(|source| ConfigError::LedgerPolicy { ledger: system.to_string(), source })
}
