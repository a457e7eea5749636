//! Attestations that a policy requires, and those that count against an artifact under every policy.

use quorate_core::system::access::Role;
use quorate_gate::{Enforcement, Rule};
use quorate_notary::{Artifacts, NotarizeOptions, Retractable, Source};
use quorate_sigstore::Log;
use rcgen::KeyPair;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256, Sha512};

use crate::support::{COMPONENT, DEFAULTS, Fixture, artifact, broken_rules, decide, rules, sbom, statement};

const PROVENANCE: &str = "https://slsa.dev/provenance/v1";
const SUMMARY: &str = "https://slsa.dev/verification_summary/v1";
const NEEDS_PROVENANCE: &str = "[[attestations]]\ntype = 'https://slsa.dev/provenance'";

fn provenance(name: &str, [repository, git_ref, builder]: [&str; 3]) -> Value {
    let predicate = json!({
        "buildDefinition": {"externalParameters": {"workflow": {"repository": repository, "ref": git_ref}}},
        "runDetails": {"builder": {"id": builder}},
    });
    statement(name, PROVENANCE, &predicate)
}

#[tokio::test]
async fn a_required_attestation_must_have_the_right_subject_type_and_signer() {
    let fixture = Fixture::new();
    let signer = fixture.signer(Log::DEFAULT_LEDGER).await;
    let gate = fixture.gate(NEEDS_PROVENANCE);
    let wanted = statement("app", PROVENANCE, &json!({}));
    fixture.notarize("app").await;
    fixture.store_signed(&signer.key, &statement("other", PROVENANCE, &json!({}))).await;
    fixture
        .store_signed(&signer.key, &statement("app", SUMMARY, &json!({"verificationResult": "PASSED"})))
        .await;
    fixture.store_as("release", &wanted).await;
    fixture.store_signed(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), &wanted).await;
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Attestations]);

    fixture.store_signed(&signer.key, &wanted).await;
    assert_eq!(broken_rules(&gate, "app").await, []);
    for (name, expected) in [("release", &[][..]), ("qa", &[Rule::Attestations])] {
        let gate = fixture.gate(&format!("{NEEDS_PROVENANCE}\nsigners = ['{name}']"));
        assert_eq!(broken_rules(&gate, "app").await, expected, "{name}");
    }
}

#[tokio::test]
async fn an_unsigned_attestation_counts_only_from_a_listed_author() {
    let fixture = Fixture::new();
    let signer = fixture.signer(Log::DEFAULT_LEDGER).await;
    let gate = fixture.gate(&format!("{NEEDS_PROVENANCE}\nauthors = ['ci']"));
    let attempt = |number: u8| statement("app", PROVENANCE, &json!({"attempt": number}));
    fixture.notarize_as("ci", "app").await;
    fixture.store_as("intern", &attempt(1)).await;
    fixture.store_signed(&signer.key, &attempt(2)).await;
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Attestations]);
    fixture.store_as("ci", &attempt(3)).await;
    assert_eq!(broken_rules(&gate, "app").await, []);
}

#[tokio::test]
async fn an_author_that_is_declared_unsigned_can_only_refuse() {
    let fixture = Fixture::new();
    let report = |result: &str| statement("app", SUMMARY, &json!({"verificationResult": result}));
    fixture.cluster.declare_unsigned("ci");
    fixture.notarize_as("ci", "app").await;
    fixture.store_as("ci", &report("PASSED")).await;
    let attested = fixture.gate(&format!("[[attestations]]\ntype = '{SUMMARY}'\nauthors = ['ci', 'qa']"));
    let approved = fixture.gate("[approvals]\nauthors = ['ci', 'qa']");
    for (gate, rule) in [(&attested, Rule::Attestations), (&approved, Rule::Approvals)] {
        let decision = decide(gate, "app").await;
        assert_eq!(rules(&decision), [rule]);
        assert!(decision.refusals[0].reason.contains("ci wrote without a signature"), "{decision:?}");
    }

    fixture.notarize_as("qa", "app").await;
    fixture
        .store_as("qa", &statement("app", SUMMARY, &json!({"verificationResult": "PASSED", "run": 2})))
        .await;
    assert_eq!(broken_rules(&attested, "app").await, []);
    assert_eq!(broken_rules(&approved, "app").await, []);
    fixture.store_as("ci", &report("FAILED")).await;
    assert_eq!(broken_rules(&attested, "app").await, [Rule::Attestations]);
}

#[tokio::test]
async fn anonymous_counts_as_an_author_only_where_it_may_approve() {
    for (has_access_control, expected) in [(false, &[][..]), (true, &[Rule::Attestations])] {
        let fixture = Fixture::new();
        fixture.notarize("app").await;
        if has_access_control {
            fixture.cluster.grant("anonymous", Role::Writer);
            fixture.cluster.close();
        }
        fixture.attest("app", PROVENANCE, json!({})).await;
        let gate = fixture.gate(&format!("{NEEDS_PROVENANCE}\nauthors = ['anonymous']"));
        assert_eq!(broken_rules(&gate, "app").await, expected);
    }
}

