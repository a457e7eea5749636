//! Hardening a cluster, and changing its keys.

use prost::Message as _;
use quorate_core::system::hardening::{
    HARDENING_KEY, HardeningError, HardeningRecord, SystemRecords, SystemTransaction,
};
use quorate_core::{
    mark::Mark,
    position::{LogIndex, Micros},
};
use quorate_ledger::{
    block::{Request, Write},
    features::{self, Features},
    outcome::RequestOutcome,
    registry::NodeState,
};

use super::{authors::*, cluster::*};
use crate::support::{
    nodes::{put_node, record_of},
    replica::{START, origin},
    requests::{delete, put},
};

fn write(hardening: &HardeningRecord) -> Vec<Write> {
    vec![record(HARDENING_KEY, hardening)]
}

#[test]
fn hardening_is_signed_by_a_listed_key_for_the_reviewed_state() {
    let mut cluster = Cluster::running();
    let hardening = cluster.hardening();
    let needed = Features::KNOWN.needed_by(&cluster.system_request(write(&hardening)));
    assert_eq!(needed, Some((features::HARDENING, "hardening and the role builder")));
    cluster.rejects_records(write(&hardening), UNSIGNED);
    cluster.rejects_signed(PLANTED, write(&hardening), NOT_LISTED);
    cluster.rejects_signed(
        OPERATOR,
        write(&HardeningRecord { last_unsigned_node: 0, ..hardening.clone() }),
        OTHER_CHANGE,
    );

    let inserted = cluster.system_request(vec![credential(&PLANTED.credential())]);
    let signed = cluster.system_request(cluster.signed(OPERATOR, write(&hardening)));
    assert_rejected(&cluster.apply(&[inserted, signed])[1], OTHER_CHANGE);
}

#[test]
fn hardening_holds_for_the_rest_of_its_block() {
    let mut cluster = Cluster::running();
    let outcomes = cluster.apply(&[
        cluster.system_request(cluster.signed(OPERATOR, write(&cluster.hardening()))),
        cluster.system_request(vec![OPERATOR.revocation()]),
        cluster.request("releases", "operator", vec![put(b"k", b"v")]),
    ]);
    assert_rejected(&outcomes[1], UNSIGNED);
    assert_rejected(&outcomes[2], "only signed writes");
}

#[test]
fn an_unsigned_removal_does_not_survive_hardening() {
    let mut cluster = Cluster::running();
    cluster.commit(vec![put_node(&record_of(3).in_state(NodeState::Leaving))]);
    cluster.rejects_signed(OPERATOR, write(&cluster.hardening()), "node 3 is joining or leaving");
}

#[test]
fn nothing_turns_hardening_off() {
    let mut cluster = Cluster::hardened();
    cluster.rejects_records(vec![delete(HARDENING_KEY)], UNSIGNED);
    let own = HardeningRecord { keys: vec![PLANTED.listed()], ..cluster.hardening() };
    cluster.rejects_signed(PLANTED, write(&own), NOT_LISTED);
    let empty = HardeningRecord { keys: Vec::new(), ..cluster.hardening() };
    cluster.rejects_signed(RECOVERY, write(&empty), "it must list 1 to");
    let earlier = HardeningRecord { last_unsigned_node: 0, ..cluster.hardening() };
    cluster.rejects_signed(RECOVERY, write(&earlier), "never change");
}

#[test]
fn a_stolen_key_cannot_lock_out_the_recovery_key() {
    let mut cluster = Cluster::hardened();
    let replaced = HardeningRecord {
        keys: vec![OPERATOR.listed()],
        recovery_key: PLANTED.public(),
        ..cluster.hardening()
    };
    cluster.rejects_signed(ADMIN, write(&replaced), "only the recovery key");
    cluster.administer(ADMIN, vec![RECOVERY.revocation()]);
    cluster.administer(RECOVERY, write(&replaced));
    cluster.rejects_signed(ADMIN, vec![OPERATOR.revocation()], NOT_LISTED);
    cluster.rejects_signed(RECOVERY, vec![OPERATOR.revocation()], NOT_LISTED);
}

