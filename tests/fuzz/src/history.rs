//! What is true of a small cluster: its keys, its blocks, and the log of its first leader.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use quorate_config::cluster::{Cluster, Member};
use quorate_core::{
    block::BlockKey,
    checkpoint::Checkpoint,
    key::{CosignerKey, LogKey},
    name::LedgerName,
    note::SignedNote,
    position::{Micros, NodeId, Term},
    system::{access::CLUSTER, possession::Possession},
};
use quorate_fixtures::ledger::{
    nodes::{founders, record_of},
    replica::{CLUSTER_ID, CLUSTER_NAME, START, birth, block, genesis, origin},
    requests::{delete, erase, put, put_until, request},
};
use quorate_ledger::{
    block::{Block, Request, Write},
    system::{SETTINGS_KEY, SettingsRecord},
    view::{LedgerHead, Settings},
};
use quorate_node::{
    blocks::{Link, seal},
    consensus::{self, LogEntry, LogId, Membership, Payload, encode_membership},
};

pub(crate) const LATER: u64 = START + 60_000_000;
/// When the nodes sign, seconds.
pub(crate) const SIGNED_AT: u64 = START / 1_000_000;
pub(crate) const LOG_SECRET: [u8; 32] = [7; 32];

pub(crate) fn writes(name: &str, writes: impl IntoIterator<Item = Write>) -> Request {
    request("a", name, Micros::new(LATER), writes)
}

pub(crate) fn documents(name: &str, documents: impl IntoIterator<Item = Write>) -> Request {
    Request { ledger: LedgerName::SYSTEM.to_owned(), author: CLUSTER.to_owned(), ..writes(name, documents) }
}

/// The block of a height. All leaders propose the same, so that there is one true root for each size.
fn body(height: u64) -> Block {
    let settings = || put(SETTINGS_KEY, &SettingsRecord::from(Settings::default()).encode_to_vec());
    match height {
        0 => genesis(CLUSTER_NAME, &CLUSTER_ID, START),
        1 => {
            let founding = documents("found", founders(&[1, 2, 3]).into_iter().chain([settings()]));
            block(START, [founding, birth(&origin(), "a")])
        }
        // More keys than one bucket of the state tree holds.
        2 => block(START, [writes("fill", (0..20).map(|number| put(&[b'k', number], b"v")))]),
        3 => {
            let again = writes("again", [put(b"k\x01", b"again"), put_until(b"k\x02", b"brief", LATER)]);
            block(START, [again, writes("delete", [delete(b"k\x03")])])
        }
        4 => block(START, [writes("erase", [erase(b"k\x01", 1)]), birth(&origin(), "b")]),
        _ => block(START, []),
    }
}

/// The block after `previous`, in the name of `proposer` and with the key of `signer`.
pub(crate) fn next_block(proposer: u8, signer: u8, term: u64, previous: Option<Link>) -> (Link, Bytes) {
    let body = body(previous.map_or(0, |link| link.height.get() + 1)).encode_to_vec();
    let (proposer, term) = (NodeId::new(proposer.into()), Term::new(term));
    let (block, payload) = seal(&block_key(signer), CLUSTER_ID, proposer, term, previous, body.into());
    (block.link(), payload)
}

/// The log that node 1 made in term 1: the members, its blank entry, and five blocks.
pub(crate) fn log() -> Vec<LogEntry> {
    let mut previous = None;
    let blocks = (0..5).map(|_| {
        let (link, payload) = next_block(1, 1, 1, previous);
        previous = Some(link);
        Payload::Block(payload)
    });
    let payloads = [Payload::Membership(membership(&[&[1, 2, 3]])), Payload::Blank].into_iter().chain(blocks);
    let entry = |(index, payload): (u64, _)| LogEntry { id: LogId { term: index.min(1), index }, payload };
    (0..).zip(payloads).map(entry).collect()
}

/// Nodes 1 to 3, with these sets of voters.
pub(crate) fn membership(voters: &[&[u64]]) -> Bytes {
    let configs = voters.iter().map(|set| set.iter().copied().collect()).collect();
    let members = (1..=3).map(|node| (node, consensus::Member::default())).collect();
    encode_membership(&Membership { configs, members })
}

pub(crate) fn block_key(node: u8) -> BlockKey {
    BlockKey::from_seed(&[100 + node; 32])
}

pub(crate) fn cosigner_key(node: u8) -> CosignerKey {
    CosignerKey::from_seed(&origin().node(NodeId::new(node.into())), &[node; 32]).unwrap()
}

pub(crate) fn checkpoint(head: &LedgerHead) -> Checkpoint {
    let origin = origin().ledger(&head.name).as_str().to_owned();
    Checkpoint { origin, size: head.frontier.size(), root: head.frontier.root() }
}

/// A head, certified by nodes 1 and 3.
pub(crate) fn note(head: &LedgerHead) -> String {
    let checkpoint = checkpoint(head);
    let mut note = SignedNote::new(checkpoint.clone());
    note.add(LogKey::derive(&LOG_SECRET, &origin().ledger(&head.name)).sign(&checkpoint));
    for node in [1, 3] {
        note.add(cosigner_key(node).cosign(&checkpoint, SIGNED_AT).unwrap().to_line());
    }
    note.to_string()
}

/// What the cluster file of these founders says.
pub(crate) fn cluster(founders: &[u8]) -> Cluster {
    let member = |node: &u8| {
        let (record, id) = (record_of(*node), NodeId::new((*node).into()));
        let [cosigner, block] =
            [record.cosigner_proof, record.block_proof].map(|proof| proof[..].try_into().unwrap());
        let member = Member {
            id,
            client: record.client_address,
            peer: record.peer_address,
            cosigner: cosigner_key(*node).verifier().clone(),
            block_key: block_key(*node).public(),
            possession: Possession { cosigner, block },
        };
        (id, member)
    };
    Cluster {
        id: CLUSTER_ID,
        origin: origin(),
        members: founders.iter().map(member).collect(),
        settings: Settings::default(),
        continues: None,
        first_client: None,
        hardening: None,
        joined: None,
        moved: BTreeMap::new(),
    }
}
