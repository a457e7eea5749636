//! Which records are imported, and how the ledger follows their later versions.

use quorate_core::system::access::Role;
use quorate_notary::AdvisoryChange::{
    Added, LiftDenied, Modified, NeedsRetrust, Older, Withdrawn, WithdrawnByHand,
};
use quorate_notary::Notary;
use quorate_notary::rule::Severity;
use quorate_osv::Selection;
use serde_json::json;

use crate::support::{Fixture, changes, entry, npm, record, with, withdrawn};

const VERSIONS: &str = "1.0.0 2.0.0 3.0.0";

#[tokio::test]
async fn an_import_follows_a_record_and_writes_only_changes() {
    let mut it = Fixture::new().await;
    let first = [npm("MAL-1", 1, "introduced=2.0.0 fixed=3.0.0")];
    it.options.dry_run = true;
    assert_eq!(changes(&it.import(&first).await), [Added]);
    assert_eq!(it.blocked("npm/a", VERSIONS).await, "");
    it.options.dry_run = false;
    for (record, change, blocked) in [
        (first[0].clone(), Added, "2.0.0"),
        (npm("MAL-1", 2, "introduced=0"), Modified, VERSIONS),
        (npm("MAL-1", 3, "introduced=3.0.0"), Modified, "3.0.0"),
        (withdrawn(record("MAL-1", 4, &[])), Withdrawn, ""),
    ] {
        let feed = [record];
        let report = it.import(&feed).await;
        assert_eq!((changes(&report), report.problems.first), (vec![change], vec![]));
        let again = it.import(&feed).await;
        assert_eq!((again.selected, changes(&again), again.transactions), (1, vec![], 0));
        assert_eq!(it.blocked("npm/a", VERSIONS).await, blocked);
    }
    assert_eq!(changes(&it.import(&first).await), [Older]);
    assert_eq!(it.blocked("npm/a", VERSIONS).await, "");
}

#[tokio::test]
async fn the_order_of_records_does_not_matter() {
    let mut feed = [
        npm("MAL-1", 1, "introduced=0"),
        npm("MAL-1", 2, "introduced=3.0.0"),
        withdrawn(npm("MAL-1", 2, "introduced=0")),
        npm("MAL-1", 2, "introduced=0 fixed=2.0.0"),
    ];
    for _ in 0..feed.len() {
        let it = Fixture::new().await;
        assert_eq!(changes(&it.import(&feed).await), [Added]);
        assert_eq!(it.blocked("npm/a", VERSIONS).await, "1.0.0 3.0.0");
        feed.rotate_left(1);
    }
}

#[tokio::test]
async fn only_malware_blocks_by_default() {
    let it = Fixture::new().await;
    let only = |id, version| npm(id, 1, &format!("introduced={version} last_affected={version}"));
    let rustsec = with(
        entry("npm", "a", "introduced=4.0.0 fixed=5.0.0"),
        "database_specific",
        json!({"categories": ["malicious"]}),
    );
    let feed = [
        with(only("GHSA-1", "1.0.0"), "database_specific", json!({"cwe_ids": ["CWE-79"]})),
        with(only("GHSA-2", "2.0.0"), "database_specific", json!({"cwe_ids": ["CWE-506"]})),
        with(only("GHSA-3", "3.0.0"), "aliases", json!(["MAL-3"])),
        record("RUSTSEC-4", 1, &[rustsec]),
    ];
    let elsewhere = it.import_named(&feed, &[], &["PyPI"]).await;
    assert_eq!((elsewhere.skipped_ecosystems, elsewhere.transactions), (3, 0));
    assert_eq!(it.import(&feed).await.skipped_vulnerabilities, 1);
    assert_eq!(it.blocked("npm/a", "1.0.0 2.0.0 3.0.0 4.0.0").await, "2.0.0 3.0.0 4.0.0");
}

#[tokio::test]
async fn a_named_vulnerability_is_followed_afterwards() {
    let it = Fixture::new().await;
    let feed = [with(npm("GHSA-1", 1, "introduced=3.0.0"), "aliases", json!(["CVE-2026-1"]))];
    let report = it.import_named(&feed, &["cve-2026-1", "CVE-2026-2"], &[]).await;
    assert_eq!((changes(&report), report.missing), (vec![Added], vec!["CVE-2026-2".to_owned()]));
    let later = [npm("GHSA-1", 2, "introduced=2.0.0")];
    assert_eq!(changes(&it.import(&later).await), [Modified]);
    assert_eq!(it.blocked("npm/a", VERSIONS).await, "2.0.0 3.0.0");

    it.notary.withdraw_advisory("GHSA-1", "not reachable").await.unwrap();
    assert_eq!(changes(&it.import(&later).await), [WithdrawnByHand]);
    assert_eq!(changes(&it.import_named(&later, &["GHSA-1"], &[]).await), [Added]);
}

