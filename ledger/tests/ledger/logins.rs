//! Tokens: the first key that is announced for one counts, and a login ends by itself.

use prost::{Message, bytes::Bytes};
use quorate_core::{
    position::Micros,
    system::{
        access::credential_id,
        login::{
            ClaimPattern, IssuerRecord, LoginRecord, LoginRule, ProvidersRecord, Token, TokenId, issuer_key,
        },
    },
};
use quorate_ledger::{
    access::{Access, AccessDocuments, BadCredential, Denial},
    block::{Request, Write},
    features::{self, FEATURES_KEY, FeaturesRecord},
    outcome::{Rejection, RequestOutcome},
};

use super::support::{
    replica::{CLUSTER_ID, Replica, START},
    requests::{put, request},
};

const SECOND: u64 = 1_000_000;

fn by(author: &str, name: &str, at: u64, write: Write) -> Request {
    let request = request("_system", name, Micros::new(at + 60 * SECOND), [write]);
    Request { author: author.to_owned(), ..request }
}

/// The name of a token that expires so many seconds after the start.
pub(super) fn token(text: &str, after_s: u64) -> TokenId {
    let claims = format!("{{\"exp\":{},\"jti\":\"{text}\"}}", Micros::new(START).as_secs() + after_s);
    Token::read(&format!("e30.{}.c2ln", base64url(claims.as_bytes()))).unwrap().id()
}

fn base64url(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let digits = bytes.chunks(3).flat_map(|chunk| {
        let bits =
            chunk.iter().chain([&0; 2]).take(3).fold(0_usize, |bits, byte| bits << 8 | usize::from(*byte));
        (0..=chunk.len()).map(move |digit| char::from(DIGITS[bits >> (18 - 6 * digit) & 63]))
    });
    digits.collect()
}

pub(super) fn issuer(key_in_audience: bool) -> IssuerRecord {
    let claims = vec![ClaimPattern { name: "sub".to_owned(), value: "a".to_owned() }];
    IssuerRecord {
        cluster_id: Bytes::copy_from_slice(CLUSTER_ID.as_bytes()),
        name: "ci".to_owned(),
        url: "https://ci.example".to_owned(),
        audience: "here".to_owned(),
        key_in_audience,
        rules: vec![LoginRule { principal: "ci:app".to_owned(), claims }],
        ..IssuerRecord::default()
    }
}

fn announced(key: &'static [u8]) -> LoginRecord {
    LoginRecord { public_key: Bytes::from_static(key), ..LoginRecord::default() }
}

fn login(key: &'static [u8], ends_after_s: u64) -> LoginRecord {
    let expires_at = START + ends_after_s * SECOND;
    let cluster_id = Bytes::copy_from_slice(CLUSTER_ID.as_bytes());
    let (principal, issuer) = ("ci:app".to_owned(), "ci".to_owned());
    LoginRecord { cluster_id, principal, issuer, expires_at, ..announced(key) }
}

fn write(token: &TokenId, record: &LoginRecord) -> Write {
    put(&token.key(), &record.encode_to_vec())
}

/// A cluster that knows the issuer.
fn with_issuer(record: &IssuerRecord) -> Replica {
    let mut replica = Replica::with_ledgers(0, &["a"]);
    let features = put(FEATURES_KEY, &FeaturesRecord { newest: features::ACCESS }.encode_to_vec());
    for (name, write) in [("features", features), ("issuer", put(&issuer_key("ci"), &record.encode_to_vec()))]
    {
        assert!(committed(&replica.ask(START, by("quorate", name, START, write))));
    }
    replica
}

fn committed(outcome: &RequestOutcome) -> bool {
    matches!(outcome, RequestOutcome::Committed(_))
}

fn owner(replica: &Replica, key: &[u8], after_s: u64) -> Result<String, BadCredential> {
    let access = &replica.store.cluster.access;
    access.owner(&credential_id(key), Micros::new(START + after_s * SECOND)).map(str::to_owned)
}

#[test]
fn the_first_key_that_is_announced_counts() {
    let mut replica = with_issuer(&issuer(false));
    let token = token("1", 300);
    let mut ask = |author: &str, name: &str, record| {
        replica.ask(START, by(author, name, START, write(&token, &record)))
    };
    let early = ask("anonymous", "login", login(b"job", 300));
    assert!(
        matches!(early, RequestOutcome::Rejected(Rejection::Denied(Denial::NotGranted { .. }))),
        "{early:?}"
    );
    assert!(committed(&ask("anonymous", "first", announced(b"job"))));
    let second = ask("anonymous", "second", announced(b"liar"));
    assert!(matches!(second, RequestOutcome::Rejected(Rejection::Malformed { .. })), "{second:?}");
    assert!(committed(&ask("quorate", "done", login(b"job", 300))));
    assert_eq!(owner(&replica, b"job", 299).unwrap(), "ci:app");
    assert_eq!(owner(&replica, b"job", 300), Err(BadCredential::Expired));
    assert_eq!(owner(&replica, b"liar", 1), Err(BadCredential::Unknown));
}

