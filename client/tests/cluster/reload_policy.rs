//! A running client reloads its trust policy, but a new file never takes it back to earlier replicas or an earlier history.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_client::{Agreement, Client, ClientBuilder, Error, Hash, Policy};
use quorate_model::ClusterKeys;

use crate::epochs::{cluster, moved, refused, show, shrunk, value};
use crate::own_writes::hide_a_write;
use crate::support::files::{Files, until};
use crate::support::model::{self, node_key};
use crate::support::{Cluster, Node};

const REFUSED: &str = "the previous trust policy stays in use";
const RELOADED: &str = "the trust policy was reloaded";

fn majority_of(nodes: &[u8]) -> Policy {
    let keys: Vec<_> = nodes.iter().map(|node| node_key(*node).verifier().clone()).collect();
    Policy::majority(model::policy(2).logs()[0].key(), &keys).unwrap()
}

fn builder(cluster: &Cluster, files: &Files, policy: Policy) -> ClientBuilder {
    let path = files.write("policy", policy.to_bytes());
    let builder = Client::builder().endpoints(cluster.nodes.iter().map(Node::endpoint));
    files.record_warnings(builder.policy(policy).reload_policies_from([path]))
}

/// Replaces the file, and uses the client until it reports these words.
async fn offer(client: &Client, files: &Files, policy: &Policy, words: &str) {
    let before = files.warnings(words);
    files.write("policy", policy.to_bytes());
    until(words, async || {
        value(client).await.ok();
        files.warnings(words) > before
    })
    .await;
}

/// The same replicas and quorum in a different file.
fn edited() -> Policy {
    model::policy(2).with_administrators([Hash::new([1; 32])])
}

#[tokio::test]
async fn a_new_policy_approves_a_weaker_set() {
    let cluster = cluster().await;
    let files = Files::new();
    cluster.put("a", "1");
    let builder = builder(&cluster, &files, model::policy(2));
    let client = builder.clone().build().unwrap();
    value(&client).await.unwrap();
    show(&cluster, &shrunk(&cluster), &[1]);
    assert!(refused(value(&client).await.unwrap_err()).is_weaker_set());

    offer(&client, &files, &majority_of(&[1]), RELOADED).await;
    assert_eq!(value(&client).await.unwrap(), "1");
    assert_eq!(value(&builder.build().unwrap()).await.unwrap(), "1", "a later client of the same builder");
    assert_eq!(files.warnings(RELOADED), 1);

    // The changes do not lead from the old file to the set in use, so it would revive the removed keys.
    offer(&client, &files, &model::policy(2), REFUSED).await;
    assert_eq!(client.policy().witnesses().len(), 1);
}

#[tokio::test]
async fn a_policy_for_earlier_or_unknown_replicas_or_another_cluster_is_refused() {
    let cluster = cluster().await;
    let files = Files::new();
    cluster.put("a", "1");
    show(&cluster, &moved(&cluster), &[4, 5, 6]);
    let builder = builder(&cluster, &files, majority_of(&[4, 5, 6]));
    let client = builder.clone().build().unwrap();
    value(&client).await.unwrap();
    let before = client.policy();
    let foreign = ClusterKeys::new(10);
    let foreign =
        Policy::majority(foreign.log_key("_system").verifier(), &[foreign.node_key(1).verifier().clone()]);
    for policy in [model::policy(2), majority_of(&[7, 8, 9]), foreign.unwrap()] {
        offer(&client, &files, &policy, REFUSED).await;
        for client in [client.clone(), builder.clone().build().unwrap()] {
            assert_eq!(value(&client).await.unwrap(), "1");
            assert_eq!(client.policy(), before);
        }
    }
    assert_eq!((files.warnings(REFUSED), files.warnings(RELOADED)), (3, 0));
}

#[tokio::test]
async fn an_earlier_policy_leads_to_the_same_replicas() {
    let cluster = cluster().await;
    let files = Files::new();
    cluster.put("a", "1");
    show(&cluster, &moved(&cluster), &[4, 5, 6]);
    let client = builder(&cluster, &files, model::policy(2)).build().unwrap();
    value(&client).await.unwrap();
    // The removed replicas withhold the changes, and sign on their own.
    show(&cluster, &[], &[1, 2, 3]);
    offer(&client, &files, &edited(), RELOADED).await;
    assert!(value(&client).await.unwrap_err().is_untrusted());
}

#[tokio::test]
async fn a_new_policy_does_not_forget_a_write() {
    let cluster = Cluster::start().await;
    let files = Files::new();
    let client = builder(&cluster, &files, model::policy(2)).build().unwrap();
    let ledger = client.ledger("default");
    let is_noticed = hide_a_write(&cluster, &ledger).await;
    offer(&client, &files, &edited(), RELOADED).await;
    is_noticed().await;
}

/// Has a client find a fork that then disappears, and returns the error of a read under a new policy.
async fn error_after_a_fork(
    configure: impl Fn(ClientBuilder) -> ClientBuilder,
    is_found: impl AsyncFn(&Client) -> bool,
) -> Error {
    let cluster = Cluster::start().await;
    let files = Files::new();
    cluster.put("a", "1");
    let fork = Arc::new(Mutex::new(cluster.model.lock().unwrap().clone()));
    // Without this, a read would already fail when it looks up the log's key.
    let log = ClusterKeys::new(9).log_key("default");
    let with_log = |policy: Policy| Policy::parse(format!("log {}\n{policy}", log.verifier())).unwrap();
    let client = configure(builder(&cluster, &files, with_log(model::policy(2)))).build().unwrap();
    cluster.put("a", "2");
    value(&client).await.unwrap();
    Cluster { model: Arc::clone(&fork), nodes: Vec::new() }.put("a", "another 2");
    cluster.nodes[2].state().model = fork;
    until("the fork is found", async || is_found(&client).await).await;
    cluster.nodes[2].state().model = Arc::clone(&cluster.model);
    offer(&client, &files, &with_log(edited()), RELOADED).await;
    value(&client).await.unwrap_err()
}

#[tokio::test]
async fn a_new_policy_does_not_forget_a_conviction() {
    let is_found = async |client: &Client| !client.ledger("default").compare_replicas().await.unwrap().agree;
    let error = error_after_a_fork(|builder| builder, is_found).await;
    assert!(error.to_string().contains("node-3 (convicted)"), "{error}");
}

#[tokio::test]
async fn a_new_policy_does_not_forget_a_fork() {
    let agreement = Agreement::majority().every(Duration::from_millis(50));
    let is_found = async |client: &Client| value(client).await.is_err_and(|error| error.evidence().is_some());
    let error = error_after_a_fork(|builder| builder.agreement(agreement), is_found).await;
    assert!(error.evidence().is_some(), "{error}");
}