#[tokio::test]
async fn a_reported_failure_refuses_until_it_is_retracted() {
    let tests = "https://in-toto.io/attestation/test-result/v0.1";
    for (kind, field) in [(SUMMARY, "verificationResult"), (tests, "result")] {
        let fixture = Fixture::new();
        let gate = fixture.gate(&format!("[[attestations]]\ntype = '{kind}'\nauthors = ['ci']"));
        let [failed, passed] =
            ["FAILED", "PASSED"].map(|result| statement("app", kind, &json!({field: result})));
        fixture.notarize("app").await;
        for report in [&failed, &passed] {
            fixture.store_as("ci", report).await;
            let decision = decide(&gate, "app").await;
            assert_eq!(rules(&decision), [Rule::Attestations], "{report}");
            assert!(decision.refusals[0].reason.contains("FAILED"), "{decision:?}");
        }
        let digest = hex::encode(Sha256::digest(failed.to_string()));
        fixture.retract(Retractable::Documents(artifact("app").all()[0].clone(), vec![digest])).await;
        assert_eq!(broken_rules(&gate, "app").await, [], "{kind}");
    }
}

#[tokio::test]
async fn one_provenance_must_state_the_repository_the_ref_and_the_builder() {
    let fixture = Fixture::new();
    let wanted @ [repository, git_ref, builder] =
        ["https://git.example/app", "refs/tags/v1", "https://ci.example/hosted"];
    let gate = fixture.gate(&format!(
        "{NEEDS_PROVENANCE}\nauthors = ['ci']\nrepository = '{repository}'\nref = 'refs/tags/*'\nbuilder = '{builder}'"
    ));
    fixture.notarize("app").await;
    for (author, document) in [
        ("ci", statement("app", PROVENANCE, &json!({}))),
        ("ci", provenance("app", ["https://git.example/app-fork", git_ref, builder])),
        ("ci", provenance("app", [repository, "refs/heads/v1", builder])),
        ("ci", provenance("app", [repository, git_ref, "https://ci.example/laptop"])),
        ("intern", provenance("app", [repository, "refs/tags/v2", builder])),
    ] {
        fixture.store_as(author, &document).await;
        assert_eq!(broken_rules(&gate, "app").await, [Rule::Attestations], "{document}");
    }
    fixture.store_as("ci", &provenance("app", wanted)).await;
    assert_eq!(broken_rules(&gate, "app").await, []);
}

#[tokio::test]
async fn an_sbom_counts_whatever_its_predicate_type_is() {
    let fixture = Fixture::new();
    let gate = fixture.gate(DEFAULTS);
    fixture.untrust(COMPONENT).await;
    for name in ["https://cyclonedx.org/bom/v9", "https://vendor.example/inventory", PROVENANCE] {
        fixture.notarize(name).await;
        fixture.attest(name, name, sbom(COMPONENT)).await;
        let decision = decide(&gate, name).await;
        assert!(decision.refusals[0].reason.contains(COMPONENT), "{decision:?}");
        assert!(!decision.passes(Enforcement::BreakGlass));
    }
}

#[tokio::test]
async fn an_attestation_of_a_sha512_counts_against_the_bare_sha256_but_never_for_it() {
    let fixture = Fixture::new();
    let path = fixture.directory.path().join("app");
    std::fs::write(&path, "app").unwrap();
    let file = Artifacts::hash([Source::parse(path).unwrap()]).await.unwrap();
    fixture.notary.notarize(&file, &NotarizeOptions::default()).await.unwrap();
    let by_sha512 = |kind, predicate| {
        let mut statement = statement("app", kind, &predicate);
        statement["subject"] = json!([{"digest": {"sha512": hex::encode(Sha512::digest("app"))}}]);
        statement
    };

    // The stored SHA-512 is only the claim of the record's author.
    fixture.store_as("ci", &by_sha512(PROVENANCE, json!({}))).await;
    let demanding = fixture.gate(&format!("{NEEDS_PROVENANCE}\nauthors = ['ci']"));
    assert_eq!(rules(&demanding.check(&file).await.decisions[0]), []);
    assert_eq!(broken_rules(&demanding, "app").await, [Rule::Attestations]);

    let gate = fixture.gate(DEFAULTS);
    fixture.store_as("ci", &by_sha512("https://cyclonedx.org/bom", sbom(COMPONENT))).await;
    assert_eq!(broken_rules(&gate, "app").await, []);
    fixture.untrust(COMPONENT).await;
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Components]);
}
