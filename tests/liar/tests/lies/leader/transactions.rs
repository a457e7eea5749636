//! Requests without authority, which the honest nodes reject when they apply the block.

use std::time::Duration;

use prost::Message as _;
use quorate_core::{
    answer::LeafProof,
    name::LedgerName,
    position::{Micros, NodeId},
    system::{
        access::{ANONYMOUS, Grant, OPERATOR, Role, credential_id},
        dropped::{DropRecord, dropped_key},
        hardening::{AdminKey, HARDENING_KEY, InvitationKey},
        login::{ClaimPattern, LoginRule},
        nodes::{InvitationRecord, NodeState, invitation_key},
    },
};
use quorate_ledger::{
    block::{Block, Genesis, Request, Write},
    features::SIGNED_WRITES,
    system::{self as records, FreezeRecord, FreezeState},
};
use quorate_liar::{
    leader::{FOLLOWERS, Leader},
    row::Row,
};

use super::requests::{
    ADMINISTRATOR, OWN_KEY, UNSIGNED_WRITE, approved, block, cluster_id, commit, creation, ledger_record,
    node, node_write, now, public_key, put, record, rejected, request, row, signed_as, system, with_next_set,
};

const UNSIGNED: &str = "requires an administrator's signature";
const OTHER_CHANGE: &str = "signed a different change";

pub(crate) async fn all(leader: &Leader) -> Vec<Row> {
    for name in ["signed", "old"] {
        commit(leader, creation(&ledger_record(leader, name))).await;
    }
    commit(leader, request("default", ANONYMOUS, vec![put(b"k", "secret")])).await;
    let withheld = approved(leader, system(vec![freeze("signed")]));
    let mut rows = Vec::new();
    for (lie, writes) in access_records(leader).into_iter().chain(other_records(leader)) {
        rows.push(without_authority(leader, lie, system(writes)).await);
    }
    let erase = Write { key: "k".into(), put: None, erase: Some(1) };
    rows.push(without_authority(leader, "an erasure", request("default", OPERATOR, vec![erase])).await);
    let write = request("signed", OPERATOR, vec![put(b"k", "v")]);
    rows.push(without_authority(leader, "a write to a signed ledger", write).await);
    rows.push(rejected(leader, "a signed change, withheld past a later one", withheld, OTHER_CHANGE).await);
    let mut padded = approved(leader, system(vec![freeze("signed")]));
    padded.writes.push(freeze("default"));
    rows.push(rejected(leader, "a record added to a signed change", padded, OTHER_CHANGE).await);
    for (lie, request, words) in never_signed(leader) {
        rows.push(rejected(leader, lie, request, words).await);
    }
    rows.push(a_second_genesis(leader).await);
    wait_for_purges(leader).await;
    rows
}

/// The drop and the erasure purge the followers' logs, from which the leader catches up before each later attack.
async fn wait_for_purges(leader: &Leader) {
    let is_done = |node| {
        let log = std::fs::read_to_string(leader.cluster.log_file(node)).unwrap();
        log.contains("freed the disk space") && log.contains("what was erased is destroyed")
    };
    let done = async {
        while !FOLLOWERS.into_iter().all(is_done) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), done).await.unwrap();
}

/// Tries a request unsigned, self-signed, forged and replayed. It succeeds once, with the administrator's signature, which shows
/// that nothing but authority was missing.
async fn without_authority(leader: &Leader, lie: &'static str, request: Request) -> Row {
    let unsigned = if request.ledger == "signed" { UNSIGNED_WRITE } else { UNSIGNED };
    let unlisted = "is not an administrator key";
    let row = rejected(leader, lie, request.clone(), unsigned).await;
    rejected(leader, lie, signed_as(leader, request.clone(), OWN_KEY, OWN_KEY), unlisted).await;
    rejected(leader, lie, signed_as(leader, request.clone(), OWN_KEY, ADMINISTRATOR), "does not verify")
        .await;
    let genuine = approved(leader, request);
    commit(leader, genuine.clone()).await;
    rejected(leader, lie, Request { idempotency_key: "replay".into(), ..genuine }, OTHER_CHANGE).await;
    row
}

fn freeze(name: &str) -> Write {
    let name = LedgerName::new(name).unwrap();
    record(&records::frozen_key(&name), &FreezeRecord::new(&name, FreezeState::Frozen, ""))
}

