//! An issuer on this machine, and tokens that it signed or did not sign.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use base64::{
    Engine as _,
    prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD},
};
use bytes::Bytes;
use http_body_util::Full;
use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use quorate_core::{position::Micros, system::login::IssuerRecord};
use ring::{
    rand::SystemRandom,
    signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _},
};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::{IssuerKeys, KeyError};
use crate::clock::{Clock, ManualClock};

fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

/// A public key, and what signs with it.
pub(crate) fn ed25519(seed: u8) -> (Value, impl Fn(&[u8]) -> Vec<u8>) {
    let pair = Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap();
    let key =
        json!({"kty": "OKP", "crv": "Ed25519", "kid": format!("ed{seed}"), "x": encode(pair.public_key())});
    (key, move |message: &[u8]| pair.sign(message).as_ref().to_vec())
}

fn p256() -> (Value, impl Fn(&[u8]) -> Vec<u8>) {
    let random = SystemRandom::new();
    let made = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
    let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, made.as_ref(), &random).unwrap();
    let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
    let key = json!({"kty": "EC", "crv": "P-256", "kid": "p256", "x": encode(x), "y": encode(y)});
    (key, move |message: &[u8]| pair.sign(&random, message).unwrap().as_ref().to_vec())
}

fn token(header: Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
    token_with(&header, &json!({"exp": 1}), sign)
}

pub(crate) fn token_with(header: &Value, claims: &Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
    let signed = format!("{}.{}", encode(header.to_string()), encode(claims.to_string()));
    let signature = sign(signed.as_bytes());
    format!("{signed}.{}", encode(signature))
}

fn issuer(keys: &[&Value]) -> IssuerRecord {
    IssuerRecord { name: "ci".to_owned(), keys: json!({"keys": keys}).to_string(), ..IssuerRecord::default() }
}

fn keys() -> (IssuerKeys, ManualClock) {
    let (clock, hand) = Clock::manual(Micros::new(1));
    (IssuerKeys::new(clock), hand)
}

#[tokio::test]
async fn only_what_the_issuer_signed_passes() {
    let ((ed, sign_ed), (ec, sign_ec), (_, sign_other)) = (ed25519(1), p256(), ed25519(2));
    let (keys, _) = keys();
    let issuer = issuer(&[&ed, &ec]);
    let good = token(json!({"alg": "EdDSA", "kid": "ed1"}), &sign_ed);
    assert!(keys.verify(&good, &issuer).await.is_ok());
    assert!(keys.verify(&token(json!({"alg": "ES256", "kid": "p256"}), &sign_ec), &issuer).await.is_ok());
    let forged = keys.verify(&token(json!({"alg": "EdDSA", "kid": "ed1"}), sign_other), &issuer).await;
    assert!(matches!(forged, Err(KeyError::Signature { .. })), "{forged:?}");
    let (signed, signature) = good.rsplit_once('.').unwrap();
    let (header, _) = signed.split_once('.').unwrap();
    let changed = format!("{header}.{}.{signature}", encode("{\"exp\":2}"));
    assert!(matches!(keys.verify(&changed, &issuer).await, Err(KeyError::Signature { .. })));
    let unknown = keys.verify(&token(json!({"alg": "EdDSA", "kid": "ed9"}), &sign_ed), &issuer).await;
    assert!(matches!(unknown, Err(KeyError::Unknown { .. })), "{unknown:?}");
}

#[tokio::test]
async fn harmless_deviations_in_a_key_set_are_accepted() {
    let ((ec, sign), (ed, _)) = (p256(), ed25519(1));
    let with = |member: &str, value: Value| {
        let mut key = ec.clone();
        key[member] = value;
        key
    };
    let x = BASE64_URL_SAFE_NO_PAD.decode(ec["x"].as_str().unwrap()).unwrap();
    let unknown_type = json!({"kty": "AKP", "kid": "p256", "alg": "ML-DSA-44", "pub": 7});
    let mut same_id = ed.clone();
    same_id["kid"] = "p256".into();
    let (named, unnamed) = (json!({"alg": "ES256", "kid": "p256"}), json!({"alg": "ES256"}));
    for (set, header) in [
        (vec![with("x", BASE64_STANDARD.encode(&x).into())], &named),
        (vec![with("x", encode([&[0], &x[..]].concat()).into())], &named),
        (vec![with("kid", Value::Null)], &named),
        (vec![with("alg", "an unknown name".into())], &named),
        (vec![unknown_type, ec.clone()], &named),
        (vec![same_id, ec.clone()], &named),
        (vec![ed, p256().0, ec.clone()], &unnamed),
    ] {
        let verified =
            keys().0.verify(&token(header.clone(), &sign), &issuer(&set.iter().collect::<Vec<_>>())).await;
        assert!(verified.is_ok(), "{set:?}: {verified:?}");
    }
    let for_encryption = keys().0.verify(&token(named, &sign), &issuer(&[&with("use", "enc".into())])).await;
    assert!(matches!(for_encryption, Err(KeyError::Unknown { .. })), "{for_encryption:?}");
}

