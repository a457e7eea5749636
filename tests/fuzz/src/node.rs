//! The node's decoders that need no store. Those that are private have their targets beside them (`foundation/runtime/src/fuzz.rs`).

use bytes::Bytes;
use quorate_config::{
    invitation::{Invitation, Terms},
    provision::NodePlan,
};
use quorate_core::position::Micros;
use quorate_fixtures::ledger::replica::CLUSTER_ID;
use quorate_net::{agent, http};
use quorate_node::{api, blocks::CarriedBlock, consensus, witness};
use quorate_store::{log, state};

use crate::{
    follower::TRUTH,
    history::{self, LATER},
    target::Target,
};

pub(crate) fn targets() -> Vec<Target> {
    let single = [
        log::fuzz::decoder,
        agent::fuzz::decoder,
        api::fuzz::decoder,
        http::fuzz::decoder,
        witness::fuzz::decoder,
    ];
    let private = consensus::fuzz::decoders().into_iter().chain(state::fuzz::decoders(&TRUTH.rows));
    let private = private.chain(single.map(|decoder| decoder()));
    private
        .map(|one| Target::new(one.name, one.seeds, one.accepts))
        .chain([signed_block(), invitation()])
        .collect()
}

/// Only the block that was signed verifies.
fn signed_block() -> Target {
    let (previous, _) = history::next_block(1, 1, 1, None);
    let previous =
        Some(quorate_node::blocks::Link { height: quorate_core::position::BlockHeight::new(9), ..previous });
    let (link, payload) = history::next_block(1, 1, 1, previous);
    let (key, body) =
        (history::block_key(1).public(), CarriedBlock::parse(CLUSTER_ID, payload.clone()).unwrap().body);
    Target::new("signed-block", [payload], move |input| {
        let Ok(block) = CarriedBlock::parse(CLUSTER_ID, Bytes::copy_from_slice(input)) else { return false };
        let verified = block.verify((block.proposer.get() == 1).then_some(&key), previous);
        verified.map(|_| assert_eq!((block.link(), &block.body), (link, &body))).is_ok()
    })
}

/// With the cluster file in it. It is the same when it is written and read again, and has no keys but those whose owners proved them.
fn invitation() -> Target {
    let (cluster, listen) = (history::cluster(&[1]), [127, 0, 0, 1].into());
    let terms = Terms {
        node: NodePlan {
            id: 2,
            host: "node2.example".to_owned(),
            listen,
            client_port: 1,
            peer_port: 2,
            http_port: 3,
        },
        cluster_file: toml::to_string(&cluster.founders_file()).unwrap(),
        peers: vec![(1, "node1.example:7002".to_owned())],
        expires_at: Micros::new(LATER),
    };
    let seed = Invitation::new(terms, &[9; 32], None, Micros::new(0)).unwrap().to_text().unwrap();
    let key = history::block_key(1).public();
    Target::new("invitation", [seed.as_bytes()], move |input| {
        let Ok(read) = Invitation::parse(&String::from_utf8_lossy(input)) else { return false };
        let again = Invitation::parse(&read.to_base64().unwrap()).unwrap();
        assert_eq!(again.to_text().unwrap(), read.to_text().unwrap());
        let cluster = read.cluster().unwrap();
        assert!(cluster.id == CLUSTER_ID && cluster.members.values().all(|member| member.block_key == key));
        true
    })
}
