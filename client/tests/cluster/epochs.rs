//! Replicas are replaced. A client that was away follows the changes, and cannot be misled.

use std::sync::Arc;

use prost::Message as _;
use quorate_client::{
    Client, ClientBuilder, Distrust, Error, FileTrust, ReadOptions, Transaction, TrustError, TrustStore as _,
};
use quorate_core::state_tree::Query;
use quorate_core::system::epochs::{COSIGNERS_KEY, Cosigner, CosignerSet, EpochError};
use quorate_model::put;
use quorate_proto::v1;

use crate::own_writes::hide_a_write;
use crate::support::model::{self, node_key};
use crate::support::{Cluster, Mode, Node};

/// A cluster with three more nodes that can join: indices 3 to 5 are nodes 4 to 6.
pub(crate) async fn cluster() -> Cluster {
    let mut cluster = Cluster::start().await;
    for id in 4..=6 {
        let node = Node::start(id, Arc::clone(&cluster.model), Mode::Follower(4)).await;
        cluster.nodes.push(node);
    }
    cluster
}

fn set(cluster: &Cluster, epoch: u64, nodes: &[u8]) -> CosignerSet {
    let cosigner = |node: &u8| {
        let at = cluster.nodes[usize::from(*node) - 1].endpoint();
        Cosigner {
            node_id: u64::from(*node),
            vkey: node_key(*node).verifier().to_string(),
            block_public_key: vec![node + 100; 32].into(),
            client_address: at.strip_prefix("http://").unwrap().to_owned(),
            peer_address: "unused:1".to_owned(),
        }
    };
    CosignerSet { epoch, cosigners: nodes.iter().map(cosigner).collect() }
}

/// Changes to a set, in a block that these nodes sign.
fn change(cluster: &Cluster, set: &CosignerSet, signers: &[u8]) -> v1::EpochProof {
    let mut model = cluster.model.lock().unwrap();
    let system = model.ledgers.get_mut("_system").unwrap();
    system.next_block(&[vec![put(COSIGNERS_KEY, set.encode_to_vec())]]);
    v1::EpochProof {
        epoch: set.epoch,
        checkpoint: Some(system.checkpoint_proof(system.size(), 0, signers, 2_000_000_000)),
        state_proof: system.prove(&Query::Key(COSIGNERS_KEY.to_vec())).into(),
        item: system.item(COSIGNERS_KEY, None),
    }
}

/// From nodes 1, 2, 3 in three steps to nodes 4, 5, 6.
pub(crate) fn moved(cluster: &Cluster) -> Vec<v1::EpochProof> {
    vec![
        change(cluster, &set(cluster, 1, &[1, 2, 3]), &[1, 2]),
        change(cluster, &set(cluster, 2, &[2, 3, 4]), &[2, 3, 4]),
        change(cluster, &set(cluster, 3, &[3, 4, 5]), &[2, 3, 4, 5]),
        change(cluster, &set(cluster, 4, &[4, 5, 6]), &[3, 4, 5, 6]),
    ]
}

/// From nodes 1, 2, 3 to node 1 alone, without approvals.
pub(crate) fn shrunk(cluster: &Cluster) -> Vec<v1::EpochProof> {
    vec![
        change(cluster, &set(cluster, 1, &[1, 2, 3]), &[1, 2]),
        change(cluster, &set(cluster, 2, &[1, 2]), &[1, 2]),
        change(cluster, &set(cluster, 3, &[1]), &[1, 2]),
    ]
}

/// All nodes report these changes, and serve notes that these nodes signed.
pub(crate) fn show(cluster: &Cluster, epochs: &[v1::EpochProof], signers: &[u8]) {
    for node in &cluster.nodes {
        let mut state = node.state();
        state.epochs = epochs.to_vec();
        state.cosigners = signers.to_vec();
    }
}

fn client(nodes: &[Node], trust: &std::path::Path) -> Client {
    builder(nodes, trust).build().unwrap()
}

fn builder(nodes: &[Node], trust: &std::path::Path) -> ClientBuilder {
    Client::builder()
        .endpoints(nodes.iter().map(Node::endpoint))
        .policy(model::policy(2))
        .trust(Arc::new(FileTrust::open(trust).unwrap()))
        .timeout(std::time::Duration::from_secs(3))
}

