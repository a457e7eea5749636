//! Rotating the keys of a signer, and the protection of the signers by a seal.

use quorate_client::{LogIndex, Micros, PutOptions, Query, ReadOptions, Revision, Transaction};
use quorate_sigstore::{Error, Rule, Search, Setup, Signers, Standing};
use serde_json::json;

use crate::support::{ALL_TIMES, Authority, Fixture, Key, by_digest, hashed_rekord, replay};

const SIGNERS: &str = "sigstore/signers";

async fn amend(fixture: &Fixture, key: &str, value: impl AsRef<[u8]>) -> LogIndex {
    let amendment = PutOptions::new().amendment();
    let transaction = Transaction::new().put_with(key.to_owned(), value.as_ref().to_vec(), amendment);
    fixture.ledger.commit(transaction).await.unwrap().index
}

async fn stored(fixture: &Fixture, key: &str) -> Vec<u8> {
    fixture.ledger.get(key, ReadOptions::new()).await.unwrap().value.unwrap().value.into()
}

#[tokio::test]
async fn all_keys_of_a_signer_have_its_one_name() {
    let fixture = Fixture::new().await;
    let sequencer = fixture.sequencer();
    let later = [Key::generate(), Key::generate()];
    sequencer.submit(fixture.release.submission("app")).await.unwrap();
    for key in &later {
        fixture.log.change_signers(|it| it.rotate("release", &Rule::key(&key.public()))).await.unwrap();
        sequencer.submit(key.submission("app")).await.unwrap();
    }
    let standings = async || {
        let entries = fixture.log.search(&by_digest("app"), ALL_TIMES).await.unwrap();
        entries.iter().map(|logged| logged.signers[0].standing.to_string()).collect::<Vec<_>>()
    };
    let registered = "registered as release";
    assert_eq!(standings().await, [registered; 3]);
    replay(&fixture.ledger, LogIndex::new(0)).await.unwrap();

    fixture.log.change_signers(|it| it.untrust(&fixture.release.id(), Micros::new(0))).await.unwrap();
    assert_eq!(standings().await, [registered, registered, "untrusted"]);
    fixture.log.change_signers(|it| it.remove("release")).await.unwrap();
    assert_eq!(standings().await, ["not registered", "not registered", "untrusted"]);
}

#[test]
fn a_rotation_needs_a_registered_name_and_a_trusted_key() {
    let keys = [Key::generate(), Key::generate(), Key::generate()];
    let [first, second, stolen] = keys.each_ref().map(|key| Rule::key(&key.public()));
    let mut signers = Signers::default();
    signers.untrust(&keys[2].id(), Micros::new(0)).unwrap();
    signers.allow("dana", &first).unwrap();
    for (result, words) in [
        (signers.allow("dana", &second), "quorate sigstore rotate dana"),
        (signers.allow("dana#2", &second), "letters"),
        (signers.rotate("eli", &second), "not registered"),
        (signers.rotate("dana", &stolen), "untrusted"),
    ] {
        let error = result.unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }

    signers.rotate("dana", &second).unwrap();
    for rule in [&first, &second] {
        signers.rotate("dana", rule).unwrap();
        signers.allow("dana", rule).unwrap();
    }
    signers.allow("dana-2", &first).unwrap();
    // Earlier releases reject any other field.
    let rules = json!({"dana": first, "dana#2": second, "dana-2": first});
    assert_eq!(json!(signers), json!({"rules": rules, "untrusted": {keys[2].id().to_string(): 0}}));
    signers.remove("dana").unwrap();
    assert_eq!(signers.registrations().collect::<Vec<_>>(), [("dana-2", &first)]);
}

#[tokio::test]
async fn a_certificate_that_matches_two_rules_of_a_signer_has_one_name() {
    let fixture = Fixture::new().await;
    let authority = Authority::generate();
    fixture.log.change_signers(|it| it.allow("dana", &authority.rule("dana@example.org"))).await.unwrap();
    fixture.log.change_signers(|it| it.rotate("dana", &authority.rule("dana@*"))).await.unwrap();
    let key = Key::generate();
    let verifier = authority.verifier(&key, "dana@example.org");
    let submission = hashed_rekord("app", &key.sign("app"), &verifier);
    fixture.sequencer().submit(submission).await.unwrap();
    let entries = fixture.log.search(&by_digest("app"), ALL_TIMES).await.unwrap();
    assert_eq!(entries[0].signers[0].standing, Standing::Registered(vec!["dana".to_owned()]));
}

#[tokio::test]
async fn an_amendment_neither_registers_a_signer_nor_lifts_an_untrust() {
    let fixture = Fixture::new().await;
    let sequencer = fixture.sequencer();
    let [stolen, intruder] = [Key::generate(), Key::generate()];
    let mut forged =
        fixture.log.change_signers(|it| it.allow("old", &Rule::key(&stolen.public()))).await.unwrap();
    forged.remove("release").unwrap();
    forged.allow("intruder", &Rule::key(&intruder.public())).unwrap();
    let mut expected =
        fixture.log.change_signers(|it| it.untrust(&stolen.id(), Micros::new(0))).await.unwrap();
    sequencer.submit(fixture.release.submission("before")).await.unwrap();

    amend(&fixture, SIGNERS, "junk").await;
    let amended_at = amend(&fixture, SIGNERS, json!(forged).to_string()).await;
    assert_eq!(fixture.log.signers().await.unwrap(), expected);
    for key in [&stolen, &intruder] {
        let error = sequencer.submit(key.submission("app")).await.unwrap_err();
        assert!(matches!(*error, Error::SignerRefused(_)), "{error}");
    }
    sequencer.submit(fixture.release.submission("after")).await.unwrap();
    for from in [0, amended_at.get() + 1] {
        replay(&fixture.ledger, LogIndex::new(from)).await.unwrap();
    }

    let rule = Rule::key(&Key::generate().public());
    expected.allow("new", &rule).unwrap();
    fixture.log.change_signers(|it| it.allow("new", &rule)).await.unwrap();
    assert_eq!(fixture.log.signers().await.unwrap(), expected);
}