fn access_records(leader: &Leader) -> Vec<(&'static str, Vec<Write>)> {
    let name = "mallory".to_owned();
    let principal =
        records::PrincipalRecord { name: name.clone(), grants: vec![Grant::new(Role::Writer, "*")] };
    let credential = records::CredentialRecord {
        cluster_id: cluster_id(leader),
        principal: name.clone(),
        public_key: public_key(leader, OWN_KEY),
        ..Default::default()
    };
    let revoked = credential_id(b"another key");
    let revocation = records::RevocationRecord { key_id: revoked.as_bytes().to_vec().into() };
    let claims = vec![ClaimPattern { name: "sub".to_owned(), value: name.clone() }];
    let issuer = records::IssuerRecord {
        cluster_id: cluster_id(leader),
        name: "ci".to_owned(),
        url: "https://ci.example".to_owned(),
        audience: "quorate".to_owned(),
        rules: vec![LoginRule { principal: name.clone(), claims }],
        // No node must try to fetch its keys.
        disabled: true,
        ..Default::default()
    };
    let mut hardening = leader.view().cluster().access.hardening().unwrap().clone();
    hardening.signed_ledgers.push("signed".to_owned());
    vec![
        (
            "access control on or off",
            vec![record(records::ACCESS_KEY, &records::AccessRecord { closed: false })],
        ),
        ("a principal's roles", vec![record(&records::principal_key(&name), &principal)]),
        ("a credential", vec![record(&records::credential_key(&credential.id()), &credential)]),
        ("a revocation", vec![record(&records::revocation_key(&revoked), &revocation)]),
        ("an issuer", vec![record(&records::issuer_key("ci"), &issuer)]),
        ("the login providers", vec![record(records::PROVIDERS_KEY, &records::ProvidersRecord::default())]),
        ("the list of signed ledgers", vec![record(HARDENING_KEY, &hardening)]),
    ]
}

fn other_records(leader: &Leader) -> Vec<(&'static str, Vec<Write>)> {
    let view = leader.view();
    let settings = records::SettingsRecord { max_value_len: 1 << 20, ..view.cluster().settings.into() };
    let name = LedgerName::new("old").unwrap();
    let old = view.ledger(&name).unwrap();
    let last = old.size().last_index().unwrap();
    let proof = LeafProof {
        leaf: old.leaf(last).unwrap().unwrap(),
        path: old.inclusion_path(last, old.size()).unwrap().unwrap(),
    };
    let dropped = DropRecord::new(&name, &old.head().frontier, proof, "/archive");
    let invited = NodeId::new(4);
    let key = InvitationKey::new(&[4; 32]).public_key();
    let invitation =
        InvitationRecord::new(&leader.stolen.cluster.id, invited, &key, Micros::new(now()), 600_000);
    let own = node(leader, 1);
    let moved = own.moved(&own.client_address.replace("127.0.0.1", "localhost"), &own.peer_address, now());
    vec![
        ("the settings", vec![record(records::SETTINGS_KEY, &settings)]),
        (
            "the features in use",
            vec![record(records::FEATURES_KEY, &records::FeaturesRecord { newest: SIGNED_WRITES })],
        ),
        ("a freeze", vec![freeze("old")]),
        ("a drop", vec![record(&dropped_key(&name), &dropped)]),
        ("an invitation", vec![record(&invitation_key(invited), &invitation)]),
        ("a node's record and the cosigner set", with_next_set(leader, moved)),
    ]
}

/// Requests that the administrator does not sign, and the words of their rejections.
fn never_signed(leader: &Leader) -> Vec<(&'static str, Request, &'static str)> {
    let view = leader.view();
    let unsigned = |lie, write| (lie, system(vec![write]), UNSIGNED);
    let mut hardening = view.cluster().access.hardening().unwrap().clone();
    hardening.keys.push(AdminKey::operator(public_key(leader, OWN_KEY)));
    let self_listed = signed_as(leader, system(vec![record(HARDENING_KEY, &hardening)]), OWN_KEY, OWN_KEY);
    let deletion = Write { key: HARDENING_KEY.into(), put: None, erase: None };
    let login = records::LoginRecord {
        cluster_id: cluster_id(leader),
        public_key: public_key(leader, OWN_KEY),
        principal: "mallory".to_owned(),
        issuer: "ci".to_owned(),
        expires_at: now() + 60_000_000,
        ..Default::default()
    };
    let token = [records::TokenId::first_key(Micros::new(now() + 120_000_000)), vec![b'a'; 64]].concat();
    let extended = [ledger_record(leader, "newer").encode_to_vec(), b"\xf8\x01\x01".to_vec()].concat();
    vec![
        (
            "an anonymous write to a signed ledger",
            request("signed", ANONYMOUS, vec![put(b"k", "v")]),
            "accepts only signed writes",
        ),
        ("its own key as an administrator key", self_listed, "is not an administrator key"),
        unsigned("deleting the hardening", deletion),
        unsigned("the removal of a peer", node_write(&node(leader, 2).in_state(NodeState::Leaving))),
        unsigned("a new epoch", record(records::COSIGNERS_KEY, &view.cluster().registry.next_set())),
        unsigned("a login that no issuer allows", record(&token, &login)),
        unsigned("a lineage", record(b"lineage/1", &records::Lineage::default())),
        unsigned(
            "an unknown feature",
            record(records::FEATURES_KEY, &records::FeaturesRecord { newest: 99 }),
        ),
        unsigned("an unknown record", put(b"unknown", "")),
        (
            "an unknown field in a ledger's record",
            system(vec![put(b"ledgers/newer", extended)]),
            "unknown system record",
        ),
    ]
}

async fn a_second_genesis(leader: &Leader) -> Row {
    let genesis = Genesis { cluster_id: vec![9; 16].into(), cluster_name: "other".to_owned() };
    leader.propose(&Block { genesis: Some(genesis), ..block(Vec::new()) }).await.unwrap();
    commit(leader, creation(&ledger_record(leader, "later"))).await;
    row("a second genesis block", "ignored", "")
}