pub(crate) async fn value(client: &Client) -> Result<String, Error> {
    let read = client.ledger("default").get("a", ReadOptions::new()).await?;
    Ok(String::from_utf8(read.value.unwrap().value.to_vec()).unwrap())
}

pub(crate) fn refused(error: Error) -> EpochError {
    let Error::Untrusted { what, .. } = error else { panic!("{error}") };
    let Distrust::Epoch(error) = *what else { panic!("{what}") };
    error
}

#[tokio::test]
async fn a_client_that_was_away_follows_to_replicas_it_never_heard_of() {
    let cluster = cluster().await;
    cluster.put("a", "1");
    let trust = tempfile::tempdir().unwrap();
    // It trusts a checkpoint that nodes 1, 2 and 3 signed, and goes away.
    assert_eq!(value(&client(&cluster.nodes[..3], trust.path())).await.unwrap(), "1");
    let epochs = moved(&cluster);
    cluster.put("a", "2");
    show(&cluster, &epochs, &[4, 5, 6]);
    let back = client(&cluster.nodes[..3], trust.path());
    assert_eq!(value(&back).await.unwrap(), "2");
    let names: Vec<String> =
        back.policy().witnesses().iter().map(|witness| witness.name().to_string()).collect();
    assert_eq!(names, ["node-4", "node-5", "node-6"]);
    // The replicas that it was given are gone; it knows the addresses of the new ones.
    for node in &cluster.nodes[..3] {
        node.set_mode(Mode::Unavailable { no_effect: true });
    }
    cluster.put("a", "3");
    assert_eq!(value(&back).await.unwrap(), "3");
    // Another process reads from the store what this one has followed.
    show(&cluster, &[], &[4, 5, 6]);
    let again = client(&cluster.nodes[3..], trust.path());
    assert_eq!(value(&again).await.unwrap(), "3");
    // A damaged file is an error, not a reason to start over.
    let file = std::fs::read_dir(trust.path()).unwrap().map(|file| file.unwrap().path());
    let file = file.into_iter().find(|path| path.extension().is_some_and(|end| end == "epochs")).unwrap();
    let mut bytes = std::fs::read(&file).unwrap();
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    let error = value(&client(&cluster.nodes[3..], trust.path())).await.unwrap_err();
    assert!(matches!(error, Error::TrustStore(TrustError::Damaged { .. })), "{error}");
}

#[tokio::test]
async fn a_false_epoch_number_does_not_keep_later_changes_out_of_the_store() {
    let cluster = cluster().await;
    cluster.put("a", "1");
    let trust = tempfile::tempdir().unwrap();
    let epochs = moved(&cluster);
    let mislabelled = [v1::EpochProof { epoch: 1 << 62, ..epochs[0].clone() }];
    // The last process learns of the new replicas only from the store.
    for (shown, signers) in [(&mislabelled[..], [1, 2, 3]), (&epochs, [4, 5, 6]), (&[], [4, 5, 6])] {
        show(&cluster, shown, &signers);
        assert_eq!(value(&client(&cluster.nodes[..3], trust.path())).await.unwrap(), "1");
    }
}

#[tokio::test]
async fn new_replicas_cannot_hide_a_write_that_the_old_ones_certified() {
    let cluster = cluster().await;
    let trust = tempfile::tempdir().unwrap();
    let client = client(&cluster.nodes[..3], trust.path());
    let ledger = client.ledger("default");
    let is_noticed = hide_a_write(&cluster, &ledger).await;
    show(&cluster, &moved(&cluster), &[4, 5, 6]);
    // The first call learns of them, the second begins with them.
    is_noticed().await;
    assert_eq!(client.policy().witnesses()[0].name().to_string(), "node-4");
    is_noticed().await;
}

#[tokio::test]
async fn a_client_that_runs_follows_when_the_notes_it_knew_come_to_an_end() {
    let cluster = cluster().await;
    cluster.put("a", "1");
    let trust = tempfile::tempdir().unwrap();
    let client = client(&cluster.nodes[..3], trust.path());
    assert_eq!(value(&client).await.unwrap(), "1");
    let epochs = moved(&cluster);
    show(&cluster, &epochs, &[4, 5, 6]);
    // It asks only now and then. An answer that unknown replicas signed makes it ask at once, and is then accepted.
    assert_eq!(value(&client).await.unwrap(), "1");
}

