//! A builder writes more about an artifact than a check may read. Only that artifact is refused, and a notary can still act.
#![expect(clippy::disallowed_methods, reason = "tests write keys as other clients would")]

use quorate_client::{Ledger, Mark, PutOptions, Transaction};
use quorate_gate::{Enforcement, Gate};
use quorate_notary::rule::Slot;
use quorate_notary::{
    Artifact, Artifacts, Claim, Identity, Kind, NotarizeOptions, Notary, Notice, Record, Requirements,
    Retractable, Status, Verdict,
};
use serde_json::json;

use crate::growth::{cost, new_client};
use crate::support::{DEFAULTS, Fixture, artifact, decide, statement};

const SMALL: &str = "max_memory_mib = 1";

fn small_notary(fixture: &Fixture) -> Notary {
    fixture.notary.clone().with_max_memory(1 << 20)
}

fn all(names: &[&str]) -> Artifacts {
    names.iter().map(|name| artifact(name).all()[0].clone()).collect::<Vec<_>>().into()
}

async fn verdicts(gate: &Gate, names: &[&str]) -> Vec<Verdict> {
    let report = gate.check(&all(names)).await;
    assert!(report.failure.is_none(), "{report:?}");
    report.decisions.iter().map(|decision| decision.verdict()).collect()
}

async fn amend(ledger: &Ledger, key: &str, value: Vec<u8>) {
    let options = PutOptions::new().amendment().mark(Mark::Approval);
    ledger.commit(Transaction::new().put_with(key.to_owned(), value, options)).await.unwrap();
}

async fn flood(fixture: &Fixture, artifact: &Artifact) {
    let thief = fixture.cluster.ledger_as("thief").await;
    let record = Record::new(artifact, Status::Trusted, "", &[("note".into(), "x".repeat(300_000))]);
    for _ in 0..5 {
        amend(&thief, &artifact.key(), record.to_bytes()).await;
    }
}

async fn retract_thief(fixture: &Fixture) {
    let notary = small_notary(fixture);
    let plan =
        notary.plan_retraction(&Retractable::Author("thief".into(), Default::default())).await.unwrap();
    notary.retract(&plan, "stolen").await.unwrap();
}

#[tokio::test]
async fn too_many_records_refuse_one_artifact_until_they_are_retracted() {
    use Verdict::{Invalid, Trusted};
    let fixture = Fixture::new();
    let names = ["before", "app", "after"];
    fixture.notary.notarize(&all(&names), &NotarizeOptions::default()).await.unwrap();
    flood(&fixture, &artifact("app").all()[0]).await;

    assert_eq!(verdicts(&fixture.gate(DEFAULTS), &names).await, [Trusted; 3]);
    assert_eq!(verdicts(&fixture.gate(SMALL), &names).await, [Trusted, Invalid, Trusted]);
    assert!(!decide(&fixture.gate(SMALL), "app").await.passes(Enforcement::BreakGlass));
    let checked = small_notary(&fixture).authenticate(&all(&names), &Requirements::default()).await.unwrap();
    assert_eq!(
        checked.findings.iter().map(|it| it.assessment.verdict).collect::<Vec<_>>(),
        [Trusted, Invalid, Trusted]
    );

    retract_thief(&fixture).await;
    assert_eq!(verdicts(&fixture.gate(SMALL), &names).await, [Trusted; 3]);
}

#[tokio::test]
async fn an_untrust_that_cannot_read_the_history_counts_under_the_first_alias_and_outlives_the_thief() {
    let fixture = Fixture::new();
    let id = "ab".repeat(20);
    let mut commit = Artifact { kind: Kind::Git, ..artifact("app").all()[0].clone() };
    commit.metadata.insert("git.commit".into(), id.clone());
    fixture.notary.notarize(&vec![commit.clone()].into(), &NotarizeOptions::default()).await.unwrap();
    fixture.notarize("other").await;
    flood(&fixture, &commit).await;
    // The thief lists the referral first, so that it would be retracted with this write.
    let entry = json!({"refers_to": [format!("hash:{}", commit.sha256)], "known_as": []});
    let slot = Slot::aliases_of(&Identity::commit(&id).unwrap());
    amend(&fixture.cluster.ledger_as("thief").await, &slot.to_string(), entry.to_string().into()).await;

    let recorded = small_notary(&fixture).untrust(&all(&["other", "app"]), &Claim::default()).await.unwrap();
    assert!(matches!(recorded.artifacts.notices(), [Notice::AliasesUnread(_)]));
    retract_thief(&fixture).await;
    let names = ["other", "app", &format!("pkg:github/acme/app@{id}")];
    assert_eq!(verdicts(&fixture.gate(SMALL), &names).await, [Verdict::Untrusted; 3]);
}

