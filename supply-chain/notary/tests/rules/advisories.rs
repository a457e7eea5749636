//! Version ranges, their lifts and exceptions. The gate's model test covers their sequences.

use std::time::Duration;

use quorate_client::{Micros, Transaction};
use quorate_notary::rule::{AdvisoryRange, StatedRange};
use quorate_notary::{
    Advisory, AdvisoryError, Error, ImportOptions, NotarizeOptions, Notary, Notice, Package, PackageRange,
    Retractable, Verdict,
};

use crate::support::Fixture;

fn sbom(purl: &str, sha256: &str) -> String {
    format!(
        r#"{{"bomFormat":"CycloneDX","specVersion":"1.6","components":[
            {{"name":"c","purl":"{purl}","hashes":[{{"alg":"SHA-256","content":"{sha256}"}}]}}]}}"#
    )
}

fn tomorrow() -> Micros {
    Micros::new(quorate_base::time::clock::now().get() + 86_400_000_000)
}

#[tokio::test]
async fn a_range_covers_later_records_until_it_is_withdrawn_and_confers_no_trust() {
    let fixture = Fixture::new().await;
    let first = fixture.untrust("pkg:npm/x@<1.2.0").await;
    fixture.untrust("pkg:npm/y@*").await;

    let later = fixture.notarize("pkg:npm/x@1.1.0").await;
    assert!(
        matches!(later.artifacts.notices(), [Notice::StillWithdrawn { withdrawal, .. }] if withdrawal.is_by_range())
    );
    let packages = "pkg:npm/x@1.1.0 pkg:npm/x@1.0.0 pkg:npm/x@latest pkg:npm/x@1.2.0 pkg:npm/@a/x@1.0.0";
    let [trusted, untrusted, unknown] = [Verdict::Trusted, Verdict::Untrusted, Verdict::Unknown];
    assert_eq!(fixture.verdicts(packages).await, [untrusted, untrusted, untrusted, unknown, unknown]);

    let lifting = fixture
        .notarize_with("pkg:npm/x@<1.2.0", NotarizeOptions { retrust: true, ..Default::default() })
        .await;
    assert!(matches!(lifting, Err(Error::Advisory(AdvisoryError::RangeNotTrustable(_)))));
    let id = &first.ranges[0].advisory;
    assert_eq!(fixture.notary.withdraw_advisory(id, "false alarm").await.unwrap().unwrap().len(), 1);
    assert_eq!(fixture.notary.withdraw_advisory(id, "again").await.unwrap(), Some(Vec::new()));
    assert_eq!(fixture.notary.withdraw_advisory("OTHER", "typo").await.unwrap(), None);
    assert_eq!(fixture.verdicts(packages).await, [trusted, unknown, unknown, unknown, unknown]);
    fixture.untrust("pkg:npm/x@<1.2.0").await;
    assert_eq!(fixture.verdicts("pkg:npm/x@1.1.0").await, [untrusted]);
}

#[tokio::test]
async fn an_advisory_includes_the_ranges_that_its_index_does_not_name() {
    let fixture = Fixture::new().await;
    let indexed = fixture.untrust("pkg:npm/x@<1.2.0").await.ranges.remove(0);
    let id = &indexed.advisory;
    // A builder writes only the key of the package.
    let added = serde_json::to_string(&[&indexed]).unwrap().replace("pkg:npm/x", "pkg:npm/y");
    let key = AdvisoryRange::key(&Package::parse("pkg:npm/y").unwrap()).to_string();
    fixture.commit(Transaction::new().put(key, added)).await;
    assert_eq!(fixture.verdicts("pkg:npm/y@1.0.0").await, [Verdict::Untrusted]);

    assert_eq!(fixture.notary.indexed_advisory(id).await.unwrap().len(), 1);
    assert_eq!(fixture.notary.advisory(id).await.unwrap().len(), 2);
    assert_eq!(fixture.notary.withdraw_advisory(id, "wrong").await.unwrap().unwrap().len(), 2);
    assert_eq!(fixture.verdicts("pkg:npm/x@1.0.0 pkg:npm/y@1.0.0").await, [Verdict::Unknown; 2]);
}

#[tokio::test(start_paused = true)]
async fn an_advisory_is_found_with_one_call_for_each_page_of_the_ledger() {
    let cluster = Fixture::new().await.cluster;
    let client = cluster.builder().timeout(Duration::from_secs(60)).build().unwrap();
    let notary = Notary::new(client.ledger("default").single_ledger());
    let advisory = |number: usize| Advisory {
        id: format!("MAL-{number}"),
        aliases: vec![format!("CVE-{}", number % 10)],
        modified: Micros::new(1),
        summary: String::new(),
        ranges: PackageRange::parse(&format!("pkg:npm/p{number}@*")).unwrap().into_iter().collect(),
        is_withdrawn: false,
        is_complete: true,
        is_vulnerability: false,
        is_named: false,
        ecosystems: Vec::new(),
    };
    let mut calls = Vec::new();
    for numbers in [0..10, 10..2_100] {
        let feed: Vec<_> = numbers.clone().map(advisory).collect();
        notary.import(&feed, ImportOptions::default()).await.unwrap();
        client.flush().await.unwrap();
        let before = cluster.calls();
        assert_eq!(notary.advisory("cve-3").await.unwrap().len(), numbers.end / 10);
        calls.push(cluster.calls() - before);
    }
    // Three pages of names and of ranges, the retractions for each, and the decisions of the advisories in each page of ranges.
    assert!(calls[0] <= 5 && calls[1] <= 11, "{calls:?}");

    let mut keys = Vec::new();
    let key = |it: &StatedRange| AdvisoryRange::key(it.stated.range.package()).to_string();
    notary.ranges(|page| keys.extend(page.iter().map(key))).await.unwrap();
    assert!(keys.len() == 2_100 && keys.is_sorted_by(|one, next| one < next));
}

