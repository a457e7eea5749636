//! What a builder can write, and what a leader can write without a signature.

use quorate_core::{
    entry::MAX_KEY_LEN,
    seal::{AMENDMENT, seal_key},
    system::access::{ACCESS_KEY, AccessRecord, CredentialRecord, Grant, Role},
};
use quorate_ledger::{
    block::{Condition, Request, Write},
    features::{self, FEATURES_KEY, Features, FeaturesRecord},
    outcome::RequestOutcome,
};

use super::{
    cluster::*,
    writes::{admin_signed, build_signed},
};
use crate::support::{
    replica::{START, birth, origin},
    requests::{delete, erase, provided, put, put_until},
};

const SEALED: &str = "is sealed, for example";
const RESERVED: &str = "is a seal or a privileged key";
const REMOVAL: &str = "or giving it an expiry requires";
const UNMARKED: &str = "the role builder cannot replace values";
const MUST_SIGN: &str = "so the write must be signed: use an API key";
const UNREGISTERED: &str = "A login or an unregistered certificate is not enough";

/// A notary whose key is registered but not listed, and expires after ten minutes.
const SECURITY: Key = Key(20, "security");
/// A builder with a registered key.
const CI: Key = Key(21, "ci");
/// The leader can make such a key and record a login for it.
const LOGIN: Key = Key(22, "security");

fn marked(mut write: Write) -> Write {
    write.put.as_mut().unwrap().attributes = [b"\x0a\x01a".as_slice(), &AMENDMENT].concat().into();
    write
}

fn amend(key: &[u8]) -> Write {
    marked(put(key, b"more"))
}

fn seal(key: &[u8]) -> Write {
    put(&seal_key(key), b"")
}

fn unseal(key: &[u8]) -> Write {
    delete(&seal_key(key))
}

fn features(newest: u32) -> Write {
    record(FEATURES_KEY, &FeaturesRecord { newest })
}

fn close() -> Write {
    record(ACCESS_KEY, &AccessRecord { closed: true })
}

fn principals() -> Vec<Write> {
    vec![
        features(features::HARDENING),
        principal(SECURITY.1, Grant::new(Role::Notary, "*")),
        principal(CI.1, Grant::new(Role::Builder, "*")),
        credential(&CredentialRecord { expires_at: START + 10 * MINUTE, ..SECURITY.credential() }),
        credential(&CI.credential()),
    ]
}

impl Cluster {
    /// An unsigned request to `events`, which the leader attributes to the holder of a key.
    fn by(&self, key: Key, writes: Vec<Write>) -> Request {
        Request { credential: key.id(), ..self.request("events", key.1, writes) }
    }

    /// Writes the keys `open` and `sealed` to both ledgers, and seals the latter.
    fn with_keys(mut self) -> Self {
        for ledger in ["events", "releases"] {
            for write in [put(b"open", b"v"), put(b"sealed", b"v"), seal(b"sealed")] {
                self.accepts(admin_signed(&self, OPERATOR, ledger, write));
            }
        }
        self
    }
}

/// Access control is enabled, and the cluster is not hardened.
fn closed() -> Cluster {
    let mut cluster = Cluster::running().with_keys();
    cluster.commit(principals());
    cluster.commit(vec![close()]);
    cluster
}

/// Access control is disabled.
fn hardened() -> Cluster {
    let mut cluster = Cluster::hardened().with_keys();
    cluster.administer(OPERATOR, principals());
    cluster
}

fn is_committed(outcome: &RequestOutcome) -> bool {
    matches!(outcome, RequestOutcome::Committed(_))
}

/// Every write that needs a signature in a hardened cluster. The removals come last, so that they can be applied in order.
fn protected_writes() -> [Write; 8] {
    [
        put(b"sealed", b"lifted"),
        marked(put_until(b"sealed", b"v", START + 1)),
        put(b"_privileged/a", b"v"),
        amend(b"_privileged/a"),
        put_until(&seal_key(b"sealed"), b"", START + 1),
        delete(b"_privileged/a"),
        delete(b"sealed"),
        unseal(b"sealed"),
    ]
}

#[test]
fn a_builder_only_creates_keys_and_amends_unsealed_ones() {
    let mut cluster = closed();
    cluster.accepts(cluster.by(SECURITY, vec![put(b"gone", b"v"), put(b"_privileged/a", b"v")]));
    cluster.accepts(cluster.by(SECURITY, vec![delete(b"gone")]));
    for (write, words) in [
        (put(b"open", b"other"), UNMARKED),
        (put(b"gone", b"again"), UNMARKED),
        (put(b"sealed", b"lifted"), SEALED),
        (amend(b"sealed"), SEALED),
        (delete(b"sealed"), SEALED),
        (delete(b"open"), REMOVAL),
        (put_until(b"new", b"v", START + MINUTE), REMOVAL),
        (marked(put_until(b"open", b"v", START + MINUTE)), REMOVAL),
        (seal(b"open"), RESERVED),
        (marked(seal(b"sealed")), RESERVED),
        (unseal(b"sealed"), RESERVED),
        (put(b"_privileged/new", b"v"), RESERVED),
        (amend(b"_privileged/a"), RESERVED),
        (erase(b"sealed", 1), "may not erase"),
    ] {
        cluster.rejects(cluster.by(CI, vec![write]), words);
    }
    cluster
        .accepts(cluster.by(CI, vec![put(b"new", b"v"), amend(b"marked"), amend(b"open"), amend(b"gone")]));
    for write in protected_writes() {
        cluster.accepts(cluster.by(SECURITY, vec![write]));
    }
}

