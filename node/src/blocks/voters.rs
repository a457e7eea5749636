//! Which Raft configurations follow from the node records. Pure.
//!
//! These rules accept every step of `membership::plan`, also if further records were committed between the leader's decision and its
//! entry. They ignore addresses, because nodes take those from the records.

use std::collections::BTreeSet;

use quorate_core::position::NodeId;
use quorate_ledger::registry::{CosignerSet, NodeRecord, NodeState, Registry};

use crate::{config::cluster::Cluster, consensus::Membership};

/// Why a Raft configuration does not follow from the records.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum VoterError {
    #[error("the first Raft configuration is not that of the cluster file")]
    NotInitial,
    #[error("a Raft configuration must have one or two sets of voters, and none may be empty")]
    Malformed,
    #[error("the voters change without a joint configuration")]
    NotJoint,
    #[error("node {0} would not vote, although no administrator has removed it")]
    MissingVoter(u64),
    #[error("node {0} would vote, although it is not a member")]
    ExtraVoter(u64),
    #[error("node {0} would receive the log, although it is not registered")]
    Unregistered(u64),
    #[error("node {0} would no longer receive the log, although it is not removed")]
    Forgotten(u64),
}

/// Checks the configuration of a cluster that has no node records yet.
pub(super) fn check_initial(cluster: &Cluster, next: &Membership) -> Result<(), VoterError> {
    let initial: BTreeSet<u64> = cluster.members.keys().map(|id| id.get()).collect();
    let is_initial = next.members.keys().eq(&initial) && next.configs == [initial];
    is_initial.then_some(()).ok_or(VoterError::NotInitial)
}

/// Checks the step from one configuration in the log to the next.
pub(super) fn check_step(
    registry: &Registry,
    previous: &Membership,
    next: &Membership,
) -> Result<(), VoterError> {
    let [old, new] = voter_sets(next)?;
    if previous.configs != next.configs {
        let current = previous.configs.last().ok_or(VoterError::Malformed)?;
        if old != current && !(old == new && majorities_overlap(current, new)) {
            return Err(VoterError::NotJoint);
        }
        if new != current {
            let may_vote =
                |node: &NodeRecord| is_member(node) || (node.cosigns() && current.contains(&node.node_id));
            check_voters(registry, new, is_member, may_vote)?;
        }
    }
    let state = |id: u64| registry.node(NodeId::new(id)).map(NodeRecord::standing);
    let mut added = next.members.keys().filter(|id| !previous.members.contains_key(id));
    if let Some(id) = added.find(|id| state(**id).is_none()) {
        return Err(VoterError::Unregistered(*id));
    }
    let mut dropped = previous.members.keys().filter(|id| !next.members.contains_key(id));
    dropped
        .find(|id| state(**id) != Some(NodeState::Removed))
        .map_or(Ok(()), |id| Err(VoterError::Forgotten(*id)))
}

/// Checks a snapshot's configuration, whose predecessor is unknown. A member that is not in the cosigner set of the previous epoch
/// may still be waiting for its vote.
pub(super) fn check_state(
    registry: &Registry,
    previous_set: Option<&CosignerSet>,
    membership: &Membership,
) -> Result<(), VoterError> {
    let must_vote = |node: &NodeRecord| {
        is_member(node)
            && previous_set.is_none_or(|set| set.cosigners.iter().any(|one| one.node_id == node.node_id))
    };
    voter_sets(membership)?
        .into_iter()
        .try_for_each(|voters| check_voters(registry, voters, must_vote, NodeRecord::cosigns))
}

/// Whether every majority of one set shares a node with every majority of the other. Raft then needs no joint configuration.
fn majorities_overlap(one: &BTreeSet<u64>, other: &BTreeSet<u64>) -> bool {
    (one.len() / 2 + 1) + (other.len() / 2 + 1) > one.union(other).count()
}

fn is_member(node: &NodeRecord) -> bool {
    node.standing() == NodeState::Member
}

/// The old and the new voters, which are the same unless the configuration is joint.
fn voter_sets(membership: &Membership) -> Result<[&BTreeSet<u64>; 2], VoterError> {
    match membership.configs.as_slice() {
        sets if sets.iter().any(BTreeSet::is_empty) => Err(VoterError::Malformed),
        [only] => Ok([only, only]),
        [old, new] => Ok([old, new]),
        _ => Err(VoterError::Malformed),
    }
}