#[tokio::test]
async fn a_version_with_a_comma_can_be_notarized_and_untrusted() {
    let fixture = Fixture::new().await;
    fixture.notarize("pkg:brew/x@1.2,345").await;
    assert_eq!(fixture.verdicts("pkg:brew/x@1.2,345").await, [Verdict::Trusted]);
    fixture.untrust("pkg:brew/x@1.2,345").await;
    assert_eq!(fixture.verdicts("pkg:brew/x@1.2,345").await, [Verdict::Untrusted]);
}

#[tokio::test]
async fn a_stored_url_that_lost_its_epoch_does_not_refuse_a_fixed_package() {
    let fixture = Fixture::new().await;
    fixture.write("fixed.json", &sbom("pkg:rpm/almalinux/ssl@3.0.7-27?epoch=1", &"ab".repeat(32)));
    fixture.notarize("sbom://fixed.json").await;
    fixture.untrust("pkg:rpm/almalinux/ssl@<1:3.0.7-25").await;
    assert_eq!(fixture.verdicts("sbom://fixed.json").await, [Verdict::Trusted]);
}

#[tokio::test]
async fn a_stored_url_with_an_epoch_takes_no_artifact_out_of_a_range() {
    let (url, with_epoch) = ("pkg:deb/debian/x@1.0", "pkg:deb/debian/x@1.0?epoch=99");
    for is_alias in [true, false] {
        let fixture = Fixture::new().await;
        let digest = "ab".repeat(32);
        fixture.write("x.json", &sbom(url, &digest));
        fixture.notarize("sbom://x.json").await;
        fixture.untrust("pkg:deb/debian/x@<2.0").await;
        if is_alias {
            let entry = format!(r#"{{"refers_to":[],"known_as":["{with_epoch}"]}}"#);
            fixture.commit(Transaction::new().put(format!("notary/digest/{digest}"), entry)).await;
        } else {
            fixture.write("epoch.json", &sbom(with_epoch, &digest));
            fixture.notarize("sbom://epoch.json").await;
        }
        for name in ["sbom://x.json", &format!("hash:{digest}")] {
            assert_eq!(fixture.verdicts(name).await, [Verdict::Untrusted], "{name} {is_alias}");
        }
    }
}

#[tokio::test]
async fn an_exception_reaches_neither_another_artifact_nor_a_component_that_claims_the_digest() {
    let fixture = Fixture::new().await;
    fixture.write("exempt", "exempt");
    fixture.write("other", "other");
    fixture.write("sbom.json", &sbom("pkg:npm/x@1.0.0", &fixture.key("exempt").await));
    fixture.notarize_with("exempt other", fixture.attaching("sbom.json")).await.unwrap();
    let id = fixture.untrust("pkg:npm/x@*").await.ranges.remove(0).advisory;
    let artifacts = fixture.hash("exempt other").await;
    let exempt = &artifacts.all()[0];
    let concerns = async || {
        let profiles = fixture.notary.examine(artifacts.all()).await.unwrap();
        profiles.iter().map(|it| it.concerns().len()).collect::<Vec<_>>()
    };

    let unrelated = fixture.notary.exempt(exempt, "OTHER-1", tomorrow(), "not reachable").await;
    assert!(matches!(unrelated, Err(Error::Advisory(AdvisoryError::NotCovered { .. }))));
    let exception = fixture.notary.exempt(exempt, &id, tomorrow(), "not reachable").await.unwrap();
    assert_eq!(fixture.notary.exceptions().await.unwrap(), exception);
    assert_eq!(concerns().await, [0, 1]);

    assert!(fixture.notary.end_exception(exempt.sha256, &id).await.unwrap());
    assert_eq!(concerns().await, [1, 1]);
}

#[tokio::test]
async fn an_unreadable_range_refuses_its_package_until_that_is_retracted() {
    let fixture = Fixture::new().await;
    fixture.untrust("pkg:npm/x@<1.0.0").await;
    let key = AdvisoryRange::key(&Package::parse("pkg:npm/x").unwrap()).to_string();
    fixture.commit(Transaction::new().put(key.clone(), "from a later release")).await;
    fixture.commit(Transaction::new().delete(key)).await;
    assert_eq!(fixture.verdicts("pkg:npm/x@2.0.0").await, [Verdict::Invalid]);

    let package = fixture.hash("pkg:npm/x@2.0.0").await.all()[0].clone();
    let review = fixture.notary.review(std::slice::from_ref(&package)).await.unwrap().remove(0);
    assert_eq!(review.decisive().lift_command().unwrap(), "quorate retract pkg:npm/x@2.0.0 --erased");
    let plan = fixture.notary.plan_retraction(&Retractable::Erased(package)).await.unwrap();
    fixture.notary.retract(&plan, "").await.unwrap();
    assert_eq!(
        fixture.verdicts("pkg:npm/x@0.9.0 pkg:npm/x@2.0.0").await,
        [Verdict::Untrusted, Verdict::Unknown]
    );
}
