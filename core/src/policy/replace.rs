//! The same policy for another set of replicas.

use super::error::PolicyFileError;
use super::file::{group_line, line, witness_line};
use super::rules::{Group, Label, Member, Policy, Witness};
use crate::key::VerifierKey;
use crate::name::ClusterOrigin;

/// Why a policy cannot be applied to other replicas.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplaceError {
    /// The replicas are not the members of one group.
    #[error(
        "the replicas of {cluster} are not the members of one group of the policy, so it does not say how many of \
         the new ones must sign; write a new policy file"
    )]
    Structure {
        /// The cluster.
        cluster: ClusterOrigin,
    },
    /// The new lines are not a valid policy.
    #[error(transparent)]
    File(#[from] PolicyFileError),
}

impl Policy {
    /// The witnesses of this policy that are replicas of a cluster.
    pub fn replicas(&self, cluster: &ClusterOrigin) -> impl Iterator<Item = &Witness> {
        self.witnesses.iter().filter(move |witness| cluster.node_of(witness.key.name()).is_some())
    }

    /// The same policy with these replicas of a cluster in place of those that it names. Logs, other witnesses
    /// and other groups stay. All replicas must be members of one group, whose threshold follows the number of
    /// members: all stays all, a majority stays a majority, and any other share stays at least that share and a
    /// majority. One of one is a majority; two of two are all.
    ///
    /// # Errors
    /// [`ReplaceError`], if the replicas are spread over several groups: what to ask of others is then not
    /// clear.
    pub fn with_replicas(
        &self,
        cluster: &ClusterOrigin,
        replicas: &[VerifierKey],
    ) -> Result<Self, ReplaceError> {
        let changed = self.replica_group(cluster)?;
        let names: Vec<Vec<u8>> = replicas.iter().map(|key| name_of(cluster, key)).collect();
        let mut file = Vec::new();
        self.log_lines(&mut file);
        for (name, key) in names.iter().zip(replicas) {
            line(&mut file, &[b"witness", name, key.to_string().as_bytes()], None);
        }
        for witness in &self.witnesses {
            if cluster.node_of(witness.key.name()).is_none() {
                witness_line(&mut file, witness);
            }
        }
        self.other_witness_lines(&mut file);
        for group in &self.quorum.groups {
            if group.name != changed.name {
                group_line(&mut file, group);
                continue;
            }
            let others = group.members.iter().filter(|(_, member)| !self.is_replica(cluster, *member));
            let others = others.map(|(name, _)| name.as_bytes());
            let all: Vec<&[u8]> = names.iter().map(Vec::as_slice).chain(others).collect();
            let threshold = threshold(group.threshold, group.members.len(), all.len()).to_string();
            let mut items: Vec<&[u8]> = vec![b"group", group.name.as_bytes(), threshold.as_bytes()];
            items.extend(all);
            line(&mut file, &items, None);
        }
        let name =
            self.quorum.rule.as_ref().map_or(b"none".as_slice(), |(name, _): &(Label, _)| name.as_bytes());
        line(&mut file, &[b"quorum", name], None);
        Ok(Self { administrators: self.administrators.clone(), ..Self::parse(file)? })
    }

    /// The threshold and the size of the group that has the replicas.
    pub(crate) fn replica_rule(&self, cluster: &ClusterOrigin) -> Result<(usize, usize), ReplaceError> {
        self.replica_group(cluster).map(|group| (group.threshold, group.members.len()))
    }

    /// Raises the threshold of the group that has the replicas, until any two of its quorums share `overlap` members.
    pub(crate) fn with_overlap(&self, cluster: &ClusterOrigin, overlap: usize) -> Result<Self, ReplaceError> {
        let name = &self.replica_group(cluster)?.name;
        let mut raised = self.clone();
        for group in raised.quorum.groups.iter_mut().filter(|group| group.name == *name) {
            let size = group.members.len();
            group.threshold = size.saturating_add(overlap).div_ceil(2).clamp(group.threshold, size);
        }
        Ok(raised)
    }

    fn replica_group(&self, cluster: &ClusterOrigin) -> Result<&Group, ReplaceError> {
        let is_replica = |(_, member): &(Label, Member)| self.is_replica(cluster, *member);
        let replicas_in = |group: &Group| group.members.iter().filter(|member| is_replica(member)).count();
        let is_quorum_alone = self.quorum.rule.as_ref().is_some_and(is_replica);
        let group = self.quorum.groups.iter().find(|group| replicas_in(group) > 0);
        group
            .filter(|group| replicas_in(group) == self.replicas(cluster).count() && !is_quorum_alone)
            .ok_or_else(|| ReplaceError::Structure { cluster: cluster.clone() })
    }

    fn is_replica(&self, cluster: &ClusterOrigin, member: Member) -> bool {
        let Member::Witness(index) = member else { return false };
        self.witnesses.get(index).is_some_and(|witness| cluster.node_of(witness.key.name()).is_some())
    }
}

/// `node-<id>`, as in a policy that is made for a cluster.
fn name_of(cluster: &ClusterOrigin, key: &VerifierKey) -> Vec<u8> {
    match cluster.node_of(key.name()) {
        Some(node) => format!("node-{node}").into_bytes(),
        None => key.name().as_bytes().to_vec(),
    }
}

/// How many of `new` members correspond to `k` of `n`.
fn threshold(k: usize, n: usize, new: usize) -> usize {
    let majority = |count: usize| (count / 2).saturating_add(1);
    // The policy of a cluster of one. As "all", it would fail whenever a node of the grown cluster is down.
    if k == n && n > 1 {
        return new;
    }
    if k == majority(n) {
        return majority(new);
    }
    let share = k.saturating_mul(new).div_ceil(n.max(1));
    share.max(majority(new)).min(new)
}

#[cfg(test)]
mod tests {
    use super::threshold;

    #[test]
    fn a_rule_keeps_its_meaning_for_another_number_of_members() {
        for (k, n, new, wanted) in [
            (2, 3, 5, 3),
            (3, 5, 3, 2),
            (3, 3, 5, 5),
            (1, 1, 3, 2),
            (2, 2, 3, 3),
            (4, 5, 7, 6),
            (5, 7, 5, 4),
            (3, 4, 6, 4),
            (1, 3, 5, 3),
        ] {
            assert_eq!(threshold(k, n, new), wanted, "{k} of {n}, {new}");
        }
    }
}
