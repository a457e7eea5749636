//! One node can neither hide a pending restore nor keep it pending.

use std::sync::Arc;

use prost::Message as _;
use quorate_client::{ApiKey, Client, Error, MemoryTrust, RestoreRecord};
use quorate_core::system::epochs::{COSIGNERS_KEY, Cosigner, CosignerSet};
use quorate_core::system::restore::RESTORE_KEY;
use quorate_model::put;

use crate::support::model::{self, node_key};
use crate::support::tls::{Authority, Front};
use crate::support::{Cluster, Mode, Node, client};

/// Nodes that serve a certified `_system` with this record, and with a cosigner set of this cluster or of its predecessor.
async fn serving(has_own_set: bool, record: Option<&RestoreRecord>) -> Cluster {
    let own = node_key(1).verifier().to_string();
    let vkey =
        if has_own_set { own } else { own.replace(model::cluster().as_str(), "ledger.example/0badcafe") };
    let set = CosignerSet { epoch: 1, cosigners: vec![Cosigner { node_id: 1, vkey, ..Cosigner::default() }] };
    let mut writes = Vec::from_iter(record.map(|record| put(RESTORE_KEY, record.encode_to_vec())));
    writes.push(put(COSIGNERS_KEY, set.encode_to_vec()));
    let cluster = Cluster::start().await;
    cluster.model.lock().unwrap().ledgers.get_mut("_system").unwrap().next_block(&[writes]);
    cluster
}

async fn asking(nodes: &[&Node]) -> Result<Option<RestoreRecord>, Error> {
    client(nodes).restore().await
}

#[tokio::test]
async fn only_a_proof_of_this_clusters_own_state_decides() {
    let record = RestoreRecord { cluster: model::cluster().to_string(), ..RestoreRecord::default() };
    let acceptance = RestoreRecord::acceptance(Some(&record), "complete").unwrap();
    let inherited = serving(false, None).await;
    let never_restored = serving(true, None).await;
    let pending = serving(true, Some(&record)).await;
    let accepted = serving(true, Some(&acceptance)).await;

    assert_eq!(asking(&never_restored.all()).await.unwrap(), None);
    let undecided = asking(&inherited.all()).await;
    assert!(matches!(undecided, Err(Error::Unavailable { .. })), "{undecided:?}");
    assert_eq!(asking(&[&inherited.nodes[0], &pending.nodes[1]]).await.unwrap(), Some(record.clone()));
    assert_eq!(asking(&[&pending.nodes[0], &accepted.nodes[1]]).await.unwrap(), Some(acceptance));

    accepted.nodes.iter().for_each(|node| node.state().cosigners = vec![1]);
    assert_eq!(asking(&[&accepted.nodes[0], &pending.nodes[1]]).await.unwrap(), Some(record));
}

#[tokio::test]
async fn a_majority_does_not_decide_under_a_stricter_policy() {
    let cluster = serving(true, None).await;
    let strict = || {
        let builder = Client::builder().endpoints(cluster.nodes.iter().map(Node::endpoint));
        builder.policy(model::policy(3)).trust(Arc::new(MemoryTrust::new())).build().unwrap()
    };
    cluster.nodes.iter().for_each(|node| node.state().cosigners = vec![1, 2]);
    assert!(matches!(strict().restore().await, Err(Error::Unavailable { .. })));
    cluster.nodes.iter().for_each(|node| node.state().cosigners = vec![1, 2, 3]);
    assert_eq!(strict().restore().await.unwrap(), None);
}

#[tokio::test]
async fn denials_do_not_prove_that_the_cluster_was_never_restored() {
    let cluster = serving(false, None).await;
    for node in &cluster.nodes {
        node.state().mode = Mode::Denying;
        let result = asking(&cluster.all()).await;
        assert!(matches!(result, Err(Error::Unavailable { .. })), "{result:?}");
    }
}

#[tokio::test]
async fn the_rejection_of_a_key_says_nothing_about_the_cluster() {
    let authority = Authority::new("ca");
    let key = ApiKey::generate().unwrap();
    let front = Front::new(&authority);
    for caller in [None, Some(&key)] {
        front.serve(caller).await.state().mode = Mode::Denying;
    }
    let builder = || {
        let builder = front.builder().endpoints(["https://localhost:1", "https://localhost:2"]);
        builder.ca_pem(authority.pem.clone())
    };
    assert!(builder().build().unwrap().restore().await.is_err());
    assert!(builder().api_key(key).build().unwrap().restore().await.is_err());
}