#[tokio::test]
async fn an_amendment_does_not_hide_the_loss_of_the_signers() {
    let expiring = PutOptions::new().expires_at(Micros::from_secs(4_000_000_000).unwrap());
    let empty = json!(Signers::default()).to_string();
    for loss in [
        Transaction::new().delete(SIGNERS),
        Transaction::new().erase(SIGNERS, Revision::new(2)),
        Transaction::new().put_with(SIGNERS, empty.clone(), expiring),
    ] {
        let fixture = Fixture::new().await;
        fixture.ledger.commit(loss).await.unwrap();
        amend(&fixture, SIGNERS, &empty).await;
        assert!(matches!(fixture.log.signers().await, Err(Error::Damaged(_))));
    }
}

#[tokio::test]
async fn the_signers_are_sealed_on_creation_on_every_change_and_on_request() {
    let fixture = Fixture::new().await;
    let directory = tempfile::tempdir().unwrap();
    let setup =
        Setup { url: "https://new.example".into(), directory: directory.path().into(), ..Setup::default() };
    let new = setup.run(&fixture.cluster.client(), "new").await.unwrap();
    assert!(new.is_sealed().await.unwrap());

    let unseal = async || {
        fixture.ledger.commit(Transaction::new().unseal(SIGNERS)).await.unwrap();
        assert!(!fixture.log.is_sealed().await.unwrap());
    };
    unseal().await;
    fixture.log.change_signers(|it| it.untrust(&fixture.release.id(), Micros::new(0))).await.unwrap();
    assert!(!fixture.log.seal().await.unwrap());
    unseal().await;
    assert!(fixture.log.seal().await.unwrap());
    assert!(!fixture.log.seal().await.unwrap());

    unseal().await;
    let genuine = stored(&fixture, SIGNERS).await;
    amend(&fixture, SIGNERS, json!(Signers::default()).to_string()).await;
    assert!(fixture.log.seal().await.unwrap());
    assert!(fixture.log.is_sealed().await.unwrap());
    assert_eq!(stored(&fixture, SIGNERS).await, genuine);
}

#[tokio::test]
async fn a_batch_that_amends_the_head_is_damage() {
    // A builder can create every key of a batch except the head. This batch is valid, and is copied from another log.
    let fixture = Fixture::new().await;
    let source = Fixture::new().await;
    source
        .log
        .change_signers(|it| it.rotate("release", &Rule::key(&fixture.release.public())))
        .await
        .unwrap();
    source.sequencer().submit(fixture.release.submission("app")).await.unwrap();
    let head = stored(&source, "sigstore/head").await;
    let mut batch = Transaction::new().put_with("sigstore/head", head, PutOptions::new().amendment());
    for prefix in ["sigstore/entry/", "sigstore/digest/", "sigstore/signer/"] {
        let scan = source.ledger.scan(Query::Prefix(prefix.into()), ReadOptions::new());
        for entry in scan.all().await.unwrap() {
            batch = batch.put(entry.key, entry.value.unwrap().value);
        }
    }
    let index = fixture.ledger.commit(batch).await.unwrap().index;

    for search in [by_digest("app"), Search::Signer(fixture.release.id())] {
        assert!(matches!(fixture.log.search(&search, ALL_TIMES).await, Err(Error::Damaged(_))));
    }
    let sequencer = fixture.sequencer();
    assert!(matches!(sequencer.checkpoint().await, Err(Error::Damaged(_))));
    let error = sequencer.submit(fixture.release.submission("other")).await.unwrap_err();
    assert!(matches!(*error, Error::Damaged(_)), "{error}");
    for from in [0, index.get() + 1] {
        assert!(matches!(replay(&fixture.ledger, LogIndex::new(from)).await, Err(Error::Damaged(_))));
    }
}

#[test]
fn lost_untrusts_and_removals_are_repeated_but_nothing_that_admits_a_signer() {
    let [kept, removed, stolen, added] = [(); 4].map(|()| Key::generate());
    let mut restored = Signers::default();
    for (name, key) in [("kept", &kept), ("removed", &removed), ("stolen", &stolen)] {
        restored.allow(name, &Rule::key(&key.public())).unwrap();
    }
    let mut restricted = restored.clone();
    restricted.remove("removed").unwrap();
    restricted.untrust(&stolen.id(), Micros::new(5)).unwrap();
    let mut widened = restored.clone();
    widened.allow("added", &Rule::key(&added.public())).unwrap();

    let revisions = [restored.clone(), restricted.clone(), widened];
    assert_eq!(restored.restrict_as(&revisions).len(), 2);
    assert_eq!(restored, restricted);
    assert!(restored.restrict_as(&revisions).is_empty());
}
