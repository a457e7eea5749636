//! How many lying replicas a policy tolerates.

use crate::name::ClusterOrigin;
use crate::policy::{Policy, ReplaceError};

/// How many members of the replicas' group must lie to defeat a rule of k of n.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Tolerance {
    /// To certify a false checkpoint by themselves: k.
    pub(super) to_forge: usize,
    /// To get two histories certified: 2k − n.
    pub(super) to_fork: usize,
}

impl Tolerance {
    pub(super) fn of(policy: &Policy, cluster: &ClusterOrigin) -> Result<Self, ReplaceError> {
        let (threshold, size) = policy.replica_rule(cluster)?;
        Ok(Self { to_forge: threshold, to_fork: threshold.saturating_mul(2).saturating_sub(size) })
    }

    pub(super) fn at_most(self, limit: Self) -> Self {
        Self { to_forge: self.to_forge.min(limit.to_forge), to_fork: self.to_fork.min(limit.to_fork) }
    }
}