#[tokio::test]
async fn selected_releases_are_remembered() {
    let it = Fixture::new().await;
    let feed = |day| {
        let releases =
            [11, 12, 13].map(|n| entry(&format!("Debian:{n}"), "x", &format!("introduced={n} fixed={n}.5")));
        [with(record("DEBIAN-1", day, &releases), "upstream", json!(["CVE-1"]))]
    };
    let blocked = async || it.blocked("deb/debian/x", "11.1 12.1 13.1").await;
    assert_eq!(it.import_named(&feed(1), &["CVE-1"], &["Debian:9"]).await.missing, ["CVE-1"]);
    it.import_named(&feed(1), &["CVE-1"], &[]).await;
    assert_eq!(blocked().await, "11.1 12.1 13.1");
    for (day, ids, ecosystems, expected) in [
        (2, &[][..], &["Debian:11"][..], "11.1 12.1 13.1"),
        (2, &["CVE-1"], &["debian:12"], "12.1"),
        (3, &[], &[], "12.1"),
        (4, &["CVE-1"], &[], "12.1"),
        (5, &[], &["npm"], "12.1"),
        (5, &["CVE-1"], &["Debian:13"], "12.1 13.1"),
    ] {
        let report = it.import_named(&feed(day), ids, ecosystems).await;
        assert_eq!(
            (blocked().await.as_str(), report.warnings.count),
            (expected, 0),
            "{ids:?} {ecosystems:?}"
        );
    }
    it.notary.withdraw_advisory("DEBIAN-1", "wrong releases").await.unwrap();
    it.import_named(&feed(5), &["CVE-1"], &["Debian:11"]).await;
    assert_eq!(blocked().await, "11.1");
}

#[tokio::test]
async fn a_builder_only_adds() {
    let mut it = Fixture::new().await;
    it.cluster.grant("ci", Role::Builder);
    it.cluster.grant("security", Role::Notary);
    it.cluster.close();
    it.notary = Notary::new(it.cluster.ledger_as("ci").await);
    assert_eq!(changes(&it.import(&[npm("MAL-1", 1, "introduced=2.0.0")]).await), [Added]);
    let feed = [withdrawn(npm("MAL-1", 2, "introduced=2.0.0"))];
    assert_eq!(changes(&it.import(&feed).await), [LiftDenied]);
    assert_eq!(it.blocked("npm/a", VERSIONS).await, "2.0.0 3.0.0");

    it.notary = Notary::new(it.cluster.ledger_as("security").await);
    it.options.retrust = false;
    assert_eq!(changes(&it.import(&feed).await), [NeedsRetrust]);
    it.options.retrust = true;
    assert_eq!(changes(&it.import(&feed).await), [Withdrawn]);
    assert_eq!(it.blocked("npm/a", VERSIONS).await, "");
}

#[tokio::test]
async fn a_record_that_is_partly_understood_adds_and_never_lifts() {
    let new = entry("npm", "a", "introduced=3.0.0");
    let later = |other| record("GHSA-1", 2, &[new.clone(), other]);
    for flawed in [
        later(entry("Unheard of", "a", "introduced=0")),
        later(entry("npm", "a", "introduced=0 fixed=soon")),
        later(entry("npm", "a", "introduced=0 repaired=2.0.0")),
        later(entry("npm", "a", "fixed=2.0.0")),
        later(json!({"package": {"ecosystem": "npm", "name": "a"}})),
        later(json!({"package": {"ecosystem": "npm", "name": "a"}, "versions": [1]})),
        later(json!("a")),
        with(later(new.clone()), "withdrawn", json!(false)),
    ] {
        let it = Fixture::new().await;
        it.import_named(&[npm("GHSA-1", 1, "introduced=0 fixed=2.0.0")], &["GHSA-1"], &[]).await;
        assert!(it.import(std::slice::from_ref(&flawed)).await.problems.count > 0, "{flawed}");
        assert_eq!(it.blocked("npm/a", VERSIONS).await, "1.0.0 3.0.0", "{flawed}");
    }
}

