//! What a customer refuses.

use std::time::Duration;

use quorate_client::{Hash, Micros, ReadOptions};
use quorate_keys::registry::RELEASE_STATUS;
use quorate_status::check::{Freshness, MAX_STATUS_BYTES, Refusal, Seen, State, Trust, verify};
use quorate_status::{Error, Location};

use crate::support::{Vendor, artifact, reason, release, seen_by};

fn now() -> Freshness {
    Freshness { now: quorate_base::time::clock::now(), max_age: None, seen: None }
}

#[tokio::test]
async fn a_status_counts_from_its_issue_until_the_earliest_limit() {
    let vendor = Vendor::with_two_releases().await;
    let (trust, file) = (vendor.customer().trust, vendor.read("www/shop.status"));
    let seen = verify(&trust, file.as_bytes(), now()).unwrap().seen();
    let at = |secs: i64| Freshness {
        now: Micros::new(seen.issued.get().strict_add_signed(secs * 1_000_000)),
        ..now()
    };
    let refusal = |trust: &Trust, freshness| verify(trust, file.as_bytes(), freshness).err();
    assert_eq!([-300, 3_599].map(|secs| refusal(&trust, at(secs))), [None, None]);
    assert_eq!(refusal(&trust, at(-301)), Some(Refusal::Future(301)));
    assert_eq!(refusal(&trust, at(3_600)), Some(Refusal::Expired(0)));
    let max_age = Some(Duration::from_secs(60));
    assert_eq!(refusal(&trust, Freshness { max_age, ..at(60) }), None);
    assert_eq!(refusal(&trust, Freshness { max_age, ..at(61) }), Some(Refusal::TooOld(61)));
    let strict =
        Trust::parse(trust.to_string().replace("lifetime 86400", "lifetime 600").as_bytes()).unwrap();
    assert_eq!(refusal(&strict, at(601)), Some(Refusal::Expired(1)));
    assert_eq!(refusal(&trust, Freshness { seen: Some(seen), ..at(0) }), None);
    let twin = Seen { sha256: Hash::new([0; 32]), ..seen };
    assert_eq!(refusal(&trust, Freshness { seen: Some(twin), ..at(0) }), Some(Refusal::Superseded));
}

#[tokio::test]
async fn an_old_status_is_refused_even_if_it_is_committed_again() {
    let vendor = Vendor::with_two_releases().await;
    let (old_file, ledger) = (vendor.read("www/shop.status"), vendor.status_ledger());
    let old = ledger.get("status/shop", ReadOptions::new()).await.unwrap().value.unwrap().value;
    vendor.withdraw("shop@1", "Upgrade").await;
    vendor.publish().await;
    assert_eq!(vendor.sees("anything").await, "unknown");
    let again = Vendor::put(&ledger, RELEASE_STATUS.key("shop"), old.into()).await.receipt().unwrap();
    for file in [old_file, again.to_string()] {
        vendor.write("www/shop.status", file);
        assert_eq!(reason(seen_by(&vendor.customer(), "one").await), "status_superseded");
    }
}

#[tokio::test]
async fn a_status_needs_the_publisher_the_nodes_the_ledger_and_the_product() {
    let vendor = Vendor::with_two_releases().await;
    let (trust, ledger) = (vendor.customer().trust, vendor.status_ledger());
    let refusal = |file: String| verify(&trust, file.as_bytes(), now()).unwrap_err();
    let value = async |key| ledger.get(key, ReadOptions::new()).await.unwrap().value.unwrap().value.to_vec();
    let committed = async |ledger, value| {
        Vendor::put(ledger, RELEASE_STATUS.key("shop"), value).await.receipt().unwrap().to_string()
    };
    let genuine = value("status/shop").await;
    let of_state = ledger.state_receipt("status/shop").await.unwrap().to_string();
    assert!(matches!(refusal(of_state), Refusal::Malformed(_)));

    let altered = String::from_utf8(genuine.clone()).unwrap().replace("shop@2", "shop@3");
    assert_eq!(refusal(committed(&ledger, altered.into()).await), Refusal::NotSigned);
    let elsewhere = vendor.cluster.ledger().await;
    assert!(matches!(refusal(committed(&elsewhere, genuine).await), Refusal::NotCertified(_)));
    let file = vendor.read("www/shop.status");
    let without_nodes = file.split_inclusive('\n').filter(|line| !line.contains("/node/")).collect();
    assert!(matches!(refusal(without_nodes), Refusal::NotCertified(_)));

    vendor.approve("till@1", &["till"]).await;
    vendor.publisher(vendor.options(&["till"])).await.publish().await.unwrap().remove(0).unwrap();
    assert!(matches!(refusal(vendor.read("www/till.status")), Refusal::OtherProduct(_)));
    assert!(matches!(
        refusal(committed(&ledger, value("status/till").await).await),
        Refusal::OtherProduct(_)
    ));
}

