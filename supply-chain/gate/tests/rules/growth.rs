//! The calls and bytes of a check depend on what is distinct in a history, and the shortcuts behind that change no verdict.
#![expect(clippy::disallowed_methods, reason = "tests write keys as other clients would")]

use std::fs;
use std::time::Duration;

use quorate_client::{Client, Revision, Transaction};
use quorate_gate::Decision;
use quorate_notary::{
    Artifacts, Claim, Filter, NotarizeOptions, Notary, Retractable, StoredFile, Verdict, store_file,
};
use serde_json::{Value, json};

use crate::support::{COMPONENT, DEFAULTS, Fixture, artifact, decide, gate_of, statement};

const PROVENANCE: &str = "https://slsa.dev/provenance/v1";
const PADDING: usize = 100_000;

/// A client that remembers nothing. With a paused clock, a short timeout would end calls that wait for a parser's thread.
pub(crate) fn new_client(fixture: &Fixture) -> Client {
    fixture.cluster.builder().timeout(Duration::from_secs(600)).build().unwrap()
}

/// The result of some work with a [new client](new_client), and the calls and bytes that it took. The clock is paused meanwhile,
/// because a client repeats a read that seems slow, which on a busy machine would count twice.
async fn counted<T>(fixture: &Fixture, work: impl Future<Output = T>) -> (T, usize, usize) {
    let (calls, bytes) = (fixture.cluster.calls(), fixture.cluster.bytes_read());
    tokio::time::pause();
    let result = work.await;
    tokio::time::resume();
    (result, fixture.cluster.calls() - calls, fixture.cluster.bytes_read() - bytes)
}

/// The decision on `app`, and the calls and bytes that it took.
pub(crate) async fn cost(fixture: &Fixture, client: &Client, policy: &str) -> (Decision, usize, usize) {
    counted(fixture, decide(&gate_of(client, policy), "app")).await
}

async fn verdict(client: &Client) -> Verdict {
    decide(&gate_of(client, DEFAULTS), "app").await.verdict()
}

fn nightly(night: usize, component: &str) -> Value {
    let components = json!([{"purl": component}]);
    json!({"bomFormat": "CycloneDX", "serialNumber": night, "padding": "x".repeat(PADDING), "components": components})
}

async fn attach(fixture: &Fixture, name: &str, sbom: &Value) {
    let path = fixture.directory.path().join("sbom.json");
    fs::write(&path, sbom.to_string()).unwrap();
    let options = NotarizeOptions { sboms: vec![path], ..NotarizeOptions::default() };
    fixture.notary.notarize(&artifact(name), &options).await.unwrap();
}

/// Attaches an SBOM with any listing, or without one.
async fn attach_claiming(fixture: &Fixture, name: &str, sbom: &Value, listing: Option<&str>) -> StoredFile {
    let ledger = fixture.client.ledger("default");
    let file = store_file(&ledger, Default::default(), "sbom", sbom.to_string().as_bytes()).await.unwrap();
    let mut attributes =
        vec![("sbom.sha256".into(), file.sha256.clone()), ("sbom.size".into(), file.size.to_string())];
    attributes.extend(listing.map(|listing| ("sbom.listing".into(), listing.to_owned())));
    let options =
        NotarizeOptions { claim: Claim { attributes, ..Claim::default() }, ..NotarizeOptions::default() };
    fixture.notary.notarize(&artifact(name), &options).await.unwrap();
    file
}

