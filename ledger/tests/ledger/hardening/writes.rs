//! Erasures, signed ledgers, and the authors of unsigned writes.

use prost::Message as _;
use quorate_core::{
    name::{LedgerName, Origin},
    receipt::TransactionMeta,
    system::{
        access::{CredentialRecord, ed25519_key},
        hardening::{AdminMeta, AdminSignature},
    },
};
use quorate_ledger::{
    block::{Condition, Request, Write},
    hardening::admin_meta,
    outcome::RequestOutcome,
    signatures,
};

use super::cluster::*;
use crate::support::{
    replica::{START, origin},
    requests::{delete, erase, provided, put, put_until},
};

const SIGNED_LEDGER: &str = "accepts only signed writes";

pub(super) fn origin_of(request: &Request) -> Origin {
    origin().ledger(&LedgerName::new(&request.ledger).unwrap())
}

pub(super) fn append_meta(request: Request, fields: &impl prost::Message) -> Request {
    Request { meta: [&*request.meta, &fields.encode_to_vec()].concat().into(), ..request }
}

pub(super) fn admin_signed(cluster: &Cluster, key: Key, ledger: &str, write: Write) -> Request {
    sign_singly(key, cluster.request(ledger, key.1, vec![write]))
}

/// Adds an [`AdminSignature`], which covers one request.
pub(super) fn sign_singly(key: Key, request: Request) -> Request {
    let origin = origin_of(&request);
    let (meta, subject) = admin_meta(&request, &origin, AdminSignature::default()).unwrap();
    append_meta(request, &AdminMeta { signature: Some(key.sign(&origin, START, &subject)), ..meta })
}

pub(super) fn build_signed(cluster: &Cluster, write: Write) -> Request {
    sign_with_signing_key(cluster.request("releases", BUILD.1, vec![write]))
}

pub(super) fn sign_with_signing_key(request: Request) -> Request {
    let statement = signatures::statement(&request, origin_of(&request)).unwrap();
    let meta = statement.meta(&ed25519_key(&BUILD.public()).unwrap(), &BUILD.author_key().sign(&statement));
    Request { meta: meta.encode_to_vec().into(), credential: BUILD.id(), ..request }
}

#[test]
fn an_erasure_needs_a_listed_key_with_the_role() {
    let mut cluster = Cluster::hardened();
    cluster.accepts(cluster.request("events", "anonymous", vec![put(b"user/1", b"v"), put(b"other", b"v")]));
    cluster.rejects(cluster.request("events", "operator", vec![erase(b"user/1", 1)]), UNSIGNED);
    let claimed =
        Request { credential: ERASER.id(), ..cluster.request("events", ERASER.1, vec![erase(b"user/1", 1)]) };
    cluster.rejects(claimed, UNSIGNED);
    cluster.rejects(admin_signed(&cluster, PLANTED, "events", erase(b"user/1", 1)), NOT_LISTED);
    cluster.rejects(build_signed(&cluster, erase(b"user/1", 1)), NOT_LISTED);
    cluster.rejects(admin_signed(&cluster, ON_CALL, "events", erase(b"user/1", 1)), "has no role");
    cluster.rejects(admin_signed(&cluster, ERASER, "events", erase(b"other", 1)), "has no role");
    cluster.accepts(admin_signed(&cluster, ERASER, "events", erase(b"user/1", 1)));
    cluster.accepts(admin_signed(&cluster, OPERATOR, "events", erase(b"other", 1)));
}

#[test]
fn a_signed_write_cannot_be_altered_or_repeated() {
    let mut cluster = Cluster::hardened();
    let signed = admin_signed(&cluster, ADMIN, "releases", put(b"app", b"trusted"));
    for altered in [
        Request { writes: vec![put(b"malware", b"trusted")], ..signed.clone() },
        Request { not_after: signed.not_after + 1, ..signed.clone() },
        Request { idempotency_key: "again".into(), ..signed.clone() },
        provided(signed.clone(), b"k", Condition::MustNotExist(true)),
        append_meta(signed.clone(), &AdminMeta { signature: None, request: vec![0; 32].into() }),
    ] {
        cluster.rejects(altered, OTHER_CHANGE);
    }
    cluster.rejects(Request { ledger: "events".to_owned(), ..signed.clone() }, "another cluster or ledger");
    cluster.accepts(signed.clone());

    let renamed = Request { author: "operator".to_owned(), ..signed.clone() };
    cluster.rejects(
        append_meta(renamed, &TransactionMeta { author: "operator".to_owned() }),
        "is attributed to operator",
    );
    assert!(matches!(cluster.apply(std::slice::from_ref(&signed))[0], RequestOutcome::Known { .. }));
    cluster.time += 2 * MINUTE;
    cluster.rejects(signed, "was valid until");
}

#[test]
fn a_signed_ledger_accepts_no_claim_of_the_leader() {
    let mut cluster = Cluster::hardened();
    cluster.accepts(build_signed(&cluster, put(b"app", b"untrusted")));
    for author in ["anonymous", "operator", "quorate"] {
        cluster.rejects(cluster.request("releases", author, vec![delete(b"app")]), SIGNED_LEDGER);
    }
    let claimed =
        Request { credential: ADMIN.id(), ..cluster.request("releases", ADMIN.1, vec![delete(b"app")]) };
    cluster.rejects(claimed, SIGNED_LEDGER);
    cluster.rejects(admin_signed(&cluster, PLANTED, "releases", delete(b"app")), SIGNED_LEDGER);
}

#[test]
fn revoking_a_signing_key_does_not_give_its_name_to_the_leader() {
    let mut cluster = Cluster::hardened();
    let revoked = credential(&CredentialRecord { signs: true, revoked: true, ..BUILD.credential() });
    let revocation = cluster.system_request(cluster.signed(ADMIN, vec![revoked]));
    let outcomes = cluster.apply(&[revocation, build_signed(&cluster, put(b"k", b"v"))]);
    assert_rejected(&outcomes[1], "revoked");
    cluster.rejects(cluster.request("events", BUILD.1, vec![put(b"k", b"v")]), "names no key or issuer");
    // Readers take the author from the metadata.
    let disguised = append_meta(
        cluster.request("events", "anonymous", vec![put(b"k", b"v")]),
        &TransactionMeta { author: BUILD.1.to_owned() },
    );
    cluster.rejects(disguised, "malformed (author)");
    cluster.accepts(Request {
        credential: ADMIN.id(),
        ..cluster.request("events", ADMIN.1, vec![put(b"k", b"v")])
    });
}

#[test]
fn nodes_only_add_to_the_audit_trail() {
    let mut cluster = Cluster::hardened();
    cluster.accepts(cluster.request("_audit", "quorate", vec![put(b"k", b"v")]));
    cluster.rejects(cluster.request("_audit", "quorate", vec![erase(b"k", 1)]), UNSIGNED);
    for write in [delete(b"k"), put_until(b"k", b"v", START + 1)] {
        cluster.rejects(cluster.request("_audit", "quorate", vec![write]), "changing the audit trail");
    }
}