/// Validates the first transaction of a cluster that was restored from one with the record `inherited`.
fn first_transaction(
    inherited: &HardeningRecord,
    next: Option<&HardeningRecord>,
) -> Result<bool, HardeningError> {
    let mut records = SystemRecords::new(origin());
    records.put(records.next_write(HARDENING_KEY, inherited.encode_to_vec())).unwrap();
    let writes: Vec<_> =
        next.iter().map(|record| records.next_write(HARDENING_KEY, record.encode_to_vec())).collect();
    records.view().authorise(&SystemTransaction {
        index: LogIndex::new(9),
        time: Micros::new(START),
        author: "quorate",
        writes: &writes,
    })
}

#[test]
fn a_restored_cluster_stays_hardened() {
    let inherited = Cluster::hardened().hardening();
    assert_eq!(first_transaction(&inherited, None), Err(HardeningError::NotContinued));
    let weaker = HardeningRecord { signed_ledgers: Vec::new(), ..inherited.clone() };
    assert_eq!(first_transaction(&inherited, Some(&weaker)), Err(HardeningError::NotContinued));
    assert_eq!(first_transaction(&inherited, Some(&inherited)), Ok(false));
}

#[test]
fn a_restore_can_enable_signed_writes_but_not_disable_them() {
    let without = Cluster::hardened().hardening();
    let with = HardeningRecord { signed_writes: true, ..without.clone() };
    assert_eq!(first_transaction(&with, Some(&without)), Err(HardeningError::NotContinued));
    assert_eq!(first_transaction(&with, Some(&with)), Ok(false));
    assert_eq!(first_transaction(&without, Some(&with)), Ok(false));
}

#[test]
fn signed_writes_are_never_cleared() {
    let mut cluster = Cluster::with_signed_writes();
    let kept = HardeningRecord { unsigned_keys: Vec::new(), ..cluster.hardening() };
    let cleared = HardeningRecord { signed_writes: false, ..kept.clone() };
    cluster.rejects_signed(RECOVERY, write(&cleared), "signed_writes is never cleared");
    cluster.administer(RECOVERY, write(&kept));
}

#[test]
fn the_upgrade_step_needs_an_administrator_and_holds_for_the_rest_of_its_block() {
    let mut cluster = Cluster::before_signed_writes();
    let step = cluster.upgrade_step();
    let needed = Features::KNOWN.needed_by(&cluster.system_request(step.clone()));
    assert_eq!(needed, Some((features::SIGNED_WRITES, "signed writes")));
    cluster.rejects_records(step.clone(), UNSIGNED);
    let early = HardeningRecord { unsigned_keys: vec![LEGACY.id()], ..cluster.hardening() };
    cluster.rejects_signed(OPERATOR, write(&early), "require signed_writes");

    let step = cluster.system_request(cluster.signed(OPERATOR, step));
    let outcomes = cluster.apply(&[cluster.claimed(NOTARY, event()), step, cluster.claimed(NOTARY, event())]);
    assert!(matches!(outcomes[0], RequestOutcome::Committed(_)), "{outcomes:?}");
    assert_eq!(outcomes[2], denied(unsigned_write(NOTARY)));
}

#[test]
fn the_upgrade_step_leaves_earlier_transactions_as_they_are() {
    let mut cluster = Cluster::before_signed_writes();
    // It has neither a signature nor a stamp, and a mark that the author's role does not allow.
    let approval =
        Request { meta_salt: vec![1; 16].into(), ..cluster.claimed(WRITER, marked(Mark::Approval)) };
    cluster.accepts(approval.clone());
    let before = cluster.replica.head("events").clone();
    cluster.administer(OPERATOR, cluster.upgrade_step());
    let outcomes = cluster.apply(&[approval.clone(), Request { idempotency_key: "new".into(), ..approval }]);
    assert!(matches!(outcomes[0], RequestOutcome::Known { .. }), "{outcomes:?}");
    assert_eq!(outcomes[1], denied(unsigned_write(WRITER)));
    assert_eq!(*cluster.replica.head("events"), before);
}