#[test]
fn nothing_is_announced_where_tokens_name_their_key() {
    let announce = |replica: &mut Replica| {
        replica.ask(START, by("anonymous", "first", START, write(&token("1", 300), &announced(b"job"))))
    };
    let refused = announce(&mut with_issuer(&issuer(true)));
    assert!(matches!(refused, RequestOutcome::Rejected(Rejection::Denied(_))), "{refused:?}");
    // An issuer without rules is none.
    let refused = announce(&mut with_issuer(&IssuerRecord { rules: vec![], ..issuer(false) }));
    assert!(matches!(refused, RequestOutcome::Rejected(Rejection::Denied(_))), "{refused:?}");
}

/// Replicas that start anew judge like those that went on: what is remembered follows from the documents.
#[test]
fn what_is_remembered_follows_from_the_newest_documents() {
    let mut replica = with_issuer(&issuer(false));
    let (one, two, three) = (token("1", 100), token("2", 200), token("3", 3_000));
    let mut documents = std::collections::BTreeMap::new();
    for (number, (after_s, token, record)) in [
        (0, one, login(b"job", 100)),
        (1, two, login(b"job", 200)),
        (2, three, login(b"other", 90)),
        // Whoever leads could write again: the newest document counts, with whatever key.
        (3, two, login(b"another", 150)),
        (4, three, login(b"other", 50)),
        (100, token("4", 500), announced(b"job")),
    ]
    .into_iter()
    .enumerate()
    {
        let at = START + after_s * SECOND;
        let outcome = replica.ask(at, by("quorate", &format!("{number}"), at, write(&token, &record)));
        assert!(committed(&outcome), "{number}: {outcome:?}");
        documents.insert(token, record);
        let read = AccessDocuments {
            issuers: vec![issuer(false)],
            logins: documents.clone().into_iter().collect(),
            time: Micros::new(at),
            ..AccessDocuments::default()
        };
        assert_eq!(replica.store.cluster.access, Access::from_documents(&CLUSTER_ID, read), "after {number}");
    }
    assert_eq!(owner(&replica, b"job", 100), Err(BadCredential::Unknown));
    assert_eq!(owner(&replica, b"another", 100).unwrap(), "ci:app");
    assert_eq!(replica.store.cluster.access.logins().count(), 1);
}

/// A replica of an earlier release rejects these records, so it must have stopped at the feature before any of them is accepted.
#[test]
fn what_earlier_releases_reject_needs_the_feature() {
    let put_issuer = |record: IssuerRecord| put(&issuer_key(&record.name), &record.encode_to_vec());
    let second = IssuerRecord { name: "dev".to_owned(), ..issuer(false) };
    let long_lived = write(&token("1", 86_700), &announced(b"job"));
    let groups = LoginRecord { other_principals: vec!["other".to_owned()], ..login(b"job", 9) };
    let with_secret =
        IssuerRecord { client_id: "id".to_owned(), client_secret: "s".to_owned(), ..issuer(false) };
    for (write, feature) in [
        (write(&token("1", 86_400), &announced(b"job")), features::ACCESS),
        (put_issuer(issuer(true)), features::ACCESS),
        (long_lived.clone(), features::SINGLE_SIGN_ON),
        (write(&token("1", 9), &groups), features::SINGLE_SIGN_ON),
        (put_issuer(IssuerRecord { shares_url: true, ..second.clone() }), features::SINGLE_SIGN_ON),
        (put_issuer(IssuerRecord { client_id: "id".to_owned(), ..issuer(false) }), features::SINGLE_SIGN_ON),
        (put_issuer(IssuerRecord { disabled: true, ..issuer(false) }), features::SINGLE_SIGN_ON),
        (
            put_issuer(IssuerRecord { certificates: vec![Bytes::new()], ..issuer(false) }),
            features::SINGLE_SIGN_ON,
        ),
        (put(b"providers", b""), features::SINGLE_SIGN_ON),
        (put_issuer(with_secret.clone()), features::HARDENING),
        (put(b"providers", &ProvidersRecord::of([&with_secret]).encode_to_vec()), features::HARDENING),
        (put_issuer(IssuerRecord { allows_choice: true, ..issuer(false) }), features::HARDENING),
        (put(b"revocations/00", b""), features::SINGLE_SIGN_ON),
    ] {
        let request = by("quorate", "any", START, write);
        assert_eq!(features::Features::KNOWN.needed_by(&request).unwrap().0, feature, "{request:?}");
    }
    let mut replica = with_issuer(&issuer(false));
    let mut accepts = |name: &str, write| committed(&replica.ask(START, by("quorate", name, START, write)));
    assert!(!accepts("same url", put_issuer(second)) && !accepts("too early", long_lived.clone()));
    assert!(accepts(
        "feature",
        put(FEATURES_KEY, &FeaturesRecord { newest: features::SINGLE_SIGN_ON }.encode_to_vec())
    ));
    assert!(accepts("announcement", long_lived));
    assert!(!accepts("login", write(&token("1", 86_700), &login(b"job", 9))), "a restart would not find it");
}
