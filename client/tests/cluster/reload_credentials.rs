//! A running client reloads its CA certificates and its identity, without repeating a write or lending its key to another client.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::try_join_all;
use quorate_client::{
    ApiKey, ClientBuilder, Delivery, Error, Ledger, LogIndex, Outcome, ReadOptions, Transaction,
};

use crate::subscribe::next;
use crate::support::files::{Files, until};
use crate::support::tls::{Authority, Front};
use crate::support::{Cluster, Mode, Node};

/// A client whose CA and API key are in files, and the replica that serves this key.
struct Scene {
    files: Files,
    authority: Authority,
    front: Arc<Front>,
    node: Node,
    builder: ClientBuilder,
    ledger: Ledger,
}

impl Scene {
    async fn new() -> Self {
        let files = Files::new();
        let authority = Authority::new("first");
        let front = Front::new(&authority);
        let key = ApiKey::generate().unwrap();
        let node = front.serve(Some(&key)).await;
        let builder = files
            .record_warnings(front.builder())
            .ca_pem(authority.pem.as_str())
            .reload_ca_from(files.write("ca", &authority.pem))
            .api_key(key.clone())
            .reload_api_key_from(files.write("key", &*key.reveal()));
        let ledger = ledger(builder.clone());
        ledger.commit(put("before")).await.unwrap();
        Self { files, authority, front, node, builder, ledger }
    }

    /// Writes a new key to the file, and returns the replica that serves it.
    async fn rotate(&self) -> Node {
        let key = ApiKey::generate().unwrap();
        let node = self.front.serve(Some(&key)).await;
        self.files.write("key", &*key.reveal());
        node
    }

    fn put_elsewhere(&self, value: &str) -> u64 {
        Cluster { model: Arc::clone(&self.front.model), nodes: Vec::new() }.put("a", value)
    }

    /// Commits a transaction, and runs `meanwhile` once the first attempt has arrived.
    async fn commit_while(
        &self,
        transaction: Transaction,
        meanwhile: impl AsyncFnOnce(),
    ) -> Result<(), Error> {
        let calls = self.node.calls();
        let interfere = async {
            until("the write arrives", async || self.node.calls() > calls).await;
            meanwhile().await;
        };
        tokio::join!(self.ledger.commit(transaction), interfere).0.map(drop)
    }
}

fn ledger(builder: ClientBuilder) -> Ledger {
    builder.build().unwrap().ledger("default")
}

fn put(key: &'static str) -> Transaction {
    Transaction::new().put(key, "1")
}

async fn exists(ledger: &Ledger, key: &str) -> bool {
    ledger.get(key, ReadOptions::new()).await.unwrap().value.is_some()
}

async fn until_served_by(ledger: &Ledger, node: &Node) {
    until("the new identity is used", async || exists(ledger, "before").await && node.calls() > 0).await;
}

#[tokio::test]
async fn clients_with_another_identity_never_get_the_reloaded_key() {
    let scene = Scene::new().await;
    let callers_key = ApiKey::generate().unwrap();
    scene.front.serve(Some(&callers_key)).await;
    scene.front.serve(None).await;
    let (chain, secret) = callers_key.to_pem().unwrap();
    let others = [
        ledger(scene.builder.clone().anonymous()),
        ledger(scene.builder.clone().api_key(callers_key)),
        ledger(scene.builder.clone().identity_pem(chain, secret.as_str())),
    ];
    let new = scene.rotate().await;
    until_served_by(&scene.ledger, &new).await;
    let calls = new.calls();
    for other in others {
        other.commit(put("other")).await.unwrap();
    }
    assert_eq!(new.calls(), calls);
}

#[tokio::test]
async fn a_write_is_never_repeated_with_another_identity() {
    let scene = Scene::new().await;
    scene.node.set_mode(Mode::Follower(0));
    let write = put("k").timeout(Duration::from_secs(3));
    let result = scene.commit_while(write, async || drop(scene.rotate().await)).await;
    assert!(matches!(result, Err(Error::Unavailable { .. })), "{result:?}");
    assert!(!exists(&scene.ledger, "k").await);
    scene.ledger.commit(put("k")).await.unwrap();
}

