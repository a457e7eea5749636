//! Which facts in the ledger lead to which status.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use quorate_base::time::clock;
use quorate_client::{Micros, Receipt};
use quorate_keys::registry::DIGEST_ALIAS;
use quorate_notary::{Claim, NotarizeOptions};
use quorate_status::{Error, Publisher, PublisherKey};

use crate::support::{Vendor, artifact, artifacts, reason, release};

#[tokio::test]
async fn only_the_approved_digests_of_the_selected_releases_are_published() {
    let vendor = Vendor::new();
    assert_eq!(reason(vendor.run(|_| {}).await), "not_found");
    vendor.approve("shop@1", &["one"]).await;
    vendor.build("shop@1", &["added later"]).await;
    vendor.approve("shop@2", &["embargoed"]).await;
    vendor.build("shop@3", &["unapproved"]).await;
    vendor.approve("shopping@1", &["other product"]).await;
    let selections = vendor.options(&["shop@1", "shop@3"]).selections;
    let publication = vendor.run(|it| it.selections = selections).await.unwrap();
    assert_eq!(publication.warnings, ["shop@3 is left out until it is approved"]);
    assert_eq!(vendor.sees("one").await, "published shop@1");
    for name in ["added later", "embargoed", "unapproved", "other product"] {
        assert_eq!(vendor.sees(name).await, "unknown", "{name}");
    }
}

#[tokio::test]
async fn the_files_disclose_no_other_product_author_address_or_internal_reason() {
    let vendor = Vendor::with_two_releases().await;
    vendor.approve("secret-product@1", &["secret"]).await;
    vendor.withdraw("shop@1", "Upgrade").await;
    let mut publisher = vendor.publisher(vendor.options(&["shop", "secret-product", "typo"])).await;
    let results = publisher.publish().await.unwrap();
    assert_eq!(results.iter().map(Result::is_ok).collect::<Vec<_>>(), [true, true, false]);

    let receipt = Receipt::parse(&vendor.read("www/shop.status")).unwrap();
    assert!(receipt.extra().meta.is_empty());
    let value = String::from_utf8_lossy(&receipt.extra().operations[0].value);
    let disclosed = format!("{value}{}{}", receipt.note(), vendor.read("www/shop.trust"));
    assert!(disclosed.contains("Upgrade"));
    for secret in ["secret-product", "internal", "publishing-job", "http", ":7001"] {
        assert!(!disclosed.contains(secret), "{secret} in {disclosed}");
    }
    assert_eq!(fs::read_dir(vendor.path("www")).unwrap().count(), 4);
    assert_eq!(vendor.path("status.key").metadata().unwrap().permissions().mode() & 0o777, 0o600);
}

#[tokio::test]
async fn a_withdrawal_is_announced_with_the_digests_that_were_published() {
    let vendor = Vendor::with_two_releases().await;
    vendor.approve("shop@1", &["rebuilt"]).await;
    vendor.withdraw("shop@1", "Upgrade to 2").await;
    assert!(vendor.publish().await.warnings.is_empty());
    assert_eq!(vendor.sees("one").await, "withdrawn shop@1 Upgrade to 2");
    assert_eq!(vendor.sees("rebuilt").await, "withdrawn shop@1 Upgrade to 2");
    assert_eq!(vendor.sees("two").await, "published shop@2");
}

#[tokio::test]
async fn an_untrust_that_any_builder_can_write_makes_a_release_unknown_and_announces_nothing() {
    for untrusted in ["one", "pkg:release/shop@1"] {
        let vendor = Vendor::with_two_releases().await;
        vendor.untrust(untrusted).await;
        let warnings = vendor.publish().await.warnings;
        assert!(
            warnings.len() == 1 && warnings[0].starts_with("shop@1 is unknown"),
            "{untrusted}: {warnings:?}"
        );
        assert_eq!([vendor.sees("one").await, vendor.sees("two").await], ["unknown", "published shop@2"]);
    }
}

#[tokio::test]
async fn a_range_of_releases_is_not_mistaken_for_an_advisory_about_a_component() {
    let vendor = Vendor::with_two_releases().await;
    vendor.untrust("pkg:release/shop@*").await;
    vendor.publish().await;
    assert_eq!([vendor.sees("one").await, vendor.sees("two").await], ["unknown"; 2]);
}

#[tokio::test]
async fn a_damaged_entry_does_not_hold_back_a_withdrawal() {
    let vendor = Vendor::with_two_releases().await;
    vendor.withdraw("shop@1", "Upgrade").await;
    for name in ["one", "two"] {
        Vendor::put(&vendor.cluster.ledger().await, DIGEST_ALIAS.key(artifact(name).key()), b"junk".into())
            .await;
    }
    vendor.publish().await;
    assert_eq!([vendor.sees("one").await, vendor.sees("two").await], ["withdrawn shop@1 Upgrade", "unknown"]);
}