#[tokio::test]
async fn an_untrust_succeeds_although_its_aliases_do_not_fit_into_a_transaction() {
    let fixture = Fixture::new();
    fixture.notarize("app").await;
    let known_as: Vec<_> = (0..5_000).map(|number| format!("git:{number:040}")).collect();
    let entry = json!({"refers_to": [], "known_as": known_as}).to_string();
    let slot = Slot::Digest(artifact("app").all()[0].sha256);
    amend(&fixture.cluster.ledger_as("thief").await, &slot.to_string(), entry.into()).await;
    fixture.untrust("app").await;
    assert_eq!(decide(&fixture.gate(SMALL), "app").await.verdict(), Verdict::Invalid);
    retract_thief(&fixture).await;
    assert_eq!(decide(&fixture.gate(SMALL), "app").await.verdict(), Verdict::Untrusted);
}

#[tokio::test]
async fn a_document_with_too_many_components_can_be_retracted() {
    let fixture = Fixture::new();
    fixture.notarize("app").await;
    let components: Vec<_> =
        (0..3_000).map(|number| json!({"purl": format!("pkg:npm/p{number}@1")})).collect();
    let sbom = json!({"bomFormat": "CycloneDX", "components": components});
    fixture.store_as("thief", &statement("app", "https://cyclonedx.org/bom", &sbom)).await;
    assert_eq!(decide(&fixture.gate(SMALL), "app").await.verdict(), Verdict::Invalid);

    let (notary, app) = (small_notary(&fixture), artifact("app").all()[0].clone());
    let stated = notary.stated_documents(std::slice::from_ref(&app)).await.unwrap();
    let sha256 = stated[0][0].key.rsplit('/').next().unwrap().to_owned();
    let plan = notary.plan_retraction(&Retractable::Documents(app, vec![sha256])).await.unwrap();
    notary.retract(&plan, "junk").await.unwrap();
    assert_eq!(decide(&fixture.gate(SMALL), "app").await.verdict(), Verdict::Trusted);
}

#[tokio::test]
async fn the_history_of_the_marker_that_every_check_reads_costs_nothing() {
    let fixture = Fixture::new();
    fixture.notarize("app").await;
    let writer = fixture.cluster.ledger_as("thief").await;
    for _ in 0..20 {
        writer.commit(Transaction::new().put("notary/indexed", vec![0; 100_000])).await.unwrap();
    }
    let (decision, _, bytes) = cost(&fixture, &new_client(&fixture), SMALL).await;
    assert_eq!(decision.verdict(), Verdict::Trusted);
    assert!(bytes < 300_000, "{bytes}");
}

#[tokio::test]
async fn an_sbom_that_is_stated_with_several_sizes_fails_no_check() {
    let fixture = Fixture::new();
    fixture.notarize_with_sbom("app").await;
    let app = artifact("app").all()[0].clone();
    let mut record = fixture.notary.inspect(app.key()).await.unwrap().record().unwrap();
    let thief = fixture.cluster.ledger_as("thief").await;
    for (sizes, expected) in [(1..4, Verdict::Trusted), (4..20, Verdict::Invalid)] {
        for size in sizes {
            record.metadata.insert("sbom.size".into(), size.to_string().into());
            amend(&thief, &app.key(), record.to_bytes()).await;
        }
        assert_eq!(verdicts(&fixture.gate(DEFAULTS), &["app"]).await, [expected]);
    }
}
