//! The statuses in impact queries, `where-used` and the views follow the evidence, and the authority of its authors.

use std::fs;

use quorate_base::time::clock;
use quorate_client::{Micros, Transaction};
use quorate_core::hash::sha256;
use quorate_core::system::access::Role;
use quorate_mirror::{Cell, Source, Subject, Usage};
use quorate_notary::rule::MAX_DEPTH;
use quorate_notary::{Artifact, Claim, Record, Status};
use rusqlite::Connection;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha512};

use crate::impact::{file_name, names, sbom};
use crate::queries::result;
use crate::sample::Sample;

/// An SBOM that lists these files by their digests. The content of a file is its name.
fn containing(files: &[&str]) -> Option<Value> {
    let hashes = |name: &str| json!([{"alg": "SHA-256", "content": sha256(&[name.as_bytes()]).to_string()}]);
    let components: Vec<_> = files.iter().map(|name| json!({"name": name, "hashes": hashes(name)})).collect();
    Some(json!({"bomFormat": "CycloneDX", "components": components}))
}

fn record(artifact: &Artifact, status: Status) -> Transaction {
    Transaction::new().put(artifact.key(), Record::new(artifact, status, "", &[]).to_bytes())
}

impl Sample {
    /// Describes each use as `NAME STATUS PATH`.
    async fn uses(&self, package: &str) -> Vec<String> {
        let query = Subject::parse_package(package).unwrap().unwrap();
        let describe = |it: Usage| {
            let path = [it.path, vec![it.component]].concat().join(" > ");
            format!("{} {} {path}", file_name(&it.name.unwrap()), it.status)
        };
        let uses = self.artifacts().await.where_used(query).await.unwrap();
        uses.found.into_iter().map(describe).collect()
    }

    /// Stores an SBOM as an attestation whose type does not say so.
    async fn attest(&self, subject: &str, sbom: Value) {
        let kind = "https://example.org/inventory";
        let statement = json!({"_type": "https://in-toto.io/Statement/v1", "subject": [], "predicateType": kind, "predicate": sbom});
        let statement = statement.to_string();
        let digest = sha256(&[statement.as_bytes()]);
        let reference = json!({"format": "statement", "predicate_type": kind, "size": statement.len()});
        let stored = Transaction::new().put(format!("attestation-document/{digest}/0"), statement);
        self.commit(stored.put(format!("attestation/{subject}/{digest}"), reference.to_string())).await;
    }
}

#[tokio::test]
async fn a_withdrawal_reaches_every_artifact_that_contains_it_at_any_depth() {
    let sample = Sample::empty().await;
    let mut all = Vec::new();
    for (name, sbom) in [
        ("lib", Some(sbom(&["pkg:npm/a@1.0.0"]))),
        ("app", containing(&["lib", "clean", "image"])),
        ("image", containing(&["app"])),
        ("clean", Some(sbom(&["pkg:npm/b@1.0.0"]))),
        ("tool", containing(&["clean"])),
    ] {
        all.push(sample.build(name, sbom).await);
    }
    sample.assert_stopped(&all, "").await;
    let paths = ["lib > pkg:npm/a@1.0.0", "app > lib > pkg:npm/a@1.0.0", "pkg:npm/a@1.0.0"];
    let expected = |status| {
        Vec::from_iter(
            ["app", "image", "lib"].iter().zip(paths).map(|(name, path)| format!("{name} {status} {path}")),
        )
    };
    assert_eq!(sample.uses("a").await, expected("trusted"));

    sample.untrust("pkg:npm/a@<2", Some("A")).await;
    sample.assert_stopped(&all, "app image lib").await;
    assert_eq!(sample.uses("a").await, expected("untrusted"));
    // The status does not depend on what the query is about.
    let uses = sample.uses("b").await;
    assert_eq!(
        [&uses[0], &uses[3]],
        ["app untrusted clean > pkg:npm/b@1.0.0", "tool trusted clean > pkg:npm/b@1.0.0"]
    );
    let of_library = sample.impact(&[&all[0].key()]).await;
    assert!(of_library.artifacts.iter().all(|it| it.findings[0].status == "untrusted"), "{of_library:?}");

    let expires = Micros::new(clock::now().get() + 600 * Micros::PER_SECOND);
    sample.notary().exempt(&all[2], "A", expires, "not used").await.unwrap();
    sample.assert_stopped(&all, "app lib").await;
    sample.notary().exempt(&all[0], "A", expires, "not used").await.unwrap();
    assert_eq!(names(&sample.assert_stopped(&all, "").await), "app image lib");

    sample.notary().unsupport(&sample.hash("pkg:npm/b@<2").await, &Claim::default()).await.unwrap();
    let impact = sample.assert_stopped(&all, "app clean image tool").await;
    let tool = impact.artifacts.last().unwrap();
    assert_eq!(
        (tool.status, tool.findings[0].status, tool.findings[0].stopped),
        ("unsupported", "unsupported", true)
    );
}

