//! The lock of a dead or paused run is taken over, and that run cannot harm the backup afterwards.
//!
//! `QUORATE_TEST_S3` names another store for the first test, such as MinIO, with the credentials and the empty bucket of `Store`.
//! The test then takes minutes, because it also pauses unencrypted runs, and at every change of the lock.

use std::{
    fs::File,
    sync::Arc,
    thread,
    time::{Duration, SystemTime},
};

use age::{secrecy::ExposeSecret as _, x25519};
use quorate_archive::{Archive, ArchiveError, Identities, Recipients, Storage as _, Writer};
use quorate_archive_s3::Bucket;
use quorate_fixtures::archive::{Cluster, entries, name, write};
use quorate_model::{Op, put};
use quorate_s3_server::{ACCESS_KEY, BUCKET, Relay, SECRET_KEY, Store};

use crate::bucket::{prefix, storied};

/// Seconds.
const SHORT_LEASE: u64 = 6;

/// The lock of an earlier release.
const OLD_LOCK: &str = "host pod-1\nboot b\nspace pid:[1]\nprocess 1\nstarted 5\nnumber 0\n";

type Keys = Option<(Recipients, Identities)>;

#[expect(deprecated, reason = "post-quantum keys are slow in a debug build")]
fn keys() -> Keys {
    let (key, mut identities) = (x25519::Identity::generate(), Identities::default());
    identities.add(key.to_string().expose_secret()).unwrap();
    Some((Recipients::parse([key.to_public().to_string().as_str()]).unwrap(), identities))
}

fn bucket(endpoint: &str, prefix: &str) -> Bucket {
    Bucket::from_variables(quorate_s3_server::variables(endpoint, ACCESS_KEY, SECRET_KEY), BUCKET, prefix)
        .unwrap()
}

/// The same cluster at three times: each adds a value, and erases one from the first segment.
fn history(erasures: usize) -> Cluster {
    let mut cluster = storied();
    for (index, value) in [(2, "later"), (1, "latest")].into_iter().take(erasures) {
        cluster.default().next_block(&[vec![Op::Erase(b"a".to_vec(), index), put("new", value)]]);
        cluster.default().transactions.get_mut(&index).unwrap().contents[0] = None;
    }
    cluster
}

/// A run up to its last step.
fn copy(cluster: &Cluster, bucket: &Bucket, keys: &Keys) -> Result<Writer, ArchiveError> {
    let recipients = keys.as_ref().map(|keys| keys.0.clone());
    let mut writer = Writer::open_for(Arc::new(bucket.clone()), &cluster.origin, recipients)?;
    for ledger in &cluster.ledgers {
        let mut target = writer.ledger(&name(ledger));
        entries(ledger, target.next()).try_for_each(|entry| target.push(&entry))?;
        for leaves in target.segments_to_fetch()? {
            let fetched = entries(ledger, leaves.start).take_while(|entry| entry.index < leaves.end.get());
            target.replace_segment(fetched.collect())?;
        }
        target.finish(ledger.note_by(&[0, 1]))?;
    }
    Ok(writer)
}

fn back_up(cluster: &Cluster, bucket: &Bucket, keys: &Keys) -> Result<(), ArchiveError> {
    copy(cluster, bucket, keys)?.publish(&cluster.policy()).map(drop)
}

/// Verifies the backup, and returns how many values it lacks.
fn erased(bucket: &Bucket, keys: &Keys) -> Result<u64, ArchiveError> {
    let identities = keys.as_ref().map(|keys| keys.1.clone()).unwrap_or_default();
    let archive = Archive::open_in(Arc::new(bucket.clone()))?.decrypt_with(identities)?;
    Ok(archive.verify(&storied().policy(), |_| {})?.ledgers()[1].erased())
}

#[derive(Clone, Copy)]
struct Setup<'a> {
    endpoint: &'a str,
    lease: u64,
    /// At how many requests a run is paused, and at which.
    changes: usize,
    counts: fn(&str) -> bool,
}

/// Pauses a run at one of its changes. Its requests arrive after a successor has finished or, if `early`, just before that one
/// publishes. Returns the request at which it was paused.
fn pause(setup: Setup<'_>, changes: usize, keys: &Keys, early: bool) -> Option<String> {
    let Setup { endpoint, lease, counts, .. } = setup;
    let place = format!("{changes}-{}-{early}", keys.is_some());
    let (direct, relay) = (bucket(endpoint, &place), Relay::start(endpoint, changes, counts));
    back_up(&history(0), &direct, keys).unwrap();
    // An interrupted run, so that the paused one has objects to remove.
    drop(copy(&history(1), &direct, keys).unwrap());
    let (slow, own_keys) = (bucket(&relay.endpoint, &place).with_lease(lease), keys.clone());
    let paused = thread::spawn(move || back_up(&history(1), &slow, &own_keys));
    while relay.held().is_none() && !paused.is_finished() {
        thread::sleep(Duration::from_millis(50));
    }
    let (request, latest) = (relay.held(), history(2));
    let case = format!("{place}, paused at {request:?}");
    // A renewal that passed the relay just before it closed makes the holder look alive once.
    let successor = copy(&latest, &direct, keys).or_else(|_| copy(&latest, &direct, keys)).expect(&case);
    let resume = || {
        relay.resume();
        paused.join().unwrap().ok();
    };
    if early {
        resume();
        successor.publish(&latest.policy()).expect(&case);
    } else {
        successor.publish(&latest.policy()).expect(&case);
        resume();
    }
    assert_eq!(erased(&direct, keys).expect(&case), 2, "{case}");
    back_up(&latest, &direct, keys).expect(&case);
    for item in direct.list("ledgers/default").unwrap() {
        let bytes = direct.read(&format!("ledgers/default/{}", item.name)).unwrap().unwrap();
        assert!(item.name.ends_with(".segment") && !bytes.windows(9).any(|it| it == b"one again"), "{case}");
    }
    assert!(!Archive::open_in(Arc::new(direct)).expect(&case).is_unfinished(), "{case}");
    request
}

