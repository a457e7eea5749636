//! Who may write what: what the documents say holds for every request, from the next block on.

use prost::{Message, bytes::Bytes};
use quorate_core::{
    authorship::AuthorKey,
    name::LedgerName,
    position::Micros,
    receipt::TransactionMeta,
    system::access::{
        ACCESS_KEY, AccessRecord, CredentialRecord, Grant, PrincipalRecord, Role, credential_key,
        ed25519_key, principal_key,
    },
};
use quorate_ledger::{
    access::{BadCredential, Denial},
    block::{Condition, Request, Write},
    features::{self, FEATURES_KEY, Features, FeaturesRecord},
    outcome::{Rejection, RequestOutcome},
    signatures,
};

use super::support::{
    replica::{CLUSTER_ID, Replica, START, birth, block, origin},
    requests::{delete, erase, provided, put, request},
};

const MINUTE: u64 = 60_000_000;

fn by(author: &str, request: Request) -> Request {
    let meta = TransactionMeta { author: author.to_owned() };
    Request { meta: meta.encode_to_vec().into(), author: meta.author, ..request }
}

/// What the cluster's own nodes write.
fn documents(key: &str, writes: impl IntoIterator<Item = Write>) -> Request {
    by("quorate", request("_system", key, Micros::new(START + MINUTE), writes))
}

fn credential(principal: &str, key: &'static [u8]) -> CredentialRecord {
    CredentialRecord {
        cluster_id: Bytes::copy_from_slice(CLUSTER_ID.as_bytes()),
        principal: principal.to_owned(),
        public_key: Bytes::from_static(key),
        ..CredentialRecord::default()
    }
}

fn put_credential(record: &CredentialRecord) -> Write {
    put(&credential_key(&record.id()), &record.encode_to_vec())
}

fn put_principal(name: &str, grants: &[Grant]) -> Write {
    let record = PrincipalRecord { name: name.to_owned(), grants: grants.to_vec() };
    put(&principal_key(name), &record.encode_to_vec())
}

/// A request of this principal, which showed this key.
fn with(key: &'static [u8], author: &str, request: Request) -> Request {
    let credential = credential(author, key).id();
    Request { credential: Bytes::copy_from_slice(credential.as_bytes()), ..by(author, request) }
}

fn to(ledger: &str, name: &str) -> Request {
    request(ledger, name, Micros::new(START + MINUTE), [put(name.as_bytes(), b"v")])
}

/// A closed cluster with the ledgers `a` and `b`, in which `writer` may write to keys of `a` that begin with `in/`, `notary` to
/// all of `a`, and `eraser` may erase there.
fn closed() -> Replica {
    let mut replica = Replica::with_ledgers(0, &["a", "b"]);
    let prefix = Grant { key_prefix: Bytes::from_static(b"in/"), ..Grant::new(Role::Writer, "a") };
    let writes = [
        put(FEATURES_KEY, &FeaturesRecord { newest: features::ACCESS }.encode_to_vec()),
        put(ACCESS_KEY, &AccessRecord { closed: true }.encode_to_vec()),
        put_principal("writer", &[prefix]),
        put_principal("notary", &[Grant::new(Role::Notary, "a"), Grant::new(Role::Notary, "new-*")]),
        put_principal("eraser", &[Grant::new(Role::Eraser, "a")]),
        put_principal("boss", &[Grant::new(Role::Administrator, "")]),
        put_credential(&credential("writer", b"writer's key")),
        put_credential(&credential("notary", b"notary's key")),
        put_credential(&CredentialRecord { expires_at: START + 10, ..credential("notary", b"short-lived") }),
    ];
    let outcome = replica.ask(START, documents("close", writes));
    assert!(matches!(outcome, RequestOutcome::Committed(_)), "{outcome:?}");
    replica
}

fn committed(outcome: &RequestOutcome) -> bool {
    matches!(outcome, RequestOutcome::Committed(_))
}

