//! Signatures on system records.

use prost::Message as _;
use quorate_core::{
    name::{ClusterId, ClusterOrigin, LedgerName},
    system::{
        access::{ACCESS_KEY, AccessRecord, CredentialRecord, Grant, Role},
        frozen::{FreezeRecord, FreezeState, frozen_key},
        hardening::{ADMIN_SIGNATURE_KEY, AdminSignature},
        login::{IssuerRecord, LoginRecord, PROVIDERS_KEY, issuer_key},
    },
};
use quorate_ledger::{
    block::Write,
    error::ApplyError,
    features::{FEATURES_KEY, FeaturesRecord},
    system::{SETTINGS_KEY, SettingsRecord},
    view::Settings,
};

use super::cluster::*;
use crate::{
    dropped,
    logins::{issuer, token},
    support::{
        nodes::{invitation, put_invitation},
        replica::{CLUSTER_ID, CLUSTER_NAME, START, birth, block, genesis, origin},
        requests::put,
    },
};

fn freeze(state: FreezeState) -> Write {
    freeze_because(state, "")
}

fn freeze_because(state: FreezeState, reason: &str) -> Write {
    let ledger = LedgerName::new("events").unwrap();
    record(&frozen_key(&ledger), &FreezeRecord::new(&ledger, state, reason))
}

fn grant() -> Vec<Write> {
    vec![principal("guest", Grant::new(Role::Reader, "*"))]
}

/// Appends field 15, which no record has.
fn with_unknown_field(write: &Write) -> Write {
    put(&write.key, &[&*write.put.as_ref().unwrap().value, &[0x78, 1]].concat())
}

#[test]
fn every_administrative_record_needs_a_listed_key_and_executes_once() {
    let mut cluster = Cluster::hardened();
    let dropped = dropped::grow(&mut cluster.replica, "events", "k");
    for write in [
        record(ACCESS_KEY, &AccessRecord { closed: true }),
        grant().remove(0),
        credential(&BUILD.credential()),
        ERASER.revocation(),
        record(&issuer_key("ci"), &issuer(true)),
        put(PROVIDERS_KEY, b""),
        record(SETTINGS_KEY, &SettingsRecord::from(Settings::default())),
        record(FEATURES_KEY, &FeaturesRecord { newest: 7 }),
        put_invitation(&invitation(4, START + MINUTE)),
        freeze(FreezeState::Frozen),
        record(b"dropped/events", &dropped),
    ] {
        for author in ["quorate", "operator", ADMIN.1] {
            cluster.rejects(cluster.request("_system", author, vec![write.clone()]), UNSIGNED);
        }
        cluster.rejects_signed(PLANTED, vec![write.clone()], NOT_LISTED);
        let signed = cluster.signed(ADMIN, vec![write]);
        cluster.commit(signed.clone());
        cluster.rejects_records(signed, OTHER_CHANGE);
    }
}

#[test]
fn a_signature_covers_exactly_its_records_and_its_cluster() {
    let mut cluster = Cluster::hardened();
    let signed = cluster.signed(ADMIN, [grant(), vec![ERASER.revocation()]].concat());
    cluster.rejects_records(signed[1..].to_vec(), OTHER_CHANGE);
    cluster.rejects_records([signed.clone(), vec![OPERATOR.revocation()]].concat(), OTHER_CHANGE);
    let wider = principal("guest", Grant::new(Role::Administrator, ""));
    cluster.rejects_records([&[wider], &signed[1..]].concat(), OTHER_CHANGE);
    cluster.rejects(cluster.request("_system", "operator", signed), "is attributed to operator");

    let here = origin().ledger(&LedgerName::system());
    let elsewhere =
        ClusterOrigin::new(CLUSTER_NAME, &ClusterId::new([9; 16])).unwrap().ledger(&LedgerName::system());
    let subject = cluster.subject(&grant());
    let foreign = ADMIN.sign(&elsewhere, START, &subject);
    for (signature, words) in [
        (foreign.clone(), "another cluster"),
        (AdminSignature { origin: here.to_string(), ..foreign }, "does not verify"),
        (
            AdminSignature { public_key: ADMIN.public(), ..PLANTED.sign(&here, START, &subject) },
            "does not verify",
        ),
        (AdminSignature { signed_at: START, ..ADMIN.sign(&here, 0, &subject) }, "does not verify"),
    ] {
        cluster.rejects_records([grant(), vec![record(ADMIN_SIGNATURE_KEY, &signature)]].concat(), words);
    }
}

