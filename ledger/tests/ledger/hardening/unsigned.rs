//! Credentials that are declared unsigned, and `anonymous`: they write, but confer no trust.

use quorate_core::{
    authorship::{SignatureError, SignedMeta},
    mark::{Mark, Stamp},
    system::{
        access::{ACCESS_KEY, AccessRecord},
        hardening::{HARDENING_KEY, HardeningError, HardeningRecord},
    },
};
use quorate_ledger::block::{Request, Write};

use super::{authors::*, cluster::*, writes::sign_with_signing_key};
use crate::support::requests::put;

fn declare_issuer(cluster: &mut Cluster, name: &str) {
    let next = HardeningRecord { unsigned_issuers: vec![name.to_owned()], ..cluster.hardening() };
    cluster.administer(OPERATOR, vec![record(HARDENING_KEY, &next)]);
}

/// `request` makes a request of a principal with the role `notary`.
#[track_caller]
fn assert_writes_without_authority(cluster: &mut Cluster, request: impl Fn(&Cluster, Write) -> Request) {
    let ordinary = request(cluster, event());
    for write in [marked(Mark::Approval), marked(Mark::Lift), put(b"_privileged/k", b"v")] {
        let denial = HardeningError::UnsignedAuthority { author: ordinary.author.clone() };
        cluster.denies(request(cluster, write), denial);
    }
    cluster.rejects(stamped(ordinary.clone(), Stamp::Approver), FALSE_STAMP);
    cluster.accepts(ordinary);
}

#[test]
fn a_declared_key_writes_but_cannot_approve_or_lift() {
    let mut cluster = Cluster::with_signed_writes();
    assert_writes_without_authority(&mut cluster, |cluster, write| cluster.claimed(LEGACY, write));
    assert_writes_without_authority(&mut cluster, |cluster, write| cluster.signed_by(LEGACY, write));
    cluster.denies(cluster.in_name_of(LEGACY.1, event()), unsigned_write(LEGACY));

    let withdrawn = HardeningRecord { unsigned_keys: Vec::new(), ..cluster.hardening() };
    cluster.administer(OPERATOR, vec![record(HARDENING_KEY, &withdrawn)]);
    cluster.denies(cluster.claimed(LEGACY, event()), unsigned_write(LEGACY));
    cluster.accepts(stamped(cluster.signed_by(LEGACY, marked(Mark::Lift)), Stamp::Approver));
}

#[test]
fn the_leader_cannot_hide_that_an_author_is_declared_unsigned() {
    let mut cluster = Cluster::with_signed_writes();
    let claimed = cluster.claimed(LEGACY, event());
    let meta = SignedMeta::read(&claimed.meta).unwrap();
    assert!(meta.unsigned);
    let hidden = with_meta(&claimed, &SignedMeta { unsigned: false, ..meta }, &());
    cluster.denies(hidden, SignatureError::Malformed("meta"));
    cluster.accepts(claimed);
}

#[test]
fn a_declared_provider_covers_only_its_own_logins() {
    let mut cluster = Cluster::with_logins();
    declare_issuer(&mut cluster, "ci");
    assert_writes_without_authority(&mut cluster, |cluster, write| cluster.claimed(JOB, write));
    cluster.denies(cluster.in_name_of(JOB.1, event()), unsigned_write(JOB));
    cluster.denies(cluster.claimed(STAFF, event()), unsigned_write(STAFF));
}

#[test]
fn a_declared_ca_covers_only_the_principals_of_its_rules() {
    let mut cluster = Cluster::with_signed_writes();
    declare_issuer(&mut cluster, "ca");
    assert_writes_without_authority(&mut cluster, |cluster, write| cluster.in_name_of(SERVICE.1, write));
    cluster.denies(cluster.in_name_of(NOTARY.1, event()), unsigned_write(NOTARY));
}

#[test]
fn anonymous_has_authority_only_while_access_control_is_disabled() {
    let mut cluster = Cluster::with_signed_writes();
    assert_writes_without_authority(&mut cluster, |cluster, write| cluster.in_name_of("anonymous", write));
    cluster.administer(OPERATOR, vec![record(ACCESS_KEY, &AccessRecord { closed: false })]);
    cluster.accepts(stamped(cluster.in_name_of("anonymous", marked(Mark::Lift)), Stamp::Approver));
    cluster.denies(cluster.claimed(NOTARY, event()), unsigned_write(NOTARY));
}

#[test]
fn a_signed_ledger_accepts_no_unsigned_credential() {
    let mut cluster = Cluster::with_signed_writes();
    let to_releases = |request| Request { ledger: "releases".to_owned(), ..request };
    for request in [cluster.claimed(LEGACY, event()), cluster.in_name_of("anonymous", event())] {
        cluster.denies(to_releases(request), HardeningError::SignedLedger { ledger: "releases".to_owned() });
    }
    cluster.accepts(sign(WRITER, to_releases(cluster.claimed(WRITER, event()))));
}

#[test]
fn a_declaration_does_not_affect_a_signing_key() {
    let mut cluster = Cluster::with_signed_writes();
    let next = HardeningRecord { unsigned_keys: vec![BUILD.id()], ..cluster.hardening() };
    cluster.administer(OPERATOR, vec![record(HARDENING_KEY, &next)]);
    cluster.rejects(cluster.claimed(BUILD, event()), "has a signing key");
    cluster.accepts(sign_with_signing_key(cluster.claimed(BUILD, marked(Mark::Lift))));
}