#[tokio::test]
async fn a_write_whose_key_is_replaced_and_revoked_has_an_unknown_outcome() {
    let scene = Scene::new().await;
    scene.node.set_mode(Mode::Denying);
    assert_eq!(scene.ledger.commit(put("k")).await.unwrap_err().denial(), Some("unauthenticated"));

    scene.node.set_mode(Mode::Follower(0));
    let revoke = async || {
        scene.rotate().await;
        scene.node.set_mode(Mode::Denying);
    };
    let result = scene.commit_while(put("k"), revoke).await;
    assert!(matches!(result, Err(Error::Unavailable { outcome: Outcome::Unknown, .. })), "{result:?}");
    assert!(!exists(&scene.ledger, "k").await);
}

#[tokio::test]
async fn a_write_in_flight_survives_a_new_ca_and_a_new_signing_key() {
    let scene = Scene::new().await;
    let key = ApiKey::generate().unwrap().signing_as("another").unwrap();
    let new = scene.front.serve(Some(&key)).await;
    scene.node.set_mode(Mode::Follower(0));
    let replace_both = async || {
        let authority = Authority::new("second");
        scene.front.present(&authority);
        scene.files.write("ca", &authority.pem);
        scene.files.write("key", &*key.reveal());
        until_served_by(&scene.ledger, &new).await;
        scene.node.set_mode(Mode::Leader);
    };
    scene.commit_while(put("k"), replace_both).await.unwrap();
}

#[tokio::test]
async fn reads_and_subscriptions_survive_an_immediate_revocation() {
    let scene = Scene::new().await;
    let first = scene.put_elsewhere("first");
    let mut deliveries = scene.ledger.subscribe(LogIndex::new(first)).stream();
    assert_eq!(next(&mut deliveries).await.0, first);
    let second = scene.rotate().await;
    scene.node.set_mode(Mode::Denying);
    let index = scene.put_elsewhere("second");
    assert_eq!(next(&mut deliveries).await.0, index);

    scene.rotate().await;
    second.set_mode(Mode::Denying);
    assert!(exists(&scene.ledger, "before").await);
}

#[tokio::test]
async fn a_removed_ca_ends_subscriptions_commit_streams_and_sessions() {
    let scene = Scene::new().await;
    try_join_all(["a", "b", "c"].map(|key| scene.ledger.commit(put(key)))).await.unwrap();
    let ledger = ledger(scene.builder.clone().timeout(Duration::from_secs(1)));
    let mut deliveries = ledger.subscribe(LogIndex::new(0)).patience(Duration::from_secs(1)).stream();
    next(&mut deliveries).await;

    scene.files.write("ca", Authority::new("second").pem);
    let ending = async {
        loop {
            match deliveries.next().await.unwrap() {
                Ok(Delivery::Transaction(_) | Delivery::UpTo { .. }) => {}
                Err(error) => return error,
            }
        }
    };
    let error = tokio::time::timeout(Duration::from_secs(30), ending).await.unwrap();
    assert!(error.to_string().contains("UnknownIssuer"), "{error}");
    scene.ledger.commit(put("k").timeout(Duration::from_millis(200))).await.unwrap_err();
    until("the connections are closed", async || scene.front.open_connections() == 0).await;

    scene.files.write("ca", &scene.authority.pem);
    scene.ledger.commit(put("k")).await.unwrap();
}

#[tokio::test]
async fn an_unusable_ca_file_does_not_hold_back_a_new_key() {
    let scene = Scene::new().await;
    scene.files.write("ca", "not a certificate");
    until_served_by(&scene.ledger, &scene.rotate().await).await;
    until_served_by(&scene.ledger, &scene.rotate().await).await;
    assert_eq!(scene.files.warnings("the previous CA certificate stays in use"), 1);
}

#[tokio::test]
async fn a_certificate_is_used_only_once_its_key_matches() {
    let scene = Scene::new().await;
    let [old, new] = [(); 2].map(|()| ApiKey::generate().unwrap());
    scene.front.serve(Some(&old)).await;
    let new_node = scene.front.serve(Some(&new)).await;
    let (chain, secret) = old.to_pem().unwrap();
    let builder = scene.builder.clone().identity_pem(chain.as_str(), secret.as_str());
    let ledger = ledger(
        builder.reload_identity_from(scene.files.write("crt", chain), scene.files.write("pem", &*secret)),
    );

    let (chain, secret) = new.to_pem().unwrap();
    scene.files.write("crt", chain);
    let has_warned =
        async || exists(&ledger, "before").await && scene.files.warnings("the previous identity") == 1;
    until("the mismatch is reported", has_warned).await;
    scene.files.write("pem", &*secret);
    until_served_by(&ledger, &new_node).await;
}
