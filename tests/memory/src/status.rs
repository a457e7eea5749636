//! The unproven reports of a node about the cluster and its ledgers.

use bytes::Bytes;
use quorate_fixtures::ledger::nodes::record_of;
use quorate_fixtures::ledger::replica::{CLUSTER_ID, origin};
use quorate_proto::v1;

use crate::ledger::{Ledger, NODES};
use crate::state::State;

const LEADER: u8 = NODES[0];

pub(crate) fn status(state: &State, node: u8) -> v1::StatusResponse {
    v1::StatusResponse {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster: origin().as_str().to_owned(),
        cluster_id: Bytes::copy_from_slice(CLUSTER_ID.as_bytes()),
        node_id: node.into(),
        role: if node == LEADER { "leader" } else { "follower" }.to_owned(),
        leader: LEADER.into(),
        term: 1,
        ledgers: state.ledgers.iter().map(|(name, ledger)| ledger_status(name, ledger)).collect(),
        members: NODES.into_iter().map(member).collect(),
        time: state.clock.present().get(),
        erasure: Some(v1::ErasureStatus::default()),
        ..v1::StatusResponse::default()
    }
}

pub(crate) fn ledger_info(name: &str, ledger: &Ledger) -> v1::LedgerInfo {
    v1::LedgerInfo {
        name: name.to_owned(),
        origin: ledger.model.origin.clone(),
        log_vkey: ledger.model.log_key.verifier().to_string(),
        size: ledger.size(),
        ..v1::LedgerInfo::default()
    }
}

fn ledger_status(name: &str, ledger: &Ledger) -> v1::LedgerStatus {
    v1::LedgerStatus {
        name: name.to_owned(),
        size: ledger.size(),
        log_root: Bytes::copy_from_slice(ledger.model.head().root.as_bytes()),
        state_root: Bytes::copy_from_slice(ledger.model.state.root().as_bytes()),
        certified_size: ledger.size(),
        ..v1::LedgerStatus::default()
    }
}

fn member(node: u8) -> v1::Member {
    let record = record_of(node);
    v1::Member {
        node_id: record.node_id,
        client_address: record.client_address,
        peer_address: record.peer_address,
        cosigner_vkey: record.vkey,
        voter: true,
        state: "member".to_owned(),
    }
}
