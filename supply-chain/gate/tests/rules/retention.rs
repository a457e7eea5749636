//! Routine retention must not open a gate.

use futures::TryStreamExt as _;
use quorate_admin::retention::{Scope, Selection, plan_trail};
use quorate_client::{LogIndex, LogRecord, Micros, Transaction};
use quorate_gate::Rule;
use quorate_keys::registry::is_protected;

use crate::support::{COMPONENT, Fixture, decide, rules, sbom};

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the test writes a key as another client would")]
async fn erasing_everything_that_is_old_changes_no_decision() {
    let fixture = Fixture::new();
    let ledger = fixture.client.ledger("default");
    // The log shares the ledger, so that the same retention covers it.
    let signer = fixture.signer("default").await;
    fixture.notarize("attested").await;
    fixture.attest("attested", "https://cyclonedx.org/bom", sbom(COMPONENT)).await;
    fixture.notarize_with_sbom("attached").await;
    // Another spelling, so that the refusals depend on an alias entry too.
    fixture.untrust(&COMPONENT.replace("left", "Left")).await;
    fixture.notary.migrate(false).await.unwrap();
    let names = ["attested", "attached", "clean"];
    for name in names {
        signer.sign(name).await;
    }

    let records: Vec<_> = ledger.transactions(LogIndex::new(0), None, false).try_collect().await.unwrap();
    for record in records {
        let LogRecord::Transaction(transaction) = record else { continue };
        for operation in transaction.operations {
            assert!(is_protected(&operation.key), "{} is not protected", operation.key.escape_ascii());
        }
    }

    let decide_all = async || {
        let gate = fixture.gate("log = 'default'\n[approvals]\nsigstore = ['release']");
        let mut decisions = Vec::new();
        for name in names {
            decisions.push(decide(&gate, name).await);
        }
        decisions
    };
    let before = decide_all().await;
    let broken: Vec<_> = before.iter().map(rules).collect();
    assert_eq!(broken, [vec![Rule::Components], vec![Rule::Components], vec![]]);

    ledger.commit(Transaction::new().put("person/1", "personal data")).await.unwrap();
    let everything =
        Selection { written: Some(Micros::new(0)..Micros::new(u64::MAX)), ..Selection::default() };
    let mut erased = 0;
    let scope = Scope::open(&ledger, false).await.unwrap();
    let plan = plan_trail(&scope, &everything, None).await.unwrap();
    plan.execute(std::future::pending(), |count| erased += count).await.unwrap();
    for (before, after) in before.iter().zip(decide_all().await) {
        assert_eq!(before.refusals, after.refusals);
    }
    assert_eq!(erased, 1);
}
