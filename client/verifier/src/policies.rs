//! The policies that a client is given, as one policy of one cluster.

use quorate_core::name::{ClusterOrigin, NameError, Origin};
use quorate_core::policy::{Policy, PolicyFileError};

/// Why policies cannot be used as the policy of one cluster.
#[derive(Debug, thiserror::Error)]
pub enum ClusterPolicyError {
    /// The policies differ in more than their logs.
    #[error("the policies do not have the same cosigners and quorum")]
    DifferentQuorums,
    /// The combined policy is invalid.
    #[error(transparent)]
    Invalid(#[from] PolicyFileError),
    /// The name of a log is not the origin of a ledger.
    #[error(transparent)]
    Origin(#[from] NameError),
    /// The policy lists no log.
    #[error("it lists no log")]
    NoLog,
    /// The logs belong to different clusters.
    #[error("its logs belong to two clusters, {0} and {1}")]
    TwoClusters(ClusterOrigin, ClusterOrigin),
}

/// One policy for the logs and administrators of all of these.
pub fn one_policy(policies: &[Policy]) -> Result<Option<Policy>, ClusterPolicyError> {
    let Some((first, others)) = policies.split_first() else { return Ok(None) };
    if others.is_empty() {
        return Ok(Some(first.clone()));
    }
    if !others.iter().all(|other| first.has_same_rules(other)) {
        return Err(ClusterPolicyError::DifferentQuorums);
    }
    Ok(Some(first.merge(others)?))
}

/// The cluster that the logs of a policy belong to. All of them must belong to the same one.
pub fn cluster_of(policy: &Policy) -> Result<ClusterOrigin, ClusterPolicyError> {
    let mut clusters = policy.logs().iter().map(|log| {
        let origin = Origin::parse(log.key().name());
        origin.map(|origin| origin.cluster().clone())
    });
    let first = clusters.next().ok_or(ClusterPolicyError::NoLog)??;
    for cluster in clusters {
        let cluster = cluster?;
        if cluster != first {
            return Err(ClusterPolicyError::TwoClusters(first, cluster));
        }
    }
    Ok(first)
}
