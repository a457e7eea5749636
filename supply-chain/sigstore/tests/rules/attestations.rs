//! Storing and listing attestations.

use quorate_client::{ReadOptions, Transaction};
use quorate_sigstore::{Attestations, Document, Error};

use crate::support::{Fixture, Key, statement};

fn document(text: impl ToString) -> Document {
    Document::parse_all(text.to_string().into()).unwrap().remove(0)
}

#[tokio::test]
async fn a_signed_attestation_needs_a_registered_or_given_key() {
    let fixture = Fixture::new().await;
    let store =
        Attestations::open(fixture.cluster.ledger().await, Some(fixture.log.clone().into())).await.unwrap();
    let subjects = ["a".repeat(64)];
    let stranger = Key::generate();
    let registered = document(fixture.release.envelope(&statement(&subjects)));
    let unregistered = document(stranger.envelope(&statement(&subjects)));
    let unsigned = document(statement(&subjects));

    let given = [stranger.public()];
    for (document, keys) in [(&unregistered, &[][..]), (&registered, &given), (&unsigned, &given)] {
        assert!(matches!(store.verify(document.clone(), keys).await, Err(Error::Unverified(_))));
    }
    for (document, keys) in [(registered, &[][..]), (unregistered, &given), (unsigned, &[])] {
        store.store(&store.verify(document, keys).await.unwrap()).await.unwrap();
    }
    let mut standings = Vec::new();
    for listed in store.list(&subjects).await.unwrap() {
        standings.push(listed.verified.unwrap().signers.first().map(|signer| signer.standing.word()));
    }
    assert_eq!(standings, [Some("registered"), Some("unregistered"), None]);
}

#[tokio::test]
async fn an_attestation_beyond_a_limit_of_sboms_is_not_stored() {
    let store = Attestations::open(quorate_memory::MemoryCluster::new().ledger().await, None).await.unwrap();
    let subjects = ["a".repeat(64)];
    for (length, refusal) in [(16_385, Some("limit of 16 KiB")), (16_384, None)] {
        let mut text: serde_json::Value = serde_json::from_str(&statement(&subjects)).unwrap();
        text["predicate"] =
            serde_json::json!({"bomFormat": "CycloneDX", "components": [{"name": "a".repeat(length)}]});
        let stored = store.store(&store.verify(document(text), &[]).await.unwrap()).await;
        match refusal {
            Some(refusal) => assert!(stored.unwrap_err().to_string().contains(refusal)),
            None => stored.unwrap(),
        }
        assert_eq!(store.list(&subjects).await.unwrap().len(), usize::from(refusal.is_none()));
    }
}

#[test]
fn a_document_whose_parts_would_fill_the_memory_is_refused() {
    let material = |entries: String| {
        format!(r#"{{"version": 1, "verification_material": {{"transparency_entries": [{entries}0]}}}}"#)
    };
    for (text, limit) in
        [(material(r#"{"":0},"#.repeat(120_000)), "192 MiB"), ("{}".repeat(10_001), "10,000 documents")]
    {
        let error = Document::parse_all(text.into()).unwrap_err().to_string();
        assert!(error.contains(limit), "{error}");
    }
}

#[tokio::test]
async fn a_reference_is_written_again_only_as_an_amendment() {
    let ledger = quorate_memory::MemoryCluster::new().ledger().await;
    let store = Attestations::open(ledger.clone(), None).await.unwrap();
    let subjects = ["a".repeat(64)];
    let attestation = store.verify(document(statement(&subjects)), &[]).await.unwrap();
    let key = format!("attestation/{}/{}", subjects[0], attestation.sha256);
    let stores_an_amendment = async || {
        store.store(&attestation).await.unwrap();
        assert!(store.list(&subjects).await.unwrap()[0].verified.is_ok());
        ledger.get(&key, ReadOptions::new()).await.unwrap().value.unwrap().is_amendment()
    };
    assert!(!stores_an_amendment().await);
    for loss in [Transaction::new().put(key.clone(), "junk"), Transaction::new().delete(key.clone())] {
        ledger.commit(loss).await.unwrap();
        assert!(stores_an_amendment().await);
    }
}

#[tokio::test]
async fn a_listing_trusts_no_key_that_a_writer_can_change() {
    let ledger = quorate_memory::MemoryCluster::new().ledger().await;
    let store = Attestations::open(ledger.clone(), None).await.unwrap();
    let [a, b, other] = ["a", "b", "c"].map(|digit| digit.repeat(64));
    let subjects = [a.clone(), b.clone()];
    let attestation = store.verify(document(statement(&subjects)), &[]).await.unwrap();
    let key = |subject: &str| format!("attestation/{subject}/{}", attestation.sha256);
    let validity = async |subjects: &[String]| {
        store.list(subjects).await.unwrap().iter().map(|listed| listed.verified.is_ok()).collect::<Vec<_>>()
    };
    store.store(&attestation).await.unwrap();
    let reference = ledger.get(key(&a), ReadOptions::new()).await.unwrap();
    store.store(&attestation).await.unwrap();
    assert_eq!(ledger.get(key(&a), ReadOptions::new()).await.unwrap().size, reference.size);
    assert_eq!(validity(&subjects).await, [true]);

    let moved = Transaction::new().put(key(&other), reference.value.unwrap().value).delete(key(&a));
    ledger.commit(moved).await.unwrap();
    assert_eq!(validity(&[other]).await, [false]);
    assert_eq!(validity(&[a]).await, [false]);
    assert_eq!(validity(&subjects).await, [true]);

    let part = format!("attestation-document/{}/0", attestation.sha256);
    ledger.commit(Transaction::new().put(part, statement(&[b]))).await.unwrap();
    assert_eq!(validity(&subjects).await, [false]);
}