#[test]
fn a_missing_mark_is_reported_only_if_nothing_else_is_wrong() {
    let mut cluster = closed();
    let unmarked = || put(b"open", b"other");
    cluster.rejects(cluster.by(CI, vec![unmarked(), amend(b"sealed")]), SEALED);
    let conditional = provided(cluster.by(CI, vec![unmarked()]), b"open", Condition::MustNotExist(true));
    cluster.rejects(conditional, "precondition 0");
}

#[test]
fn a_seal_holds_until_it_is_deleted() {
    let mut cluster = closed();
    let expiring = put_until(&seal_key(b"open"), b"", START + 1);
    cluster.accepts(cluster.by(SECURITY, vec![expiring, seal(b"unwritten"), delete(b"sealed")]));
    cluster.accepts(cluster.request("events", "operator", vec![erase(&seal_key(b"sealed"), 1)]));
    cluster.accepts(cluster.by(CI, vec![put(b"unwritten", b"v")]));
    cluster.time += MINUTE;
    cluster.replica.restart();
    for key in [b"open".as_slice(), b"sealed", b"unwritten"] {
        cluster.rejects(cluster.by(CI, vec![amend(key)]), SEALED);
        cluster.accepts(cluster.by(SECURITY, vec![unseal(key)]));
        cluster.accepts(cluster.by(CI, vec![amend(key)]));
    }
}

#[test]
fn each_seal_of_a_request_is_matched_to_its_key() {
    let mut cluster = closed();
    let longest = vec![b'k'; MAX_KEY_LEN];
    cluster.accepts(cluster.by(CI, vec![put(&longest, b"v"), put(b"z", b"v")]));
    cluster.accepts(cluster.by(CI, vec![amend(b"z"), amend(&longest), amend(b"open")]));
    let writes = vec![amend(b"z"), amend(&longest), amend(b"sealed"), amend(b"open")];
    cluster.rejects(cluster.by(CI, writes), "key \"sealed\" is sealed");
}

#[test]
fn a_request_sees_the_keys_and_seals_of_earlier_requests_in_its_block() {
    let mut cluster = closed();
    let outcomes = cluster.apply(&[
        cluster.by(CI, vec![put(b"k", b"v")]),
        cluster.by(CI, vec![put(b"k", b"w")]),
        cluster.by(CI, vec![amend(b"k")]),
        cluster.by(SECURITY, vec![seal(b"k")]),
        cluster.by(CI, vec![amend(b"k")]),
        cluster.by(CI, vec![unseal(b"k")]),
        cluster.by(CI, vec![amend(b"k")]),
        cluster.by(SECURITY, vec![unseal(b"k")]),
        cluster.by(CI, vec![amend(b"k")]),
    ]);
    let committed: Vec<_> = outcomes.iter().map(is_committed).collect();
    assert_eq!(committed, [true, false, true, true, false, false, false, true, true], "{outcomes:?}");
}

#[test]
fn a_builder_creates_no_ledger_and_its_role_needs_a_feature() {
    let mut cluster = closed();
    let create = || birth(&origin(), "new").writes;
    cluster.rejects(cluster.request("_system", CI.1, create()), "may not write");
    cluster.accepts(cluster.request("_system", SECURITY.1, create()));
    for (role, feature) in [(Role::Builder, features::HARDENING), (Role::Notary, features::ACCESS)] {
        let grant = cluster.system_request(vec![principal("a", Grant::new(role, "*"))]);
        assert_eq!(Features::KNOWN.needed_by(&grant).unwrap().0, feature);
    }
}

#[test]
fn a_key_prefix_covers_the_seals_of_its_keys_once_every_node_knows_that() {
    let mut cluster = Cluster::running();
    let grant = Grant { key_prefix: "app/".into(), ..Grant::new(Role::Writer, "events") };
    cluster.commit(vec![features(features::ACCESS), close(), principal("app", grant)]);
    cluster.rejects(cluster.request("events", "app", vec![seal(b"app/k")]), "may not write");
    cluster.commit(vec![features(features::HARDENING)]);
    cluster.accepts(cluster.request("events", "app", vec![seal(b"app/k")]));
    cluster.accepts(cluster.request("events", "app", vec![unseal(b"app/k")]));
    cluster.rejects(cluster.request("events", "app", vec![seal(b"other")]), "may not write");
}

