//! With signed writes, a login needs the attestations of a majority, and gives the leader no second name for a signed request.

use quorate_core::{
    position::NodeId,
    system::{
        hardening::HardeningError,
        login::{Attestation, IssuerRecord, LoginMeta, LoginRecord, attestations_needed},
    },
};
use quorate_ledger::{
    access::{BadCredential, Denial},
    block::Request,
    outcome::RequestOutcome,
    registry::NodeState,
};

use super::{authors::*, cluster::*};
use crate::support::{nodes::record_of, replica::START};

fn too_few(found: usize) -> HardeningError {
    HardeningError::TooFewAttestations { found, needed: 2 }
}

fn stale(key: Key) -> HardeningError {
    HardeningError::StaleLogin { author: key.1.to_owned() }
}

/// The same request with the same signature, in the name of another principal.
fn renamed(cluster: &Cluster, signed: &Request, key: Key) -> Request {
    let request = Request { author: key.1.to_owned(), credential: key.id(), ..signed.clone() };
    attach(cluster.described(request), signature_of(signed))
}

#[test]
fn a_login_needs_the_attestations_of_a_majority() {
    let mut cluster = Cluster::with_signed_writes();
    for (key, issuer) in [(JOB, "ci"), (SERVICE, "ca")] {
        let login = login(key, issuer);
        let [own, peer, stranger] = [1, 3, 4].map(|node| attest(&cluster.statement(issuer, &login), node));
        let forged = Attestation { node_id: peer.node_id, ..own.clone() };
        cluster.denies(cluster.login_request(issuer, &login, &[]), too_few(0));
        for second in [None, Some(own.clone()), Some(forged), Some(stranger)] {
            let attestations: Vec<_> = [own.clone()].into_iter().chain(second).collect();
            cluster.denies(cluster.login_request(issuer, &login, &attestations), too_few(1));
        }
        let unknown = Denial::Credential { principal: key.1.to_owned(), why: BadCredential::Unknown };
        cluster.denies(cluster.signed_by(key, event()), unknown);
        cluster.accepts(cluster.login_request(issuer, &login, &[own, peer]));
        cluster.accepts(cluster.signed_by(key, event()));
    }
}

#[test]
fn only_nodes_that_cosign_count_towards_the_majority() {
    use NodeState::{Joining, Leaving, Member, Removed};
    let statement = Cluster::with_signed_writes().statement("token", &login(JOB, "ci"));
    let attestations = [3, 4].map(|node| attest(&statement, node));
    for (fourth, found, needed) in [(Joining, 1, 2), (Member, 2, 3), (Leaving, 2, 3), (Removed, 1, 2)] {
        let nodes = [record_of(1), record_of(2), record_of(3), record_of(4).in_state(fourth)];
        let nodes = nodes.map(|node| (NodeId::new(node.node_id), node)).into();
        assert_eq!(
            (statement.attesters(&attestations, &nodes), attestations_needed(&nodes)),
            (found, needed)
        );
    }
}

#[test]
fn attestations_hold_for_one_login_of_one_token() {
    let mut cluster = Cluster::with_signed_writes();
    let genuine = login(STAFF, "sso");
    let attestations = [1, 2].map(|node| attest(&cluster.statement("token", &genuine), node));
    for altered in [
        LoginRecord { public_key: LEADER.public(), ..genuine.clone() },
        LoginRecord { expires_at: genuine.expires_at + 1, ..genuine.clone() },
        LoginRecord { by_certificate: true, ..genuine.clone() },
        login(RELEASE, "sso"),
        login_of_person(),
    ] {
        cluster.denies(cluster.login_request("token", &altered, &attestations), too_few(0));
    }
    cluster.denies(cluster.login_request("other", &genuine, &attestations), too_few(0));
    cluster.accepts(cluster.login_request("token", &genuine, &attestations));
}

#[test]
fn attestations_are_void_once_the_issuer_changes() {
    let mut cluster = Cluster::with_signed_writes();
    let withheld = cluster.attested("token", &login(JOB, "ci"));
    let mut narrowed = issuer("ci", &[JOB.1]);
    narrowed.rules[0].claims[0].value = "b@example.com".to_owned();
    cluster.administer(OPERATOR, vec![put_issuer(&narrowed)]);
    cluster.denies(withheld, too_few(0));
    cluster.accepts(cluster.attested("token", &login(JOB, "ci")));
}

#[test]
fn a_majority_cannot_attest_a_principal_without_a_rule() {
    let mut cluster = Cluster::with_signed_writes();
    let extended = LoginRecord { other_principals: vec![ADMIN.1.to_owned()], ..login(JOB, "ci") };
    for login in [login(Key(JOB.0, ADMIN.1), "ci"), extended] {
        cluster.rejects(cluster.attested("token", &login), UNSIGNED);
    }
    cluster.accepts(cluster.attested("token", &login(JOB, "ci")));
}

#[test]
fn a_login_stops_writing_when_its_rule_is_removed() {
    let mut cluster = Cluster::with_logins();
    cluster.accepts(cluster.signed_by(RELEASE, event()));
    cluster.administer(OPERATOR, vec![put_issuer(&issuer("sso", &[STAFF.1]))]);
    cluster.denies(cluster.signed_by(RELEASE, event()), stale(RELEASE));
    cluster.accepts(cluster.signed_by(STAFF, event()));
}

