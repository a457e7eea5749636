//! An impact query reports by release, and a follower reports each change once.

use std::fs;
use std::time::Duration;

use quorate_base::time::clock;
use quorate_client::{Micros, PutOptions, Transaction};
use quorate_mirror::follow::{Event, FollowError, Follower, News, Update, Watch};
use quorate_mirror::{Impact, Target};
use quorate_notary::rule::AdvisoryRange;
use quorate_notary::{Artifact, Claim, NotarizeOptions, Package, ProductScope, Release};
use serde_json::json;

use crate::impact::{file_name, names, sbom};
use crate::sample::Sample;

const OLD: &str = "pkg:npm/a@1.0.0";
const NEW: &str = "pkg:npm/a@2.0.0";
const DAY: Duration = Duration::from_secs(24 * 3_600);

fn release(name: &str) -> Release {
    Release::parse(name).unwrap()
}

impl Sample {
    /// Adds a file to a release, with an SBOM if it has components.
    async fn add(&self, name: &str, file: &str, components: &[&str]) -> Artifact {
        fs::write(self.path(file), file).unwrap();
        fs::write(self.path("sbom"), sbom(components).to_string()).unwrap();
        let sboms = Vec::from_iter((!components.is_empty()).then(|| self.path("sbom")));
        let options = NotarizeOptions { sboms, release: Some(release(name)), ..NotarizeOptions::default() };
        self.notary().notarize(&self.hash(file).await, &options).await.unwrap();
        self.digest_of(file).await
    }

    async fn approve(&self, name: &str, file: &str) {
        self.notary()
            .approve_release(&release(name), &self.hash(file).await, &Claim::default(), false)
            .await
            .unwrap();
    }

    async fn exempt_shop(&self, author: &str, duration: Duration) {
        let (components, authors) = ([Package::parse("pkg:npm/a").unwrap()], [author.to_owned()]);
        let scope = ProductScope { product: "shop", components: &components, authors: &authors };
        self.notary().exempt_product(scope, "A-1", clock::from_now(duration), "harmless").await.unwrap();
    }

    fn follower(&self, after: Option<u64>) -> Result<Follower, FollowError> {
        let watch = Watch { product: None, expiry_notice: DAY, feed_max_age: Duration::from_secs(600) };
        Follower::new(
            self.ledger.clone(),
            Target::Sqlite(self.path("artifacts.db")),
            watch,
            None,
            &self.path("journal"),
            after,
        )
    }
}

/// Each affected release, with its status and the one that replaces it.
fn fixes(impact: &Impact) -> Vec<String> {
    let fix =
        |release: &Option<Release>| release.as_ref().map_or_else(|| "none".to_owned(), Release::to_string);
    impact.releases.iter().map(|it| format!("{} {} {}", it.release, it.status, fix(&it.fixed_in))).collect()
}

async fn events(follower: &mut Follower) -> Vec<Event> {
    let mut events = Vec::new();
    let show = |update: Update<'_>| {
        let Update::Event(event) = update else { panic!("{update:?}") };
        events.push(event.clone());
        Ok::<_, FollowError>(())
    };
    follower.step(show).await.unwrap();
    events
}

async fn news(follower: &mut Follower) -> Vec<String> {
    let describe = |event: Event| match event.news {
        News::ReleaseAffected { release, causes, .. } => {
            format!("{} {release} {}", event.cursor, causes.join(" "))
        }
        News::ReleaseClear { release } => format!("{} {release} clear", event.cursor),
        News::ExceptionExpiring { subject, .. } => format!("{} {subject} expiring", event.cursor),
        News::FeedStale { .. } => format!("{} stale", event.cursor),
        News::LedgerUnreadable { reason, .. } => reason,
    };
    events(follower).await.into_iter().map(describe).collect()
}

#[tokio::test]
async fn the_fix_is_the_first_later_release_that_is_known_to_be_usable() {
    let sample = Sample::empty().await;
    sample.add("shop@1.8", "earlier", &[NEW]).await;
    sample.add("shop@1.9", "affected", &[OLD]).await;
    sample.add("shop@1.10", "without-sbom", &[]).await;
    sample.add("shop@1.11", "otherwise-refused", &[NEW, "pkg:npm/b@1.0.0"]).await;
    sample.add("shop@1.12", "invented", &[NEW]).await;
    sample.add("shop@1.13", "fixed", &[NEW]).await;
    sample.add("tool@1", "tool", &[OLD]).await;
    sample.untrust("pkg:npm/a@<2", Some("A-1")).await;
    sample.untrust("pkg:npm/b@1.0.0", None).await;
    assert_eq!(
        fixes(&sample.impact(&["A-1"]).await),
        ["shop@1.9 untrusted shop@1.12", "tool@1 untrusted none"]
    );

    sample.approve("shop@1.13", "fixed").await;
    let mut impact = sample.impact(&["A-1"]).await;
    assert_eq!(fixes(&impact), ["shop@1.9 untrusted shop@1.13", "tool@1 untrusted none"]);
    assert!(impact.retain(&"tool".parse().unwrap()));
    assert_eq!((names(&impact).as_str(), fixes(&impact).len()), ("tool", 1));
    assert!(!impact.retain(&"tol".parse().unwrap()));
}