fn denial(outcome: RequestOutcome) -> Denial {
    match outcome {
        RequestOutcome::Rejected(Rejection::Denied(denial)) => denial,
        other => panic!("not denied: {other:?}"),
    }
}

#[test]
fn only_what_is_granted_is_written() {
    let mut replica = closed();
    assert!(committed(&replica.ask(START, by("writer", to("a", "in/1")))));
    assert!(committed(&replica.ask(START, by("notary", to("a", "out/1")))));
    assert!(committed(&replica.ask(START, by("operator", to("b", "any")))));
    let several =
        request("a", "several", Micros::new(START + MINUTE), [put(b"in/2", b""), put(b"out/2", b"")]);
    let erases = |name: &str| request("a", name, Micros::new(START + MINUTE), [erase(b"in/1", 1)]);
    let deletes = request("a", "delete", Micros::new(START + MINUTE), [delete(b"out/1")]);
    for (who, refused, what) in [
        ("anonymous", to("a", "in/9"), "write key"),
        ("stranger", to("a", "in/9"), "write key"),
        ("writer", to("a", "out/9"), "out/9"),
        ("writer", to("b", "in/9"), "ledger b"),
        ("writer", several, "out/2"),
        ("writer", deletes, "out/1"),
        ("writer", erases("e1"), "erase key"),
        ("notary", erases("e2"), "erase key"),
        ("notary", to("b", "out/9"), "ledger b"),
        ("eraser", to("a", "in/9"), "write key"),
        ("writer", provided(to("a", "in/9"), b"out/1", Condition::MustExist(true)), "ask about"),
    ] {
        let text = denial(replica.ask(START, by(who, refused))).to_string();
        assert!(text.starts_with(who) && text.contains(what), "{text}");
    }
    assert!(committed(&replica.ask(START, by("eraser", erases("e3")))));
    assert!(committed(
        &replica.ask(START, provided(by("writer", to("a", "in/3")), b"in/1", Condition::MustExist(true)))
    ));
}

#[test]
fn documents_are_written_by_those_who_may() {
    let mut replica = closed();
    for (author, name, may) in [
        ("notary", "new-one", true),
        ("notary", "other", false),
        ("anonymous", "new-two", false),
        ("boss", "other", true),
    ] {
        let outcome = replica.ask(START, by(author, birth(&origin(), name)));
        assert_eq!(committed(&outcome), may, "{author} creates {name}: {outcome:?}");
    }
    let open = || put(ACCESS_KEY, &AccessRecord { closed: false }.encode_to_vec());
    let ask = |author: &str| by(author, documents(author, [open()]));
    for author in ["anonymous", "notary", "eraser"] {
        denial(replica.ask(START, ask(author)));
    }
    assert!(replica.store.cluster.access.is_closed());
    assert!(committed(&replica.ask(START, ask("boss"))));
    assert!(!replica.store.cluster.access.is_closed());
    // In an open cluster too, only administrators decide about access.
    denial(replica.ask(START, by("notary", documents("again", [open()]))));
    assert!(committed(&replica.ask(START, to("b", "everybody"))));
}

#[test]
fn a_key_is_good_for_its_owner_until_it_ends() {
    let mut replica = closed();
    assert!(committed(&replica.ask(START, with(b"writer's key", "writer", to("a", "in/1")))));
    let borrowed = replica.ask(START, with(b"notary's key", "writer", to("a", "in/2")));
    assert!(matches!(denial(borrowed), Denial::OtherOwner { owner, .. } if owner == "notary"));
    let why = |outcome| match denial(outcome) {
        Denial::Credential { why, .. } => why,
        other => panic!("{other:?}"),
    };
    assert_eq!(why(replica.ask(START, with(b"unknown", "notary", to("a", "1")))), BadCredential::Unknown);
    assert!(committed(&replica.ask(START + 9, with(b"short-lived", "notary", to("a", "2")))));
    assert_eq!(
        why(replica.ask(START + 10, with(b"short-lived", "notary", to("a", "3")))),
        BadCredential::Expired
    );
    // A revocation holds from the block after it.
    let revoked = CredentialRecord { revoked: true, ..credential("notary", b"notary's key") };
    let revoke = documents("revoke", [put_credential(&revoked)]);
    let with_it = |name: &str| with(b"notary's key", "notary", to("a", name));
    let outcomes = replica.apply(&block(START + 20, [revoke, with_it("4")])).outcome.requests;
    assert!(outcomes.iter().all(committed), "{outcomes:?}");
    assert_eq!(why(replica.ask(START + 20, with_it("5"))), BadCredential::Revoked);
}

