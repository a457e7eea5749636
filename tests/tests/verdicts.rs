//! An untrusted artifact never passes, as docs/notarizing.md describes. `supply-chain/notary/tests/rules` tests the rules themselves.

use std::time::Duration;

use quorate_notary::{Artifacts, Notary, Requirements, Source};
use quorate_tests::{cluster::Cluster, house, shell::Shell};
use serde_json::json;

use crate::artifacts::run;

const CHECK: &str = "quorate authenticate --detailed-exit-codes";

#[tokio::test]
async fn the_command_line_and_rust_give_the_verdicts_of_the_table() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator().with("CASES", house::root().join("tests/verdicts/cases"));
    let table =
        run(&shell.clone().within(Duration::from_secs(300)), 0, r#"mkdir cases && cd cases && "$CASES""#)
            .stdout;
    let (expected, names): (Vec<_>, Vec<_>) =
        table.lines().map(|line| line.split_once('\t').unwrap()).unzip();
    assert!(names.len() > 40, "{table}");
    let differences = |found: Vec<&str>| {
        assert_eq!(found.len(), expected.len());
        let rows = names.iter().zip(&expected).zip(found).filter(|((_, expected), found)| *expected != found);
        rows.map(|((name, expected), found)| format!("{name}: {found}, not {expected}")).collect::<Vec<_>>()
    };

    let document =
        run(&shell, 20, &format!("cd cases && {CHECK} -o json '{}'", names.join("' '"))).document();
    let statuses =
        document["artifacts"].as_array().unwrap().iter().map(|row| row["status"].as_str().unwrap());
    assert_eq!(differences(statuses.collect()), [""; 0]);

    // One at a time, so that no verdict depends on a key that was read for another artifact.
    let (notary, mut statuses) = (Notary::new(cluster.client("rust-trust").ledger("default")), Vec::new());
    let directory = shell.dir().with_file_name("cases");
    for name in &names {
        let name = match name.split_once("://") {
            Some((scheme, path)) => format!("{scheme}://{}", directory.join(path).display()),
            None if name.contains(':') => (*name).to_owned(),
            None => directory.join(name).display().to_string(),
        };
        let artifacts = Artifacts::hash([Source::parse(name).unwrap()]).await.unwrap();
        let result = notary.authenticate(&artifacts, &Requirements::default()).await.unwrap();
        statuses.push(result.findings[0].assessment.verdict.word());
    }
    assert_eq!(differences(statuses), [""; 0]);

    let described = json!({"bomFormat": "CycloneDX", "metadata": {"component": {"name": "xz", "purl": "pkg:rpm/xz@5.6-1"}},
        "components": [{"name": "unknown", "version": "1"}]});
    let ran = run(&shell, 20, &format!("echo '{described}' | {CHECK} sbom://- --allow unknown"));
    assert!(ran.stdout.contains("the subject of"), "{}", ran.stdout);

    let listed = run(&shell, 0, "quorate list --name stdlib@v1 --status untrusted -o json").document();
    assert_eq!(listed["artifacts"][0]["status"], "trusted");
    run(&shell, 0, "quorate inspect cases/wheel | grep 'status now: untrusted (as pkg:pypi/demo@1.0.0'");
}

#[test]
fn only_an_explicit_decision_lifts_an_untrust() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator();
    let warnings = |command: &str| {
        run(&shell, 0, &format!("quorate {command} -o json")).document()["warnings"].to_string()
    };
    run(&shell, 0, "echo a > a && echo b > b && quorate untrust a pkg:npm/Left@1.0.0");
    for refused in ["notarize b a", "unsupport b a", "notarize pkg:npm/left@1.0.0"] {
        let ran = run(&shell, 4, &format!("quorate {refused}"));
        assert!(ran.stderr.contains("--retrust"), "{}", ran.stderr);
    }
    let refusal = run(&shell, 4, "quorate notarize a -o json").stderr;
    assert!(refusal.contains(r#""reason":"retrust_required""#), "{refusal}");
    assert!(!run(&shell, 4, "quorate authenticate a").stdout.contains("at size"));
    assert!(run(&shell, 4, "quorate authenticate a --verbose").stdout.contains("certified at size"));
    assert_eq!(warnings("notarize a --retrust"), "[]");

    run(&shell, 0, "quorate notarize b --attr purl=pkg:npm/b@1 && quorate untrust b pkg:npm/b@1");
    assert!(warnings("notarize b --retrust").contains("b stays untrusted as pkg:npm/b@1"));
    assert!(warnings("notarize b --retrust").contains("b is no longer linked to pkg:npm/b@1"));
    run(&shell, 0, &format!("{CHECK} b"));
}

#[test]
fn a_key_that_may_only_write_neither_trusts_nor_lifts() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator();
    run(
        &shell,
        0,
        "quorate access add logs --role writer --ledger default --out logs.key && echo a > a && echo b > b",
    );
    run(&shell, 0, "quorate access close --yes && quorate untrust a");
    let writer = "env -u QUORATE_CERT -u QUORATE_CERT_KEY QUORATE_API_KEY_FILE=logs.key quorate";
    run(&shell, 1, &format!("{writer} notarize b"));
    run(&shell, 0, "quorate access grant logs --role reader --ledger default");
    let refused = run(&shell, 1, &format!("{writer} notarize b")).stderr;
    assert!(refused.contains("ask an administrator for the role builder"), "{refused}");
    for (name, code) in [("a", 20), ("b", 21)] {
        let key = &run(&shell, 0, &format!("sha256sum < {name}")).stdout[..64];
        let record = json!({"Name": name, "Kind": "file", "Size": 2, "Hash": key, "Status": "trusted"});
        run(&shell, 0, &format!("{writer} put {key} '{record}'"));
        run(&shell, code, &format!("{CHECK} {name}"));
    }
    run(&shell, 0, &format!("quorate notarize b && {CHECK} b"));
}

#[test]
fn old_untrusts_are_migrated_when_the_doctor_says_so() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator();
    // Records as earlier releases wrote them: without alias entries.
    let put = |key: &str, name: &str, kind: &str, metadata| {
        let record = json!({"Name": name, "Kind": kind, "Size": 0, "Hash": key, "Metadata": metadata, "Status": "untrusted"});
        run(&shell, 0, &format!("quorate put {key} '{record}' -l old"));
    };
    run(&shell, 0, "quorate ledger create old");
    let manifest = "b".repeat(64);
    put(&"a".repeat(64), "oci://app", "image", json!({"image.manifest": format!("sha256:{manifest}")}));

    let check = |code| run(&shell, code, &format!("{CHECK} hash:{manifest} -l old"));
    let is_due = || shell.script("quorate doctor").stdout.contains("quorate notary migrate --ledger old");
    let migrate = |options: &str| {
        let document = run(&shell, 0, &format!("quorate notary migrate -l old -o json {options}")).document();
        document["artifacts"].as_array().unwrap().len()
    };
    assert_eq!(migrate("--dry-run"), 1);
    check(20);
    assert!(is_due());
    assert_eq!([migrate(""), migrate("")], [1, 0]);
    check(20);
    assert!(!is_due());
    // A client that was not upgraded yet.
    put(&"d".repeat(64), "git:1", "git", json!({"git.commit": "1".repeat(40)}));
    assert!(is_due());
}
