//! No node sees a token before it is proven that the token is tied to the client's key.

use std::sync::Arc;

use prost::Message as _;
use quorate_client::{ApiKey, Error, ReadOptions};
use quorate_core::system::login::{LoginRecord, Token};
use quorate_proto::v1;

use crate::support::{Cluster, client};

/// `{"exp":1790000000,"jti":"1"}`
const TOKEN: &str = "e30.eyJleHAiOjE3OTAwMDAwMDAsImp0aSI6IjEifQ.c2ln";

#[tokio::test]
async fn a_token_is_sent_once_the_key_is_in_the_log() {
    let cluster = Cluster::start().await;
    let (key, client) = (ApiKey::generate().unwrap(), client(&cluster.all()));
    assert_eq!(client.login(&key, TOKEN).await.unwrap().principal, "ci:app");
    assert_eq!(cluster.nodes[0].state().tokens, [TOKEN]);
    let name = Token::read(TOKEN).unwrap().id().key();
    let read = client.ledger("_system").get(name, ReadOptions::new()).await.unwrap();
    let record = LoginRecord::decode(read.value.unwrap().value).unwrap();
    assert!(record.is_announcement() && *record.public_key == *key.public_key().unwrap());
    // The same key may log in again, and no other.
    client.login(&key, TOKEN).await.unwrap();
    let other = client.login(&ApiKey::generate().unwrap(), TOKEN).await.unwrap_err();
    assert!(matches!(&other, Error::Rejected(why) if why.precondition.is_some()), "{other}");
    assert_eq!(cluster.nodes[0].state().tokens.len(), 2);
}

#[tokio::test]
async fn a_node_that_lies_about_the_key_gets_no_token() {
    let cluster = Cluster::start().await;
    let node = &cluster.nodes[0];
    let key = ApiKey::generate().unwrap();
    // It shows a transaction that is not the one that it was sent, or one that only it has signed.
    let leaf = |response: &mut v1::CommitResponse| {
        let transaction = response.transaction.as_mut().unwrap();
        let mut leaf = transaction.leaf.to_vec();
        *leaf.last_mut().unwrap() ^= 1;
        transaction.leaf = leaf.into();
    };
    node.alter(|alter| alter.commit = Some(Arc::new(leaf)));
    let error = client(&[node]).login(&key, TOKEN).await.unwrap_err();
    assert!(matches!(error, Error::Untrusted { .. }), "{error}");
    node.alter(|alter| alter.commit = None);
    node.state().cosigners = vec![1];
    client(&[node]).login(&key, &TOKEN.replace("jEifQ", "jIifQ")).await.unwrap_err();
    assert_eq!(node.state().tokens, Vec::<String>::new());
}