#[test]
fn a_retry_under_a_name_is_not_executed_again() {
    let mut replica = Replica::with_ledgers(0, &["a"]);
    let RequestOutcome::Committed(first) = replica.ask(START, to("a", "once")) else {
        panic!("not committed")
    };
    let again = |replica: &mut Replica, author: &str| replica.ask(START, by(author, to("a", "once")));
    // Before the cluster uses names, another author is another request, as for every release.
    assert!(committed(&again(&mut replica, "early")));
    replica.ask(
        START,
        documents("features", [put(FEATURES_KEY, &FeaturesRecord { newest: 1 }.encode_to_vec())]),
    );
    assert_eq!(again(&mut replica, "late"), RequestOutcome::Known { index: first.index });
    assert!(committed(&again(&mut replica, "quorate")));
}

#[test]
fn what_a_document_may_not_say_is_refused() {
    let mut replica = closed();
    let foreign = CredentialRecord { cluster_id: Bytes::from_static(&[9; 16]), ..credential("notary", b"k") };
    let named = credential("notary", b"k");
    let wrong = [
        put_credential(&foreign),
        put(&credential_key(&credential("notary", b"other").id()), &named.encode_to_vec()),
        put_credential(&credential("anonymous", b"k")),
        put(
            &principal_key("other"),
            &PrincipalRecord { name: "one".to_owned(), grants: vec![] }.encode_to_vec(),
        ),
        put_principal("operator", &[]),
        delete(ACCESS_KEY),
    ];
    let before = replica.store.cluster.access.clone();
    for (number, write) in wrong.into_iter().enumerate() {
        let outcome = replica.ask(START, documents(&format!("wrong {number}"), [write]));
        assert!(
            matches!(outcome, RequestOutcome::Rejected(Rejection::Malformed { .. })),
            "{number}: {outcome:?}"
        );
    }
    assert_eq!(replica.store.cluster.access, before);
}

fn signing_key(principal: &str, seed: u8) -> CredentialRecord {
    let public_key = AuthorKey::from_seed(&[seed; 32]).public_key().into();
    CredentialRecord { public_key, signs: true, ..credential(principal, b"") }
}

/// A request of `notary`, which showed the key of this seed and signed with it.
fn signed(seed: u8, request: Request) -> Request {
    let (key, request) = (AuthorKey::from_seed(&[seed; 32]), by("notary", request));
    let statement =
        signatures::statement(&request, origin().ledger(&LedgerName::new(&request.ledger).unwrap())).unwrap();
    let meta = statement.meta(&ed25519_key(&key.public_key()).unwrap(), &key.sign(&statement));
    let credential = Bytes::copy_from_slice(signing_key("", seed).id().as_bytes());
    Request { meta: meta.encode_to_vec().into(), credential, ..request }
}

