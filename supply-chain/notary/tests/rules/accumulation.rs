//! The edges of reading histories and repairing them. The gate's model test covers sequences of operations.

use quorate_client::{Micros, PutOptions, ReadOptions, Transaction};
use quorate_core::system::access::Role;
use quorate_notary::rule::Slot;
use quorate_notary::{Claim, NotarizeOptions, Notary, Requirements, Retractable, Verdict};
use serde_json::json;

use crate::support::Fixture;

const COMPONENT: &str = "pkg:npm/left@1.0.0";

async fn builder(fixture: &Fixture) -> Notary {
    fixture.cluster.grant("anonymous", Role::Reader);
    fixture.cluster.grant("ci", Role::Builder);
    fixture.cluster.grant("security", Role::Notary);
    fixture.cluster.close();
    Notary::new(fixture.cluster.ledger_as("ci").await)
}

async fn concerns(fixture: &Fixture, names: &str) -> Vec<usize> {
    let result = fixture.notary.authenticate(&fixture.hash(names).await, &Requirements::default()).await;
    result.unwrap().findings.iter().map(|finding| finding.concerns.len()).collect()
}

/// Files that are always recorded together are read by transaction, and the others by key.
#[tokio::test]
async fn the_first_sbom_of_files_that_were_recorded_many_times_still_counts() {
    let fixture = Fixture::new().await;
    for number in 0..20 {
        fixture.write(&format!("dist/{number:02}"), &number.to_string());
    }
    fixture.write("sbom", &format!("{COMPONENT}\n"));
    fixture.notarize_with("dist", fixture.attaching("sbom")).await.unwrap();
    for names in ["dist", "dist/00", "dist", "dist"] {
        fixture.notarize(names).await;
    }
    assert_eq!(concerns(&fixture, "dist").await, [0; 20]);
    fixture.untrust(COMPONENT).await;
    assert_eq!(concerns(&fixture, "dist").await, [1; 20]);

    // The transaction no longer shows this value, so the history of its key has to say why.
    let second = quorate_client::Revision::new(2);
    fixture.commit(Transaction::new().erase(fixture.key("dist/19").await, second)).await;
    let mut expected = [1; 20];
    expected[19] = 2;
    assert_eq!(concerns(&fixture, "dist").await, expected);
    assert_eq!(fixture.verdicts("dist").await, [Verdict::Untrusted; 20]);
}

/// With few attestations their index is listed as a whole. With many, the file is hashed with every algorithm.
#[tokio::test]
async fn an_attestation_counts_under_the_sha512_of_a_file() {
    const SHA512_OF_ABC: &str = "ddaf35a193617abacc417349ae20413112e6fa4e89a97ea20a9eeee64b55d39a\
        2192992a274fc1a836ba3c23a3feebbd454d4423643ce80e2a9ac94fa54ca49f";
    let fixture = Fixture::new().await;
    fixture.write("app", "abc");
    fixture.write("other", "abd");
    let index_key = |subject: &str| format!("attestation/{subject}/{}", "0".repeat(64));
    fixture.commit(Transaction::new().put(index_key(SHA512_OF_ABC), "junk")).await;
    assert_eq!(concerns(&fixture, "app other").await, [1, 0]);
    let unrelated = (0..100).map(|number| index_key(&format!("{number:064}")));
    fixture.commit(unrelated.fold(Transaction::new(), |all, key| all.put(key, "junk"))).await;
    assert_eq!(concerns(&fixture, "app other").await, [1, 0]);
}

#[tokio::test]
async fn a_full_or_damaged_alias_entry_does_not_block_an_untrust() {
    let full: Vec<_> =
        (0..14_000).map(|number| format!("pkg:npm/left@0.{number}.0-{}", "x".repeat(40))).collect();
    let planted = json!({"refers_to": ["pkg:npm/Left@1.0.0"], "known_as": []});
    for junk in [json!({"refers_to": full, "known_as": []}), json!("junk"), planted] {
        let fixture = Fixture::new().await;
        builder(&fixture).await;
        let artifacts = fixture.hash("pkg:npm/Left@1.0.0").await;
        let entry = Slot::aliases_of(&artifacts.all()[0].identity()).to_string();
        let thief = fixture.cluster.ledger_as("ci").await;
        thief.commit(Transaction::new().put(entry.clone(), junk.to_string())).await.unwrap();

        let security = Notary::new(fixture.cluster.ledger_as("security").await);
        security.untrust(&artifacts, &Claim::default()).await.unwrap();
        let written = fixture.ledger.get(&entry, ReadOptions::new()).await.unwrap().value.unwrap();
        assert!(written.value.len() < 1_000);
        let plan = security.plan_retraction(&Retractable::Author("ci".to_owned(), Micros::new(0))).await;
        security.retract(&plan.unwrap(), "stolen").await.unwrap();
        assert_eq!(fixture.verdicts(COMPONENT).await, [Verdict::Untrusted]);
    }
}

