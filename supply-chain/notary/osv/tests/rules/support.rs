//! A ledger, a directory for feeds, and made-up records.

use std::fs;
use std::path::PathBuf;

use quorate_memory::MemoryCluster;
use quorate_notary::{AdvisoryChange, Artifacts, ImportOptions, Notary, Requirements, Source, Verdict};
use quorate_osv::{Report, Selection};
use serde_json::{Value, json};
use tempfile::TempDir;

pub(crate) struct Fixture {
    pub(crate) cluster: MemoryCluster,
    pub(crate) notary: Notary,
    pub(crate) options: ImportOptions,
    pub(crate) directory: TempDir,
}

impl Fixture {
    pub(crate) async fn new() -> Self {
        let cluster = MemoryCluster::new();
        let notary = Notary::new(cluster.ledger().await);
        Self {
            cluster,
            notary,
            options: ImportOptions { retrust: true, ..ImportOptions::default() },
            directory: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) -> PathBuf {
        let path = self.directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, contents).unwrap();
        path
    }

    pub(crate) async fn import_path(&self, path: PathBuf, selection: &Selection) -> Report {
        quorate_osv::import(&self.notary, &[path], selection, self.options, |_| {}).await.unwrap()
    }

    pub(crate) async fn import_named(&self, records: &[Value], ids: &[&str], ecosystems: &[&str]) -> Report {
        let [ids, ecosystems] = [ids, ecosystems].map(|list| list.iter().map(ToString::to_string).collect());
        self.import_path(
            self.write("feed.json", json!(records).to_string()),
            &Selection { ids, ecosystems, ..Selection::default() },
        )
        .await
    }

    pub(crate) async fn import(&self, records: &[Value]) -> Report {
        self.import_named(records, &[], &[]).await
    }

    /// Those of the versions that are untrusted. The others must be unknown, because an import confers no trust.
    pub(crate) async fn blocked(&self, package: &str, versions: &str) -> String {
        let sources: Vec<_> =
            versions.split(' ').map(|it| Source::parse(format!("pkg:{package}@{it}")).unwrap()).collect();
        let artifacts = Artifacts::hash(sources).await.unwrap();
        let findings = self.notary.authenticate(&artifacts, &Requirements::default()).await.unwrap().findings;
        let verdicts: Vec<_> = findings.iter().map(|finding| finding.assessment.verdict).collect();
        assert!(
            verdicts.iter().all(|it| matches!(it, Verdict::Untrusted | Verdict::Unknown)),
            "{verdicts:?}"
        );
        let blocked = versions.split(' ').zip(verdicts).filter(|(_, verdict)| *verdict == Verdict::Untrusted);
        blocked.map(|(version, _)| version).collect::<Vec<_>>().join(" ")
    }
}

pub(crate) fn changes(report: &Report) -> Vec<AdvisoryChange> {
    report.changes.iter().map(|(_, change)| change.clone()).collect()
}

/// An element of `affected`. `events` reads `introduced=1.0.0 fixed=2.0.0`.
pub(crate) fn entry(ecosystem: &str, name: &str, events: &str) -> Value {
    let events = events.split(' ').map(|event| event.split_once('=').unwrap());
    let events: Vec<_> = events.map(|(kind, version)| json!({kind: version})).collect();
    json!({"package": {"ecosystem": ecosystem, "name": name}, "ranges": [{"type": "ECOSYSTEM", "events": events}]})
}

pub(crate) fn record(id: &str, day: u8, affected: &[Value]) -> Value {
    json!({"id": id, "modified": format!("2026-01-{day:02}T00:00:00Z"), "summary": "Made up", "affected": affected})
}

/// A record about the npm package `a`.
pub(crate) fn npm(id: &str, day: u8, events: &str) -> Value {
    record(id, day, &[entry("npm", "a", events)])
}

pub(crate) fn with(mut object: Value, field: &str, value: Value) -> Value {
    object[field] = value;
    object
}

pub(crate) fn withdrawn(record: Value) -> Value {
    with(record, "withdrawn", json!("2026-01-01T00:00:00Z"))
}
