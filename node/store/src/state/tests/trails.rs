//! A value may be missing from a rotated ledger only if the control ledger of its trail erases its stand-in.

use prost::Message as _;
use quorate_core::{
    entry::Operation,
    system::frozen::{FreezeRecord, FreezeState, frozen_key},
    trail::{StandIn, rotation_reason},
};

use super::super::{StoredContent, scrub::scrub, trails};
use crate::state::testing::{Rig, START, birth, block, default, erase, origin, put, request};

/// Does what a block of a cluster with signed writes does for this stand-in.
fn destroy(rig: &Rig, stand_in: &StandIn) {
    let view = rig.view();
    let mut batch = view.database.batch(0);
    trails::destroy(&view, std::slice::from_ref(stand_in), &[], 1, &mut batch, |_| true).unwrap();
    view.database.write(batch).unwrap();
}

#[test]
fn only_the_matching_put_of_a_rotated_ledger_is_destroyed_and_the_scrub_demands_its_erasure() {
    let rig = Rig::founded();
    let effects = rig.commit([put(b"kept", b"1"), put(b"gone", b"2")]);
    let index = effects.ledgers[0].first_index;
    let digest = Operation::decode(&effects.ledgers[0].transactions[0].operations[1]).unwrap().value_digest;
    let stand_in = StandIn::new("default", index, 1, b"gone", &digest);
    let gone = || [0, 1].map(|at| rig.ledger().content(index, at).unwrap() == StoredContent::ErasedInTrail);

    destroy(&rig, &stand_in);
    assert_eq!(gone(), [false, false], "the ledger was not rotated");
    let freeze = FreezeRecord::new(&default(), FreezeState::Frozen, rotation_reason("default.trail.000002"));
    let rotation = request("_system", "rotate", [put(&frozen_key(&default()), &freeze.encode_to_vec())]);
    rig.apply(&block(START, [birth(&origin(), "default.trail"), rotation]));
    destroy(&rig, &StandIn::new("default", index, 0, b"gone", &digest));
    destroy(&rig, &StandIn::new("default", index, 0, b"kept", &digest));
    assert_eq!(gone(), [false, false], "these name other puts");

    destroy(&rig, &stand_in);
    assert_eq!(gone(), [false, true]);
    assert_eq!(rig.view().erased_here().unwrap(), (1, false), "its bytes are removed from the disk");
    rig.apply(&block(START, [request("default.trail", "put", [put(&stand_in.to_key(), b"")])]));
    assert!(scrub(&rig.view()).unwrap_err().to_string().contains("do not fit"));
    rig.apply(&block(START, [request("default.trail", "erase", [erase(&stand_in.to_key(), 1)])]));
    scrub(&rig.view()).unwrap();
}
