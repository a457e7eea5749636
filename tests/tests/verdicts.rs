//! An untrusted artifact never passes, as docs/verdicts.md describes.

use std::{fs, time::Duration};

use quorate_core::hash::sha256;
use quorate_notary::{Artifacts, Claim, NotarizeOptions, Notary, Notice, Requirements, Source, Verdict};
use quorate_tests::{cluster::Cluster, drill::code_lines, house, shell::Shell};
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
fn the_commands_of_the_page_work() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster);
    run(&shell, 0, "mkdir dist && echo app > dist/app");
    let page = fs::read_to_string(house::root().join("docs/verdicts.md")).unwrap();
    for (_, line) in code_lines(&page).into_iter().filter(|(kind, _)| *kind == "sh") {
        run(&shell, line.split_once("exit code ").map_or(0, |(_, code)| code.parse().unwrap()), line);
    }
}

#[test]
fn only_an_explicit_decision_lifts_an_untrust_silently() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster);
    let warnings = |command: &str| {
        run(&shell, 0, &format!("quorate {command} -o json")).document()["warnings"].to_string()
    };
    run(&shell, 0, "echo a > a && echo b > b && quorate untrust a pkg:npm/Left@1.0.0");
    assert!(warnings("notarize a").contains("a was untrusted, and is now recorded as trusted"));
    assert_eq!(warnings("notarize a"), "null");
    run(&shell, 0, "quorate untrust a");
    assert!(warnings("unsupport a").contains("a was untrusted"));
    assert!(warnings("notarize pkg:npm/left@1.0.0").contains("stays untrusted as pkg:npm/Left@1.0.0"));

    run(&shell, 0, "quorate notary settings --retrust explicit && quorate untrust a");
    run(&shell, 0, "quorate delete $(sha256sum a | cut -c-64)");
    run(&shell, 0, "echo pkg:npm/right@1.0.0 > sbom");
    for refused in
        ["notarize b a", "unsupport b a", "notarize b pkg:npm/left@1.0.0", "notarize a --sbom sbom"]
    {
        let ran = run(&shell, 4, &format!("quorate {refused}"));
        assert!(ran.stderr.contains("--retrust"), "{}", ran.stderr);
    }
    run(&shell, 4, "quorate get sbom/$(sha256sum sbom | cut -c-64)/0");
    run(&shell, 21, &format!("{CHECK} b"));
    run(&shell, 20, &format!("{CHECK} a"));
    assert_eq!(warnings("notarize a b pkg:npm/left@1.0.0 pkg:npm/Left@1.0.0 --retrust"), "null");
    run(&shell, 0, &format!("{CHECK} a b pkg:npm/left@1.0.0"));

    run(&shell, 0, "quorate notarize b --attr purl=pkg:npm/b@1 && quorate untrust b pkg:npm/b@1");
    assert!(warnings("notarize b --retrust").contains("b stays untrusted as pkg:npm/b@1"));
    assert!(warnings("notarize b --retrust").contains("b is no longer linked to pkg:npm/b@1"));
    run(&shell, 0, &format!("{CHECK} b"));
}

#[test]
fn a_key_that_may_only_write_notarizes_unless_the_ledger_needs_a_check() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator();
    run(&shell, 0, "quorate access add ci --role writer --ledger default --out ci.key && echo a > a");
    run(&shell, 0, "quorate access close --yes");
    let notarize = "env -u QUORATE_CERT -u QUORATE_CERT_KEY quorate notarize a --api-key-file ci.key";
    assert!(!run(&shell, 0, notarize).stderr.contains("without checking"));
    assert!(run(&shell, 0, notarize).stderr.contains("without checking for an untrust"));
    run(&shell, 0, "quorate untrust a && quorate notary settings --retrust explicit");
    assert!(run(&shell, 1, notarize).stderr.contains("may not read"));
    run(&shell, 20, &format!("{CHECK} a"));
}

