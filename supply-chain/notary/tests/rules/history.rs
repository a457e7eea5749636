//! What the notary reads from the log: authors, listings and the records of earlier releases.

use std::time::Duration;

use quorate_client::Transaction;
use quorate_notary::{Claim, Filter, NotarizeOptions, Notary, Requirements, Status, Verdict};
use serde_json::json;

use crate::support::Fixture;

/// The package names in a listing, joined.
async fn list(notary: &Notary, filter: Filter) -> String {
    let mut records = notary.list(filter).await.unwrap();
    let mut names = String::new();
    while let Some(page) = records.next_page().await.unwrap() {
        names.extend(page.iter().map(|row| &row.record.name["pkg:npm/".len()..][..1]));
    }
    names
}

#[tokio::test]
async fn a_listing_includes_its_start_and_excludes_its_end() {
    let fixture = Fixture::new().await;
    let mut times = Vec::new();
    // More leaves than the first window has.
    for name in 'a'..='j' {
        times.push(fixture.notarize(&format!("pkg:npm/{name}@1")).await.time);
        fixture.cluster.advance(Duration::from_secs(1));
    }
    fixture.untrust("pkg:npm/b@1").await;
    for (filter, names) in [
        (Filter::default(), "bjihgfedcba"),
        (Filter { since: times[2], until: times[5], ..Filter::default() }, "edc"),
        (Filter { until: times[3], latest: true, oldest_first: true, ..Filter::default() }, "ac"),
        (Filter { status: Some(Status::Untrusted), ..Filter::default() }, "bb"),
    ] {
        assert_eq!(list(&fixture.notary, filter.clone()).await, names, "{filter:?}");
    }
}

#[tokio::test]
async fn a_required_author_must_have_approved_whatever_signer_a_record_claims() {
    let fixture = Fixture::new().await;
    let artifacts = fixture.hash("pkg:npm/a@1").await;
    let by_author = Requirements { author: Some("ci".to_owned()), ..Requirements::default() };
    let by_signer = Requirements { signer: Some("ci".to_owned()), ..Requirements::default() };
    let claim = Claim { signer: "ci".to_owned(), ..Claim::default() };
    let options = NotarizeOptions { claim, ..NotarizeOptions::default() };
    for (author, verdict) in
        [("intern", Verdict::OtherAuthor), ("ci", Verdict::Trusted), ("qa", Verdict::Trusted)]
    {
        let writer = Notary::new(fixture.cluster.ledger_as(author).await);
        writer.notarize(&artifacts, &options).await.unwrap();
        for requirements in [&by_author, &by_signer] {
            let result = fixture.notary.authenticate(&artifacts, requirements).await.unwrap();
            assert_eq!(result.findings[0].assessment.verdict, verdict, "after {author}");
        }
        let filter = Filter { author: Some(author.to_owned()), ..Filter::default() };
        assert_eq!(list(&fixture.notary, filter).await, "a");
    }
}

#[tokio::test]
async fn old_untrusts_count_under_their_other_identities_before_and_after_a_migration() {
    let fixture = Fixture::new().await;
    // Records as earlier releases wrote them: without alias entries.
    let put = async |key: &str, name: &str, kind: &str, metadata| {
        let record = json!({"Name": name, "Kind": kind, "Size": 0, "Hash": key, "Metadata": metadata, "Status": "untrusted"});
        fixture.commit(Transaction::new().put(key.to_owned(), record.to_string())).await;
    };
    let url = "pkg:deb/debian/x@1:2-3";
    let package = fixture.key(url).await;
    let manifest = "b".repeat(64);
    put(&package, url, "package", json!({})).await;
    put(&"a".repeat(64), "oci://app", "image", json!({"image.manifest": format!("sha256:{manifest}")})).await;
    put(&"c".repeat(64), "file", "file", json!({})).await;
    fixture.commit(Transaction::new().delete(package)).await;

    let others = format!("pkg:deb/debian/x@2-3?epoch=1 hash:{manifest}");
    let migrate = async |dry_run| fixture.notary.migrate(dry_run).await.unwrap().artifacts.len();
    assert_eq!(migrate(true).await, 3);
    assert_eq!(fixture.verdicts(&others).await, [Verdict::Untrusted; 2]);
    assert_eq!([migrate(false).await, migrate(false).await], [3, 0]);
    assert_eq!(fixture.verdicts(&others).await, [Verdict::Untrusted; 2]);
}