#[tokio::test]
async fn a_withdrawal_stops_later_additions_and_shared_files_but_an_untrust_stays_with_its_file() {
    let sample = Sample::empty().await;
    let mut all = vec![sample.add("shop@1", "app", &[]).await, sample.add("shop@1", "licence", &[]).await];
    sample.approve("shop@1", "app").await;
    all.extend([sample.add("shop@1", "late", &[]).await, sample.add("shop@2", "next", &[]).await]);
    sample.add("shop@2", "licence", &[]).await;
    sample.untrust("late", None).await;
    let impact = sample.assert_stopped(&all, "late").await;
    let members =
        impact.all_releases[0].artifacts.iter().map(|it| (file_name(it.name.as_ref().unwrap()), it.approved));
    assert_eq!(Vec::from_iter(members), [("app", true), ("late", false), ("licence", false)]);

    sample.notary().withdraw_release(&release("shop@1"), &Claim::default(), Some("upgrade")).await.unwrap();
    let impact = sample.assert_stopped(&all, "app late licence").await;
    assert_eq!(fixes(&impact), ["shop@1 withdrawn none", "shop@2 untrusted none"]);
    assert_eq!(impact.all_releases[0].public_reason.as_deref(), Some("upgrade"));

    let retrust = NotarizeOptions { retrust: true, ..NotarizeOptions::default() };
    sample.notary().notarize(&sample.hash("licence").await, &retrust).await.unwrap();
    assert_eq!(fixes(&sample.assert_stopped(&all, "app late").await), ["shop@1 withdrawn shop@2"]);
}

#[tokio::test]
async fn the_exception_of_a_product_covers_a_rebuild_only_by_its_author() {
    let sample = Sample::empty().await;
    let mut all =
        vec![sample.add("shop@1", "first", &[OLD]).await, sample.add("tool@1", "tool", &[OLD]).await];
    sample.untrust("pkg:npm/a@<2", Some("A-1")).await;
    sample.exempt_shop("somebody-else", DAY).await;
    sample.assert_stopped(&all, "first tool").await;
    sample.exempt_shop("anonymous", DAY).await;
    all.extend([
        sample.add("shop@2", "rebuilt", &[OLD]).await,
        sample.build("unlabelled", Some(sbom(&[OLD]))).await,
    ]);
    sample.assert_stopped(&all, "tool unlabelled").await;

    // A leader could have written this in the author's name.
    sample.cluster.declare_unsigned("anonymous");
    all.push(sample.add("shop@3", "unsigned", &[OLD]).await);
    sample.assert_stopped(&all, "tool unlabelled unsigned").await;
}

#[tokio::test]
async fn each_change_is_one_event_and_a_restart_repeats_only_what_was_not_delivered() {
    let sample = Sample::empty().await;
    sample.add("shop@1", "app", &[OLD]).await;
    let mut follower = sample.follower(None).unwrap();
    assert!(matches!(sample.follower(None), Err(FollowError::Locked(_))));
    assert_eq!(news(&mut follower).await, [""; 0]);
    sample.untrust("pkg:npm/a@<2", Some("A-1")).await;
    assert_eq!(news(&mut follower).await, ["1 shop@1 A-1"]);
    sample.add("shop@2", "next", &[NEW]).await;
    assert_eq!(news(&mut follower).await, [""; 0]);
    sample.exempt_shop("anonymous", DAY / 2).await;
    assert_eq!(news(&mut follower).await, ["2 shop@1 clear", "3 shop expiring"]);

    sample.untrust("pkg:npm/a@<1.5", Some("A-2")).await;
    let mut refused = None;
    let refuse = |update: Update<'_>| {
        let Update::Event(event) = update else { panic!("{update:?}") };
        refused = Some(event.clone());
        Err(FollowError::Webhook("is closed"))
    };
    follower.step(refuse).await.unwrap_err();
    drop(follower);
    assert_eq!(events(&mut sample.follower(None).unwrap()).await, [refused.unwrap()]);
    assert_eq!(news(&mut sample.follower(None).unwrap()).await, [""; 0]);
    assert_eq!(news(&mut sample.follower(Some(2)).unwrap()).await, ["3 shop expiring", "4 shop@1 A-2"]);
    assert!(matches!(sample.follower(Some(5)), Err(FollowError::Cursor { first: 0, last: 4 })));

    fs::write(sample.path("journal"), "{").unwrap();
    assert!(matches!(sample.follower(None), Err(FollowError::NotAJournal(_))));
}

#[tokio::test]
async fn a_feed_is_stale_once_its_newest_import_is_old() {
    let sample = Sample::empty().await;
    let import = async |advisory: &str| {
        let modified = Micros::PER_SECOND;
        let range = json!([{"advisory": advisory, "package": "pkg:npm/a", "versions": "vers:npm/*", "status": "untrusted", "modified": modified}]);
        let key = AdvisoryRange::key(&Package::parse(OLD).unwrap());
        sample.commit(Transaction::new().put_reserved(key, range.to_string(), PutOptions::new())).await;
    };
    sample.untrust("pkg:npm/b@<2", Some("TYPED-1")).await;
    let mut follower = sample.follower(None).unwrap();
    assert_eq!(news(&mut follower).await, [""; 0]);
    import("MAL-1").await;
    assert_eq!(news(&mut follower).await, ["1 stale"]);
    sample.cluster.advance(Duration::from_secs(3_500));
    import("MAL-2").await;
    assert_eq!(news(&mut follower).await, [""; 0]);
}