/// The policy that it has followed so far requires two replicas, and only one is left.
#[tokio::test]
async fn a_client_follows_to_fewer_replicas_than_its_policy_requires() {
    let cluster = cluster().await;
    cluster.put("a", "1");
    let trust = tempfile::tempdir().unwrap();
    let client = builder(&cluster.nodes[..3], trust.path()).accept_weaker_sets().build().unwrap();
    assert_eq!(value(&client).await.unwrap(), "1");
    show(&cluster, &shrunk(&cluster), &[1]);
    client.ledger("default").commit(Transaction::new().put("a", "2")).await.unwrap();
    assert_eq!(value(&client).await.unwrap(), "2");
    // More than the policy requires is what the caller wants, and can't be had.
    let error = client.ledger("default").get("a", ReadOptions::new().min_cosigners(2)).await.unwrap_err();
    assert!(matches!(error, Error::InvalidArgument { .. }), "{error}");
}

#[tokio::test]
async fn only_a_weaker_set_that_an_earlier_release_stored_needs_no_approval() {
    let cluster = cluster().await;
    cluster.put("a", "1");
    let mut epochs = shrunk(&cluster);
    show(&cluster, &epochs, &[1]);
    let trust = tempfile::tempdir().unwrap();
    let new_client = || client(&cluster.nodes[..1], trust.path());
    let lenient = builder(&cluster.nodes[..1], trust.path()).accept_weaker_sets().build().unwrap();
    value(&lenient).await.unwrap();
    assert!(refused(value(&new_client()).await.unwrap_err()).is_weaker_set());

    let earlier = v1::ListEpochsResponse { epochs: epochs.clone(), ..Default::default() }.encode_to_vec();
    let system = format!("{}/_system", lenient.cluster());
    FileTrust::open(trust.path()).unwrap().swap_epochs(&system, &earlier, &|_| true).unwrap();
    // The first client stores a further change, and must preserve the exemption for the second.
    epochs.push(change(&cluster, &set(&cluster, 4, &[1]), &[1]));
    show(&cluster, &epochs, &[1]);
    for _ in 0..2 {
        assert_eq!(value(&new_client()).await.unwrap(), "1");
    }
}

#[tokio::test]
async fn a_new_node_may_have_the_address_of_the_one_that_it_replaces() {
    let cluster = cluster().await;
    cluster.put("a", "1");
    let trust = tempfile::tempdir().unwrap();
    let client = client(&cluster.nodes[..3], trust.path());
    assert_eq!(value(&client).await.unwrap(), "1");
    assert_eq!(client.status().await.len(), 3, "it knows who is where");
    // Node 4 is where node 1 was, and node 5 where nobody was.
    let mut next = set(&cluster, 2, &[2, 3, 4]);
    next.cosigners[2].client_address = set(&cluster, 1, &[1]).cosigners[0].client_address.clone();
    let mut last = CosignerSet { epoch: 3, ..set(&cluster, 3, &[3, 4, 5]) };
    last.cosigners[1] = next.cosigners[2].clone();
    let epochs = [
        change(&cluster, &set(&cluster, 1, &[1, 2, 3]), &[1, 2]),
        change(&cluster, &next, &[2, 3, 4]),
        change(&cluster, &last, &[2, 3, 4, 5]),
    ];
    show(&cluster, &epochs, &[3, 4, 5]);
    assert_eq!(value(&client).await.unwrap(), "1");
    for node in &cluster.nodes[1..] {
        node.set_mode(Mode::Unavailable { no_effect: true });
    }
    assert_eq!(value(&client).await.unwrap(), "1", "the node at the old address answers");
    // Node 2, which has left, is not asked any more.
    let asked: Vec<String> = client.status().await.into_iter().map(|(endpoint, _)| endpoint).collect();
    assert!(!asked.contains(&cluster.nodes[1].endpoint()), "{asked:?}");
}