#[test]
fn without_access_control_and_hardening_a_seal_restricts_nobody() {
    let mut cluster = Cluster::running().with_keys();
    cluster.commit(principals());
    for write in protected_writes() {
        cluster.accepts(cluster.by(CI, vec![write]));
    }
}

#[test]
fn a_leader_can_add_a_seal_and_amend_but_not_lift() {
    let mut cluster = hardened();
    cluster.accepts(admin_signed(&cluster, SECURITY, "events", put(b"_privileged/a", b"v")));
    for write in protected_writes() {
        cluster.rejects(cluster.request("events", "operator", vec![write.clone()]), MUST_SIGN);
        cluster.rejects(cluster.by(SECURITY, vec![write.clone()]), MUST_SIGN);
        cluster.rejects(admin_signed(&cluster, LOGIN, "events", write), UNREGISTERED);
    }
    // No auditor could accept this signature, so it must not be stored.
    cluster.rejects(admin_signed(&cluster, LOGIN, "events", put(b"open", b"w")), NOT_LISTED);

    let unsigned = |writes| cluster.request("events", "anonymous", writes);
    let outcomes = cluster.apply(&[
        unsigned(vec![amend(b"sealed"), seal(b"sealed"), put(b"open", b"w")]),
        unsigned(vec![put(b"open", b"withdrawn"), seal(b"open")]),
        unsigned(vec![put(b"open", b"lifted")]),
    ]);
    assert!(outcomes[..2].iter().all(is_committed), "{outcomes:?}");
    assert_rejected(&outcomes[2], MUST_SIGN);
}

#[test]
fn a_registered_key_lifts_if_its_principal_may_replace() {
    for is_closed in [false, true] {
        let mut cluster = hardened();
        if is_closed {
            cluster.administer(OPERATOR, vec![close()]);
        }
        cluster.rejects(admin_signed(&cluster, CI, "events", put(b"sealed", b"lifted")), SEALED);
        cluster.rejects(admin_signed(&cluster, CI, "events", unseal(b"sealed")), RESERVED);
        for write in protected_writes() {
            cluster.accepts(admin_signed(&cluster, SECURITY, "events", write));
        }
    }
}

#[test]
fn a_lift_needs_a_valid_key_of_its_author() {
    let mut cluster = hardened();
    let lift = |cluster: &Cluster, key| admin_signed(cluster, key, "events", unseal(b"sealed"));
    cluster.rejects(lift(&cluster, Key(CI.0, SECURITY.1)), "is signed with a key of ci");
    cluster.rejects(lift(&cluster, Key(SECURITY.0, "operator")), "is signed with a key of security");
    cluster.time += 10 * MINUTE;
    cluster.rejects(lift(&cluster, SECURITY), INVALID_KEY);

    let revoked = credential(&CredentialRecord { revoked: true, ..SECURITY.credential() });
    for revocation in [revoked, SECURITY.revocation()] {
        let mut cluster = hardened();
        let revocation = cluster.system_request(cluster.signed(OPERATOR, vec![revocation]));
        assert_rejected(&cluster.apply(&[revocation, lift(&cluster, SECURITY)])[1], INVALID_KEY);
    }
}

#[test]
fn a_lift_cannot_be_replayed() {
    let mut cluster = hardened();
    let lift = admin_signed(&cluster, SECURITY, "events", unseal(b"sealed"));
    cluster.accepts(lift.clone());
    cluster.accepts(cluster.by(SECURITY, vec![seal(b"sealed")]));
    assert!(matches!(cluster.apply(std::slice::from_ref(&lift))[0], RequestOutcome::Known { .. }));
    cluster.rejects(Request { idempotency_key: "again".into(), ..lift.clone() }, OTHER_CHANGE);
    cluster.time += 2 * MINUTE;
    cluster.rejects(lift, "was valid until");
}

#[test]
fn a_lift_in_a_signed_ledger_needs_a_signing_key_or_a_listed_key() {
    let mut cluster = hardened();
    cluster.rejects(admin_signed(&cluster, SECURITY, "releases", unseal(b"sealed")), "only signed writes");
    cluster.rejects(admin_signed(&cluster, ON_CALL, "releases", unseal(b"sealed")), RESERVED);
    cluster.accepts(admin_signed(&cluster, ADMIN, "releases", put(b"sealed", b"lifted")));
    cluster.rejects(build_signed(&cluster, unseal(b"sealed")), RESERVED);
    cluster.administer(OPERATOR, vec![principal(BUILD.1, Grant::new(Role::Writer, "releases"))]);
    cluster.accepts(build_signed(&cluster, unseal(b"sealed")));
}
