//! An archive in a bucket keeps the promises of one in a directory. The store is another project's server over HTTP.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
};

use quorate_archive::{Archive, ArchiveError, Storage as _, Writer};
use quorate_archive_s3::Bucket;
use quorate_fixtures::archive::{Cluster, write};
use quorate_model::{Op, put};
use quorate_s3_server::{ACCESS_KEY, BUCKET, SECRET_KEY, Store};

/// A prefix of the store's bucket.
pub(crate) fn prefix(store: &Store, prefix: &str) -> Arc<Bucket> {
    Arc::new(
        Bucket::from_variables(
            quorate_s3_server::variables(&store.endpoint, ACCESS_KEY, SECRET_KEY),
            BUCKET,
            prefix,
        )
        .unwrap(),
    )
}

pub(crate) fn storied() -> Cluster {
    let mut cluster = Cluster::new(1);
    let ledger = cluster.default();
    ledger.next_block(&[vec![put("a", "one"), put("b", "two")], vec![put("a", "one again")]]);
    ledger.next_block(&[vec![Op::Delete(b"b".to_vec()), put("c", "")]]);
    cluster
}

/// All files below a directory that are objects of a prefix, and not the server's own.
fn objects(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let hidden = path.file_name().unwrap().to_str().unwrap().starts_with('.');
        if path.is_dir() {
            found.extend(objects(&path));
        } else if !hidden {
            found.push(path);
        }
    }
    found.sort();
    found
}

#[test]
fn a_backup_in_a_bucket_is_verified_grows_and_is_what_a_directory_holds() {
    let store = Store::start();
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = storied();
    let bucket = prefix(&store, "prod/one");
    let first = cluster.backup_in(bucket.clone()).unwrap();
    assert!(!first.continued && first.added > 0, "{first:?}");
    cluster.default().next_block(&[vec![put("d", "four")]]);
    let second = cluster.backup_in(bucket.clone()).unwrap();
    assert!(second.continued && second.added == 2, "{second:?}");
    // The same runs into a directory give the same files.
    let mut cluster = storied();
    cluster.backup(dir.path()).unwrap();
    cluster.default().next_block(&[vec![put("d", "four")]]);
    cluster.backup(dir.path()).unwrap();
    let mut compared = 0;
    for path in objects(dir.path()) {
        let name = path.strip_prefix(dir.path()).unwrap().to_str().unwrap();
        if name != "lock" {
            assert_eq!(bucket.read(name).unwrap(), Some(fs::read(&path).unwrap()), "{name}");
            compared += 1;
        }
    }
    assert!(compared >= 4, "{compared}");
    let archive = Archive::open_in(bucket).unwrap();
    assert!(!archive.is_unfinished());
    let verified = archive.verify(&cluster.policy(), |_| {}).unwrap();
    assert_eq!(verified.ledgers()[1].transactions(), 4);
    // Another prefix of the bucket is another place.
    assert!(Archive::open_in(prefix(&store, "prod")).is_err());
    cluster.backup_in(prefix(&store, "prod/two")).unwrap();
}

#[test]
fn an_altered_a_cut_a_missing_and_a_strange_object_are_refused_by_name() {
    let store = Store::start();
    let cluster = storied();
    let bucket = prefix(&store, "prod");
    cluster.backup_in(bucket.clone()).unwrap();
    let check = |name: &str| {
        let verified = Archive::open_in(bucket.clone())
            .and_then(|archive| archive.verify(&cluster.policy(), |_| {}).map(drop));
        let error = verified.err().map(|error| error.to_string());
        let error = error.unwrap_or_else(|| panic!("{name} was not missed"));
        assert!(error.contains("s3://backups/prod/") && error.contains(name), "{name}: {error}");
    };
    for path in objects(&store.file("prod")) {
        let name = path.file_name().unwrap().to_str().unwrap();
        let good = fs::read(&path).unwrap();
        let mut bad = good.clone();
        bad[good.len() / 2] ^= 1;
        fs::write(&path, &bad).unwrap();
        check(name);
        fs::write(&path, &good[..good.len() - 1]).unwrap();
        check(name);
        fs::remove_file(&path).unwrap();
        check(name);
        fs::write(&path, &good).unwrap();
    }
    bucket.write("ledgers/default/00000000000000000003.segment", b"x").unwrap();
    check("00000000000000000003.segment");
    bucket.remove("ledgers/default/00000000000000000003.segment").unwrap();
    Archive::open_in(bucket).unwrap().verify(&cluster.policy(), |_| {}).unwrap();
}

