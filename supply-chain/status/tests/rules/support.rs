//! A vendor with a cluster and a directory, and its customers.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use quorate_client::{Committed, Ledger, PutOptions, Transaction};
use quorate_core::failure::Diagnose as _;
use quorate_core::hash::sha256;
use quorate_keys::Key;
use quorate_memory::MemoryCluster;
use quorate_notary::{Artifact, Artifacts, Claim, NotarizeOptions, Notary, Release};
use quorate_status::{Customer, Error, Location, Options, Publication, Publisher, PublisherKey, read_trust};
use tempfile::TempDir;

pub(crate) struct Vendor {
    pub(crate) cluster: MemoryCluster,
    pub(crate) home: TempDir,
}

pub(crate) fn release(text: &str) -> Release {
    Release::parse(text).unwrap()
}

/// A package if the name is a package URL, and otherwise the hash of the name.
pub(crate) fn artifact(name: &str) -> Artifact {
    match name.starts_with("pkg:") {
        true => quorate_notary::identify(name).unwrap(),
        false => Artifact::from_hash(sha256(&[name.as_bytes()])),
    }
}

pub(crate) fn artifacts(names: &[&str]) -> Artifacts {
    names.iter().map(|name| artifact(name)).collect::<Vec<_>>().into()
}

pub(crate) fn reason<T: std::fmt::Debug>(result: Result<T, Error>) -> String {
    result.unwrap_err().diagnose().reason.to_owned()
}

impl Vendor {
    pub(crate) fn new() -> Self {
        Self { cluster: MemoryCluster::new(), home: TempDir::new().unwrap() }
    }

    /// A vendor that has published shop@1 with the artifact `one`, and shop@2 with `two`.
    pub(crate) async fn with_two_releases() -> Self {
        let vendor = Self::new();
        vendor.approve("shop@1", &["one"]).await;
        vendor.approve("shop@2", &["two"]).await;
        vendor.publish().await;
        vendor
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    pub(crate) fn write(&self, name: &str, contents: impl AsRef<[u8]>) {
        fs::write(self.path(name), contents).unwrap();
    }

    pub(crate) async fn notary(&self) -> Notary {
        Notary::new(self.cluster.ledger().await)
    }

    pub(crate) fn status_ledger(&self) -> Ledger {
        self.cluster.client().ledger("default.status")
    }

    /// Overwrites a key as any writer can.
    pub(crate) async fn put(ledger: &Ledger, key: Key, value: Vec<u8>) -> Committed {
        ledger.commit(Transaction::new().put_reserved(key, value, PutOptions::new())).await.unwrap()
    }

    pub(crate) async fn build(&self, name: &str, files: &[&str]) {
        let options = NotarizeOptions { release: Some(release(name)), ..NotarizeOptions::default() };
        self.notary().await.notarize(&artifacts(files), &options).await.unwrap();
    }

    pub(crate) async fn approve(&self, name: &str, files: &[&str]) {
        self.build(name, files).await;
        let notary = self.notary().await;
        notary.approve_release(&release(name), &artifacts(files), &Claim::default(), true).await.unwrap();
    }

    pub(crate) async fn withdraw(&self, name: &str, public_reason: &str) {
        let claim =
            Claim { attributes: vec![("status.reason".into(), "internal".into())], ..Claim::default() };
        self.notary().await.withdraw_release(&release(name), &claim, Some(public_reason)).await.unwrap();
    }

    pub(crate) async fn untrust(&self, name: &str) {
        self.notary().await.untrust(&artifacts(&[name]), &Claim::default()).await.unwrap();
    }

    pub(crate) async fn lift(&self, name: &str) {
        let options = NotarizeOptions { retrust: true, ..NotarizeOptions::default() };
        self.notary().await.notarize(&artifacts(&[name]), &options).await.unwrap();
    }

    pub(crate) fn options(&self, selections: &[&str]) -> Options {
        Options::new(selections.iter().map(|it| it.parse().unwrap()).collect(), self.path("www"))
    }

    pub(crate) async fn publisher(&self, options: Options) -> Publisher {
        let key = PublisherKey::open(&self.path("status.key"), &options.directory).unwrap();
        Publisher::new(&self.cluster.ledger_as("publishing-job").await, key, options).unwrap()
    }

    /// One run of a new process for the product `shop`.
    pub(crate) async fn run(&self, adjust: impl FnOnce(&mut Options)) -> Result<Publication, Error> {
        let mut options = self.options(&["shop"]);
        adjust(&mut options);
        self.publisher(options).await.publish().await?.remove(0)
    }

    pub(crate) async fn publish(&self) -> Publication {
        self.run(|_| {}).await.unwrap()
    }

    /// A customer that takes the trust file now. All customers share one machine.
    pub(crate) fn customer(&self) -> Customer {
        Customer {
            trust: read_trust(&self.path("www/shop.trust")).unwrap(),
            location: Location::parse(self.path("www").to_str().unwrap(), "shop").unwrap(),
            trust_dir: self.path("customer"),
            timeout: Duration::from_secs(10),
            max_age: None,
        }
    }

    pub(crate) async fn sees(&self, name: &str) -> String {
        seen_by(&self.customer(), name).await.unwrap()
    }
}

/// The status of an artifact, followed by its release and reason.
pub(crate) async fn seen_by(customer: &Customer, name: &str) -> Result<String, Error> {
    let checked = customer.check(&artifact(name), None).await?;
    let words = [checked.status.word().to_owned()].into_iter().chain(checked.release).chain(checked.reason);
    Ok(words.collect::<Vec<_>>().join(" "))
}