#[tokio::test]
async fn files_survive_editors_and_damaged_ones_are_refused() {
    let vendor = Vendor::with_two_releases().await;
    let (trust_file, file) = (vendor.read("www/shop.trust"), vendor.read("www/shop.status"));
    let saved = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n")).into_bytes();
    let trust = Trust::parse(&saved(&trust_file)).unwrap();
    assert_eq!(trust.to_string(), trust_file);
    verify(&trust, &saved(&file), now()).unwrap();

    let huge = format!("{file}{}", " ".repeat(MAX_STATUS_BYTES));
    for bad in ["", "<html>Not found</html>", &file[..200], &huge] {
        assert!(matches!(verify(&trust, bad.as_bytes(), now()), Err(Refusal::Malformed(_))));
        assert!(matches!(Trust::parse(bad.as_bytes()), Err(Refusal::Trust(_))));
    }
    for (from, to) in
        [("quorum cosigners", "quorum none"), ("product shop", "product ../shop"), ("-publisher", "-other")]
    {
        assert!(
            matches!(Trust::parse(trust_file.replace(from, to).as_bytes()), Err(Refusal::Trust(_))),
            "{to}"
        );
    }
}

#[tokio::test]
async fn an_artifact_of_another_version_does_not_pass_as_the_required_release() {
    let vendor = Vendor::with_two_releases().await;
    let customer = vendor.customer();
    let check = async |wanted| customer.check(&artifact("one"), Some(&release(wanted))).await;
    assert_eq!(check("shop@1").await.unwrap().status, State::Published);
    assert_eq!(check("shop@2").await.unwrap().status, State::Unknown);
    assert_eq!(reason(check("till@1").await), "usage");
}

#[tokio::test]
async fn there_is_no_answer_unless_the_status_is_remembered() {
    let vendor = Vendor::with_two_releases().await;
    let customer = vendor.customer();
    let memory = format!("customer/status/{}", customer.trust.series());
    std::fs::create_dir_all(vendor.path(&format!("{memory}.lock"))).unwrap();
    assert!(matches!(seen_by(&customer, "one").await, Err(Error::Memory { .. })));
    std::fs::remove_dir(vendor.path(&format!("{memory}.lock"))).unwrap();
    assert_eq!(vendor.sees("one").await, "published shop@1");
    vendor.write(&format!("{memory}.seen"), "");
    assert!(matches!(seen_by(&customer, "one").await, Err(Error::Memory { .. })));
}

#[test]
fn a_url_names_the_file_or_its_directory() {
    for (given, expected) in [
        ("https://a.example", "https://a.example/c%2B%2B.status"),
        ("https://a.example/status/?token=1", "https://a.example/status/c%2B%2B.status?token=1"),
        ("https://a.example/renamed.status", "https://a.example/renamed.status"),
    ] {
        assert!(
            matches!(Location::parse(given, "c++"), Ok(Location::Url(url)) if url.as_str() == expected),
            "{given}"
        );
    }
    assert_eq!(
        ["", "ftp://a.example/", "a.example/status"].map(|given| reason(Location::parse(given, "shop"))),
        ["usage"; 3]
    );
}

/// Customers keep their trust file and their program for years.
#[test]
fn the_files_of_the_first_version_still_verify() {
    let trust = Trust::parse(include_bytes!("../vectors/shop.trust")).unwrap();
    let then = Freshness { now: Micros::from_secs(1_799_511_240).unwrap(), ..now() };
    let verified = verify(&trust, include_bytes!("../vectors/shop.status"), then).unwrap();
    let status = |contents| verified.answer(&artifact(contents).sha256, None).status;
    assert_eq!(
        ["shop 1\n", "shop 3\n", ""].map(status),
        [State::Withdrawn, State::Published, State::Unknown]
    );
    assert_eq!(verified.document().trust, trust.sha256().to_string());
}