/// The closed cluster, in which `notary` writes to all ledgers and signs with the key of seed 1. That of seed 2 is an ordinary
/// key of it, that of seed 3 the signing key of `writer`.
fn with_signing_keys() -> Replica {
    let mut replica = closed();
    let features = FeaturesRecord { newest: Features::KNOWN.newest() };
    assert!(committed(
        &replica.ask(START, documents("features", [put(FEATURES_KEY, &features.encode_to_vec())]))
    ));
    let keys = documents(
        "keys",
        [
            put_principal("notary", &[Grant::new(Role::Notary, "*")]),
            put_credential(&signing_key("notary", 1)),
            put_credential(&CredentialRecord { signs: false, ..signing_key("notary", 2) }),
            put_credential(&signing_key("writer", 3)),
        ],
    );
    assert_eq!(Features::KNOWN.needed_by(&keys).unwrap().1, "signing keys");
    assert!(committed(&replica.ask(START, keys)));
    replica
}

#[test]
fn a_leader_can_neither_forge_nor_change_the_request_of_who_signs() {
    let mut replica = with_signing_keys();
    let asked = request("a", "r", Micros::new(START + MINUTE), [put(b"k", b"v"), put(b"l", b"w")]);
    let asked = provided(asked, b"k", Condition::MustNotExist(true));
    let honest = signed(1, asked.clone());
    let changes: [fn(&mut Request); 12] = [
        |request| request.ledger = "b".to_owned(),
        |request| request.idempotency_key = "again".into(),
        |request| request.not_after += 1,
        |request| request.preconditions.clear(),
        |request| request.preconditions[0].condition = Some(Condition::RevisionEquals(0)),
        |request| request.writes.truncate(1),
        |request| request.writes.swap(0, 1),
        |request| request.writes[1] = put(b"m", b"w"),
        |request| request.writes[1] = put(b"l", b"x"),
        |request| request.writes[1].put.as_mut().unwrap().attributes = "a".into(),
        |request| request.writes[1].put.as_mut().unwrap().salt = vec![9; 16].into(),
        |request| request.writes[1].put.as_mut().unwrap().expires_at = START + MINUTE,
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut changed = honest.clone();
        change(&mut changed);
        // The meta as it was, and one that fits the change but for its last part, the signature.
        let mut fitting = signed(1, changed.clone()).meta.to_vec();
        *fitting.last_chunk_mut::<64>().unwrap() = *honest.meta.last_chunk().unwrap();
        for forged in [Request { meta: fitting.into(), ..changed.clone() }, changed] {
            assert!(matches!(denial(replica.ask(START, forged)), Denial::Signature(_)), "change {number}");
        }
    }
    let unsigned = by("notary", asked.clone());
    for (forged, words) in [
        (Request { credential: honest.credential.clone(), ..unsigned.clone() }, "has a signing key"),
        (Request { author: "operator".to_owned(), ..unsigned.clone() }, "malformed (author)"),
        (unsigned, "has a signing key"),
        (signed(2, asked.clone()), "not signed with a key that may sign"),
        (signed(3, asked.clone()), "belongs to writer"),
        (
            Request { credential: Bytes::new(), ..signed(3, asked.clone()) },
            "not signed with a key that may sign",
        ),
        (
            Request { credential: honest.credential.clone(), ..signed(9, asked) },
            "not signed with a key that may sign",
        ),
    ] {
        let text = denial(replica.ask(START, forged)).to_string();
        assert!(text.contains(words), "{text}");
    }
    assert!(committed(&replica.ask(START, honest.clone())));
    assert!(matches!(replica.ask(START, honest), RequestOutcome::Known { .. }));
}

#[test]
fn a_name_writes_unsigned_again_when_its_signing_key_is_revoked_and_not_when_it_expires() {
    let mut replica = with_signing_keys();
    for (name, key, may) in [
        ("expired", CredentialRecord { expires_at: 1, ..signing_key("notary", 1) }, false),
        ("revoked", CredentialRecord { revoked: true, ..signing_key("notary", 1) }, true),
    ] {
        assert!(committed(&replica.ask(START, documents(name, [put_credential(&key)]))));
        assert!(matches!(denial(replica.ask(START, signed(1, to("a", name)))), Denial::Credential { .. }));
        assert_eq!(committed(&replica.ask(START, by("notary", to("a", name)))), may, "{name}");
    }
}
