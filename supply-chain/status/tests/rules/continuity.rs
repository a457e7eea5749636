//! What customers see after a restore, a change of nodes, or the loss of the publisher's files.

use std::fs;

use quorate_core::key::CosignerKey;
use quorate_keys::registry::RELEASE_STATUS;
use quorate_memory::MemoryCluster;
use quorate_status::Error;
use quorate_status::check::Trust;

use crate::support::{Vendor, reason, release, seen_by};

/// Leaves only a trust file from a time when other nodes were in the place of these.
fn before_replacing(vendor: &mut Vendor, nodes: &[u8]) -> Trust {
    let mut text = vendor.read("www/shop.trust");
    for node in nodes {
        let line = text.lines().find(|line| line.starts_with(&format!("witness node-{node} "))).unwrap();
        let key = line.rsplit(' ').next().unwrap();
        let name = key.split('+').next().unwrap().replace("/node/", "/node/9");
        text = text
            .replace(key, &CosignerKey::from_seed(&name, &[100 + node; 32]).unwrap().verifier().to_string());
    }
    vendor.cluster = MemoryCluster::new();
    fs::remove_file(vendor.path("www/shop.status")).unwrap();
    vendor.write("www/shop.trust", &text);
    Trust::parse(text.as_bytes()).unwrap()
}

#[tokio::test]
async fn a_trust_file_outlives_the_replacement_of_a_node() {
    for node in 1..=3 {
        let mut vendor = Vendor::with_two_releases().await;
        let trust = before_replacing(&mut vendor, &[node]);
        vendor.approve("shop@1", &["one"]).await;
        assert!(!vendor.publish().await.trust_written);
        vendor.withdraw("shop@1", "Upgrade").await;
        vendor.publish().await;
        assert_eq!(vendor.customer().trust, trust);
        assert_eq!(vendor.sees("one").await, "withdrawn shop@1 Upgrade");

        let file = vendor.read("www/shop.status");
        let starts: Vec<_> = file.match_indices("c2sp.org/tlog-proof").map(|(at, _)| at).collect();
        assert_eq!(starts.len(), 2, "one change, which later statuses keep");
        vendor.write("www/shop.status", &file[..starts[1]]);
        assert_eq!(reason(seen_by(&vendor.customer(), "one").await), "unverified");
    }
}

#[tokio::test]
async fn without_a_quorum_of_the_known_nodes_customers_need_a_new_trust_file() {
    let mut vendor = Vendor::with_two_releases().await;
    before_replacing(&mut vendor, &[1, 2]);
    let earlier_customer = vendor.customer();
    vendor.approve("shop@1", &["one"]).await;
    assert_eq!(reason(vendor.run(|_| {}).await), "trust_file_outdated");
    assert!(!vendor.path("www/shop.status").exists());
    assert!(vendor.run(|it| it.new_trust_file = true).await.unwrap().trust_written);
    assert_eq!(vendor.sees("one").await, "published shop@1");
    assert_eq!(reason(seen_by(&earlier_customer, "one").await), "unverified");
}

#[tokio::test]
async fn a_restore_brings_back_no_withdrawn_release() {
    let mut vendor = Vendor::with_two_releases().await;
    vendor.withdraw("shop@1", "Upgrade").await;
    vendor.publish().await;
    let before = vendor.read("www/shop.status");
    assert_eq!(vendor.sees("two").await, "published shop@2");

    // The backup predates the withdrawal and the approval of shop@2. Another status ledger stands for the new origin.
    vendor.cluster = MemoryCluster::new();
    vendor.approve("shop@1", &["one"]).await;
    let publish = async |vendor: &Vendor, new_trust_file| {
        vendor
            .run(|it| (it.status_ledger, it.new_trust_file) = (Some("restored".into()), new_trust_file))
            .await
    };
    vendor.cluster.mark_restore_pending();
    assert!(matches!(publish(&vendor, true).await, Err(Error::RestorePending)));
    vendor.cluster.mark_restored();
    assert_eq!(reason(publish(&vendor, false).await), "trust_file_outdated");
    assert_eq!(vendor.read("www/shop.status"), before);

    let earlier_customer = vendor.customer();
    assert_eq!(publish(&vendor, true).await.unwrap().warnings.len(), 2);
    assert_eq!([vendor.sees("one").await, vendor.sees("two").await], ["withdrawn shop@1 Upgrade", "unknown"]);
    vendor.write("www/shop.status", before);
    assert_eq!(reason(seen_by(&earlier_customer, "two").await), "status_superseded");
}

#[tokio::test]
async fn a_run_with_other_arguments_or_an_empty_directory_keeps_what_was_listed() {
    let vendor = Vendor::with_two_releases().await;
    vendor.withdraw("shop@1", "Upgrade").await;
    vendor.publish().await;
    vendor.lift("pkg:release/shop@1").await;
    vendor.approve("shop@3", &["three"]).await;
    let customer = vendor.customer();
    fs::remove_dir_all(vendor.path("www")).unwrap();
    let only_three = || vendor.options(&["shop@3"]).selections;
    vendor.run(|it| it.selections = only_three()).await.unwrap();
    for (name, expected) in
        [("one", "withdrawn shop@1 Upgrade"), ("two", "published shop@2"), ("three", "published shop@3")]
    {
        assert_eq!(seen_by(&customer, name).await.unwrap(), expected);
    }
    // The directory remembers what a writer has destroyed in the ledger.
    Vendor::put(&vendor.status_ledger(), RELEASE_STATUS.key("shop"), b"junk".into()).await;
    vendor.run(|it| (it.selections, it.forget) = (only_three(), vec![release("shop@2")])).await.unwrap();
    assert_eq!([vendor.sees("one").await, vendor.sees("two").await], ["withdrawn shop@1 Upgrade", "unknown"]);
}

#[tokio::test]
async fn a_lost_key_or_an_altered_file_never_replaces_the_trust_file_silently() {
    let vendor = Vendor::with_two_releases().await;
    vendor.withdraw("shop@1", "Upgrade").await;
    vendor.publish().await;
    vendor.lift("pkg:release/shop@1").await;
    let (trust, status) = (vendor.read("www/shop.trust"), vendor.read("www/shop.status"));

    vendor.write("www/shop.trust", trust.replace("cosigners 2", "cosigners 1"));
    assert_eq!(reason(vendor.run(|_| {}).await), "trust_file_outdated");
    vendor.write("www/shop.trust", &trust);
    vendor.write("www/shop.status", &status[..100]);
    assert!(matches!(vendor.run(|_| {}).await, Err(Error::Previous { .. })));
    vendor.write("www/shop.status", &status);

    fs::remove_file(vendor.path("status.key")).unwrap();
    assert_eq!(reason(vendor.run(|_| {}).await), "trust_file_outdated");
    assert_eq!(reason(vendor.run(|it| it.directory = vendor.path("empty")).await), "trust_file_outdated");
    vendor.run(|it| it.new_trust_file = true).await.unwrap();
    assert_ne!(vendor.read("www/shop.trust"), trust);
    assert_eq!(vendor.sees("one").await, "withdrawn shop@1 Upgrade");
}
