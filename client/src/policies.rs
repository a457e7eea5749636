//! The policies that a client is given, as one policy of one cluster.

use quorate_core::name::{ClusterOrigin, Origin};
use quorate_core::policy::Policy;

use crate::error::ConfigError;

/// One policy for the logs of all of these.
pub(crate) fn one_policy(policies: &[Policy]) -> Result<Option<Policy>, ConfigError> {
    let Some((first, others)) = policies.split_first() else { return Ok(None) };
    if others.is_empty() {
        return Ok(Some(first.clone()));
    }
    let problem = |problem: String| ConfigError::Policy { problem };
    let (mut logs, rules) = split(first);
    for other in others {
        let (more, others_rules) = split(other);
        if others_rules != rules {
            return Err(problem("the policies do not have the same cosigners and quorum".to_owned()));
        }
        more.into_iter().for_each(|log| {
            if !logs.contains(&log) {
                logs.push(log)
            }
        });
    }
    let file: Vec<u8> = logs.into_iter().chain(rules).flatten().collect();
    Policy::parse(file).map(Some).map_err(|error| problem(error.to_string()))
}

/// The lines of a policy that name logs, and the others in their order.
fn split(policy: &Policy) -> (Vec<Vec<u8>>, Vec<Vec<u8>>) {
    let bytes = policy.to_bytes();
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec);
    lines.partition(|line| line.starts_with(b"log "))
}

/// The cluster that the logs of a policy belong to. All of them must belong to the same one.
pub(crate) fn cluster_of(policy: &Policy) -> Result<ClusterOrigin, ConfigError> {
    let problem = |problem: String| ConfigError::Policy { problem };
    let mut clusters = policy.logs().iter().map(|log| {
        let origin = Origin::parse(log.key().name());
        origin.map(|origin| origin.cluster().clone()).map_err(|error| problem(error.to_string()))
    });
    let first = clusters.next().ok_or_else(|| problem("it lists no log".to_owned()))??;
    for cluster in clusters {
        let cluster = cluster?;
        if cluster != first {
            return Err(problem(format!("its logs belong to two clusters, {first} and {cluster}")));
        }
    }
    Ok(first)
}
