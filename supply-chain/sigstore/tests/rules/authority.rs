//! What each role can do to a log, with this library and with plain writes.

use quorate_client::{Ledger, LogIndex, Mark, Micros, PutOptions, Query, ReadOptions, Revision, Transaction};
use quorate_core::system::access::Role;
use quorate_sigstore::{Error, Log, Rule, Sequencer, Setup, Signers};
use serde_json::json;

use crate::support::{ALL_TIMES, Fixture, Key, by_digest, replay};

const SIGNERS: &str = "sigstore/signers";
const SINCE: Micros = Micros::new(1_000);

/// A log in which `release` is untrusted from [`SINCE`] on, in a cluster with access control.
async fn with_roles() -> (Fixture, Signers) {
    let fixture = Fixture::new().await;
    for (name, role) in [
        ("app", Role::Writer),
        ("ci", Role::Builder),
        ("client", Role::Builder),
        ("client", Role::Writer),
        ("security", Role::Notary),
    ] {
        fixture.cluster.grant(name, role);
    }
    fixture.cluster.close();
    let log = log_as(&fixture, "client").await;
    let signers = log.change_signers(|it| it.untrust(&fixture.release.id(), SINCE)).await.unwrap();
    (fixture, signers)
}

fn ledger_as(fixture: &Fixture, name: &str) -> Ledger {
    fixture.cluster.builder_as(name).build().unwrap().ledger(Log::DEFAULT_LEDGER)
}

async fn log_as(fixture: &Fixture, name: &str) -> Log {
    Log::open(ledger_as(fixture, name)).await.unwrap()
}

async fn put(fixture: &Fixture, author: &str, signers: &Signers, options: PutOptions) {
    let transaction = Transaction::new().put_with(SIGNERS, json!(signers).to_string(), options);
    ledger_as(fixture, author).commit(transaction).await.unwrap();
}

fn changed(signers: &Signers, change: impl FnOnce(&mut Signers) -> Result<(), Error>) -> Signers {
    let mut signers = signers.clone();
    change(&mut signers).unwrap();
    signers
}

fn is_denied<T>(result: &Result<T, Error>) -> bool {
    matches!(result, Err(Error::Client(error)) if error.is_sealed())
}

/// The writes of a valid batch in another log, with one entry by `key`.
async fn batch_by(key: &Key) -> Transaction {
    let source = Fixture::new().await;
    source.log.change_signers(|it| it.rotate("release", &Rule::key(&key.public()))).await.unwrap();
    source.sequencer().submit(key.submission("app")).await.unwrap();
    let mut batch = Transaction::new();
    for prefix in ["sigstore/head", "sigstore/entry/", "sigstore/digest/", "sigstore/signer/"] {
        for entry in source.ledger.scan(Query::Prefix(prefix.into()), ReadOptions::new()).all().await.unwrap()
        {
            batch = batch.put(entry.key, entry.value.unwrap().value);
        }
    }
    batch
}

#[tokio::test]
async fn a_writer_can_restrict_the_signers_but_not_register_one() {
    let (fixture, before) = with_roles().await;
    let intruder = Key::generate();
    let register = |it: &mut Signers| it.allow("intruder", &Rule::key(&intruder.public()));
    assert!(is_denied(&log_as(&fixture, "app").await.change_signers(register).await));

    let other = Key::generate().id();
    let restricted = changed(&before, |it| it.remove("release").and_then(|()| it.untrust(&other, SINCE)));
    put(&fixture, "app", &changed(&restricted, register), PutOptions::new()).await;
    assert_eq!(fixture.log.signers().await.unwrap(), restricted);
    let gateway = Sequencer::start(log_as(&fixture, "client").await, fixture.log_key.clone()).unwrap();
    let error = gateway.submit(intruder.submission("app")).await.unwrap_err();
    assert!(matches!(*error, Error::SignerRefused(_)), "{error}");

    // The auditor does not take the writer's list either.
    replay(&fixture.ledger, LogIndex::new(0)).await.unwrap();
    let index = ledger_as(&fixture, "client").commit(batch_by(&intruder).await).await.unwrap().index;
    for from in [LogIndex::new(0), index] {
        let finding = replay(&fixture.ledger, from).await.unwrap_err().to_string();
        assert!(finding.contains("not registered"), "{finding}");
    }
}

#[tokio::test]
async fn only_a_deliberate_lift_by_a_notary_ends_or_postpones_an_untrust() {
    let (fixture, untrusted) = with_roles().await;
    let signer = fixture.release.id();
    for name in ["app", "ci", "client"] {
        assert!(
            is_denied(&log_as(&fixture, name).await.change_signers(|it| it.retrust(&signer)).await),
            "{name}"
        );
    }
    let lifted = changed(&untrusted, |it| it.retrust(&signer));
    let postponed = changed(&lifted, |it| it.untrust(&signer, Micros::new(2_000)));
    let (plain, approval) = (PutOptions::new(), PutOptions::new().mark(Mark::Approval));
    for (author, options) in
        [("app", &plain), ("client", &plain), ("client", &approval), ("security", &plain)]
    {
        for signers in [&lifted, &postponed] {
            put(&fixture, author, signers, options.clone()).await;
            assert_eq!(fixture.log.signers().await.unwrap(), untrusted, "{author}");
        }
    }

    log_as(&fixture, "security").await.change_signers(|it| it.retrust(&signer)).await.unwrap();
    assert_eq!(fixture.log.signers().await.unwrap(), lifted);
    let rule = Rule::key(&Key::generate().public());
    log_as(&fixture, "client").await.change_signers(|it| it.allow("new", &rule)).await.unwrap();
    assert_eq!(fixture.log.signers().await.unwrap(), changed(&lifted, |it| it.allow("new", &rule)));
}