#[test]
fn old_untrusts_are_migrated_when_the_doctor_says_so() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster);
    // Records as earlier releases wrote them: without alias entries.
    let put = |key: &str, name: &str, kind: &str, metadata| {
        let record = json!({"Name": name, "Kind": kind, "Size": 0, "Hash": key, "Metadata": metadata, "Status": "untrusted"});
        run(&shell, 0, &format!("quorate put {key} '{record}' -l old"));
    };
    run(&shell, 0, "quorate ledger create old");
    let (url, configuration, manifest) = ("pkg:deb/debian/x@1:2-3", "a".repeat(64), "b".repeat(64));
    let package = sha256(&[b"quorate package v1\n", url.as_bytes()]).to_string();
    put(&package, url, "package", json!({}));
    put(&configuration, "oci://app", "image", json!({"image.manifest": format!("sha256:{manifest}")}));
    put(&"c".repeat(64), "file", "file", json!({}));
    run(&shell, 0, &format!("quorate delete {package} -l old"));

    let others = ["pkg:deb/debian/x@2-3?epoch=1".to_owned(), format!("hash:{manifest}")];
    let check =
        |code| others.iter().for_each(|name| drop(run(&shell, code, &format!("{CHECK} '{name}' -l old"))));
    let is_due = || shell.script("quorate doctor").stdout.contains("quorate notary migrate --ledger old");
    let migrate = |options: &str| {
        let document = run(&shell, 0, &format!("quorate notary migrate -l old -o json {options}")).document();
        document["artifacts"].as_array().unwrap().len()
    };
    assert_eq!(migrate("--dry-run"), 2);
    check(21);
    assert!(is_due());
    assert_eq!([migrate(""), migrate("")], [2, 0]);
    check(20);
    assert!(!is_due());
    // A client that was not upgraded yet.
    put(&"d".repeat(64), "git:1", "git", json!({"git.commit": "1".repeat(40)}));
    assert!(is_due());
}

#[test]
fn a_directory_fails_if_an_entry_was_not_checked() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster);
    run(
        &shell,
        0,
        "mkdir -p d/lib && echo 1 > d/app && echo 2 > d/lib/z.1 && ln -s z.1 d/lib/z && ln -s lib d/lib64",
    );
    run(&shell, 0, "echo 3 > other && quorate notarize d");
    for (code, change) in [
        (0, "true"),
        (21, "ln -sf ../other app"),
        (21, "rm app && mkfifo app"),
        (21, "ln -sfn .. lib64"),
        (21, "cp ../other x.log && ln -sf x.log app"),
    ] {
        let script =
            format!("rm -rf e && cp -a d e && (cd e && {change}) && {CHECK} e --exclude '*.log' -o json");
        let document = run(&shell, code, &script).document();
        assert_eq!(
            (&document["trusted"], document["unchecked"].is_null()),
            (&json!(code == 0), code == 0),
            "{change}"
        );
    }
}

/// Hundreds of components take the path that scans the alias entries, and then the one that reads each.
#[tokio::test]
async fn a_large_sbom_fails_for_exactly_the_untrusted_components() {
    let cluster = Cluster::start(1);
    let ledger = cluster.client("rust-trust").ledger("default");
    let notary = Notary::new(ledger.clone());
    let packages = async |name: &str, count| {
        let sources: Vec<_> =
            (0..count).map(|n| Source::parse(format!("pkg:npm/{name}{n}@1.0.0")).unwrap()).collect();
        Artifacts::hash(sources).await.unwrap()
    };
    for count in [3, 60] {
        let untrusted = packages("Left", count).await;
        notary.untrust(&untrusted, &Claim::default()).await.unwrap();
        let entry = quorate_notary::rule::Slot::aliases_of(&untrusted.all()[count - 1].identity());
        ledger.commit(quorate_client::Transaction::new().delete(entry.to_string())).await.unwrap();
        let result =
            notary.authenticate(&packages("left", 300).await, &Requirements::default()).await.unwrap();
        for (n, finding) in result.findings.iter().enumerate() {
            assert_eq!(
                finding.assessment.verdict,
                if n < count { Verdict::Untrusted } else { Verdict::Unknown },
                "{n}"
            );
        }
    }
}

#[tokio::test]
async fn concurrent_writers_lose_no_alias_and_overwrite_no_untrust_silently() {
    let cluster = Cluster::start(1);
    let notary = Notary::new(cluster.client("rust-trust").ledger("default"));
    let package = async |url: String| Artifacts::hash([Source::parse(url).unwrap()]).await.unwrap();
    // All versions of a package share one alias entry.
    let writers = (0..8).map(async |version| {
        let (artifacts, claim) = (package(format!("pkg:npm/Left@{version}.0.0")).await, Claim::default());
        notary.untrust(&artifacts, &claim).await.unwrap();
    });
    futures::future::join_all(writers).await;
    for version in 0..8 {
        let artifacts = package(format!("pkg:npm/left@{version}.0.0")).await;
        let result = notary.authenticate(&artifacts, &Requirements::default()).await.unwrap();
        assert_eq!(result.findings[0].assessment.verdict, Verdict::Untrusted, "{version}");

        let artifacts = package(format!("pkg:npm/raced@{version}.0.0")).await;
        let (claim, options) = (Claim::default(), NotarizeOptions::default());
        let (untrusted, notarized) =
            tokio::join!(notary.untrust(&artifacts, &claim), notary.notarize(&artifacts, &options));
        let (untrusted, notarized) = (untrusted.unwrap(), notarized.unwrap());
        let is_later = notarized.position(&artifacts.all()[0]) > untrusted.position(&artifacts.all()[0]);
        assert_eq!(matches!(notarized.artifacts.notices(), [Notice::UntrustLifted { .. }]), is_later);
    }
}
