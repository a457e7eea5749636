//! An impact query agrees with the verdicts that are read from the cluster.

use std::collections::BTreeMap;
use std::fs;

use quorate_base::time::clock;
use quorate_client::{Micros, PutOptions, Revision, Transaction};
use quorate_core::hash::sha256;
use quorate_mirror::{Cell, Impact, Subject};
use quorate_notary::{Artifact, Artifacts, Claim, NotarizeOptions, Notary, Record, Source};
use quorate_verdict::{Enforcement, GatePolicy, Support, evaluate};
use rusqlite::Connection;
use serde_json::{Value, json};

use crate::sample::Sample;

const FILE: &str = "1111111111111111111111111111111111111111111111111111111111111111";

pub(crate) fn sbom(components: &[&str]) -> Value {
    let components: Vec<_> = components.iter().map(|url| json!({"purl": url})).collect();
    json!({"bomFormat": "CycloneDX", "components": components})
}

impl Sample {
    pub(crate) fn notary(&self) -> Notary {
        Notary::new(self.ledger.clone())
    }

    pub(crate) async fn hash(&self, name: &str) -> Artifacts {
        let source =
            if name.contains(':') { Source::parse(name).unwrap() } else { Source::Path(self.path(name)) };
        Artifacts::hash([source]).await.unwrap()
    }

    pub(crate) async fn build(&self, name: &str, sbom: Option<Value>) -> Artifact {
        fs::write(self.path(name), name).unwrap();
        let sbom = sbom
            .map(|sbom| fs::write(self.path("sbom"), sbom.to_string()).map(|()| self.path("sbom")).unwrap());
        let options = NotarizeOptions { sboms: Vec::from_iter(sbom), ..NotarizeOptions::default() };
        self.notary().notarize(&self.hash(name).await, &options).await.unwrap();
        self.digest_of(name).await
    }

    pub(crate) async fn digest_of(&self, file: &str) -> Artifact {
        Artifact { name: file.to_owned(), ..Artifact::from_hash(self.hash(file).await.all()[0].sha256) }
    }

    pub(crate) async fn untrust(&self, subject: &str, advisory: Option<&str>) {
        let attributes = Vec::from_iter(advisory.map(|id| (Record::ADVISORY.to_owned(), id.to_owned())));
        self.notary()
            .untrust(&self.hash(subject).await, &Claim { attributes, ..Claim::default() })
            .await
            .unwrap();
    }

    pub(crate) async fn impact(&self, subjects: &[&str]) -> Impact {
        let subjects: Vec<_> = subjects.iter().map(|it| Subject::parse(it).unwrap()).collect();
        let mut impact = self.artifacts().await.impact(&subjects).await.unwrap();
        let names = impact.artifacts.iter_mut().map(|it| &mut it.name);
        for name in names.chain(impact.unreadable.iter_mut().map(|it| &mut it.name)).flatten() {
            *name = file_name(name).to_owned();
        }
        impact
    }

    /// Checks that exactly these artifacts are stopped, with the same statuses according to both the copy and the cluster.
    pub(crate) async fn assert_stopped(&self, all: &[Artifact], expected: &str) -> Impact {
        let impact = self.impact(&[]).await;
        let stopped = impact.artifacts.iter().filter(|it| it.stopped);
        let listed: BTreeMap<_, _> = stopped.map(|it| (it.name.clone().unwrap(), it.status)).collect();
        let profiles = self.notary().examine(all).await.unwrap();
        let decisions = profiles.iter().map(|it| evaluate(&GatePolicy::default(), it, &Support::default()));
        let refused = decisions.filter(|it| !it.passes(Enforcement::Enforce));
        assert_eq!(listed, refused.map(|it| (it.name.clone(), it.verdict().word())).collect());
        assert_eq!(Vec::from_iter(listed.into_keys()).join(" "), expected);
        impact
    }
}

/// A record has the whole path of a temporary file.
pub(crate) fn file_name(name: &str) -> &str {
    name.rsplit_once('/').filter(|_| !name.starts_with("pkg:")).map_or(name, |(_, file)| file)
}