#[tokio::test]
async fn a_lost_or_too_deep_document_of_a_component_stops_an_artifact() {
    let sample = Sample::empty().await;
    let mut all = vec![sample.build("0", Some(sbom(&["pkg:npm/a@1.0.0"]))).await];
    for level in 1..=MAX_DEPTH {
        all.push(sample.build(&level.to_string(), containing(&[&(level - 1).to_string()])).await);
    }
    all.push(sample.build("shortcut", containing(&[&MAX_DEPTH.to_string(), "3"])).await);
    let impact = sample.assert_stopped(&all, &MAX_DEPTH.to_string()).await;
    assert!(impact.unreadable[0].problem.contains("is nested more than"), "{impact:?}");

    let lost = sbom(&["pkg:npm/lost@1.0.0"]);
    all =
        vec![sample.build("lib", Some(lost.clone())).await, sample.build("app", containing(&["lib"])).await];
    sample
        .commit(Transaction::new().delete(format!("sbom/{}/0", sha256(&[lost.to_string().as_bytes()]))))
        .await;
    all.push(sample.digest_of(&MAX_DEPTH.to_string()).await);
    sample.assert_stopped(&all, &format!("{MAX_DEPTH} app lib")).await;
    let unsearched = sample.impact(&["pkg:npm/lost"]).await.unreadable;
    assert!(unsearched.iter().any(|it| it.name.as_deref() == Some("app")), "{unsearched:?}");
}

#[tokio::test]
async fn an_sbom_of_any_predicate_type_belongs_to_the_file_with_that_sha_512() {
    let sample = Sample::empty().await;
    let all = [sample.build("lib", None).await, sample.build("app", containing(&["lib"])).await];
    sample.attest(&hex::encode(Sha512::digest("lib")), sbom(&["pkg:npm/a@1.0.0"])).await;
    sample.untrust("pkg:npm/a@1.0.0", None).await;
    sample.snapshot("copy.db").await;
    // The first format of the index went by the predicate type.
    let earlier =
        "UPDATE index_status SET format = 1; UPDATE sbom_outlines SET kind = 1 WHERE document LIKE 'att%'";
    Connection::open(sample.path("copy.db")).unwrap().execute_batch(earlier).unwrap();
    sample.open("copy.db").await.verify(&Source::single(&sample.ledger)).await.unwrap();
    assert_eq!(names(&sample.assert_stopped(&all, "app lib").await), "app lib");
}

