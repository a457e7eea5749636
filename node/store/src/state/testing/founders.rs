//! A cluster that the nodes 1 to 3 have founded.

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    block::BlockKey, key::CosignerKey, name::ClusterId, position::NodeId, system::possession::NodeStatement,
};
use quorate_ledger::registry::{COSIGNERS_KEY, CosignerSet, NodeRecord, NodeState, node_key};

use crate::state::testing::{CLUSTER, CLUSTER_NAME, Rig, START, block, genesis, origin, put, request};

const NODES: std::ops::RangeInclusive<u8> = 1..=3;

pub fn key(node: u8) -> CosignerKey {
    CosignerKey::from_seed(&origin().node(NodeId::new(node.into())), &[node; 32]).unwrap()
}

pub fn founder(node: u8) -> NodeRecord {
    let (key, block) = (key(node), BlockKey::from_seed(&[node | 0x80; 32]));
    let statement = NodeStatement {
        cluster: ClusterId::new(CLUSTER),
        node: NodeId::new(node.into()),
        cosigner: *key.verifier().public_key(),
        block: *block.public().as_bytes(),
    };
    NodeRecord {
        node_id: node.into(),
        vkey: key.verifier().to_string(),
        block_public_key: Bytes::copy_from_slice(block.public().as_bytes()),
        client_address: format!("{node}.example:1"),
        peer_address: format!("{node}.example:2"),
        state: NodeState::Member.into(),
        cosigner_proof: Bytes::copy_from_slice(&key.possess(&statement)),
        block_proof: Bytes::copy_from_slice(&block.possess(&statement)),
        ..NodeRecord::default()
    }
}

pub fn document(record: &NodeRecord) -> quorate_ledger::block::Write {
    put(&node_key(NodeId::new(record.node_id)), &record.encode_to_vec())
}

pub fn founded() -> Rig {
    let rig = Rig::new();
    rig.apply(&genesis(CLUSTER_NAME, CLUSTER, START));
    let records: Vec<NodeRecord> = NODES.map(founder).collect();
    let cosigners = records.iter().map(NodeRecord::cosigner).collect();
    let mut writes = vec![put(COSIGNERS_KEY, &CosignerSet { epoch: 1, cosigners }.encode_to_vec())];
    writes.extend(records.iter().map(document));
    rig.apply(&block(START, [request("_system", "found", writes)]));
    rig
}