pub(crate) fn names(impact: &Impact) -> String {
    impact.artifacts.iter().map(|it| it.name.as_deref().unwrap_or("-")).collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn what_is_listed_as_stopped_is_what_the_rule_refuses() {
    let sample = Sample::empty().await;
    let hashed = json!({"bomFormat": "CycloneDX", "components": [{"name": "f", "hashes": [{"alg": "SHA-256", "content": FILE}]}]});
    let mut all = Vec::new();
    for (name, sbom) in [
        ("bare", None),
        ("epoch", Some(sbom(&["pkg:rpm/alma/z@1.0-1?epoch=2"]))),
        ("file", Some(hashed)),
        ("new", Some(sbom(&["pkg:npm/a@2.0.0"]))),
        ("old", Some(sbom(&["pkg:npm/a@1.0.0"]))),
        ("twin", Some(sbom(&["pkg:npm/a@1.0.0"]))),
        ("vague", Some(sbom(&["pkg:npm/a"]))),
    ] {
        all.push(sample.build(name, sbom).await);
    }
    let impact = sample.assert_stopped(&all, "").await;
    assert_eq!((impact.searched, impact.without_sbom), (5, 1));
    let preview = sample.impact(&["pkg:npm/a@<1.5.0", "pkg:npm/b"]).await;
    assert_eq!((names(&preview).as_str(), Vec::from_iter(preview.unmatched)), ("old twin vague", vec![1]));

    sample.untrust("pkg:npm/a@<1.5.0", Some("A")).await;
    sample.untrust("pkg:rpm/alma/z@<1:9-1", Some("B")).await;
    let impact = sample.assert_stopped(&all, "old twin vague").await;
    assert_eq!(
        Vec::from_iter(impact.artifacts.iter().map(|it| it.findings[0].incomparable)),
        [false, false, true]
    );
    assert_eq!(names(&sample.impact(&["B"]).await), "");

    let expires = Micros::new(clock::now().get() + 600 * Micros::PER_SECOND);
    sample.notary().exempt(&all[5], "A", expires, "not used").await.unwrap();
    let impact = sample.assert_stopped(&all, "old vague").await;
    let twin = &impact.artifacts[1].findings[0];
    assert_eq!(
        (twin.status, twin.causes[0].exception.as_ref().unwrap().reason.as_str()),
        ("exempt", "not used")
    );
    sample.notary().withdraw_advisory("A", "wrong").await.unwrap();
    assert_eq!(names(&sample.assert_stopped(&all, "").await), "");

    // Only the ledger knows that the file is this package.
    let claim =
        Claim { attributes: vec![("purl".to_owned(), "pkg:pypi/f@1".to_owned())], ..Claim::default() };
    let options = NotarizeOptions { claim, ..NotarizeOptions::default() };
    sample.notary().notarize(&sample.hash(&format!("hash:{FILE}")).await, &options).await.unwrap();
    all.push(Artifact::from_hash(quorate_client::Hash::from_hex(FILE).unwrap()));
    sample.untrust("pkg:pypi/F@1.0", None).await;
    sample.assert_stopped(&all, &format!("{FILE} file")).await;

    let part = format!("sbom/{}/0", sha256(&[sbom(&["pkg:npm/a@2.0.0"]).to_string().as_bytes()]));
    let expired = PutOptions::new().expires_at(Micros::new(clock::now().get() - 60 * Micros::PER_SECOND));
    let stored = sample.ledger.get(&part, Default::default()).await.unwrap().value.unwrap().value;
    sample.commit(Transaction::new().put_with(part, stored, expired)).await;
    sample.assert_stopped(&all, &format!("{FILE} file new")).await;
}

#[tokio::test]
async fn a_copy_of_an_earlier_release_is_indexed_with_its_source_packages() {
    let sample = Sample::empty().await;
    sample.build("base", Some(sbom(&["pkg:deb/debian/libz1@1-1?upstream=zlib"]))).await;
    sample.snapshot("copy.db").await;
    // An earlier release has no index, or leaves it behind when it updates the copy.
    for earlier in [
        "DROP TABLE index_status; DROP TABLE sbom_outlines; DROP TABLE sbom_terms; DROP TABLE sbom_identities",
        "UPDATE index_status SET size = 1; DELETE FROM sbom_terms",
    ] {
        Connection::open(sample.path("copy.db")).unwrap().execute_batch(earlier).unwrap();
        sample.open("copy.db").await.verify(&quorate_mirror::Source::single(&sample.ledger)).await.unwrap();
        // A search also works in a copy of everything.
        let subjects = [Subject::parse("pkg:deb/debian/zlib@<2").unwrap()];
        let impact = sample.snapshot("copy.db").await.impact(&subjects).await.unwrap();
        assert_eq!(impact.artifacts[0].findings[0].matched_as.as_deref(), Some("pkg:deb/debian/zlib@1-1"));
    }
    let snapshot = sample.snapshot("copy.db").await;
    let rows =
        snapshot.query("SELECT name FROM sbom_components", &[], |_, rows| Vec::from_iter(rows.flatten()));
    assert_eq!(rows.unwrap(), [[Cell::Text("libz1".to_owned())]], "the format of the table has changed");
}

#[tokio::test]
async fn an_erasure_removes_only_the_components_that_no_other_sbom_lists() {
    let sample = Sample::empty().await;
    let erased = sbom(&["pkg:npm/shared@1.0.0", "pkg:npm/secret-name@1.0.0"]);
    sample.build("one", Some(erased.clone())).await;
    sample.build("two", Some(sbom(&["pkg:npm/shared@1.0.0"]))).await;
    assert_eq!(names(&sample.impact(&["pkg:npm/shared"]).await), "one two");
    sample.snapshot("copy.db").await;
    // An earlier release filled this table in both copies.
    let copy = format!("ATTACH '{}' AS whole", sample.path("copy.db").display());
    let fill = format!("{copy}; INSERT INTO main.sbom_components SELECT * FROM whole.sbom_components");
    Connection::open(sample.path("artifacts.db")).unwrap().execute_batch(&fill).unwrap();
    let part = format!("sbom/{}/0", sha256(&[erased.to_string().as_bytes()]));
    sample.commit(Transaction::new().erase(part, Revision::FIRST)).await;
    let impact = sample.impact(&["pkg:npm/shared"]).await;
    assert_eq!((names(&impact).as_str(), impact.unreadable[0].name.as_deref()), ("two", Some("one")));
    sample.snapshot("copy.db").await;
    for file in ["artifacts.db", "copy.db"] {
        assert!(
            !String::from_utf8_lossy(&fs::read(sample.path(file)).unwrap()).contains("secret-name"),
            "{file}"
        );
    }
    sample.open("copy.db").await.verify(&quorate_mirror::Source::single(&sample.ledger)).await.unwrap();
}
