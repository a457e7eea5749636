//! A job buys a login with its token: for the key that the token was tied to before, and for no other.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_core::system::{
    access::credential_id,
    login::{LoginRecord, Token, audience_for},
};
use quorate_ledger::features::{FEATURES_KEY, FeaturesRecord, SINGLE_SIGN_ON};
use quorate_proto::{
    convert::detail,
    v1::{self, admin_server::Admin, ledger_server::Ledger},
};
use serde_json::{Value, json};
use tonic::{Request, Status};

use super::{
    closed::writing,
    world::{SECOND, START, World, origin, put},
};
use crate::{
    api::Backend as _,
    oidc::tests::{ed25519, token_with},
    tls::ConnectionInfo,
};

const JOB: &[u8] = b"the job's key";
const LIAR: &[u8] = b"a key of a node that lies";

fn connection(key: Option<&[u8]>, operator: bool) -> ConnectionInfo {
    let address = "127.0.0.1:1".parse().unwrap();
    let credential = key.map(credential_id);
    ConnectionInfo {
        local: address,
        remote: address,
        encrypted: true,
        peer: None,
        operator,
        credential,
        chain: None,
    }
}

/// A request of who shows this key.
fn with<T>(key: &[u8], message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.extensions_mut().insert(connection(Some(key), false));
    request
}

fn claims(changes: &Value) -> Value {
    let now_s = START / SECOND;
    let mut claims =
        json!({"iss": "https://ci.example", "aud": origin().as_str(), "exp": now_s + 300, "sub": "app"});
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    claims
}

fn token(changes: &Value) -> String {
    token_with(&json!({"alg": "EdDSA", "kid": "ed1"}), &claims(changes), ed25519(1).1)
}

/// A closed cluster that knows the issuer; `ci:app` may write.
async fn closed(key_in_audience: bool) -> World {
    let world = World::new().await;
    let grant = v1::Grant { role: "notary".into(), ledger: "default".into(), ..v1::Grant::default() };
    let claims = vec![v1::ClaimPattern { name: "sub".into(), value: "app".into() }];
    let idle = vec![v1::ClaimPattern { name: "sub".into(), value: "idle".into() }];
    let issuer = v1::Issuer {
        name: "ci".into(),
        url: "https://ci.example".into(),
        keys: json!({"keys": [ed25519(1).0]}).to_string(),
        key_in_audience,
        rules: vec![
            v1::LoginRule { principal: "ci:app".into(), claims },
            v1::LoginRule { principal: "ci:idle".into(), claims: idle },
        ],
        ..v1::Issuer::default()
    };
    let change = v1::ChangeAccessRequest {
        closed: Some(true),
        principals: vec![v1::Principal { name: "ci:app".into(), grants: vec![grant], revision: None }],
        issuers: vec![issuer],
        ..v1::ChangeAccessRequest::default()
    };
    let mut request = Request::new(change);
    request.extensions_mut().insert(connection(None, true));
    Admin::change_access(&world.api, request).await.unwrap();
    world
}

/// Has who shows a key write a document about a token.
async fn write_about(world: &World, key: &[u8], token: &str, record: &LoginRecord) -> Result<(), Status> {
    let name = Token::read(token).unwrap().id().key();
    let put = v1::Put { key: name.into(), value: record.encode_to_vec().into(), ..v1::Put::default() };
    let writes = vec![v1::Write { write: Some(v1::write::Write::Put(put)) }];
    let request = v1::CommitRequest { ledger: "_system".to_owned(), ..world.request(writes) };
    world.api.commit(with(key, request)).await.map(drop)
}

async fn announce(world: &World, key: &'static [u8], token: &str) -> Result<(), Status> {
    let record = LoginRecord { public_key: Bytes::from_static(key), ..LoginRecord::default() };
    write_about(world, key, token, &record).await
}

async fn login(world: &World, key: &'static [u8], token: &str) -> Result<v1::LoginResponse, Status> {
    let request = v1::LoginRequest { token: token.to_owned(), public_key: Bytes::from_static(key) };
    world.api.login(with(key, request)).await.map(tonic::Response::into_inner)
}

/// Reason and text of a refusal.
fn why<T: std::fmt::Debug>(answer: Result<T, Status>) -> (String, String) {
    let refusal = answer.unwrap_err();
    (detail(&refusal).unwrap().reason, refusal.message().to_owned())
}

#[tokio::test]
async fn a_token_buys_a_login_for_the_key_that_was_announced() {
    let world = closed(false).await;
    let token = token(&json!({}));
    let unannounced = why(login(&world, JOB, &token).await);
    assert!(unannounced.0 == "login_refused" && unannounced.1.contains("was not tied"), "{unannounced:?}");
    announce(&world, JOB, &token).await.unwrap();
    // The token is worth nothing to a node that saw it.
    assert_eq!(why(announce(&world, LIAR, &token).await).0, "malformed");
    let stolen = why(login(&world, LIAR, &token).await);
    assert!(stolen.0 == "login_refused" && stolen.1.contains("another key"), "{stolen:?}");
    assert_eq!(
        why(world.api.commit(with(JOB, world.request(vec![put("a", "1")]))).await).0,
        "unauthenticated"
    );

    let answer = login(&world, JOB, &token).await.unwrap();
    assert_eq!((answer.principal.as_str(), answer.expires_at), ("ci:app", START + 300 * SECOND));
    assert_eq!(login(&world, JOB, &token).await.unwrap(), answer);
    let committed =
        world.api.commit(with(JOB, world.request(vec![put("a", "1")]))).await.unwrap().into_inner();
    let meta = committed.transaction.unwrap().meta;
    assert_eq!(v1::TransactionMeta::decode(meta).unwrap().author, "ci:app");
    assert_eq!(
        why(world.api.commit(with(LIAR, world.request(vec![put("a", "2")]))).await).0,
        "unauthenticated"
    );
    world.pass(300);
    let expired = why(world.api.commit(with(JOB, world.request(vec![put("a", "3")]))).await);
    assert!(expired.1.contains("expired"), "{expired:?}");
}