#[tokio::test]
async fn changes_that_are_not_signed_by_both_sets_or_out_of_order_are_refused() {
    type Forge = fn(&Cluster) -> v1::EpochProof;
    type Expected = fn(&EpochError) -> bool;
    let cases: [(&str, Forge, Expected); 5] = [
        (
            "signed by those that come alone",
            |cluster| change(cluster, &set(cluster, 2, &[3, 4, 5]), &[4, 5]),
            |error| matches!(error, EpochError::NotByOld { .. }),
        ),
        (
            "signed by those that go alone",
            |cluster| change(cluster, &set(cluster, 2, &[3, 4, 5]), &[1, 2, 3]),
            |error| matches!(error, EpochError::NotByNew { .. }),
        ),
        (
            "an epoch is left out",
            |cluster| change(cluster, &set(cluster, 3, &[2, 3, 4]), &[1, 2, 3, 4]),
            |error| matches!(error, EpochError::NotNext { .. }),
        ),
        (
            "a key of a node that is somebody else's",
            |cluster| {
                let mut next = set(cluster, 2, &[2, 3, 4]);
                next.cosigners[2].block_public_key = vec![101; 32].into();
                change(cluster, &next, &[1, 2, 3, 4])
            },
            |error| matches!(error, EpochError::Reused { .. }),
        ),
        (
            "another document than the proven one",
            |cluster| {
                let mut proof = change(cluster, &set(cluster, 2, &[2, 3, 4]), &[1, 2, 3, 4]);
                let forged = set(cluster, 2, &[2, 3, 5]).encode_to_vec();
                proof.item.as_mut().unwrap().content.as_mut().unwrap().value = forged.into();
                proof
            },
            |error| matches!(error, EpochError::Proof(_)),
        ),
    ];
    for (name, forge, expected) in cases {
        let cluster = cluster().await;
        cluster.put("a", "1");
        let first = change(&cluster, &set(&cluster, 1, &[1, 2, 3]), &[1, 2]);
        let epochs = [first, forge(&cluster)];
        show(&cluster, &epochs, &[1, 2, 3]);
        let trust = tempfile::tempdir().unwrap();
        let error = refused(value(&client(&cluster.nodes[..3], trust.path())).await.unwrap_err());
        assert!(expected(&error), "{name}: {error}");
    }
}

#[tokio::test]
async fn the_old_cluster_does_not_answer_for_one_that_was_restored() {
    let cluster = cluster().await;
    cluster.put("a", "1");
    let trust = tempfile::tempdir().unwrap();
    show(&cluster, &moved(&cluster), &[4, 5, 6]);
    value(&client(&cluster.nodes[..3], trust.path())).await.unwrap();
    // A restored cluster has nodes with the same numbers. The client knows where those of the old one are.
    let restored = Node::start(1, Arc::clone(&cluster.model), Mode::Follower(4)).await;
    restored.state().cluster = "ledger.example/0badcafe".to_owned();
    restored.state().cosigners = vec![4, 5, 6];
    cluster.nodes[3].set_mode(Mode::Leader);
    let calls = || cluster.nodes.iter().map(Node::calls).sum::<usize>();
    let before = calls();
    let put = || Transaction::new().put("a", "2").timeout(std::time::Duration::from_millis(500));
    let asked = client(std::slice::from_ref(&restored), trust.path());
    let error = asked.ledger("default").commit(put()).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { .. }) && error.to_string().contains("leader"), "{error}");
    assert_eq!(calls(), before, "nobody asked for these nodes");
    // The same endpoint as an old one of this cluster leads to the others.
    restored.state().cluster = model::cluster().to_string();
    client(&[restored], trust.path()).ledger("default").commit(put()).await.unwrap();
}

#[tokio::test]
async fn a_leader_that_was_first_reached_under_another_name_is_found_after_a_change() {
    let cluster = cluster().await;
    let balancer = cluster.nodes[0].endpoint().replace("127.0.0.1", "localhost");
    let client = Client::builder()
        .endpoints([balancer, cluster.nodes[1].endpoint()])
        .policy(model::policy(2))
        .trust(Arc::new(quorate_client::MemoryTrust::default()))
        .build()
        .unwrap();
    assert_eq!(client.status().await[0].1.as_ref().unwrap().leader, 1);
    let epochs = [
        change(&cluster, &set(&cluster, 1, &[1, 2, 3]), &[1, 2]),
        change(&cluster, &set(&cluster, 2, &[1, 2, 4]), &[1, 2]),
    ];
    show(&cluster, &epochs, &[1, 2]);
    client.ledger("default").commit(Transaction::new().put("a", "1")).await.unwrap();
}