#[test]
fn a_run_that_is_paused_at_any_change_cannot_harm_its_successor() {
    let store = Store::start();
    let other = std::env::var("QUORATE_TEST_S3").ok();
    let setup = match &other {
        Some(endpoint) => Setup { endpoint, lease: 20, changes: 26, counts: |_| true },
        None => Setup {
            endpoint: &store.endpoint,
            lease: SHORT_LEASE,
            changes: 9,
            counts: |it| !it.contains("/lock"),
        },
    };
    for keys in [keys(), None].iter().take(if other.is_some() { 2 } else { 1 }) {
        let held: Vec<String> = thread::scope(|scope| {
            let cases = (0..setup.changes).flat_map(|changes| [(changes, true), (changes, false)]);
            let runs: Vec<_> = cases
                .map(|(changes, early)| scope.spawn(move || pause(setup, changes, keys, early)))
                .collect();
            runs.into_iter().filter_map(|run| run.join().unwrap()).collect()
        });
        assert!(!held.is_empty());
        println!("{}", held.join("\n"));
    }
}

#[test]
fn a_holder_that_renews_its_lease_keeps_the_lock() {
    let (store, cluster) = (Store::start(), storied());
    let holder = bucket(&store.endpoint, "prod").with_lease(2 * SHORT_LEASE);
    let writer = copy(&cluster, &holder, &None).unwrap();
    let error = cluster.backup_in(prefix(&store, "prod")).unwrap_err();
    assert!(matches!(error, ArchiveError::Busy { .. }), "{error}");
    assert!(error.to_string().contains(&format!("process {} on", std::process::id())), "{error}");
    writer.publish(&cluster.policy()).unwrap();
    assert_eq!(holder.read("lock").unwrap(), None);
}

#[expect(clippy::disallowed_methods, reason = "the store dates its objects by their files")]
fn age(store: &Store, name: &str, seconds: u64) {
    let file = File::options().write(true).open(store.file(name)).unwrap();
    file.set_modified(SystemTime::now() - Duration::from_secs(seconds)).unwrap();
}

#[test]
fn the_lock_of_an_earlier_release_expires_an_hour_after_its_last_write() {
    let (store, cluster) = (Store::start(), storied());
    let bucket = prefix(&store, "prod");
    let objects = ["lock", "UNFINISHED", "ledgers/default/00000000000000000000.segment"];
    for name in objects {
        bucket.write(name, if name == "lock" { OLD_LOCK.as_bytes() } else { b"" }).unwrap();
    }
    for name in objects {
        let error = cluster.backup_in(bucket.clone()).unwrap_err().to_string();
        assert!(error.contains("process 1 on pod-1") && error.contains("s3://backups/prod/lock"), "{error}");
        age(&store, &format!("prod/{name}"), 3700);
    }
    cluster.backup_in(bucket.clone()).unwrap();
    assert_eq!(erased(&bucket, &None).unwrap(), 0);
}

#[test]
fn a_lease_that_has_lapsed_or_whose_process_has_ended_is_taken_without_waiting() {
    let (store, cluster) = (Store::start(), storied());
    let bucket = Arc::new(bucket(&store.endpoint, "prod").with_notices(|notice| panic!("{notice}")));
    let writer = Writer::open_in(bucket.clone(), &cluster.origin).unwrap();
    let held = String::from_utf8(bucket.read("lock").unwrap().unwrap()).unwrap();
    drop(writer);
    let ended =
        held.replace(&format!("process {}\n", std::process::id()), &format!("process {}\n", u32::MAX));
    for (lock, seconds) in [(ended.replacen("host ", "host not-", 1), 60), (ended, 0)] {
        bucket.write("lock", lock.as_bytes()).unwrap();
        age(&store, "prod/lock", seconds);
        cluster.backup_in(bucket.clone()).unwrap();
    }
}

#[test]
fn an_abandoned_run_releases_its_lock_and_changes_nothing_more() {
    let (store, cluster) = (Store::start(), storied());
    let bucket = prefix(&store, "prod");
    let mut writer = Writer::open_in(bucket.clone(), &cluster.origin).unwrap();
    bucket.abandon();
    let error = write(&mut writer, &cluster.ledgers[0], &[0, 1]).unwrap_err();
    assert!(!error.is_refusal() && error.to_string().contains("lost its lock"), "{error}");
    assert_eq!(
        bucket.list("").unwrap().into_iter().map(|item| item.name).collect::<Vec<_>>(),
        ["UNFINISHED"]
    );
}
