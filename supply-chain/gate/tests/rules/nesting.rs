//! Refusals that follow a chain of SBOMs.

use quorate_client::Micros;
use quorate_core::hash::sha256;
use quorate_gate::{Enforcement, Rule};
use quorate_notary::{Claim, Record, Retractable};

use crate::support::{COMPONENT, DEFAULTS, Fixture, artifact, broken_rules, decide, rules, sbom};

const ADVISORY: &str = "MAL-2026-1";

impl Fixture {
    /// Notarizes each name but the last with an SBOM that lists the next. The author of `name` is `name-team`.
    async fn chain(&self, names: &[&str]) {
        for pair in names.windows(2) {
            let notary = self.notary_as(&format!("{}-team", pair[0])).await;
            notary.notarize(&artifact(pair[0]), &self.listing(pair[1])).await.unwrap();
        }
    }

    /// Those of these artifacts that the default gate refuses.
    async fn refused<'a>(&self, names: &[&'a str]) -> Vec<&'a str> {
        let artifacts: Vec<_> = names.iter().map(|name| artifact(name).all()[0].clone()).collect();
        let report = self.gate(DEFAULTS).check(&artifacts.into()).await;
        assert!(report.failure.is_none(), "{report:?}");
        let decided = names.iter().zip(report.decisions);
        decided
            .filter(|(_, decision)| !decision.passes(Enforcement::Enforce))
            .map(|(name, _)| *name)
            .collect()
    }

    async fn exempt(&self, name: &str) {
        let expires = Micros::new(quorate_base::time::clock::now().get() + 3_600_000_000);
        self.notary.exempt(&artifact(name).all()[0], ADVISORY, expires, "a test").await.unwrap();
    }
}

#[tokio::test]
async fn sixteen_sboms_are_followed_and_a_longer_chain_is_refused() {
    let fixture = Fixture::new();
    let gate = fixture.gate(DEFAULTS);
    let names: Vec<_> = (0..17).map(|number| format!("part{number}")).collect();
    fixture.chain(&names.iter().map(String::as_str).chain([COMPONENT]).collect::<Vec<_>>()).await;
    assert_eq!(broken_rules(&gate, "part1").await, []);
    let too_deep = decide(&gate, "part0").await;
    assert_eq!(rules(&too_deep), [Rule::Components]);
    assert!(too_deep.refusals[0].reason.contains("more than 16"), "{too_deep:?}");
    assert!(!too_deep.passes(Enforcement::BreakGlass));

    fixture.untrust(COMPONENT).await;
    let deepest = decide(&gate, "part1").await;
    assert!(deepest.refusals[0].reason.contains(COMPONENT), "{deepest:?}");
}

#[tokio::test]
async fn a_refusal_names_the_path_and_the_author_of_each_sbom() {
    let fixture = Fixture::new();
    fixture.chain(&["app", "server", "codec", COMPONENT]).await;
    fixture.chain(&["codec", "app"]).await;
    fixture.untrust(COMPONENT).await;
    let decision = decide(&fixture.gate(DEFAULTS), "app").await;
    assert_eq!(rules(&decision), [Rule::Components]);
    let path = format!(
        "SBOM from app-team > server > SBOM from server-team > codec > SBOM from codec-team > {COMPONENT}"
    );
    assert!(decision.refusals[0].reason.ends_with(&path), "{decision:?}");
}

#[tokio::test]
async fn one_retraction_clears_all_dependents() {
    let fixture = Fixture::new();
    let dependents = ["app", "server", "tool", "codec"];
    fixture.chain(&["app", "server", "codec", COMPONENT]).await;
    fixture.chain(&["tool", "codec"]).await;
    fixture.untrust(COMPONENT).await;
    assert_eq!(fixture.refused(&dependents).await, dependents);

    let wrong = sha256(&[sbom(COMPONENT).to_string().as_bytes()]).to_string();
    fixture.retract(Retractable::Documents(artifact("codec").all()[0].clone(), vec![wrong])).await;
    assert_eq!(fixture.refused(&[&dependents[..], &[COMPONENT]].concat()).await, [COMPONENT]);
}

#[tokio::test]
async fn the_exception_of_the_artifact_applies_at_every_depth_and_that_of_a_component_to_its_own_sbom() {
    let fixture = Fixture::new();
    let all = ["app", "server", "codec", "tool", "parser"];
    fixture.chain(&["app", "server", "codec", COMPONENT]).await;
    fixture.chain(&["tool", "codec"]).await;
    fixture.chain(&["tool", "parser", COMPONENT]).await;
    let claim =
        Claim { attributes: vec![(Record::ADVISORY.to_owned(), ADVISORY.to_owned())], ..Claim::default() };
    fixture.notary.untrust(&artifact("pkg:npm/left@<2.0.0"), &claim).await.unwrap();
    assert_eq!(fixture.refused(&all).await, all);

    fixture.exempt("server").await;
    assert_eq!(fixture.refused(&all).await, ["app", "codec", "tool", "parser"]);
    fixture.exempt("codec").await;
    assert_eq!(fixture.refused(&all).await, ["tool", "parser"]);
    fixture.exempt("tool").await;
    assert_eq!(fixture.refused(&all).await, ["parser"]);
}