#[test]
fn a_prefix_with_something_else_is_not_touched() {
    let store = Store::start();
    let bucket = prefix(&store, "theses");
    bucket.write("thesis.tex", b"x").unwrap();
    let error = storied().backup_in(bucket.clone()).unwrap_err();
    assert!(matches!(&error, ArchiveError::NotAnArchive { found, .. } if found == "thesis.tex"), "{error}");
    assert_eq!(bucket.list("").unwrap().len(), 1);
}

/// An administrator may remove the lock of a run that is still alive.
#[test]
fn a_run_whose_lock_was_removed_does_not_publish() {
    let store = Store::start();
    let mut cluster = storied();
    let bucket = prefix(&store, "prod");
    cluster.backup_in(bucket.clone()).unwrap();
    let mut slow = Writer::open_in(prefix(&store, "prod"), &cluster.origin).unwrap();
    for ledger in &cluster.ledgers {
        write(&mut slow, ledger, &[0, 1]).unwrap();
    }
    bucket.remove("lock").unwrap();
    cluster.default().next_block(&[vec![put("more", "more")]]);
    cluster.backup_in(bucket.clone()).unwrap();
    let error = slow.publish(&cluster.policy()).unwrap_err();
    assert!(error.to_string().contains("lost its lock"), "{error}");
    let archive = Archive::open_in(bucket).unwrap();
    assert_eq!(archive.verify(&cluster.policy(), |_| {}).unwrap().ledgers()[1].transactions(), 4);
}

/// An upload of a former holder can arrive after its successor has finished.
#[test]
fn the_next_run_removes_objects_that_arrived_late() {
    let (store, cluster) = (Store::start(), storied());
    let bucket = prefix(&store, "prod");
    cluster.backup_in(bucket.clone()).unwrap();
    let before = bucket.list("ledgers/default").unwrap();
    for name in
        ["00000000000000000003.segment", "00000000000000000000.segment.next", "00000000000000000099.segment"]
    {
        bucket.write(&format!("ledgers/default/{name}"), b"late").unwrap();
    }
    cluster.backup_in(bucket.clone()).unwrap();
    assert_eq!(bucket.list("ledgers/default").unwrap(), before);
}

/// Each write is carried out, and its answer lost: the lock, a segment and the manifest are met again by who wrote them.
#[test]
fn a_reset_connection_ends_no_backup() {
    let store = Store::start();
    let cluster = storied();
    for (round, resets) in [1, 4].into_iter().enumerate() {
        store.faults.resets.store(resets, Ordering::Relaxed);
        let bucket = prefix(&store, &format!("prod/{round}"));
        cluster.backup_in(bucket.clone()).unwrap();
        assert_eq!(store.faults.resets.load(Ordering::Relaxed), 0);
        Archive::open_in(bucket).unwrap().verify(&cluster.policy(), |_| {}).unwrap();
    }
}

#[test]
fn a_store_that_ignores_conditions_is_noticed_before_anything_is_in_it() {
    let store = Store::start();
    store.faults.replaces.store(true, Ordering::Relaxed);
    let bucket = prefix(&store, "prod");
    let error = storied().backup_in(bucket.clone()).unwrap_err();
    assert!(!error.is_refusal() && error.to_string().contains("ignores If-None-Match"), "{error}");
    assert!(bucket.list("").unwrap().is_empty());
}

#[test]
fn a_store_that_refuses_or_is_not_there_is_named_with_what_it_said() {
    let store = Store::start();
    let wrong = Bucket::from_variables(
        quorate_s3_server::variables(&store.endpoint, ACCESS_KEY, "another-secret"),
        "backups",
        "prod",
    )
    .unwrap();
    let error = storied().backup_in(Arc::new(wrong)).unwrap_err();
    assert!(matches!(&error, ArchiveError::Io { .. }), "{error}");
    assert!(error.to_string().contains("s3://backups/prod/manifest.json: cannot read"), "{error}");
    let missing = Bucket::from_variables(
        quorate_s3_server::variables(&store.endpoint, ACCESS_KEY, SECRET_KEY),
        "not-there",
        "prod",
    )
    .unwrap();
    assert!(storied().backup_in(Arc::new(missing.clone())).is_err());
    assert!(!Archive::open_in(Arc::new(missing)).unwrap_err().is_refusal());
    assert!(matches!(Archive::open_in(prefix(&store, "mistyped")), Err(ArchiveError::Absent { .. })));
    let encrypted = Bucket::from_variables(
        quorate_s3_server::variables("ftp://127.0.0.1:1", ACCESS_KEY, SECRET_KEY),
        "backups",
        "prod",
    );
    assert!(encrypted.is_err() || storied().backup_in(Arc::new(encrypted.unwrap())).is_err());
}