#[tokio::test]
async fn other_algorithms_are_refused() {
    let (ed, sign_ed) = ed25519(1);
    let public = BASE64_URL_SAFE_NO_PAD.decode(ed["x"].as_str().unwrap()).unwrap();
    let hmac = |message: &[u8]| {
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &public);
        ring::hmac::sign(&key, message).as_ref().to_vec()
    };
    let secret = json!({"kty": "oct", "kid": "oct", "k": encode(&public)});
    let (keys, issuer) = (keys().0, issuer(&[&ed, &secret]));
    for wrong in [
        token(json!({"alg": "none", "kid": "ed1"}), |_| Vec::new()),
        token(json!({"alg": "HS256", "kid": "ed1"}), hmac),
        token(json!({"alg": "HS256", "kid": "oct"}), hmac),
        token(json!({"alg": "ES256", "kid": "ed1"}), &sign_ed),
        token(json!({"alg": "EdDSA", "kid": "ed1", "crit": ["x"], "x": 1}), &sign_ed),
    ] {
        let refused = keys.verify(&wrong, &issuer).await;
        assert!(matches!(refused, Err(KeyError::Form(_))), "{wrong}: {refused:?}");
    }
}

/// Serves metadata and keys; counts the questions for keys.
async fn serve(keys: Arc<Mutex<Vec<Value>>>) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let (asked, own) = (Arc::new(AtomicUsize::new(0)), url.clone());
    let count = Arc::clone(&asked);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (keys, count, own) = (Arc::clone(&keys), Arc::clone(&count), own.clone());
            let answer = service_fn(move |request: Request<Incoming>| {
                let body = if request.uri().path() == "/.well-known/openid-configuration" {
                    json!({"issuer": own, "jwks_uri": format!("{own}/keys")})
                } else {
                    count.fetch_add(1, Ordering::Relaxed);
                    json!({"keys": *keys.lock().unwrap()})
                };
                async move { Ok::<_, hyper::Error>(Response::new(Full::<Bytes>::from(body.to_string()))) }
            });
            tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), answer));
        }
    });
    (url, asked)
}

#[tokio::test]
async fn new_keys_are_fetched_now_and_then() {
    let ((one, sign_one), (two, sign_two)) = (ed25519(1), ed25519(2));
    let served = Arc::new(Mutex::new(vec![one]));
    let (url, asked) = serve(Arc::clone(&served)).await;
    let (keys, hand) = keys();
    let issuer = IssuerRecord { name: "ci".to_owned(), url, ..IssuerRecord::default() };
    let by_one = token(json!({"alg": "EdDSA", "kid": "ed1"}), sign_one);
    let by_two = token(json!({"alg": "EdDSA", "kid": "ed2"}), sign_two);
    assert!(keys.verify(&by_one, &issuer).await.is_ok());
    *served.lock().unwrap() = vec![two];
    assert!(keys.verify(&by_one, &issuer).await.is_ok());
    assert_eq!(asked.load(Ordering::Relaxed), 1);
    // The key was rotated a moment after the last fetch. All callers that wait share the next one.
    let waiting = futures::future::join_all((0..20).map(|_| keys.verify(&by_two, &issuer)));
    let (verified, ()) = tokio::join!(biased; waiting, async { hand.advance(Duration::from_secs(1)) });
    assert!(verified.iter().all(Result::is_ok), "{verified:?}");
    assert_eq!(asked.load(Ordering::Relaxed), 2);
    hand.advance(Duration::from_secs(1));
    assert!(matches!(keys.verify(&by_one, &issuer).await, Err(KeyError::Unknown { .. })));
    // What is withdrawn is forgotten, although no token asks for another key.
    served.lock().unwrap().clear();
    hand.advance(Duration::from_secs(3_600));
    assert!(matches!(keys.verify(&by_two, &issuer).await, Err(KeyError::Unknown { .. })));
}

#[tokio::test]
async fn metadata_of_another_issuer_is_not_used() {
    let (url, asked) = serve(Arc::default()).await;
    let issuer = IssuerRecord { url: url.replace("127.0.0.1", "localhost"), ..IssuerRecord::default() };
    let unread = keys().0.verify(&token(json!({"alg": "EdDSA"}), ed25519(1).1), &issuer).await;
    assert!(
        matches!(&unread, Err(KeyError::Unreachable { problem, .. }) if problem.contains("another")),
        "{unread:?}"
    );
    assert_eq!(asked.load(Ordering::Relaxed), 0);
}