#[test]
fn a_login_from_before_the_upgrade_step_must_be_repeated() {
    let mut cluster = Cluster::before_signed_writes();
    let planted = LoginRecord { expires_at: START + 59 * MINUTE, ..login(JOB, "ci") };
    // Nothing verifies attestations yet, so any that were stored now would count after the step.
    cluster
        .rejects(cluster.attested("old", &planted), "only a cluster with signed writes has attested logins");
    cluster.accepts(cluster.login_request("old", &planted, &[]));
    cluster.accepts(cluster.claimed(JOB, event()));

    cluster.administer(OPERATOR, cluster.upgrade_step());
    cluster.denies(cluster.signed_by(JOB, event()), stale(JOB));
    cluster.accepts(cluster.attested("new", &login(JOB, "ci")));
    cluster.accepts(cluster.signed_by(JOB, event()));
}

#[test]
fn a_request_is_not_repeated_as_another_principal_of_its_login() {
    let mut cluster = Cluster::with_logins();
    let signed = cluster.signed_by(STAFF, event());
    let repeated = renamed(&cluster, &signed, RELEASE);
    let outcomes = cluster.apply(&[signed, repeated.clone()]);
    let RequestOutcome::Committed(first) = &outcomes[0] else { panic!("{outcomes:?}") };
    assert_eq!(outcomes[1], RequestOutcome::Known { index: first.index });
    assert_eq!(cluster.apply(&[repeated]), outcomes[1..]);
    cluster.accepts(renamed(&cluster, &cluster.signed_by(STAFF, event()), RELEASE));
}

#[test]
fn a_request_is_not_repeated_after_a_renewal_with_another_principal() {
    let mut cluster = Cluster::with_signed_writes();
    cluster.accepts(cluster.attested("first", &login(STAFF, "sso")));
    let signed = cluster.signed_by(STAFF, event());
    cluster.accepts(signed.clone());
    let renewal = LoginRecord { expires_at: START + 59 * MINUTE, ..login(RELEASE, "sso") };
    cluster.accepts(cluster.attested("second", &renewal));
    let outcomes = cluster.apply(&[renamed(&cluster, &signed, RELEASE), cluster.signed_by(RELEASE, event())]);
    assert!(
        matches!(outcomes[..], [RequestOutcome::Known { .. }, RequestOutcome::Committed(_)]),
        "{outcomes:?}"
    );
}

/// Within that block, the request would not be deduplicated under the other principals of the login.
#[test]
fn a_login_does_not_write_in_the_block_that_records_it() {
    let (mut cluster, later) = (Cluster::with_signed_writes(), Cluster::with_logins());
    let signed = later.signed_by(STAFF, event());
    let repeated = renamed(&later, &signed, RELEASE);
    let outcomes = cluster.apply(&[cluster.attested("token", &login_of_person()), signed.clone(), repeated]);
    assert_eq!(outcomes[1..], [denied(stale(STAFF)), denied(stale(RELEASE))]);
    cluster.accepts(signed);
}

/// Replicas of earlier releases commit both.
#[test]
fn the_principals_of_a_login_have_separate_idempotency_keys_before_the_upgrade_step() {
    let mut cluster = Cluster::before_signed_writes();
    cluster.accepts(cluster.login_request("token", &login_of_person(), &[]));
    let first = cluster.claimed(STAFF, event());
    cluster.accepts(first.clone());
    cluster.accepts(cluster.described(Request { author: RELEASE.1.to_owned(), ..first }));
}

#[test]
fn a_login_gives_no_second_name_to_the_key_of_an_operator_or_an_api_key() {
    let mut cluster = Cluster::with_signed_writes();
    let registered = Denial::OtherOwner { principal: JOB.1.to_owned(), owner: NOTARY.1.to_owned() };
    for (key, denial) in [(OPERATOR, not_its_key(JOB)), (RECOVERY, not_its_key(JOB)), (NOTARY, registered)] {
        let as_job = Key(key.0, JOB.1);
        cluster.accepts(cluster.attested(&key.0.to_string(), &login(as_job, "ci")));
        let signed = cluster.signed_by(key, event());
        cluster.denies(renamed(&cluster, &signed, as_job), denial);
        cluster.accepts(signed);
    }
}

#[test]
fn the_metadata_links_the_principals_of_a_person_who_may_approve_under_several() {
    let mut cluster = Cluster::with_logins();
    let meta = |cluster: &Cluster, key| LoginMeta::read(&cluster.claimed(key, event()).meta).unwrap();
    let linking = |others: &[&str]| LoginMeta {
        key_id: STAFF.id().to_vec(),
        other_principals: others.iter().map(ToString::to_string).collect(),
    };
    assert_eq!([STAFF, RELEASE].map(|key| meta(&cluster, key)), [linking(&[RELEASE.1]), linking(&[])]);
    let with_choice = IssuerRecord { allows_choice: true, ..issuer("sso", &[STAFF.1, RELEASE.1]) };
    cluster.administer(OPERATOR, vec![put_issuer(&with_choice)]);
    assert_eq!(meta(&cluster, RELEASE), linking(&[STAFF.1]));
}

#[test]
fn a_request_is_not_repeated_after_its_login_has_expired() {
    let mut cluster = Cluster::with_signed_writes();
    let first = LoginRecord { expires_at: START + MINUTE / 2, ..login(STAFF, "sso") };
    cluster.accepts(cluster.attested("first", &first));
    let signed = cluster.signed_by(STAFF, event());
    cluster.accepts(signed.clone());
    cluster.time = first.expires_at;
    cluster.accepts(cluster.attested("second", &login(RELEASE, "sso")));
    let outcomes = cluster.apply(&[renamed(&cluster, &signed, RELEASE)]);
    assert!(!matches!(outcomes[0], RequestOutcome::Committed(_)), "{outcomes:?}");
}
