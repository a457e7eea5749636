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
    let (mut logs, rules) = split(first);
    for other in others {
        let (more, others_rules) = split(other);
        if others_rules != rules {
            return Err(ClusterPolicyError::DifferentQuorums);
        }
        more.into_iter().for_each(|log| {
            if !logs.contains(&log) {
                logs.push(log)
            }
        });
    }
    let file: Vec<u8> = logs.into_iter().chain(rules).flatten().collect();
    let administrators = policies.iter().flat_map(Policy::administrators).copied();
    Ok(Some(Policy::parse(file)?.with_administrators(administrators)))
}

/// The lines of a policy that name logs, and the others in their order.
fn split(policy: &Policy) -> (Vec<Vec<u8>>, Vec<Vec<u8>>) {
    let bytes = policy.with_administrators([]).to_bytes();
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec);
    lines.partition(|line| line.starts_with(b"log "))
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
