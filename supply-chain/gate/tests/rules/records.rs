//! What a decision takes from earlier records: those of the oldest releases, and those that an approval follows.

use quorate_client::{Micros, PutOptions, ReadOptions, Transaction};
use quorate_gate::Rule;
use quorate_keys::registry::INDEXED;
use quorate_notary::rule::Slot;
use quorate_notary::{Artifact, Claim, Kind, NotarizeOptions, Record, Retractable, Status};

use crate::support::{COMPONENT, DEFAULTS, Fixture, artifact, broken_rules};

impl Fixture {
    /// Writes a record alone, as the oldest releases did.
    async fn record_before_upgrade(&self, name: &str, status: Status) {
        let artifact = artifact(name).all()[0].clone();
        let (key, value) =
            (Slot::Record(artifact.sha256).key(), Record::new(&artifact, status, "", &[]).to_bytes());
        self.cluster.set_before_upgrade(true);
        let transaction = Transaction::new().put_reserved(key, value, PutOptions::new());
        self.client.ledger("default").commit(transaction).await.unwrap();
        self.cluster.set_before_upgrade(false);
    }

    async fn value(&self, key: quorate_keys::Key) -> Option<Vec<u8>> {
        let read = self.client.ledger("default").get(key, ReadOptions::new()).await.unwrap();
        read.value.map(|value| value.value.to_vec())
    }
}

#[tokio::test]
async fn an_old_untrust_counts_under_another_spelling_before_and_after_the_first_new_write() {
    let fixture = Fixture::new();
    let entry = || Slot::aliases_of(&artifact(COMPONENT).all()[0].identity()).key();
    let expect_decisions = async || {
        let gate = fixture.gate(DEFAULTS);
        assert_eq!(broken_rules(&gate, COMPONENT).await, [Rule::Untrusted]);
        assert_eq!(broken_rules(&gate, "clean").await, []);
    };
    fixture.record_before_upgrade(COMPONENT, Status::Trusted).await;
    fixture.record_before_upgrade("clean", Status::Trusted).await;
    fixture.record_before_upgrade(&COMPONENT.replace("left", "Left"), Status::Untrusted).await;
    expect_decisions().await;
    assert!(fixture.value(entry()).await.is_none());

    fixture.notarize_as("ci", "unrelated").await;
    assert!(fixture.value(entry()).await.is_some() && fixture.value(INDEXED.root()).await.is_some());
    expect_decisions().await;

    // The alias entry goes with its author, and so must the marker.
    fixture.retract(Retractable::Author("ci".to_owned(), Micros::new(0))).await;
    expect_decisions().await;
}

#[tokio::test]
async fn an_approval_keeps_what_the_build_recorded_as_the_claims_of_the_build() {
    let fixture = Fixture::new();
    let gate = fixture.gate(DEFAULTS);
    let digest = artifact("app").all()[0].sha256;
    let package = "pkg:npm/app@1.0.0";
    let claim = |name: &str, value: &str| Claim {
        attributes: vec![(name.to_owned(), value.to_owned())],
        ..Claim::default()
    };
    let built = vec![Artifact::new("dist/app".to_owned(), Kind::Folder, digest)].into();
    let options = NotarizeOptions { claim: claim("purl", package), ..fixture.listing(COMPONENT) };
    fixture.notary_as("ci").await.notarize(&built, &options).await.unwrap();
    let options = NotarizeOptions { claim: claim("ticket", "7"), ..NotarizeOptions::default() };
    fixture.notary_as("qa").await.notarize(&artifact("app"), &options).await.unwrap();

    let key = Slot::Record(digest).key();
    let record = Record::read(key.as_ref(), &fixture.value(key.clone()).await.unwrap()).unwrap();
    assert_eq!((record.name.as_str(), record.sboms().len()), ("dist/app", 1));
    assert_eq!([&record.metadata["purl"], &record.metadata["ticket"]], [package, "7"]);
    fixture.untrust(COMPONENT).await;
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Components]);
    fixture.untrust(package).await;
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Untrusted]);

    fixture.retract(Retractable::Author("ci".to_owned(), Micros::new(0))).await;
    assert_eq!(broken_rules(&gate, "app").await, []);
}
