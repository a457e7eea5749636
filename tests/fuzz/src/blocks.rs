//! The transition function. Every replica applies what a leader proposes, so one request that makes it fail would stop them all, at
//! every start. Whatever the requests are, each gets an outcome, and the stored state can be opened again.

use prost::Message;
use quorate_core::system::access::{Grant, Role};
use quorate_fixtures::ledger::{
    nodes::{founders, invitation, joining, put_invitation, put_node},
    replica::{Replica, START, birth, block, origin},
    requests::{delete, erase, provided, put, put_until},
    store::Store,
};
use quorate_ledger::{
    block::{Block, Condition},
    error::ApplyError,
    features,
    outcome::RequestOutcome,
    system::{self, AccessRecord, FeaturesRecord, PrincipalRecord, SettingsRecord},
};

use crate::history::{LATER, documents, writes};
use crate::target::Target;

const CACHE_BYTES: usize = 4_096;

thread_local! {
    static FOUNDED: Store = {
        let mut replica = Replica::with_ledgers(CACHE_BYTES, &["a"]);
        let keys = (0..20).map(|number| put(&[b'k', number], b"v"));
        replica.apply(&block(START, [documents("found", founders(&[1, 2, 3])), writes("fill", keys)]));
        replica.store
    };
}

pub(crate) fn target() -> Target {
    let document = |key: &[u8], value: Vec<u8>| put(key, &value);
    let principal = PrincipalRecord { name: "ci".to_owned(), grants: vec![Grant::new(Role::Writer, "a")] };
    let closing = [
        document(system::FEATURES_KEY, FeaturesRecord { newest: features::ACCESS }.encode_to_vec()),
        document(system::ACCESS_KEY, AccessRecord { closed: true }.encode_to_vec()),
        document(&system::principal_key("ci"), principal.encode_to_vec()),
    ];
    let settings = SettingsRecord { max_not_after_us: 600_000_000, max_value_len: 1 << 20 };
    let seeds = [
        vec![
            writes("1", [put_until(b"k", b"v", LATER), delete(b"k\x01")]),
            writes("2", [erase(b"k", 1), erase(b"k\x02", 1)]),
        ],
        vec![provided(writes("3", [put(b"new", b"")]), b"k\x03", Condition::RevisionEquals(1))],
        vec![birth(&origin(), "b")],
        vec![
            documents("invite", [put_invitation(&invitation(4, LATER))]),
            documents("join", [put_node(&joining(4))]),
        ],
        vec![documents("close", closing)],
        vec![documents("set", [document(system::SETTINGS_KEY, settings.encode_to_vec())])],
    ];
    Target::new("block", seeds.map(|requests| block(START, requests).encode_to_vec()), commits)
}

/// Whether all requests of a block are committed.
fn commits(input: &[u8]) -> bool {
    let Ok(block @ Block { genesis: None, .. }) = Block::decode(input) else { return false };
    let mut replica = Replica::empty(CACHE_BYTES);
    replica.store = FOUNDED.with(Store::clone);
    replica.restart();
    let Some(first) = outcomes(&mut replica, &block) else { return false };
    replica.restart();
    let Some(again) = outcomes(&mut replica, &block) else { return false };
    for pair in first.iter().zip(&again) {
        if let (RequestOutcome::Committed(committed), again) = pair {
            assert_eq!(
                *again,
                RequestOutcome::Known { index: committed.index },
                "a request is executed once"
            );
        }
    }
    first.iter().all(|outcome| matches!(outcome, RequestOutcome::Committed(_)))
}

/// `None` for a document of a later release: that is meant to stop a node.
fn outcomes(replica: &mut Replica, block: &Block) -> Option<Vec<RequestOutcome>> {
    match replica.try_apply(block) {
        Err(ApplyError::Newer(_)) => None,
        applied => Some(applied.unwrap().outcome.requests),
    }
}
