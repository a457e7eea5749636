//! Membership changes: an administrator decides each, and the leader only completes it.

use quorate_core::{
    position::{Micros, NodeId},
    system::hardening::{HARDENING_KEY, InvitationKey},
};
use quorate_ledger::{
    block::Write,
    registry::{InvitationRecord, NodeRecord, NodeState},
};

use super::cluster::*;
use crate::support::{
    nodes::{joining, put_invitation, put_node, put_set, record_of, record_with},
    replica::{CLUSTER_ID, START},
};

fn invite(key: &InvitationKey) -> Vec<Write> {
    vec![put_invitation(&InvitationRecord::new(
        &CLUSTER_ID,
        NodeId::new(4),
        &key.public_key(),
        Micros::new(START),
        0,
    ))]
}

/// A node's record, and the cosigner set that follows from it.
fn with_set(cluster: &Cluster, node: &NodeRecord) -> Vec<Write> {
    vec![put_node(node), put_set(&cluster.replica.store.cluster.registry.with(node.clone()).next_set())]
}

#[test]
fn only_the_holder_of_an_invitation_registers_and_only_an_administrator_promotes() {
    let mut cluster = Cluster::hardened();
    let key = InvitationKey::new(&[1; 32]);
    cluster.administer(ON_CALL, invite(&key));
    let genuine = key.sign(joining(4));
    let own = NodeRecord { life: genuine.life.clone(), ..record_with(4, 40).in_state(NodeState::Joining) };
    for forged in [
        NodeRecord { invitation_secret: key.public_key().to_vec().into(), ..own.clone() },
        NodeRecord { invitation_secret: genuine.invitation_secret.clone(), ..own.clone() },
        NodeRecord { peer_address: "leader.example:1".to_owned(), ..genuine.clone() },
        InvitationKey::new(&[2; 32]).sign(own),
        key.sign(genuine.in_state(NodeState::Member)),
    ] {
        cluster.rejects_records(vec![put_node(&forged)], UNSIGNED);
    }
    cluster.commit(vec![put_node(&genuine)]);
    cluster.rejects_records(vec![put_node(&genuine)], UNSIGNED);
    cluster.rejects_records(vec![put_node(&genuine.removal(1).unwrap())], UNSIGNED);
    let promotion = with_set(&cluster, &genuine.in_state(NodeState::Member));
    cluster.rejects_records(promotion.clone(), UNSIGNED);
    cluster.administer(ON_CALL, promotion);
}

#[test]
fn an_invitation_from_before_hardening_is_void() {
    let mut cluster = Cluster::running();
    let key = InvitationKey::new(&[1; 32]);
    cluster.commit(invite(&key));
    cluster.administer(OPERATOR, vec![record(HARDENING_KEY, &cluster.hardening())]);
    cluster.rejects_records(vec![put_node(&key.sign(joining(4)))], UNSIGNED);
}

#[test]
fn the_leader_completes_a_removal_but_starts_none() {
    let mut cluster = Cluster::hardened();
    let leaving = record_of(3).in_state(NodeState::Leaving);
    cluster.rejects_records(vec![put_node(&leaving)], UNSIGNED);
    cluster.administer(ON_CALL, vec![put_node(&leaving)]);
    cluster.rejects_records(
        with_set(&cluster, &leaving.moved("leader.example:1", "leader.example:2", 1)),
        UNSIGNED,
    );

    let removal =
        with_set(&cluster, &NodeRecord { removed_in_epoch: 2, ..leaving.in_state(NodeState::Removed) });
    let another = put_node(&record_of(2).in_state(NodeState::Leaving));
    cluster.rejects_records([removal.clone(), vec![another]].concat(), UNSIGNED);
    cluster.commit(removal);
}

#[test]
fn the_leader_starts_no_epoch() {
    let mut cluster = Cluster::hardened();
    let set = vec![put_set(&cluster.replica.store.cluster.registry.next_set())];
    cluster.rejects_records(set.clone(), UNSIGNED);
    cluster.rejects_records([cluster.signed(ADMIN, vec![ERASER.revocation()]), set].concat(), OTHER_CHANGE);
}

#[test]
fn the_leader_cannot_keep_an_approval_from_the_clients() {
    const PENDING: &str = "must remove it and carry its approval";
    let leaving = record_of(3).in_state(NodeState::Leaving).approved("approval".into());
    Cluster::running().rejects_records(vec![put_node(&leaving)], "nothing but its state may change");
    let mut cluster = Cluster::hardened();
    cluster.administer(ON_CALL, vec![put_node(&leaving)]);
    let with_approval = |mut writes: Vec<Write>| {
        writes[1].put.as_mut().unwrap().attributes = leaving.approval.clone();
        writes
    };
    cluster.rejects_signed(ON_CALL, vec![put_node(&record_of(2).in_state(NodeState::Leaving))], PENDING);
    let moved = with_set(&cluster, &record_of(2).moved("new.example:1", "new.example:2", 1));
    cluster.rejects_signed(ON_CALL, with_approval(moved), PENDING);
    let removal =
        with_set(&cluster, &NodeRecord { removed_in_epoch: 2, ..leaving.in_state(NodeState::Removed) });
    cluster.rejects_records(removal.clone(), PENDING);
    cluster.commit(with_approval(removal));
}
