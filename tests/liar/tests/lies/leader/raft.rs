//! Entries and snapshots that the honest nodes refuse before Raft sees them.

use bytes::Bytes;
use quorate_core::{
    block::BlockKey,
    hash::Hash,
    key::{CosignerKey, LogKey},
    name::LedgerName,
    position::NodeId,
    system::{
        hardening::InvitationKey,
        nodes::{NodeRecord, NodeState},
        possession::NodeStatement,
    },
};
use quorate_ledger::{apply::apply, block::Request, system::LedgerRecord};
use quorate_liar::{
    leader::{FOLLOWERS, Leader},
    row::Row,
    stage::{evidence_of, put},
};
use quorate_node::consensus::{Member, Membership, Payload, encode_membership};
use quorate_tests::shell::operate;

use super::requests::{
    approved, block, commit, creation, ledger_record, node, node_write, rejected, row, system, with_next_set,
};

fn membership(leader: &Leader, configs: &[&[u64]], nodes: u64) -> Bytes {
    let member = |id| {
        let node = node(leader, if id <= 3 { id } else { 1 });
        (id, Member { peer_address: node.peer_address, client_address: node.client_address })
    };
    let configs = configs.iter().map(|voters| voters.iter().copied().collect()).collect();
    encode_membership(&Membership { configs, members: (1..=nodes).map(member).collect() })
}

pub(crate) async fn snapshots(leader: &Leader) -> Vec<Row> {
    let alone = membership(leader, &[&[1]], 3);
    let other_voters = leader.send_snapshot(|state, id| state.note(id, Some(alone)).unwrap()).await;
    let unagreed = block(vec![creation(&ledger_record(leader, "unagreed"))]);
    let mut rows = vec![row(
        "a certified snapshot with other voters",
        &other_voters.unwrap_err().to_string(),
        "node 2 would not vote",
    )];
    for (lie, field, words) in [
        ("a snapshot with an uncertified record", &b""[..], "its note certifies"),
        ("a snapshot that claims a newer release", b"\xf8\x01\x01", "does not know"),
    ] {
        let sent = leader.send_snapshot(|state, id| {
            let applied = state.apply(id, |view, trees| {
                let height = view.cluster().last_block.unwrap().0.next().unwrap();
                let mut effects = apply(view, trees, &unagreed, height, Hash::ZERO).unwrap();
                let content = effects.ledgers[0].transactions[0].contents[0].as_mut().unwrap();
                content.value = [&content.value[..], field].concat().into();
                Ok(effects)
            });
            applied.unwrap();
        });
        rows.push(row(lie, &sent.await.unwrap_err().to_string(), words));
    }
    rows
}

pub(crate) async fn entries(leader: &mut Leader) -> Vec<Row> {
    let mut rows = Vec::new();
    let key = BlockKey::from_seed(&[5; 32]);
    let registration = system(vec![node_write(&impostor(leader, &key))]);
    rows.push(
        rejected(leader, "its own keys under an open invitation", registration, "requires an administrator")
            .await,
    );
    let payload = leader.seal(&block(Vec::new()), NodeId::new(4), &key);
    rows.push(deposed(leader, "a block signed with those keys", payload, "not a member").await);

    let changes: [(_, &[&[u64]], _, _); 3] = [
        ("itself as the only voter", &[&[1]], 3, "without a joint configuration"),
        ("a joint configuration without a member", &[&[1, 2, 3], &[1, 2]], 3, "node 3 would not vote"),
        ("an unregistered voter", &[&[1, 2, 3], &[1, 2, 3, 4]], 4, "node 4 would vote"),
    ];
    for (lie, configs, nodes, words) in changes {
        reinstate(leader).await;
        rows.push(deposed(leader, lie, Payload::Membership(membership(leader, configs, nodes)), words).await);
    }

    reinstate(leader).await;
    let origin = leader.stolen.cluster.origin.ledger(&LedgerName::new("spoilt").unwrap());
    let log_vkey = LogKey::derive(&[5; 32], &origin).verifier().to_string();
    let payload = sealed(leader, creation(&LedgerRecord { log_vkey, ..ledger_record(leader, "spoilt") }));
    rows.push(deposed(leader, "a ledger with a false log key", payload, "log secret").await);

    reinstate(leader).await;
    let leaving = node(leader, 1).in_state(NodeState::Leaving);
    commit(leader, approved(leader, system(vec![node_write(&leaving)]))).await;
    let removed_in_epoch = leader.view().cluster().epoch.get() + 1;
    let removed = NodeRecord { removed_in_epoch, ..leaving.in_state(NodeState::Removed) };
    let payload = sealed(leader, system(with_next_set(leader, removed)));
    rows.push(deposed(leader, "completing a removal while the node votes", payload, "still votes").await);
    rows
}

fn sealed(leader: &Leader, request: Request) -> Payload {
    leader.seal(&block(vec![request]), leader.stolen.id, &leader.stolen.block)
}

/// A record of node 4 that is valid, except that the leader knows only the public key of its invitation.
fn impostor(leader: &Leader, block_key: &BlockKey) -> NodeRecord {
    let id = NodeId::new(4);
    let cluster = &leader.stolen.cluster;
    let cosigner = CosignerKey::from_seed(&cluster.origin.node(id), &[6; 32]).unwrap();
    let statement = NodeStatement {
        cluster: cluster.id,
        node: id,
        cosigner: *cosigner.verifier().public_key(),
        block: *block_key.public().as_bytes(),
    };
    NodeRecord {
        node_id: id.get(),
        vkey: cosigner.verifier().to_string(),
        block_public_key: statement.block.to_vec().into(),
        cosigner_proof: cosigner.possess(&statement).to_vec().into(),
        block_proof: block_key.possess(&statement).to_vec().into(),
        invitation_secret: [InvitationKey::new(&[4; 32]).public_key().as_slice(), &[0; 64]].concat().into(),
        life: vec![1; 16].into(),
        moved_at: 0,
        ..node(leader, 1).in_state(NodeState::Joining)
    }
}

/// Both honest nodes refuse the entry, and then serve a client under a leader of their own, although the heartbeats continue.
async fn deposed(leader: &Leader, lie: &'static str, payload: Payload, words: &str) -> Row {
    let row = row(lie, &leader.refusal_of(payload).await, words);
    put(&leader.cluster.client("writer").ledger("default"), "after", lie).await;
    for node in FOLLOWERS {
        assert!(evidence_of(&leader.cluster.path().join(format!("node-{node}"))).is_empty());
    }
    row
}

async fn reinstate(leader: &mut Leader) {
    operate(&leader.cluster, &["member", "depose", "1", "--undo"]);
    leader.take_over().await.unwrap();
}