#[test]
fn a_withheld_signature_is_void_after_any_other_change_or_after_15_minutes() {
    let mut cluster = Cluster::hardened();
    let withheld = cluster.signed(ADMIN, grant());
    cluster.administer(ON_CALL, vec![freeze(FreezeState::Frozen)]);
    cluster.rejects_records(withheld, OTHER_CHANGE);

    let withheld = cluster.signed(ADMIN, grant());
    cluster.time += 16 * MINUTE;
    cluster.rejects_records(withheld, "15 minutes old");
}

#[test]
fn a_key_has_only_the_current_rights_of_its_principal() {
    let mut cluster = Cluster::hardened();
    cluster.rejects_signed(ON_CALL, grant(), "has no role");
    cluster.rejects_signed(ERASER, vec![freeze(FreezeState::Frozen)], "has no role");
    cluster.administer(
        ADMIN,
        vec![
            OPERATOR.revocation(),
            credential(&CredentialRecord { revoked: true, ..ON_CALL.credential() }),
            credential(&CredentialRecord { principal: "guest".to_owned(), ..ERASER.credential() }),
        ],
    );
    cluster.time += 60 * MINUTE;
    for key in [OPERATOR, ON_CALL, ERASER, ADMIN] {
        cluster.rejects_signed(key, vec![freeze(FreezeState::Frozen)], INVALID_KEY);
    }
}

#[test]
fn a_login_is_confined_to_the_principals_of_its_issuer() {
    let mut cluster = Cluster::hardened();
    let login = |principal: &str, others: &[&str]| {
        let login = LoginRecord {
            cluster_id: cluster_id(),
            public_key: "login".into(),
            principal: principal.to_owned(),
            expires_at: START + MINUTE,
            issuer: "ci".to_owned(),
            other_principals: others.iter().map(|name| (*name).to_owned()).collect(),
            ..LoginRecord::default()
        };
        vec![record(&token("job", 600).key(), &login)]
    };
    cluster.administer(ADMIN, vec![record(&issuer_key("ci"), &issuer(true))]);
    cluster.rejects_records(login(ADMIN.1, &[]), UNSIGNED);
    cluster.rejects_records(login("ci:app", &[ADMIN.1]), UNSIGNED);
    cluster.commit(login("ci:app", &[]));
    cluster
        .administer(ADMIN, vec![record(&issuer_key("ci"), &IssuerRecord { disabled: true, ..issuer(true) })]);
    cluster.rejects_records(login("ci:app", &[]), UNSIGNED);
}

#[test]
fn only_a_signed_feature_stops_a_replica() {
    let mut cluster = Cluster::hardened();
    let future = vec![put(FEATURES_KEY, &FeaturesRecord { newest: 1_000 }.encode_to_vec())];
    cluster.rejects_records(future.clone(), UNSIGNED);
    cluster.rejects_records(vec![put(b"unknown", b"")], UNSIGNED);
    let creation = birth(&origin(), "new");
    cluster.rejects_records(vec![with_unknown_field(&creation.writes[0])], "unknown system record");
    cluster.accepts(creation);
    assert!(cluster.replica.apply(&genesis("other.example/x", &CLUSTER_ID, START)).ledgers.is_empty());

    let known = cluster.signed(ADMIN, vec![record(FEATURES_KEY, &FeaturesRecord { newest: 7 })]);
    cluster.rejects_records(vec![known[0].clone(), with_unknown_field(&known[1])], "not canonical");
    let request = cluster.system_request(cluster.signed(ADMIN, future));
    assert!(matches!(cluster.replica.try_apply(&block(START, [request])), Err(ApplyError::Newer(_))));
}

#[test]
fn a_rotation_is_final_with_signed_writes() {
    let rotation = || vec![freeze_because(FreezeState::Frozen, "rotated to events.trail.000002")];
    let mut cluster = Cluster::with_signed_writes();
    for state in [FreezeState::Frozen, FreezeState::Thawed] {
        cluster.administer(ADMIN, vec![freeze(state)]);
    }
    cluster.administer(ADMIN, rotation());
    cluster.administer(ADMIN, rotation());
    for change in [
        freeze(FreezeState::Thawed),
        freeze(FreezeState::Frozen),
        freeze_because(FreezeState::Frozen, "rotated to events.trail.000003"),
    ] {
        cluster.rejects_signed(ADMIN, vec![change], "which is final");
    }

    // Nodes of 0.3.0 accept this, and a log that they have applied must replay.
    let mut earlier = Cluster::hardened();
    earlier.administer(ADMIN, rotation());
    earlier.administer(ADMIN, vec![freeze(FreezeState::Thawed)]);
}