#[tokio::test]
async fn a_package_file_is_its_package() {
    let sample = Sample::empty().await;
    fs::create_dir(sample.path("package")).unwrap();
    fs::write(sample.path("package/package.json"), r#"{"name": "a", "version": "1.0.0"}"#).unwrap();
    let tar = std::process::Command::new("tar")
        .args(["-czf", "a.tgz", "package"])
        .current_dir(sample.path(""))
        .status();
    assert!(tar.unwrap().success());
    let file = sample.digest_of("a.tgz").await;
    for artifacts in [sample.hash("a.tgz").await, sample.hash("pkg:npm/a@3.0.0").await] {
        sample.notary().notarize(&artifacts, &Default::default()).await.unwrap();
    }
    let listed = json!([{"name": "bundled", "hashes": [{"alg": "SHA-256", "content": file.key()}]}]);
    let app = sample.build("app", Some(json!({"bomFormat": "CycloneDX", "components": listed}))).await;
    sample.untrust("pkg:npm/a@<2", Some("A")).await;
    sample.assert_stopped(&[file, app], "a.tgz app").await;
    assert_eq!(names(&sample.impact(&["A"]).await), "a.tgz app");
    assert_eq!(sample.uses("pkg:npm/a").await, ["a.tgz untrusted pkg:npm/a@1.0.0", "app untrusted bundled"]);
}

#[tokio::test]
async fn the_records_of_an_earlier_release_count_without_marks_or_alias_entries() {
    let (current, earlier) = (Sample::empty().await, Sample::empty().await);
    earlier.cluster.set_before_upgrade(true);
    let mut all = Vec::new();
    for (name, sbom) in [("lib", sbom(&["pkg:pypi/f@1"])), ("app", containing(&["lib"]).unwrap())] {
        let artifact = current.build(name, Some(sbom.clone())).await;
        for key in [format!("sbom/{}/0", sha256(&[sbom.to_string().as_bytes()])), artifact.key()] {
            let value = current.ledger.get(&key, Default::default()).await.unwrap().value.unwrap().value;
            earlier.commit(Transaction::new().put(key, value)).await;
        }
        all.push(artifact);
    }
    let package = Artifact::from_url("pkg:pypi/F@1.0").unwrap();
    earlier.commit(record(&package, Status::Untrusted)).await;
    earlier.assert_stopped(&all, "app lib").await;
    assert_eq!(names(&earlier.impact(&["pkg:pypi/F@1.0"]).await), "app lib");
    let recorded = "SELECT count(*) FROM artifacts WHERE recorded_status = 'trusted'";
    assert_eq!(result(&earlier.snapshot("copy.db").await, recorded), Cell::Text("2".to_owned()));

    // Before the upgrade, every put could lift.
    earlier.commit(record(&package, Status::Trusted)).await;
    all.push(package.clone());
    earlier.assert_stopped(&all, "").await;
    earlier.commit(record(&package, Status::Untrusted)).await;
    earlier.cluster.set_before_upgrade(false);
    earlier.commit(record(&package, Status::Trusted)).await;
    earlier.assert_stopped(&all, "app lib pkg:pypi/f@1.0").await;
}

#[tokio::test]
async fn the_value_of_an_ordinary_writer_is_not_an_artifact() {
    let sample = Sample::empty().await;
    let app = sample.build("app", Some(sbom(&["pkg:npm/a@1.0.0"]))).await;
    sample.untrust("pkg:npm/a@1.0.0", None).await;
    sample.cluster.grant("logs", Role::Writer);
    sample.cluster.close();
    let writer = sample.cluster.ledger_as("logs").await;
    let [forged, withdrawn] = ["forged", "withdrawn"]
        .map(|name| Artifact { name: name.to_owned(), ..Artifact::from_hash(sha256(&[name.as_bytes()])) });
    writer.commit(record(&forged, Status::Trusted)).await.unwrap();
    writer.commit(record(&withdrawn, Status::Untrusted)).await.unwrap();
    let shown = "SELECT group_concat(kind || ' ' || recorded_status, ', ' ORDER BY kind) FROM artifacts WHERE kind <> 'package'";
    let expected = Cell::Text("file trusted, hash untrusted".to_owned());
    assert_eq!(result(&sample.snapshot("copy.db").await, shown), expected);

    writer
        .commit(record(&Artifact { name: "renamed".to_owned(), ..app.clone() }, Status::Trusted))
        .await
        .unwrap();
    assert_eq!(sample.assert_stopped(&[app], "app").await.without_sbom, 0);
    assert_eq!(names(&sample.impact(&[&forged.key()]).await), "");
}

#[tokio::test]
async fn nothing_is_trusted_while_a_restore_awaits_acceptance() {
    let mut sample = Sample::empty().await;
    sample.build("app", Some(sbom(&["pkg:npm/a@1.0.0"]))).await;
    sample.cluster.mark_restore_pending();
    sample.ledger = sample.cluster.ledger().await;
    assert_eq!(sample.uses("a").await, ["app unknown pkg:npm/a@1.0.0"]);
    let impact = sample.impact(&["pkg:npm/a"]).await;
    assert!(impact.awaits_acceptance && impact.artifacts[0].stopped, "{impact:?}");
}