#[tokio::test]
async fn named_endpoints_are_used_while_the_recorded_addresses_are_out_of_date() {
    let (cluster, trust) = (cluster().await, tempfile::tempdir().unwrap());
    cluster.put("a", "1");
    let client = client(&cluster.nodes[..3], trust.path());
    assert_eq!(client.status().await.len(), 3, "it knows who is where");
    // Bound, so that nobody else listens there.
    let abandoned = [(); 3].map(|()| tokio::net::TcpSocket::new_v4().unwrap());
    let mut before_the_move = set(&cluster, 2, &[1, 2, 4]);
    for (cosigner, socket) in before_the_move.cosigners.iter_mut().zip(&abandoned) {
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        cosigner.client_address = socket.local_addr().unwrap().to_string();
    }
    let first = change(&cluster, &set(&cluster, 1, &[1, 2, 3]), &[1, 2]);
    show(&cluster, &[first, change(&cluster, &before_the_move, &[1, 2])], &[1, 2]);
    assert_eq!(value(&client).await.unwrap(), "1");
}

#[tokio::test]
async fn a_majority_stays_a_majority_on_the_way_through_two_replicas() {
    let cluster = cluster().await;
    cluster.put("a", "1");
    let epochs = [
        change(&cluster, &set(&cluster, 1, &[1, 2, 3]), &[1, 2]),
        change(&cluster, &set(&cluster, 2, &[1, 2]), &[1, 2]),
        change(&cluster, &set(&cluster, 3, &[1, 2, 4]), &[1, 2]),
    ];
    show(&cluster, &epochs, &[1, 4]);
    let trust = tempfile::tempdir().unwrap();
    assert_eq!(value(&client(&cluster.nodes[..2], trust.path())).await.unwrap(), "1");
}

#[tokio::test]
async fn new_replicas_are_not_accused_while_nobody_can_tell_of_the_change() {
    let (cluster, trust) = (cluster().await, tempfile::tempdir().unwrap());
    cluster.put("a", "1");
    show(&cluster, &moved(&cluster), &[4, 5, 6]);
    cluster.nodes.iter().for_each(|node| node.state().has_no_epochs = true);
    let error = value(&client(&cluster.nodes[..3], trust.path())).await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { .. }), "{error}");
}

#[tokio::test]
async fn changes_count_although_the_call_that_followed_them_was_dropped() {
    let (cluster, trust) = (cluster().await, tempfile::tempdir().unwrap());
    cluster.put("a", "1");
    show(&cluster, &moved(&cluster), &[4, 5, 6]);
    let hang = |hangs| cluster.nodes.iter().for_each(|node| node.state().hangs_after_epochs = hangs);
    let client = client(&cluster.nodes[..3], trust.path());
    hang(true);
    drop(tokio::time::timeout(std::time::Duration::from_millis(500), value(&client)).await);
    hang(false);
    assert_eq!(value(&client).await.unwrap(), "1");
}

#[tokio::test]
async fn the_policy_of_one_ledger_stays_with_the_last_proven_set_after_a_refused_change() {
    let cluster = cluster().await;
    let nodes = [1, 2, 3].map(|node| node_key(node).verifier().clone());
    let policy =
        quorate_client::Policy::k_of_n(model::KEYS.log_key("default").verifier(), &nodes, 2).unwrap();
    show(&cluster, &shrunk(&cluster), &[1, 2]);
    let endpoints = cluster.nodes[..3].iter().map(Node::endpoint);
    let client = Client::builder().endpoints(endpoints).policy(policy).build().unwrap();
    client.ledger("default").get("a", ReadOptions::new()).await.unwrap();
    assert_eq!((client.policy().threshold(), client.policy().witnesses().len()), (2, 2));
}
