//! The rules of every hardened cluster.

use quorate_core::entry::OpKind;
use quorate_core::position::Revision;
use quorate_core::system::access::{CLUSTER, OPERATOR, Role};

use super::log::{
    ERASER, ERASURE, HOUR, Log, NOTARY, RECOVERY, STRANGER, Write, eraser, finds, principal, restore,
};

#[test]
fn a_change_of_system_records_needs_an_administrator() {
    finds(Log::hardened(1).commit(eraser(true), None), "requires an administrator's signature");
    finds(Log::hardened(1).commit(eraser(true), Some(STRANGER)), "not an administrator key");
    finds(Log::hardened(1).commit(eraser(true), Some(ERASER)), "no role");

    let mut log = Log::hardened(1);
    log.commit(vec![("ledgers/new".into(), Vec::new())], None).unwrap();
    let mut change = log.transaction(eraser(true), Some(RECOVERY));
    log.history.apply(&change).unwrap();
    assert_eq!(log.history.signatures(), 2);
    change.operations[2].revision = Revision::new(3);
    finds(log.history.apply(&change), "signed a different change");
    change.operations[0].value = None;
    finds(log.history.apply(&change), "withheld");
    change.operations[0].kind = OpKind::Delete;
    finds(log.history.apply(&change), "deleted");
}

#[test]
fn an_erasure_needs_a_key_that_had_the_role_at_that_time() {
    let mut log = Log::hardened(1);
    let unsigned = Write { signer: None, ..ERASURE };
    let by_eraser = Write { author: "dpo", signer: Some(ERASER), ..ERASURE };
    assert!(log.check(ERASURE).unwrap());
    assert!(log.check(by_eraser).unwrap());
    assert!(!log.check(Write { time: 15 * HOUR, ..unsigned }).unwrap());
    assert!(!log.check(Write { time: 20 * HOUR + 1, ..unsigned }).unwrap());
    finds(log.check(unsigned), "an erasure requires");
    finds(log.check(Write { signer: Some(STRANGER), ..ERASURE }), "not an administrator key");
    finds(log.check(Write { signed_key: Some("b"), ..ERASURE }), "signed a different change");
    finds(log.check(Write { author: OPERATOR, ..by_eraser }), "attributed to");
    finds(log.check(Write { ledger: "other", ..by_eraser }), "no role");
    finds(log.check(Write { time: 50 * HOUR, ..by_eraser }), "has expired");

    log.commit(eraser(true), Some(1)).unwrap();
    assert!(log.check(by_eraser).unwrap());
    finds(log.check(Write { time: 31 * HOUR, ..by_eraser }), "not an administrator key");
}

#[test]
fn signed_ledgers_and_the_audit_trail_refuse_other_writes() {
    let log = Log::hardened(1);
    let put = Write { kind: OpKind::Put, ledger: "signed", ..ERASURE };
    assert!(log.check(put).unwrap());
    assert!(!log.check(Write { signer: None, ledger: "other", ..put }).unwrap());
    finds(log.check(Write { signer: None, ..put }), "only signed writes");
    finds(log.check(Write { signer: Some(STRANGER), ..put }), "not an administrator key");

    let record = Write { ledger: "_audit", author: CLUSTER, signer: None, ..put };
    assert!(!log.check(record).unwrap());
    finds(log.check(Write { kind: OpKind::Delete, ..record }), "audit trail");
}

#[test]
fn a_lift_needs_a_key_that_was_registered_and_had_the_right_to_replace() {
    let mut log = Log::hardened(1);
    log.commit(principal("security", Role::Notary, NOTARY, false), Some(1)).unwrap();
    let signed = Write { time: 35 * HOUR, author: "security", signer: Some(NOTARY), ..ERASURE };
    let unseal = Write { kind: OpKind::Delete, key: "_seal/a", ..signed };
    let retract = Write { kind: OpKind::Put, key: "_privileged/a", ..signed };
    for write in [unseal, retract] {
        assert!(log.check(write).unwrap());
        assert!(log.check(Write { author: OPERATOR, signer: Some(1), ..write }).unwrap());
        assert!(!log.check(Write { time: 15 * HOUR, signer: None, ..write }).unwrap());
        finds(log.check(Write { signer: None, ..write }), "without a signature");
        finds(log.check(Write { signer: Some(STRANGER), ..write }), "not a valid registered key");
        finds(log.check(Write { time: 25 * HOUR, ..write }), "not a valid registered key");
        finds(log.check(Write { time: 50 * HOUR, ..write }), "has expired");
        finds(log.check(Write { author: "dpo", ..write }), "attributed to");
        finds(log.check(Write { author: "dpo", signer: Some(ERASER), ..write }), "no role");
        finds(log.check(Write { ledger: "other", ..write }), "no role");
        finds(log.check(Write { ledger: "signed", ..write }), "not an administrator key");
    }
    assert!(!log.check(Write { kind: OpKind::Put, signer: None, ..unseal }).unwrap());
    finds(log.check(signed), "not an administrator key");

    log.commit(principal("security", Role::Notary, NOTARY, true), Some(1)).unwrap();
    assert!(log.check(Write { time: 40 * HOUR + 1, ..unseal }).unwrap());
    finds(log.check(Write { time: 41 * HOUR, ..unseal }), "not a valid registered key");
}

#[test]
fn a_restore_replaces_the_keys_and_cannot_be_feigned() {
    finds(Log::hardened(1).commit(restore(true), None), "has not ended");
    finds(Log::hardened(2).commit(restore(false), None), "must keep that");

    let mut log = Log::hardened(2);
    log.commit(restore(true), None).unwrap();
    assert!(log.check(ERASURE).unwrap());
    finds(log.check(Write { index: 5, ..ERASURE }), "another cluster");
    log.cluster = 2;
    assert!(log.check(Write { index: 5, signer: Some(2), ..ERASURE }).unwrap());
    log.commit(eraser(true), Some(2)).unwrap();
    finds(log.commit(eraser(true), Some(1)), "not an administrator key");
}
