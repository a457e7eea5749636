//! A store of format 1 is carried over whole, wherever a crash interrupts that; a damaged one is refused and left as it is.

use std::{fs, path::Path};

use bytes::Bytes;
use prost::Message;
use quorate_proto::peer::v1 as pb;
use rocksdb::{DB, Options};
use sha2::{Digest, Sha256};

use super::{Files, IDENTITY, all, append, entries, entry, id, open, refusal};
use crate::log::{
    LogEntry, LogFault, LogStore, Vote,
    checksum::checksum,
    floor::{Floor, Promise},
    records::Records,
};

const VOTE: Vote = Vote { term: 3, node_id: 2, committed: true };

fn row(db: &DB, family: &str, key: &[u8], value: &[u8]) {
    db.put_cf(db.cf_handle(family).unwrap(), key, [value, &checksum(key, value)].concat()).unwrap();
}

fn entry_row(db: &DB, index: u64, entry: LogEntry) {
    row(db, "log", &index.to_be_bytes(), &pb::Entry::from(entry).encode_to_vec());
}

/// Entries 10 to 99, half of them only in the write-ahead log, with markers, a vote and a record; then `tamper`.
fn format_1(tamper: impl Fn(&DB)) -> Files {
    let dir = tempfile::tempdir().unwrap();
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    let db = DB::open_cf(&options, dir.path().join("db"), ["log", "meta"]).unwrap();
    for index in 0..100 {
        entry_row(&db, index, entry(1, index));
        if index == 55 {
            db.flush_cf(db.cf_handle("log").unwrap()).unwrap();
        }
    }
    db.delete_range_cf(db.cf_handle("log").unwrap(), 0_u64.to_be_bytes(), 10_u64.to_be_bytes()).unwrap();
    let mut records = Records::default();
    records.put(&[(b"signed".to_vec(), "this".into())]);
    row(&db, "meta", b"purged", &pb::LogId::from(id(1, 9)).encode_to_vec());
    row(&db, "meta", b"committed", &pb::LogId::from(id(1, 97)).encode_to_vec());
    row(&db, "meta", b"vote", &pb::Vote::from(VOTE).encode_to_vec());
    row(&db, "meta", b"r/signed", b"this");
    row(&db, "meta", b"records", &pb::RecordsState::from(records.state()).encode_to_vec());
    tamper(&db);
    drop(db);
    let floor = dir.path().join("FLOOR");
    Floor::create(&floor).unwrap();
    let promise = Promise { last: Some(id(1, 99)), vote: Some(VOTE), records: records.state() };
    Floor::open(&floor).unwrap().raise(promise).unwrap();
    let cluster_id = Bytes::copy_from_slice(&IDENTITY.cluster_id);
    let identity = pb::LogIdentity { format_version: 1, cluster_id, node_id: 3 }.encode_to_vec();
    fs::write(dir.path().join("IDENTITY"), [&identity, &Sha256::digest(&identity)[..]].concat()).unwrap();
    Files::of(dir.path())
}

/// Gives the files as they are then.
#[track_caller]
fn is_carried_over(files: &Files) -> Files {
    let (dir, store) = files.open().unwrap();
    let bounds = store.bounds();
    assert_eq!((bounds.purged, bounds.committed, bounds.vote), (Some(id(1, 9)), Some(id(1, 97)), Some(VOTE)));
    assert_eq!(all(&store), entries(1, 10..100));
    assert_eq!(store.records_with_prefix(b""), [(b"signed".to_vec(), "this".into())]);
    assert_eq!(LogStore::check_owner(dir.path(), IDENTITY).unwrap(), 2);
    assert!(!dir.path().join("db").exists());
    let carried = Files::of(dir.path());
    append(&store, entries(3, 100..103));
    drop(store);
    assert_eq!(open(dir.path()).unwrap().bounds().last, Some(id(3, 102)));
    carried
}

#[test]
fn a_crash_at_any_step_of_carrying_over_loses_nothing() {
    let mut files = format_1(|_| {});
    let mut after = is_carried_over(&files);
    assert!(after.segments().len() > 2);
    for name in after.segments() {
        let bytes = after.bytes(&name);
        for length in [0, bytes.len() / 2, bytes.len()] {
            files.0.insert(name.clone(), bytes[..length].to_vec());
            is_carried_over(&files);
        }
    }
    files.0.insert("IDENTITY.tmp".into(), after.bytes("IDENTITY")[..9].to_vec());
    is_carried_over(&files);
    files = files.without("IDENTITY.tmp").with("IDENTITY", |bytes| bytes.clone_from(after.bytes("IDENTITY")));
    for name in files.0.clone().into_keys().filter(|name| name.starts_with("db")) {
        is_carried_over(&files);
        files = files.without(name);
    }
}

#[test]
fn the_segments_are_synced_before_the_database_goes() {
    let (dir, _store) = format_1(|_| {}).open().unwrap();
    is_carried_over(&Files::after_a_power_cut(dir.path()));
}

#[test]
fn a_damaged_database_is_refused_and_left_as_it_is() {
    let delete = |db: &DB, family, key: &[u8]| db.delete_cf(db.cf_handle(family).unwrap(), key).unwrap();
    let after = |tamper: &dyn Fn(&DB)| refusal(&format_1(tamper));
    assert!(matches!(after(&|db| delete(db, "log", &30_u64.to_be_bytes())), LogFault::Gap { found: 31, .. }));
    assert!(matches!(after(&|db| entry_row(db, 30, entry(1, 31))), LogFault::Undecodable { .. }));
    assert!(matches!(after(&|db| entry_row(db, 99, entry(0, 99))), LogFault::TermFalls { .. }));
    assert!(matches!(after(&|db| entry_row(db, 99, entry(2, 99))), LogFault::OtherThanPromised { .. }));
    assert!(matches!(after(&|db| delete(db, "meta", b"vote")), LogFault::VoteForgotten { .. }));
    assert!(matches!(after(&|db| delete(db, "meta", b"r/signed")), LogFault::RecordsDamaged { .. }));
    let rubbish = |db: &DB| db.put_cf(db.cf_handle("meta").unwrap(), b"r/signed", b"some rubbish").unwrap();
    assert!(matches!(after(&rubbish), LogFault::Checksum { .. }));

    let files = format_1(|_| {});
    let named = |ending| files.0.keys().find(|name| name.extension() == Some(Path::new(ending).as_os_str()));
    let wal = files.0.keys().rfind(|name| name.extension().is_some_and(|ending| ending == "log")).unwrap();
    let cut = files.with(wal, |bytes| bytes.truncate(bytes.len() / 2));
    assert!(matches!(refusal(&cut), LogFault::ShorterThanPromised { .. }));
    refusal(&files.without(named("sst").unwrap()));
}
