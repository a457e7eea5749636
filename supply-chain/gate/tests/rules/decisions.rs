//! Each rule of a policy. The gates live through the changes, so a decision that was kept for too long fails these tests too.

use std::time::Duration;

use quorate_gate::{Enforcement, Gate, Rule};
use quorate_sigstore::Log;
use serde_json::json;
use tokio::time::Instant;

use crate::support::{COMPONENT, DEFAULTS, Fixture, artifact, broken_rules, decide, rules};

#[tokio::test]
async fn no_policy_and_no_override_lets_an_untrusted_artifact_pass() {
    let fixture = Fixture::new();
    let strict = fixture.gate(DEFAULTS);
    let lenient = fixture.gate("unknown = 'allow'\nunsupported = 'allow'");
    let expect = async |by_strict: &[Rule], by_lenient: &[Rule]| {
        let decision = decide(&strict, "app").await;
        assert_eq!(rules(&decision), by_strict);
        assert_eq!(decision.passes(Enforcement::Enforce), by_strict.is_empty());
        assert_eq!(decision.passes(Enforcement::BreakGlass), by_strict != [Rule::Untrusted]);
        assert_eq!(broken_rules(&lenient, "app").await, by_lenient);
    };
    expect(&[Rule::Unknown], &[]).await;
    fixture.notarize("app").await;
    expect(&[], &[]).await;
    fixture.unsupport("app").await;
    expect(&[Rule::Unsupported], &[]).await;
    fixture.untrust("app").await;
    expect(&[Rule::Untrusted], &[Rule::Untrusted]).await;
}

#[tokio::test]
async fn approvals_count_distinct_listed_parties_since_the_last_untrust() {
    let fixture = Fixture::new();
    let signer = fixture.signer(Log::DEFAULT_LEDGER).await;
    let gate = fixture.gate("[approvals]\ncount = 2\nauthors = ['ci', 'qa']\nsigstore = ['release']");
    for principal in ["ci", "ci", "intern"] {
        fixture.notarize_as(principal, "app").await;
    }
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Approvals]);
    signer.sign("app").await;
    assert_eq!(broken_rules(&gate, "app").await, []);

    fixture.untrust("app").await;
    fixture.retrust_as("qa", "app").await;
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Approvals]);
    signer.sign("app").await;
    assert_eq!(broken_rules(&gate, "app").await, []);

    signer.log().change_signers(|signers| signers.remove("release")).await.unwrap();
    assert_eq!(broken_rules(&gate, "app").await, [Rule::Approvals]);
    fixture.notarize_as("ci", "app").await;
    assert_eq!(broken_rules(&gate, "app").await, []);
}

#[tokio::test]
async fn the_components_of_an_sbom_count_as_the_policy_says() {
    let fixture = Fixture::new();
    let default = fixture.gate(DEFAULTS);
    let strict = fixture.gate("components = 'require'\nunknown_components = 'refuse'");
    fixture.notarize("app").await;
    assert_eq!(broken_rules(&strict, "app").await, [Rule::Components]);
    fixture.notarize_with_sbom("app").await;
    assert_eq!(broken_rules(&default, "app").await, []);
    assert_eq!(broken_rules(&strict, "app").await, [Rule::UnknownComponents]);
    fixture.notarize(COMPONENT).await;
    assert_eq!(broken_rules(&strict, "app").await, []);

    // A later record without an SBOM does not hide the component.
    fixture.untrust(COMPONENT).await;
    fixture.notarize("app").await;
    assert_eq!(broken_rules(&default, "app").await, [Rule::Components]);
    assert_eq!(broken_rules(&fixture.gate("components = 'ignore'"), "app").await, []);

    // Break-glass overrides the artifact's own refusal, but not that of its component.
    fixture.unsupport("app").await;
    let decision = decide(&default, "app").await;
    assert_eq!(rules(&decision), [Rule::Components, Rule::Unsupported]);
    assert!(!decision.passes(Enforcement::BreakGlass));
}