#[tokio::test]
async fn a_vulnerability_is_known_and_followed_by_all_its_names() {
    let it = Fixture::new().await;
    let about = |id, ecosystem, field, names: &[&str]| {
        with(record(id, 1, &[entry(ecosystem, &id.to_lowercase(), "introduced=0")]), field, json!(names))
    };
    let feed = [
        about("ALSA-1", "AlmaLinux:9", "related", &["CVE-1", "CVE-2"]),
        about("GHSA-1", "npm", "aliases", &["CVE-1"]),
        about("GHSA-2", "npm", "related", &["CVE-1"]),
        about("GHSA-3", "npm", "aliases", &["CVE-1"]),
    ];
    let in_force = async |name| {
        let ranges = it.notary.advisory(name).await.unwrap().into_iter().filter(|it| it.lifted_at.is_none());
        Vec::from_iter(ranges.map(|it| it.stated.advisory).collect::<std::collections::BTreeSet<_>>())
    };
    it.import_named(&feed[..3], &["GHSA-1"], &[]).await;
    assert_eq!(in_force("cve-1").await, ["ALSA-1", "GHSA-1"]);
    it.import(&feed).await;
    assert_eq!(in_force("GHSA-1").await, ["ALSA-1", "GHSA-1", "GHSA-3"]);
    assert_eq!(it.import(&feed).await.transactions, 0);

    // The distribution's advisory also fixes a second selected vulnerability, so neither name alone lifts it.
    it.import_named(&feed, &["CVE-2"], &[]).await;
    let artifact = |url| quorate_notary::Artifact::from_url(url).unwrap();
    let far = quorate_core::position::Micros::new(4_000_000_000_000_000);
    let shared = it.notary.exempt(&artifact("pkg:rpm/alma/alsa-1@1-1"), "CVE-1", far, "r").await;
    assert!(shared.unwrap_err().to_string().contains("also blocks CVE-2"));
    let exempt = artifact("pkg:npm/ghsa-3@1.0.0");
    it.notary.exempt(&exempt, "CVE-1", far, "r").await.unwrap();
    assert_eq!(it.blocked("npm/ghsa-3", "1.0.0 2.0.0").await, "2.0.0");
    assert!(it.notary.end_exception(exempt.sha256, "CVE-1").await.unwrap());
    assert_eq!(it.blocked("npm/ghsa-3", "1.0.0").await, "1.0.0");

    it.notary.withdraw_advisory("CVE-1", "not reachable").await.unwrap();
    assert_eq!(in_force("CVE-1").await, ["ALSA-1"]);
    let later = it.import(&[about("GHSA-4", "npm", "aliases", &["CVE-1"])]).await;
    assert_eq!(later.skipped_vulnerabilities, 1);
}

#[tokio::test]
async fn a_dry_run_proposes_what_gains_ranges_and_on_request_what_is_skipped() {
    let mut it = Fixture::new().await;
    it.import(&[npm("MAL-1", 1, "introduced=0"), npm("MAL-2", 1, "introduced=0")]).await;
    let feed = json!([
        npm("MAL-1", 1, "introduced=0"),
        withdrawn(npm("MAL-2", 2, "introduced=0")),
        npm("MAL-3", 1, "introduced=2.0.0"),
        with(npm("GHSA-1", 1, "introduced=0"), "database_specific", json!({"severity": "HIGH"})),
        npm("GHSA-2", 1, "introduced=0"),
        withdrawn(npm("GHSA-2", 2, "introduced=0")),
    ]);
    let path = it.write("preview.json", feed.to_string());
    it.options.dry_run = true;
    let (malware, skipped) = (("MAL-3", Severity::Malware, true), ("GHSA-1", Severity::High, false));
    for (previews_all, expected) in [(false, &[malware][..]), (true, &[skipped, malware])] {
        let report = it.import_path(path.clone(), &Selection { previews_all, ..Selection::default() }).await;
        let proposed = report.proposals.iter().map(|it| (it.names.id.as_str(), it.severity, it.is_selected));
        assert_eq!(Vec::from_iter(proposed), expected);
        assert!(report.transactions == 0 && report.proposals.iter().all(|it| it.ranges.len() == 1));
    }
}
