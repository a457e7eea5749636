//! A refusal stays until a notary lifts it, and the command line says why. These tests need real access control;
//! `supply-chain/notary/tests/rules` tests the rule itself.

use quorate_tests::{cluster::Cluster, shell::Shell};
use serde_json::{Value, json};

use crate::{access::add, artifacts::run};

const GATE: &str = "quorate authenticate --gate gate.toml";

/// A cluster with access control enabled, and the ledger `builds`.
struct Scene {
    _cluster: Cluster,
    administrator: Shell,
    builder: Shell,
    notary: Shell,
}

impl Scene {
    fn new() -> Self {
        let cluster = Cluster::start(1);
        let administrator = Shell::of(&cluster).operator();
        let principal = |name, role| {
            let key = add(&administrator, name, role, "builds");
            Shell::of(&cluster).with("QUORATE_API_KEY", key).with("QUORATE_LEDGER", "builds")
        };
        let builder = principal("ci", "builder");
        let notary = principal("security", "notary");
        run(&administrator, 0, "quorate ledger create builds && quorate access close --yes");
        run(&administrator, 0, r#"echo 'ledger = "builds"' > gate.toml"#);
        run(&administrator, 0, "for name in app tool; do echo $name > $name; done");
        run(&administrator, 0, "for name in left right; do echo pkg:npm/$name@1 > $name.bom; done");
        Self { _cluster: cluster, administrator, builder, notary }
    }

    fn sha256(&self, file: &str) -> String {
        run(&self.builder, 0, &format!("sha256sum < {file}")).stdout[..64].to_owned()
    }

    fn explain(&self, artifact: &str) -> Value {
        run(&self.builder, 0, &format!("quorate explain {artifact} -o json")).document()["artifacts"][0]
            .take()
    }
}

#[track_caller]
fn assert_contains(text: &str, expected: &[&str]) {
    for part in expected {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}

#[test]
fn a_builder_adds_facts_and_only_a_notary_removes_them() {
    let scene = Scene::new();
    run(&scene.builder, 0, "quorate notarize app tool");
    run(&scene.builder, 0, "quorate notarize app --sbom left.bom --sbom right.bom");
    run(&scene.builder, 0, &format!("quorate notarize app && {GATE} app"));
    let allowed = scene.explain("app");
    assert_eq!((&allowed["allowed"], &allowed["approvals"][2]["author"]), (&json!(true), &json!("ci")));

    a_builder_cannot_lift_an_untrust(&scene);
    every_command_refuses_an_untrusted_component(&scene);
    a_wrong_sbom_is_explained_and_retracted(&scene);
    the_writes_of_a_stolen_key_are_retracted(&scene);
}

fn a_builder_cannot_lift_an_untrust(scene: &Scene) {
    let Scene { builder, notary, .. } = scene;
    let key = scene.sha256("tool");
    run(builder, 0, &format!("quorate get {key} --raw > record"));
    run(notary, 0, "quorate untrust tool --attr reason=backdoor");
    let refused = |code, command: &str| {
        let ran = run(builder, code, &format!("quorate {command}"));
        let (_, next) = ran.stderr.split_once("next:").unwrap_or_else(|| panic!("{command}: {}", ran.stderr));
        assert_contains(next, &["a notary"]);
        run(builder, 4, "quorate authenticate tool");
    };
    refused(4, "notarize tool");
    refused(4, "notarize tool --retrust");
    refused(4, "unsupport tool");
    refused(1, "untrust app");
    refused(1, &format!("put {key} --file record"));
    refused(1, &format!("put {key} --file record --expires-in 1h"));
    refused(1, &format!("delete {key}"));
    refused(1, &format!("delete _seal/{key}"));

    let untrust = scene.explain(&key)["withdrawals"][0].take();
    assert_eq!([&untrust["recorded"]["author"], &untrust["reason"]], ["security", "backdoor"]);
    refused(1, &format!("retract --transaction {}", untrust["recorded"]["index"]));
    run(notary, 0, untrust["lift"].as_str().unwrap());
    run(builder, 0, &format!("quorate notarize tool && {GATE} tool"));

    // Not even a notary lifts by replacing the record.
    run(notary, 0, &format!("quorate untrust tool && quorate put {key} --file record"));
    refused(4, "notarize tool");
    run(notary, 0, "quorate notarize tool --retrust");
    run(builder, 0, "quorate notarize tool");
}

fn every_command_refuses_an_untrusted_component(Scene { builder, notary, .. }: &Scene) {
    run(notary, 0, r"quorate untrust pkg:npm/right@1 --reason $'steals\e[2J\ntokens'");
    let concern = "its component pkg:npm/right@1 is untrusted";
    run(builder, 0, "mkdir many && for n in {1..21}; do echo $n > many/$n; done && quorate notarize many");
    for artifacts in ["app", "many app"] {
        let ran = run(builder, 4, &format!("quorate authenticate {artifacts}"));
        assert_contains(
            &ran.stdout,
            &[concern, r"steals\u{1b}[2J\ntokens", "path: SBOM from ci > pkg:npm/right@1"],
        );
        assert_contains(&ran.stderr, &["use a build without it"]);
    }
    let document = run(builder, 4, "quorate authenticate app tool -o json").document();
    assert_eq!(document["artifacts"][0]["concerns"][0]["component"], "pkg:npm/right@1");
    assert_eq!(document["artifacts"][1]["concerns"].to_string(), "[]");

    assert_contains(&run(builder, 0, "quorate where-used right").stdout, &["untrusted  pkg:npm/right@1"]);
    let document = run(builder, 0, "quorate inspect app -o json").document();
    assert_eq!(document["sboms"].as_array().unwrap().len(), 2);
    assert_contains(&run(builder, 0, "quorate inspect app").stdout, &[concern]);
}

fn a_wrong_sbom_is_explained_and_retracted(scene: &Scene) {
    let Scene { administrator, builder, notary, .. } = scene;
    let sbom = scene.sha256("right.bom");
    run(builder, 4, &format!("quorate notarize app --sbom left.bom && {GATE} app"));

    // Only the policy names the ledger here.
    let page = run(administrator, 0, "quorate explain app --gate gate.toml").stdout;
    assert_contains(
        &page,
        &["REFUSED", &sbom, "by ci", "by security", r"steals\u{1b}[2J\ntokens", "components:"],
    );
    assert!(page.lines().all(|line| line.chars().count() <= 100), "{page}");
    let (_, retract) = page.split_once("If this SBOM is wrong, retract it:\n").unwrap();
    let retract = retract.trim();

    run(builder, 1, retract);
    run(notary, 4, &format!("{retract} --dry-run && {GATE} app"));
    run(administrator, 0, &format!("{retract} --reason 'another build' && {GATE} app"));
    run(notary, 4, retract);
    run(builder, 4, "quorate where-used right");
    run(builder, 0, "quorate where-used left");
}

fn the_writes_of_a_stolen_key_are_retracted(scene: &Scene) {
    let Scene { administrator, builder, notary, .. } = scene;
    run(builder, 0, "echo malware > malware && quorate notarize malware");
    let since = scene.explain("malware")["approvals"][0]["time"].take();
    run(builder, 4, &format!("quorate notarize tool --sbom right.bom && {GATE} tool"));

    let retract = format!("quorate retract --ledger builds --author ci --since {since}");
    let unconfirmed = run(administrator, 2, &retract).stderr;
    assert_contains(
        &unconfirmed,
        &["2 trusted records", "legitimate", "still has a key", "--i-understand ci"],
    );
    run(administrator, 0, "quorate access revoke ci --all");
    assert!(!run(administrator, 0, &format!("{retract} --dry-run")).stderr.contains("still has a key"));
    run(notary, 0, "quorate authenticate malware");

    run(notary, 0, &format!("{retract} --i-understand ci --reason stolen"));
    run(notary, 4, "quorate authenticate malware");
    run(notary, 0, &format!("{GATE} app tool"));
    run(notary, 4, "quorate where-used right");
    assert_contains(&run(notary, 0, &retract).stdout, &["nothing was changed"]);
}

#[test]
fn the_commands_that_an_explanation_suggests_end_the_refusal() {
    let scene = Scene::new();
    let Scene { administrator, builder, notary, .. } = &scene;
    let retract_document = |artifact: &str| {
        run(builder, 4, &format!("{GATE} {artifact}"));
        run(notary, 0, scene.explain(artifact)["documents"][0]["retract"].as_str().unwrap());
        run(builder, 0, &format!("{GATE} {artifact}"));
    };

    // As docs/operations/erasure.md describes it.
    run(builder, 0, "quorate notarize app --signer alice && quorate notarize app tool");
    run(notary, 0, "quorate notarize app --retrust");
    let key = scene.sha256("app");
    run(administrator, 0, &format!("quorate erase {key} --revision 1 --i-understand {key} --ledger builds"));
    assert_contains(&run(builder, 4, "quorate authenticate app").stdout, &["invalid", "was erased"]);
    retract_document("app");

    // This attestation names the file only by its SHA-512.
    let sha512 = &run(builder, 0, "sha512sum < tool").stdout[..128];
    let statement = json!({
        "_type": "https://in-toto.io/Statement/v1",
        "subject": [{"name": "tool", "digest": {"sha512": sha512}}],
        "predicateType": "https://cyclonedx.org/bom",
        "predicate": {"bomFormat": "CycloneDX", "components": [{"name": "left", "purl": "pkg:npm/left@1"}]},
    });
    run(builder, 0, &format!("echo '{statement}' | quorate attest -"));
    run(notary, 0, "quorate untrust pkg:npm/left@1 && quorate where-used left");
    retract_document("tool");
    run(builder, 4, "quorate where-used left");

    run(notary, 0, "quorate put _privileged/notary/retractions junk");
    run(builder, 4, &format!("{GATE} app"));
    run(notary, 0, scene.explain("app")["withdrawals"][0]["lift"].as_str().unwrap());
    run(builder, 0, &format!("{GATE} app tool"));
}