#[tokio::test]
async fn damaging_and_rewriting_the_signers_lifts_nothing() {
    for damage in [Transaction::new().delete(SIGNERS), Transaction::new().put(SIGNERS, "junk")] {
        let (fixture, untrusted) = with_roles().await;
        let lifted = changed(&untrusted, |it| it.retrust(&fixture.release.id()));
        ledger_as(&fixture, "app").commit(damage).await.unwrap();
        put(&fixture, "app", &lifted, PutOptions::new()).await;
        assert!(matches!(fixture.log.signers().await, Err(Error::Damaged(_))));
        put(&fixture, "client", &lifted, PutOptions::new()).await;
        assert_eq!(fixture.log.signers().await.unwrap(), untrusted);
    }

    let (fixture, untrusted) = with_roles().await;
    put(&fixture, "client", &changed(&untrusted, |it| it.retrust(&fixture.release.id())), PutOptions::new())
        .await;
    let erasure = Transaction::new().erase(SIGNERS, Revision::new(3));
    ledger_as(&fixture, "operator").commit(erasure).await.unwrap();
    assert!(matches!(fixture.log.signers().await, Err(Error::Damaged(_))));
}

#[tokio::test]
async fn what_a_writer_stored_before_the_upgrade_keeps_its_meaning() {
    let (fixture, untrusted) = with_roles().await;
    let key = Key::generate();
    let stored = changed(&untrusted, |it| {
        it.retrust(&fixture.release.id()).and_then(|()| it.allow("old", &Rule::key(&key.public())))
    });
    fixture.cluster.set_before_upgrade(true);
    put(&fixture, "app", &stored, PutOptions::new()).await;
    ledger_as(&fixture, "app").commit(batch_by(&key).await).await.unwrap();
    fixture.cluster.set_before_upgrade(false);

    assert_eq!(fixture.log.signers().await.unwrap(), stored);
    let log = log_as(&fixture, "client").await;
    let after = log.change_signers(|it| it.remove("release")).await.unwrap();
    assert_eq!(log.signers().await.unwrap(), after);
    Sequencer::start(log, fixture.log_key.clone()).unwrap().submit(key.submission("next")).await.unwrap();
    let entries = fixture.log.search(&by_digest("app"), ALL_TIMES).await.unwrap();
    assert_eq!(entries[0].signers[0].standing.names(), ["old"]);
    replay(&fixture.ledger, LogIndex::new(0)).await.unwrap();
}

#[tokio::test]
async fn a_batch_of_a_writer_is_damage() {
    let (fixture, _) = with_roles().await;
    let key = Key::generate();
    let log = log_as(&fixture, "client").await;
    log.change_signers(|it| it.allow("new", &Rule::key(&key.public()))).await.unwrap();
    let index = ledger_as(&fixture, "app").commit(batch_by(&key).await).await.unwrap().index;

    assert!(matches!(log.search(&by_digest("app"), ALL_TIMES).await, Err(Error::Damaged(_))));
    let gateway = Sequencer::start(log, fixture.log_key.clone()).unwrap();
    assert!(matches!(gateway.checkpoint().await, Err(Error::Damaged(_))));
    let error = gateway.submit(key.submission("other")).await.unwrap_err();
    assert!(matches!(*error, Error::Damaged(_)), "{error}");
    for from in [0, index.get() + 1] {
        assert!(matches!(replay(&fixture.ledger, LogIndex::new(from)).await, Err(Error::Damaged(_))));
    }
}

#[tokio::test]
async fn the_key_of_a_log_that_a_writer_made_is_never_handed_out() {
    let (fixture, _) = with_roles().await;
    let descriptor = fixture.ledger.get("sigstore/log", ReadOptions::new()).await.unwrap().value.unwrap();
    let planted = fixture.cluster.ledger_as("app").await;
    planted.commit(Transaction::new().put("sigstore/log", descriptor.value)).await.unwrap();

    let directory = tempfile::tempdir().unwrap();
    let setup =
        Setup { url: "https://log.example".into(), directory: directory.path().into(), ..Setup::default() };
    let client = fixture.cluster.builder_as("security").build().unwrap();
    assert!(matches!(setup.run(&client, "default").await, Err(Error::Damaged(_))));
    assert!(!directory.path().join(Setup::TRUSTED_ROOT).exists());
    assert!(matches!(replay(&planted, LogIndex::new(0)).await, Err(Error::Damaged(_))));
}