#[tokio::test]
async fn a_record_of_the_largest_size_does_not_block_an_untrust() {
    const LARGEST: usize = 4 << 20;
    for (field, start) in [("note", ""), ("purl", "pkg:npm/left@1.0.0-")] {
        let fixture = Fixture::new().await;
        builder(&fixture).await;
        fixture.write("large", "large");
        fixture.write("other", "other");
        let key = fixture.key("large").await;
        let record = |padding: usize| {
            let metadata = json!({field: format!("{start}{}", "x".repeat(padding))});
            json!({"Name": "large", "Kind": "file", "Size": 5, "Hash": key, "Metadata": metadata}).to_string()
        };
        let thief = fixture.cluster.ledger_as("ci").await;
        thief.commit(Transaction::new().put(key.clone(), record(LARGEST - record(0).len()))).await.unwrap();
        assert_eq!(fixture.verdicts("large").await, [Verdict::Trusted]);

        let security = Notary::new(fixture.cluster.ledger_as("security").await);
        security.untrust(&fixture.hash("other large").await, &Claim::default()).await.unwrap();
        assert_eq!(fixture.verdicts("other large").await, [Verdict::Untrusted; 2], "{field}");
    }
}

#[tokio::test]
async fn a_retraction_repairs_the_values_that_earlier_releases_read() {
    let fixture = Fixture::new().await;
    let ci = builder(&fixture).await;
    let thief = Notary::new(fixture.cluster.ledger_as("security").await);
    fixture.cluster.grant("admin", Role::Administrator);
    let admin = Notary::new(fixture.cluster.ledger_as("admin").await);
    let [lifted, forged] = ["pkg:npm/lifted@1", "pkg:npm/forged@1"];
    let plain = NotarizeOptions::default();
    admin.untrust(&fixture.hash(lifted).await, &Claim::default()).await.unwrap();
    let lift = NotarizeOptions { retrust: true, ..NotarizeOptions::default() };
    thief.notarize(&fixture.hash(&format!("{lifted} {forged}")).await, &lift).await.unwrap();
    // Neither of these saw the untrust, so neither has decided to lift it.
    admin.notarize(&fixture.hash(lifted).await, &plain).await.unwrap();
    ci.notarize(&fixture.hash(lifted).await, &plain).await.unwrap();

    let what = Retractable::Author("security".to_owned(), Micros::new(0));
    let retract = async || admin.retract(&admin.plan_retraction(&what).await.unwrap(), "").await.unwrap();
    assert!(retract().await.index.is_some());
    let current = async |name| {
        let key = fixture.key(name).await;
        let value = fixture.ledger.get(&key, ReadOptions::new()).await.unwrap().value;
        Verdict::of(key.as_bytes(), value.as_ref().map(|value| &*value.value))
    };
    assert_eq!([current(lifted).await, current(forged).await], [Verdict::Untrusted, Verdict::Unknown]);
    assert_eq!(fixture.verdicts(&format!("{lifted} {forged}")).await, [Verdict::Untrusted, Verdict::Unknown]);
    let amendment = Transaction::new().put_with(fixture.key(lifted).await, "", PutOptions::new().amendment());
    assert!(fixture.cluster.ledger_as("ci").await.commit(amendment).await.unwrap_err().is_sealed());

    let again = retract().await;
    assert_eq!((again.index, again.repairs), (None, 0));
}

#[tokio::test]
async fn an_erased_retraction_fails_closed_until_it_is_retracted_itself() {
    let fixture = Fixture::new().await;
    let first = fixture.notarize("pkg:npm/a@1").await;
    fixture.notarize(COMPONENT).await;
    let retract = async |index| {
        let plan = fixture.notary.plan_retraction(&Retractable::Transaction(index)).await.unwrap();
        fixture.notary.retract(&plan, "").await.unwrap().index.unwrap()
    };
    let decision = retract(first.position(&first.artifacts.all()[0]).unwrap().0).await;
    let key = quorate_keys::registry::RETRACTIONS.root();
    fixture.commit(Transaction::new().erase(key, quorate_client::Revision::FIRST)).await;
    let review = fixture.notary.review(fixture.hash(COMPONENT).await.all()).await.unwrap().remove(0);
    assert_eq!(review.own.verdict, Verdict::Invalid);
    assert_eq!(review.own.lift_command().unwrap(), format!("quorate retract --transaction {decision}"));
    retract(decision).await;
    assert_eq!(fixture.verdicts(COMPONENT).await, [Verdict::Trusted]);
}
