//! A notary with a ledger and a directory of its own.

use std::fs;
use std::path::PathBuf;

use quorate_client::{Ledger, Transaction};
use quorate_memory::MemoryCluster;
use quorate_notary::{
    Artifacts, Claim, Error, NotarizeOptions, Notary, Recorded, Requirements, Source, Verdict,
};
use tempfile::TempDir;

pub(crate) struct Fixture {
    pub(crate) cluster: MemoryCluster,
    pub(crate) ledger: Ledger,
    pub(crate) notary: Notary,
    directory: TempDir,
}

impl Fixture {
    pub(crate) async fn new() -> Self {
        let cluster = MemoryCluster::new();
        let ledger = cluster.ledger().await;
        let notary = Notary::new(ledger.clone());
        Self { cluster, ledger, notary, directory: tempfile::tempdir().unwrap() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, contents: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, contents).unwrap();
    }

    /// Hashes the sources in a list that is separated by spaces. Paths are relative to the directory.
    pub(crate) async fn hash_without(&self, names: &str, exclude: &[String]) -> Result<Artifacts, Error> {
        let source = |name: &str| match name.split_once("://") {
            Some((scheme, path)) => Source::parse(format!("{scheme}://{}", self.path(path).display())),
            None if name.contains(':') => Source::parse(name),
            None => Source::parse(self.path(name)),
        };
        let sources: Vec<_> = names.split(' ').map(source).collect::<Result<_, _>>()?;
        Artifacts::hash_with(sources, exclude, &()).await
    }

    pub(crate) async fn hash(&self, names: &str) -> Artifacts {
        self.hash_without(names, &[]).await.unwrap()
    }

    pub(crate) async fn notarize_with(
        &self,
        names: &str,
        options: NotarizeOptions,
    ) -> Result<Recorded, Error> {
        self.notary.notarize(&self.hash(names).await, &options).await
    }

    pub(crate) async fn notarize(&self, names: &str) -> Recorded {
        self.notarize_with(names, NotarizeOptions::default()).await.unwrap()
    }

    pub(crate) async fn untrust(&self, names: &str) -> Recorded {
        self.notary.untrust(&self.hash(names).await, &Claim::default()).await.unwrap()
    }

    pub(crate) async fn unsupport(&self, names: &str) -> Result<Recorded, Error> {
        self.notary.unsupport(&self.hash(names).await, &Claim::default()).await
    }

    pub(crate) async fn verdicts(&self, names: &str) -> Vec<Verdict> {
        let result = self.notary.authenticate(&self.hash(names).await, &Requirements::default()).await;
        result.unwrap().findings.iter().map(|finding| finding.assessment.verdict).collect()
    }

    /// The ledger key of an artifact's record.
    pub(crate) async fn key(&self, name: &str) -> String {
        self.hash(name).await.all()[0].key()
    }

    pub(crate) async fn commit(&self, transaction: Transaction) {
        self.ledger.commit(transaction).await.unwrap();
    }

    pub(crate) fn attaching(&self, sbom: &str) -> NotarizeOptions {
        NotarizeOptions { sboms: vec![self.path(sbom)], ..NotarizeOptions::default() }
    }
}
