//! A ledger with every kind of row, and its copy.
//!
//! The test of PostgreSQL (`tests/tests/sql`) writes the same ledger, and shares the queries and modifications in `../sample`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_base::time::clock;
use quorate_client::{Ledger, Micros, PutOptions, Revision, Transaction};
use quorate_memory::MemoryCluster;
use quorate_mirror::{Mirror, Snapshot, Target};
use quorate_notary::{Artifacts, NotarizeOptions, Notary, Source};
use tempfile::TempDir;

/// Part of every value that is erased.
pub(crate) const SECRET: &str = "erased-person";

pub(crate) struct Sample {
    pub(crate) cluster: MemoryCluster,
    pub(crate) ledger: Ledger,
    directory: TempDir,
}

impl Sample {
    /// An empty ledger whose blocks are an hour old.
    pub(crate) async fn empty() -> Self {
        let cluster = MemoryCluster::starting_ago(Duration::from_secs(3_600));
        Self { ledger: cluster.ledger().await, cluster, directory: TempDir::new().unwrap() }
    }

    /// The file `copy.db` has received the secrets, and not yet their erasure.
    pub(crate) async fn new() -> Self {
        let sample = Self::empty().await;
        let a_minute_ago = Micros::new(clock::now().get() - 60 * Micros::PER_SECOND);
        let described = PutOptions::new().content_type("text/plain").attribute("owner", "nul\0");
        let first = Transaction::new()
            .put("changed", "old")
            .put("deleted", "gone")
            .put("empty", "")
            .put(&b"\xff"[..], &b"\xfe"[..])
            .put("nul", "a\0b")
            .put("poison", r#"{"a": "\u0000", "b": "\ud800"}"#)
            .put_with("described", "'); DROP TABLE log; --", described)
            .put_with("expired", "x", PutOptions::new().expires_at(a_minute_ago));
        sample.commit(first).await;
        let events =
            include_str!("../sample/events.txt").replace("DEEP", &("[".repeat(2_000) + &"]".repeat(2_000)));
        sample.ledger.append("odd", events.lines().map(str::to_owned)).await.unwrap();
        // In descending order and over many pages, so that SQLite moves rows between pages.
        let people = || (0..300).rev().map(|number| format!("events/people/{number:03}"));
        let secret = format!(r#"{{"user": "{SECRET}", "padding": "{}"}}"#, "x".repeat(200));
        sample.commit(people().fold(Transaction::new(), |all, key| all.put(key, secret.clone()))).await;
        sample.notarize_with_sbom().await;
        sample.snapshot("copy.db").await;

        let second = Transaction::new().put("changed", "new").delete("deleted").put(&b"\xff"[..], "text");
        sample.commit(second.put("events/default/1", r#"{"user": "alice"}"#)).await;
        let erase = people().fold(Transaction::new(), |all, key| all.erase(key, Revision::FIRST));
        sample.commit(erase.erase(&b"\xff"[..], Revision::FIRST)).await;
        sample
    }

    pub(crate) async fn notarize_with_sbom(&self) {
        fs::write(self.path("app"), "app\n").unwrap();
        let artifacts = Artifacts::hash([Source::Path(self.path("app"))]).await.unwrap();
        let sbom =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../supply-chain/verdict/tests/sboms/app.cdx.json");
        let options = NotarizeOptions { sboms: vec![sbom], ..NotarizeOptions::default() };
        Notary::new(self.ledger.clone()).notarize(&artifacts, &options).await.unwrap();
    }

    pub(crate) async fn commit(&self, transaction: Transaction) {
        self.ledger.commit(transaction).await.unwrap();
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.directory.path().join(file)
    }

    pub(crate) async fn open(&self, file: &str) -> Mirror {
        Mirror::open(&Target::Sqlite(self.path(file))).await.unwrap()
    }

    /// Brings the copy of only the artifacts up to date.
    pub(crate) async fn artifacts(&self) -> Snapshot {
        let copy = Mirror::open_for_artifacts(&Target::Sqlite(self.path("artifacts.db"))).await.unwrap();
        copy.snapshot(&self.ledger, &|_, _| {}).await.unwrap()
    }

    /// Brings a copy up to date.
    pub(crate) async fn snapshot(&self, file: &str) -> Snapshot {
        self.open(file).await.snapshot(&self.ledger.single_ledger(), &|_, _| {}).await.unwrap()
    }
}

/// Splits each line of a file in `../sample` into a statement and what is expected of it.
pub(crate) fn cases(file: &str) -> impl Iterator<Item = (&str, &str)> {
    file.lines().map(|line| line.split_once(" => ").unwrap())
}