#[tokio::test]
async fn an_unreadable_sbom_is_a_refusal() {
    let fixture = Fixture::new();
    fixture.notarize("app").await;
    fixture.attest("app", "https://cyclonedx.org/bom", json!({"components": 7})).await;
    assert_eq!(broken_rules(&fixture.gate(DEFAULTS), "app").await, [Rule::Components]);
}

#[tokio::test]
async fn during_an_outage_only_what_the_same_policy_last_allowed_passes() {
    let fixture = Fixture::new();
    let gate = |client, policy| {
        Gate::new(
            client,
            quorate_gate::parse_policy(policy).unwrap(),
            "default",
            Some(fixture.directory.path()),
        )
    };
    let before = gate(&fixture.client, DEFAULTS);
    for name in ["allowed", "withdrawn"] {
        fixture.notarize(name).await;
        assert_eq!(broken_rules(&before, name).await, []);
    }
    fixture.notarize("unseen").await;
    fixture.untrust("withdrawn").await;
    assert_eq!(broken_rules(&before, "withdrawn").await, [Rule::Untrusted]);

    fixture.cluster.set_available(false);
    let impatient = fixture.cluster.builder().timeout(Duration::from_millis(50)).build().unwrap();
    for (policy, name, expected) in [
        (DEFAULTS, "allowed", &[][..]),
        (DEFAULTS, "withdrawn", &[Rule::Unavailable]),
        (DEFAULTS, "unseen", &[Rule::Unavailable]),
        ("components = 'require'", "allowed", &[Rule::Unavailable]),
    ] {
        let report = gate(&impatient, policy).check(&artifact(name)).await;
        assert_eq!(rules(&report.decisions[0]), expected, "{name}: {report:?}");
        assert_eq!(report.decisions[0].is_reused, expected.is_empty(), "{name}");
    }
}

#[tokio::test]
async fn a_cluster_that_is_silent_until_the_deadline_is_an_outage() {
    let fixture = Fixture::new();
    let patient = fixture.cluster.builder().timeout(Duration::from_secs(3600)).build().unwrap();
    let gate = Gate::new(
        &patient,
        quorate_gate::parse_policy(DEFAULTS).unwrap(),
        "default",
        Some(fixture.directory.path()),
    );
    fixture.notarize("allowed").await;
    fixture.notarize("unseen").await;
    assert_eq!(broken_rules(&gate, "allowed").await, []);

    fixture.cluster.set_available(false);
    tokio::time::pause();
    for (name, expected) in [("allowed", &[][..]), ("unseen", &[Rule::Unavailable])] {
        let deadline = Instant::now() + Duration::from_secs(8);
        let report = gate.check_until(&artifact(name), deadline).await;
        assert_eq!(rules(&report.decisions[0]), expected, "{name}: {report:?}");
        assert!(Instant::now() <= deadline + Duration::from_millis(1));
    }
}

#[tokio::test]
async fn the_reports_follow_the_mode_and_say_what_lifts_a_refusal() {
    let fixture = Fixture::new();
    fixture.notarize("app").await;
    fixture.untrust("app").await;
    let app = artifact("app");
    for (mode, allowed) in [("enforce", false), ("report", true)] {
        let gate = fixture.gate(&format!("mode = '{mode}'"));
        let summary = json!(gate.summarize(&app).await.unwrap());
        let decided = &summary["artifacts"][0];
        assert_eq!([&summary["allowed"], &decided["allowed"]], [allowed, allowed]);
        assert_eq!([&decided["mode"], &decided["status"]], [mode, "untrusted"]);

        let explanation = gate.explain(&app, "app").await.unwrap();
        assert_eq!(explanation.allowed, allowed);
        let remedies = explanation.artifacts[0].remedies();
        assert!(matches!(&remedies[..], [(_, command)] if command.contains("--retrust")), "{remedies:?}");
    }
}
