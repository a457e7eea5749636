//! Hardening a cluster, and changing its keys.

use prost::Message as _;
use quorate_core::hardening::{
    HARDENING_KEY, HardeningError, HardeningRecord, SystemRecords, SystemTransaction,
};
use quorate_core::position::{LogIndex, Micros};
use quorate_ledger::{
    block::Write,
    features::{self, Features},
    registry::NodeState,
};

use super::cluster::*;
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

#[test]
fn a_restored_cluster_stays_hardened() {
    let inherited = Cluster::hardened().hardening();
    let mut records = SystemRecords::new(origin());
    records.put(records.next_write(HARDENING_KEY, inherited.encode_to_vec())).unwrap();
    let first_transaction = |hardening: Option<HardeningRecord>| {
        let writes: Vec<_> = hardening
            .iter()
            .map(|record| records.next_write(HARDENING_KEY, record.encode_to_vec()))
            .collect();
        records.view().authorise(&SystemTransaction {
            index: LogIndex::new(9),
            time: Micros::new(START),
            author: "quorate",
            writes: &writes,
        })
    };
    assert_eq!(first_transaction(None), Err(HardeningError::NotContinued));
    let weaker = HardeningRecord { signed_ledgers: Vec::new(), ..inherited.clone() };
    assert_eq!(first_transaction(Some(weaker)), Err(HardeningError::NotContinued));
    assert_eq!(first_transaction(Some(inherited)), Ok(false));
}