fn check_voters(
    registry: &Registry,
    voters: &BTreeSet<u64>,
    must_vote: impl Fn(&NodeRecord) -> bool,
    may_vote: impl Fn(&NodeRecord) -> bool,
) -> Result<(), VoterError> {
    if let Some(node) =
        registry.nodes().values().find(|node| must_vote(node) && !voters.contains(&node.node_id))
    {
        return Err(VoterError::MissingVoter(node.node_id));
    }
    let extra = voters.iter().find(|id| !registry.node(NodeId::new(**id)).is_some_and(&may_vote));
    extra.map_or(Ok(()), |id| Err(VoterError::ExtraVoter(*id)))
}

#[cfg(test)]
mod tests {
    use NodeState::{Joining, Leaving, Member, Removed};

    use super::*;

    /// Nodes 1, 2 and so on, in these states.
    fn registry(states: &[NodeState]) -> Registry {
        let records = states
            .iter()
            .zip(1..)
            .map(|(state, node_id)| NodeRecord { node_id, ..NodeRecord::default() }.in_state(*state));
        records.fold(Registry::default(), |registry, record| registry.with(record))
    }

    /// `123+124/1234` is a joint configuration of four nodes.
    fn raft(text: &str) -> Membership {
        let ids = |digits: &str| digits.bytes().map(|digit| u64::from(digit - b'0')).collect::<BTreeSet<_>>();
        let (voters, nodes) = text.split_once('/').unwrap();
        let members = ids(nodes).into_iter().map(|id| (id, crate::consensus::Member::default())).collect();
        Membership { configs: voters.split('+').map(ids).collect(), members }
    }

    #[test]
    fn every_step_of_an_honest_leader_is_accepted() {
        let steps: [(&[NodeState], _, _); 11] = [
            (&[Member, Member, Member, Joining], "123/123", "123/1234"),
            (&[Member, Member, Member, Removed], "123/123", "123/1234"),
            (&[Member, Member, Leaving, Member], "123/1234", "123/1234"),
            (&[Member, Member, Leaving, Member], "123/1234", "123+124/1234"),
            (&[Member, Member, Leaving, Member], "123+124/1234", "123+124/1234"),
            (&[Member, Member, Leaving, Member], "123+124/1234", "124/1234"),
            (&[Member, Member, Removed, Member], "124/1234", "124/124"),
            (&[Member, Member, Member, Member], "123/1234", "1234/1234"),
            (&[Member, Member, Leaving], "123/123", "12/123"),
            (&[Leaving, Member], "1/12", "1+12/12"),
            (&[Leaving, Member], "12/12", "12+2/12"),
        ];
        for (states, previous, next) in steps {
            assert_eq!(check_step(&registry(states), &raft(previous), &raft(next)), Ok(()), "{next}");
        }
    }

    #[test]
    fn a_step_that_the_records_do_not_ask_for_is_refused() {
        let registry = registry(&[Member, Member, Leaving, Member, Joining]);
        for (previous, next, error) in [
            ("123/12345", "124/12345", VoterError::NotJoint),
            ("123/12345", "1+1234/12345", VoterError::NotJoint),
            ("123/12345", "13/12345", VoterError::MissingVoter(2)),
            ("123/12345", "123+14/12345", VoterError::MissingVoter(2)),
            ("123/12345", "123+12/12345", VoterError::MissingVoter(4)),
            ("123/12345", "123+1245/12345", VoterError::ExtraVoter(5)),
            ("124/12345", "124+1234/12345", VoterError::ExtraVoter(3)),
            ("123/12345", "123+/12345", VoterError::Malformed),
            ("123/12345", "123+1+124/12345", VoterError::Malformed),
            ("123/12345", "123/123459", VoterError::Unregistered(9)),
            ("124/12345", "124/1245", VoterError::Forgotten(3)),
        ] {
            assert_eq!(check_step(&registry, &raft(previous), &raft(next)), Err(error), "{next}");
        }
    }

    #[test]
    fn a_snapshot_may_lack_only_the_latest_change_of_voters() {
        let previous_set = registry(&[Member, Member, Member]).next_set();
        let registry = registry(&[Member, Member, Leaving, Member, Joining]);
        let check = |text| check_state(&registry, Some(&previous_set), &raft(text));
        for honest in ["123/1234", "123+124/1234", "124/12345"] {
            assert_eq!(check(honest), Ok(()), "{honest}");
        }
        assert_eq!(check("13+124/1234"), Err(VoterError::MissingVoter(2)));
        assert_eq!(check("123+1245/12345"), Err(VoterError::ExtraVoter(5)));
        assert_eq!(check_state(&registry, None, &raft("123/1234")), Err(VoterError::MissingVoter(4)));
    }
}
