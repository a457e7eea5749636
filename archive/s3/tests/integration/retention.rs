//! Versions and retention locks, in MinIO.

use std::{sync::Arc, thread, time::Duration};

use chrono::{DateTime, SecondsFormat};
use quorate_archive::{Archive, MANIFEST, Storage as _};
use quorate_archive_s3::Bucket;
use quorate_base::time::clock;
use quorate_model::{Op, put};
use quorate_s3_server::{BUCKET, Minio};

use crate::bucket::storied;

const DAY: i64 = 86_400;

fn bucket(minio: &Minio) -> Arc<Bucket> {
    Arc::new(Bucket::from_variables(minio.variables(), BUCKET, "prod").unwrap())
}

#[test]
fn locks_cover_the_newest_backup_and_no_erased_value() {
    let Some(minio) = Minio::start() else { return };
    let mut cluster = storied();
    // Objects without a lock are like those whose period has ended.
    cluster.backup_in(bucket(&minio)).unwrap();
    let with_value = minio.versions("default/00000000000000000000.segment").remove(0);
    minio.retain_for(1);
    cluster.default().next_block(&[vec![Op::Erase(b"a".to_vec(), 1)]]);
    assert_eq!(cluster.backup_in(bucket(&minio)).unwrap().erased, 1);
    assert_eq!(minio.locked_for(&with_value), 0);

    minio.retain_for(2);
    cluster.backup_in(bucket(&minio)).unwrap();
    let system = minio.versions("_system/00000000000000000000.segment").remove(0);
    assert!((2 * DAY - 600..=2 * DAY).contains(&minio.locked_for(&system)));
    assert!(minio.versions("/lock").iter().all(|version| minio.locked_for(version) <= 120));

    let objects = [minio.versions(".segment"), minio.versions(MANIFEST)].concat();
    let destroyed = objects.iter().filter(|version| minio.curl(version, &["-XDELETE"]).is_some());
    assert!(Vec::from_iter(destroyed).contains(&&with_value));
    Archive::open_in(bucket(&minio)).unwrap().verify(&cluster.policy(), |_| {}).unwrap();
}

#[test]
fn the_manifests_between_two_renewals_are_locked_briefly() {
    let Some(minio) = Minio::start() else { return };
    minio.retain_for(1);
    let bucket = bucket(&minio);
    let _lock = bucket.lock("lock").unwrap();
    let newest = || minio.locked_for(&minio.versions(MANIFEST)[0]);
    bucket.replace(MANIFEST, None, b"1").unwrap();
    assert!(newest() > DAY - 600);
    bucket.retain(&[]).unwrap();
    bucket.replace(MANIFEST, Some(b"1"), b"2").unwrap();
    assert!((1..=120).contains(&newest()));
    bucket.retain(&[]).unwrap();
    assert!(newest() > DAY - 600);
}

#[test]
fn versions_do_not_pile_up_but_a_deleted_manifest_stays() {
    let Some(minio) = Minio::start() else { return };
    let mut cluster = storied();
    cluster.backup_in(bucket(&minio)).unwrap();
    let deleted = minio.versions(MANIFEST).remove(0);
    minio.curl("/prod/manifest.json", &["-XDELETE"]).unwrap();
    bucket(&minio).write("UNFINISHED", b"").unwrap();
    // A dropped ledger leaves such a folder.
    bucket(&minio).write("ledgers/old/segment", b"").unwrap();
    bucket(&minio).remove_folder("ledgers").unwrap();
    for run in 0..10 {
        cluster.default().next_block(&[vec![put("k", run.to_string())]]);
        cluster.backup_in(bucket(&minio)).unwrap();
    }
    for name in ["/lock", "/UNFINISHED", MANIFEST] {
        let versions = minio.versions(name);
        assert!((1..=6).contains(&versions.len()), "{versions:?}");
    }
    assert!(minio.versions(MANIFEST).contains(&deleted));
    Archive::open_in(bucket(&minio)).unwrap().verify(&cluster.policy(), |_| {}).unwrap();
}

#[test]
fn versions_beyond_the_first_page_of_a_listing_are_removed() {
    let Some(minio) = Minio::start() else { return };
    // A page has 1,000 versions, and three are kept.
    minio.curl("/prod/manifest.json?number=[1-1002]", &["-XPUT", "-dold"]).unwrap();
    let bucket = bucket(&minio);
    let _lock = bucket.lock("lock").unwrap();
    bucket.retain(&[]).unwrap();
    assert_eq!(minio.versions(MANIFEST).len(), 3);
}

#[test]
fn a_version_is_removed_once_its_retention_has_expired() {
    let Some(minio) = Minio::start() else { return };
    minio.retain_for(1);
    let date_in = |seconds: i64| {
        let time = DateTime::from_timestamp(i64::try_from(clock::now().as_secs()).unwrap() + seconds, 0);
        time.unwrap().to_rfc3339_opts(SecondsFormat::Secs, true)
    };
    // MinIO accepts the time of a write from the client, for its replication.
    let write = |age: i64, locked_for: i64| {
        let written = format!("-Hx-minio-source-mtime: {}", date_in(-age));
        let until = format!("-Hx-amz-object-lock-retain-until-date: {}", date_in(locked_for));
        minio.put("/prod/manifest.json", "old", &[&written, &until, "-Hx-amz-object-lock-mode: COMPLIANCE"]);
        minio.versions(MANIFEST).remove(0)
    };
    // The first is found although more locked versions lie before it than a run tries to remove.
    let from_yesterday = write(DAY + 600, 5);
    let mut kept = Vec::from_iter((0..6).map(|number| write(3_600 - number, DAY)));
    let brief = write(600, 5);
    kept.extend((0..3).map(|number| write(60 - number, DAY)));
    while [&from_yesterday, &brief].iter().any(|version| minio.locked_for(version) >= 0) {
        thread::sleep(Duration::from_millis(200));
    }
    let bucket = bucket(&minio);
    let _lock = bucket.lock("lock").unwrap();
    bucket.retain(&[]).unwrap();
    kept.reverse();
    assert_eq!(minio.versions(MANIFEST), kept);
}