#[tokio::test]
async fn no_caller_can_add_a_rule_that_a_stranger_would_match() {
    let world = closed(false).await;
    let claims = vec![v1::ClaimPattern { name: "ref".into(), value: "main".into() }];
    let issuer = v1::Issuer {
        name: "gitlab".into(),
        url: "https://gitlab.com".into(),
        rules: vec![v1::LoginRule { principal: "ci:app".into(), claims }],
        ..v1::Issuer::default()
    };
    let mut request = Request::new(v1::ChangeAccessRequest { issuers: vec![issuer], ..Default::default() });
    request.extensions_mut().insert(connection(None, true));
    let refusal = Admin::change_access(&world.api, request).await.unwrap_err();
    assert!(refusal.message().contains("ref=main names no owner"), "{refusal}");
}

#[tokio::test]
async fn every_refusal_says_what_is_wrong() {
    let world = closed(false).await;
    let forged = token_with(&json!({"alg": "EdDSA", "kid": "ed1"}), &claims(&json!({})), ed25519(2).1);
    for (token, word) in [
        (token(&json!({"iss": "https://other.example"})), "https://other.example"),
        (token(&json!({"aud": "somebody"})), "somebody"),
        (token(&json!({"sub": "other"})), "no rule"),
        (token(&json!({"nbf": START / SECOND + 390})), "compare the clocks"),
        (forged, "did not sign"),
    ] {
        announce(&world, JOB, &token).await.unwrap();
        let (reason, text) = why(login(&world, JOB, &token).await);
        assert!(reason == "login_refused" && text.contains(word), "{reason}: {text}");
    }
    let late = token(&json!({"jti": "late"}));
    announce(&world, JOB, &late).await.unwrap();
    world.pass(300);
    assert!(why(login(&world, JOB, &late).await).1.contains("expired"));
    let idle = token(&json!({"sub": "idle", "exp": START / SECOND + 900}));
    announce(&world, JOB, &idle).await.unwrap();
    let (reason, text) = why(login(&world, JOB, &idle).await);
    assert!(reason == "not_permitted" && text.contains("ci:idle"), "{reason}: {text}");
}

#[tokio::test]
async fn where_tokens_name_their_key_nobody_without_a_name_writes() {
    let world = closed(true).await;
    let plain = token(&json!({}));
    assert_eq!(why(announce(&world, JOB, &plain).await).0, "unauthenticated");
    let own = token(&json!({"aud": audience_for(origin().as_str(), &credential_id(JOB))}));
    assert_eq!(login(&world, JOB, &own).await.unwrap().principal, "ci:app");
    for (key, token) in [(JOB, &plain), (LIAR, &own)] {
        let (reason, text) = why(login(&world, key, token).await);
        assert!(reason == "login_refused" && text.contains("must be for"), "{reason}: {text}");
    }
}

#[tokio::test]
async fn callers_announce_keys_and_nothing_else_in_the_clusters_ledger() {
    let world = closed(false).await;
    let key = Token::read(&token(&json!({}))).unwrap().id().key();
    let text = String::from_utf8(key).unwrap();
    let to_system = |writes| v1::CommitRequest { ledger: "_system".to_owned(), ..world.request(writes) };
    let asks = v1::Precondition {
        key: "nodes/1".into(),
        condition: Some(v1::precondition::Condition::MustExist(true)),
    };
    for request in [
        to_system(vec![put("access", "")]),
        to_system(vec![put(&text, ""), put("logins/2", "")]),
        to_system(vec![put(&text, &"x".repeat(300))]),
        v1::CommitRequest { preconditions: vec![asks], ..to_system(vec![put(&text, "")]) },
    ] {
        assert_eq!(why(world.api.commit(with(JOB, request)).await).0, "system_ledger");
    }
    let record = LoginRecord {
        public_key: Bytes::from_static(LIAR),
        principal: "ci:app".to_owned(),
        expires_at: START + 10 * SECOND,
        ..LoginRecord::default()
    };
    assert_eq!(why(write_about(&world, LIAR, &token(&json!({})), &record).await).0, "malformed");
}

#[tokio::test]
async fn a_long_lived_token_logs_its_key_in_again_after_the_login_has_expired() {
    let world = closed(false).await;
    let features = FeaturesRecord { newest: SINGLE_SIGN_ON };
    world.fake.submit(writing(&world, FEATURES_KEY.to_vec(), &features), Duration::MAX).await.unwrap();
    let token = token(&json!({"exp": START / SECOND + 365 * 86_400}));
    announce(&world, JOB, &token).await.unwrap();
    for hours in [0, 2] {
        assert_eq!(
            login(&world, JOB, &token).await.unwrap().expires_at,
            START + (hours + 1) * 3_600 * SECOND
        );
        world.api.commit(with(JOB, world.request(vec![put("a", "1")]))).await.unwrap();
        world.pass(7_200);
    }
    let key = Bytes::from(Token::read(&token).unwrap().id().key());
    let get = v1::GetRequest { ledger: "_system".to_owned(), key, ..v1::GetRequest::default() };
    world.api.get(with(JOB, get.clone())).await.unwrap();
    assert_eq!(why(world.api.get(with(LIAR, get)).await).0, "unauthenticated");
    assert!(why(login(&world, LIAR, &token).await).1.contains("another key"));
}