async fn listing_of(fixture: &Fixture, name: &str) -> String {
    let record = fixture.notary.inspect(artifact(name).all()[0].key()).await.unwrap().record().unwrap();
    record.metadata["sbom.listing"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn sboms_with_the_same_components_are_read_once_and_all_count() {
    let fixture = Fixture::new();
    attach(&fixture, "app", &nightly(0, COMPONENT)).await;
    for night in 1..20 {
        attach(&fixture, "app", &nightly(night, "pkg:npm/right@1.0.0")).await;
    }
    let (decision, _, bytes) = cost(&fixture, &new_client(&fixture), DEFAULTS).await;
    assert_eq!(decision.verdict(), Verdict::Trusted);
    assert!((2 * PADDING..4 * PADDING).contains(&bytes), "{bytes}");
    assert_eq!(fixture.notary.examine(artifact("app").all()).await.unwrap()[0].documents.len(), 20);
    fixture.untrust(COMPONENT).await;
    assert_eq!(verdict(&fixture.client).await, Verdict::Untrusted);
}

#[tokio::test]
async fn sboms_without_a_listing_and_attested_ones_are_read_only_by_the_first_check() {
    let fixture = Fixture::new();
    for night in 0..10 {
        attach_claiming(&fixture, "app", &nightly(night, COMPONENT), None).await;
        fixture.attest("app", "https://cyclonedx.org/bom", nightly(night, COMPONENT)).await;
    }
    let client = new_client(&fixture);
    let (_, _, first) = cost(&fixture, &client, DEFAULTS).await;
    let (decision, _, second) = cost(&fixture, &client, DEFAULTS).await;
    assert!(first > 20 * PADDING && second < 3 * PADDING, "{first} {second}");
    assert_eq!(decision.verdict(), Verdict::Trusted);
    fixture.untrust(COMPONENT).await;
    assert_eq!(verdict(&client).await, Verdict::Untrusted);
}

#[tokio::test]
async fn the_loss_of_an_sbom_that_is_not_read_still_refuses() {
    for is_claimed in [true, false] {
        for damage in 0..3 {
            let fixture = Fixture::new();
            attach(&fixture, "other", &nightly(9, COMPONENT)).await;
            let listing = is_claimed.then_some(listing_of(&fixture, "other").await);
            let first = attach_claiming(&fixture, "app", &nightly(0, COMPONENT), listing.as_deref()).await;
            attach_claiming(&fixture, "app", &nightly(1, COMPONENT), listing.as_deref()).await;
            assert_eq!(verdict(&fixture.client).await, Verdict::Trusted);
            let part = first.keys().next().unwrap();
            let transaction = match damage {
                0 => Transaction::new().erase(part, Revision::FIRST),
                1 => Transaction::new().delete(part),
                _ => Transaction::new().put(part, "y".repeat(first.size)),
            };
            fixture.client.ledger("default").commit(transaction).await.unwrap();
            assert_eq!(verdict(&fixture.client).await, Verdict::Invalid, "{is_claimed} {damage}");
        }
    }
}

#[tokio::test]
async fn a_false_listing_hides_nothing_that_another_record_states() {
    let fixture = Fixture::new();
    let (harmless, harmful) = (nightly(1, "pkg:npm/right@1.0.0"), nightly(0, COMPONENT));
    fixture.untrust(COMPONENT).await;
    attach(&fixture, "other", &harmless).await;
    let lie = listing_of(&fixture, "other").await;

    // The only SBOM with a listing is always read.
    attach_claiming(&fixture, "alone", &harmful, Some(&lie)).await;
    assert_eq!(decide(&fixture.gate(DEFAULTS), "alone").await.verdict(), Verdict::Untrusted);

    for honest_first in [true, false] {
        let name = format!("app {honest_first}");
        for is_honest in [honest_first, !honest_first] {
            match is_honest {
                true => attach(&fixture, &name, &harmful).await,
                false => drop(attach_claiming(&fixture, &name, &harmful, Some(&lie)).await),
            }
        }
        attach(&fixture, &name, &harmless).await;
        assert_eq!(decide(&fixture.gate(DEFAULTS), &name).await.verdict(), Verdict::Untrusted);
    }

    // The honest statement is that of a component.
    attach(&fixture, "library", &harmful).await;
    attach_claiming(&fixture, "app", &harmful, Some(&lie)).await;
    attach(&fixture, "app", &harmless).await;
    attach(&fixture, "app", &crate::support::sbom("library")).await;
    assert_eq!(verdict(&new_client(&fixture)).await, Verdict::Untrusted);
}

#[tokio::test]
async fn the_calls_for_authors_and_attestations_do_not_grow_with_the_builds() {
    let fixture = Fixture::new();
    let policy = |author: &str| {
        format!(
            "[approvals]\nauthors = ['{author}']\n[[attestations]]\ntype = '{PROVENANCE}'\nauthors = ['ci']"
        )
    };
    let mut calls = Vec::new();
    for builds in [0..20, 20..60] {
        for build in builds {
            fixture.notarize_as("ci", "app").await;
            fixture.store_as("ci", &statement("app", PROVENANCE, &json!({"build": build}))).await;
        }
        for (author, expected) in [("ci", Verdict::Trusted), ("qa", Verdict::OtherAuthor)] {
            let (decision, count, _) = cost(&fixture, &new_client(&fixture), &policy(author)).await;
            assert_eq!(decision.verdict(), expected);
            calls.push(count);
        }
    }
    // A replica that seems slow is asked once more.
    assert!(calls[2] <= calls[0] + 4 && calls[3] <= calls[1] + 4, "{calls:?}");
}

#[tokio::test]
async fn an_old_attestation_meets_a_rule_that_the_newer_ones_do_not() {
    let fixture = Fixture::new();
    fixture.notarize("app").await;
    for (build, author) in ["ci", "other", "other", "other"].into_iter().enumerate() {
        fixture.store_as(author, &statement("app", PROVENANCE, &json!({"build": build}))).await;
    }
    let policy = format!("[[attestations]]\ntype = '{PROVENANCE}'\nauthors = ['ci']");
    assert_eq!(decide(&fixture.gate(&policy), "app").await.verdict(), Verdict::Trusted);
}

#[tokio::test]
async fn retracted_records_and_attestations_are_not_fetched() {
    let fixture = Fixture::new();
    fixture.notarize("app").await;
    let thief = fixture.notary_as("thief").await;
    for number in 0..30 {
        let claim = Claim { attributes: vec![("note".into(), "x".repeat(3 * PADDING))], ..Claim::default() };
        thief
            .notarize(&artifact("app"), &NotarizeOptions { claim, ..NotarizeOptions::default() })
            .await
            .unwrap();
        fixture.store_as("thief", &statement("app", PROVENANCE, &nightly(number, COMPONENT))).await;
    }
    let (_, _, before) = cost(&fixture, &new_client(&fixture), DEFAULTS).await;
    fixture.retract(Retractable::Author("thief".into(), Default::default())).await;
    let (decision, _, after) = cost(&fixture, &new_client(&fixture), DEFAULTS).await;
    assert_eq!(decision.verdict(), Verdict::Trusted);
    // The current value, and the first page of the history.
    assert!(before > 120 * PADDING && after < 30 * PADDING, "{before} {after}");
}

#[tokio::test]
async fn a_list_reads_the_history_of_an_artifact_once() {
    let fixture = Fixture::new();
    for _ in 0..100 {
        fixture.notarize("app").await;
    }
    let (_, _, one_check) = cost(&fixture, &new_client(&fixture), DEFAULTS).await;
    let notary = Notary::new(new_client(&fixture).ledger("default"));
    let list = async {
        let mut records = notary.list(Filter { latest: true, ..Filter::default() }).await.unwrap();
        let (mut pages, mut rows) = (0, 0);
        while let Some(page) = records.next_page().await.unwrap() {
            (pages, rows) = (pages + 1, rows + page.len());
        }
        (pages, rows)
    };
    let ((pages, rows), _, bytes) = counted(&fixture, list).await;
    assert!(pages > 2 && rows == 1 && bytes < 2 * one_check, "{pages} {rows} {bytes} {one_check}");
}

/// For so many artifacts, the gate lists all attestations and alias entries of the ledger instead of reading those of each.
#[tokio::test]
async fn a_write_about_another_artifact_ends_no_cached_decision() {
    let fixture = Fixture::new();
    let names: Vec<_> = (0..300).map(|number| format!("app {number}")).collect();
    let all: Artifacts = names.iter().map(|name| artifact(name).all()[0].clone()).collect::<Vec<_>>().into();
    fixture.notary.notarize(&all, &NotarizeOptions::default()).await.unwrap();
    fixture.untrust(COMPONENT).await;
    let gate = gate_of(&new_client(&fixture), DEFAULTS);
    let check = async || {
        let (report, _, bytes) = counted(&fixture, gate.check(&all)).await;
        (report.decisions.iter().filter(|it| !it.refusals.is_empty()).count(), bytes)
    };
    let (_, first) = check().await;
    fixture.attest("other", PROVENANCE, json!({})).await;
    let (refused, second) = check().await;
    assert!(refused == 0 && second < first / 10, "{refused} {first} {second}");

    fixture.attest("app 7", "https://cyclonedx.org/bom", crate::support::sbom(COMPONENT)).await;
    assert_eq!(check().await.0, 1);
    let entry = json!({"refers_to": [], "known_as": [COMPONENT]}).to_string();
    let key = format!("notary/digest/{}", all.all()[8].key());
    fixture.client.ledger("default").commit(Transaction::new().put(key, entry)).await.unwrap();
    assert_eq!(check().await.0, 2);
}