#[tokio::test]
async fn an_advisory_changes_a_status_only_on_request_and_hides_no_record() {
    let vendor = Vendor::new();
    let notary = vendor.notary().await;
    vendor.write(
        "sbom.json",
        r#"{"bomFormat":"CycloneDX","components":[{"name":"left","purl":"pkg:npm/left@1.0.0"}]}"#,
    );
    let with_sbom = NotarizeOptions { sboms: vec![vendor.path("sbom.json")], ..NotarizeOptions::default() };
    notary.notarize(&artifacts(&["one"]), &with_sbom).await.unwrap();
    let claim = Claim { attributes: vec![("purl".into(), "pkg:npm/shop@2.0.0".into())], ..Claim::default() };
    notary
        .notarize(&artifacts(&["two"]), &NotarizeOptions { claim, ..NotarizeOptions::default() })
        .await
        .unwrap();
    for (name, file) in [("shop@1", "one"), ("shop@2", "two"), ("shop@3", "three")] {
        vendor.approve(name, &[file]).await;
    }
    vendor.publish().await;
    vendor.untrust("pkg:npm/left@*").await;
    vendor.untrust("pkg:npm/shop@*").await;
    assert!(!vendor.publish().await.written);

    let withheld = vendor.run(|it| it.withhold_affected = true).await.unwrap();
    let statuses: Vec<_> = withheld.releases.iter().map(|it| it.status.word()).collect();
    assert_eq!(statuses, ["unknown", "unknown", "published"]);

    notary.unsupport(&artifacts(&["pkg:npm/shop@2.0.0"]), &Claim::default()).await.unwrap();
    vendor.publish().await;
    assert_eq!([vendor.sees("one").await, vendor.sees("two").await], ["published shop@1", "unknown"]);
}

#[tokio::test]
async fn a_shared_file_is_withdrawn_until_a_notary_frees_it() {
    let vendor = Vendor::new();
    vendor.approve("shop@1", &["one", "licence"]).await;
    vendor.approve("shop@2", &["two", "licence"]).await;
    vendor.withdraw("shop@1", "Upgrade").await;
    vendor.publish().await;
    assert_eq!(
        [vendor.sees("licence").await, vendor.sees("two").await],
        ["withdrawn shop@1 Upgrade", "unknown"]
    );
    vendor.lift("licence").await;
    vendor.publish().await;
    assert_eq!(vendor.sees("licence").await, "published shop@2");
    assert_eq!(vendor.sees("one").await, "withdrawn shop@1 Upgrade");
}

#[tokio::test]
async fn a_lifted_withdrawal_stays_until_it_is_forgotten_and_its_reason_announces_nothing_later() {
    let vendor = Vendor::with_two_releases().await;
    vendor.withdraw("shop@1", "False alarm").await;
    vendor.publish().await;
    vendor.run(|it| it.forget = vec![release("shop@1")]).await.unwrap();
    assert_eq!(vendor.sees("one").await, "withdrawn shop@1 False alarm");

    vendor.lift("pkg:release/shop@1").await;
    assert!(vendor.publish().await.warnings[0].contains("--forget shop@1"));
    assert_eq!(vendor.sees("one").await, "withdrawn shop@1 False alarm");
    vendor.run(|it| it.forget = vec![release("shop@1")]).await.unwrap();
    assert_eq!(vendor.sees("one").await, "published shop@1");

    vendor.untrust("pkg:release/shop@1").await;
    vendor.publish().await;
    assert_eq!(vendor.sees("one").await, "unknown");
    vendor.withdraw("shop@1", "Real alarm").await;
    vendor.publish().await;
    assert_eq!(vendor.sees("one").await, "withdrawn shop@1 Real alarm");
}

#[tokio::test]
async fn a_running_publisher_writes_only_for_a_change_or_after_half_of_the_lifetime() {
    fn after<const MINUTES: u64>() -> Micros {
        Micros::new(clock::now().get() + MINUTES * 60 * Micros::PER_SECOND)
    }
    let vendor = Vendor::with_two_releases().await;
    let writes =
        async |publisher: &mut Publisher| publisher.publish().await.unwrap().remove(0).unwrap().written;
    let mut publisher = vendor.publisher(vendor.options(&["shop"])).await;
    assert!(!writes(&mut publisher).await);
    vendor.build("shop@3", &["three"]).await;
    assert!(!writes(&mut publisher).await);
    vendor.withdraw("shop@1", "Upgrade").await;
    assert!(writes(&mut publisher).await);
    let mut publisher = publisher.with_clock(after::<20>);
    assert!(!writes(&mut publisher).await);
    let mut publisher = publisher.with_clock(after::<31>);
    assert!(writes(&mut publisher).await);
    assert!(!writes(&mut publisher).await);
    assert_eq!(vendor.status_ledger().history("status/shop").all().await.unwrap().len(), 3);
}

#[tokio::test]
async fn unsafe_settings_are_refused() {
    let vendor = Vendor::with_two_releases().await;
    assert_eq!(reason(PublisherKey::open(&vendor.path("www/keys/status.key"), &vendor.path("www"))), "usage");
    let mut options = vendor.options(&["shop"]);
    options.status_ledger = Some("default".to_owned());
    let key = PublisherKey::open(&vendor.path("status.key"), &options.directory).unwrap();
    assert_eq!(reason(Publisher::new(&vendor.cluster.ledger().await, key, options)), "usage");
    assert_eq!(reason(vendor.run(|it| it.lifetime *= 25).await), "trust_file_outdated");

    let other_publisher = fs::File::open(vendor.path("www")).unwrap();
    other_publisher.lock().unwrap();
    assert!(matches!(vendor.run(|it| it.lock_timeout *= 0).await, Err(Error::Locked(_))));
}
