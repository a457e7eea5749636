//! Short forms for saving and verifying.
#![expect(clippy::disallowed_methods, reason = "tests write keys as other clients would")]

use std::fs;
use std::time::Duration;

use quorate_base::time::clock;
use quorate_client::{Client, Micros, Signers, Transaction};
use quorate_gate::Rule;
use quorate_gate::offline::{self, Expectation, OfflineError, ProvenVerdict, WrittenPolicy};
use quorate_notary::{Advisory, ImportOptions, NotarizeOptions, PackageRange};
use serde_json::{Value, json};

use crate::support::{Fixture, artifact};

const ADVISORY: &str = "MAL-1";

pub(super) fn written(policy: &str) -> WrittenPolicy {
    WrittenPolicy::parse(policy).unwrap()
}

/// The file for `app`.
pub(super) async fn save(client: &Client, policy: &str) -> Vec<u8> {
    offline::save(client, &written(policy), "default", &artifact("app")).await.unwrap().0
}

pub(super) fn rules(verdict: &ProvenVerdict) -> Vec<Rule> {
    verdict.summary.stopping().map(|refusal| refusal.rule).collect()
}

#[track_caller]
pub(super) fn assert_unproven(result: Result<ProvenVerdict, OfflineError>, words: &str) {
    assert!(matches!(&result, Err(OfflineError::Unproven(why)) if why.contains(words)), "{result:?}");
}

impl Fixture {
    pub(super) async fn verify(
        &self,
        file: &[u8],
        policy: &str,
        name: &str,
    ) -> Result<ProvenVerdict, OfflineError> {
        let (trust, gate) = (&self.cluster.policy(), &written(policy));
        let expected = Expectation {
            trust,
            signers: &Signers::new(trust),
            gate,
            default_ledger: "default",
            max_age: None,
        };
        offline::verify(file, expected, &artifact(name)).await
    }

    /// A client before each of whose calls the ledger `default` grows.
    pub(super) fn busy_client(&self) -> Client {
        let ledger = self.cluster.client().ledger("default");
        let write = move || {
            let ledger = ledger.clone();
            let write = async move { drop(ledger.commit(Transaction::new().put("busy", "")).await.unwrap()) };
            Some(Box::pin(write) as futures::future::BoxFuture<'static, ()>)
        };
        self.cluster.builder().timeout(Duration::from_secs(600)).before_call(write).build().unwrap()
    }

    pub(super) async fn attach(&self, name: &str, serial: usize, components: Vec<Value>) {
        let sbom =
            json!({"bomFormat": "CycloneDX", "serialNumber": serial, "components": components}).to_string();
        let path = self.directory.path().join("sbom.json");
        fs::write(&path, sbom).unwrap();
        let options = NotarizeOptions { sboms: vec![path], ..NotarizeOptions::default() };
        self.notary.notarize(&artifact(name), &options).await.unwrap();
    }

    /// Imports [`ADVISORY`], which covers the usual component.
    pub(super) async fn import_advisory(&self) {
        let feed = [Advisory {
            id: ADVISORY.to_owned(),
            modified: Micros::new(1),
            ranges: PackageRange::parse("pkg:npm/left@<2.0.0").unwrap().into_iter().collect(),
            is_complete: true,
            ..Advisory::default()
        }];
        self.notary.import(&feed, ImportOptions::default()).await.unwrap();
    }

    /// Exempts `app` from [`ADVISORY`].
    pub(super) async fn exempt_for(&self, seconds: u64) {
        let expires = clock::from_now(Duration::from_secs(seconds));
        self.notary.exempt(&artifact("app").all()[0], ADVISORY, expires, "not used").await.unwrap();
    }
}
