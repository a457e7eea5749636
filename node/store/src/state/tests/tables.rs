//! What the options of the tables are there for.

use std::{collections::BTreeSet, ops::Range};

use quorate_core::position::LogIndex;
use quorate_ledger::{block::Request, view::LedgerId};

use super::super::{options::Table, rows};
use crate::state::testing::{Rig, START, block, put, request};

const WRITES: u64 = 2_000;

fn write(number: u64) -> Request {
    request("default", &number.to_string(), [put(&number.to_be_bytes(), &number.to_le_bytes())])
}

#[test]
fn requests_are_found_and_scanned_in_order_in_memory_and_in_files() {
    let mut rig = Rig::founded();
    let mut known = BTreeSet::new();
    let mut apply = |rig: &Rig, numbers: Range<u64>| {
        let effects = rig.apply(&block(START, numbers.map(write)));
        known.extend(effects.ledgers[0].requests.iter().map(|new| (new.id, new.known.index)));
    };
    apply(&rig, 0..WRITES / 2);
    rig.store().flush().unwrap();
    apply(&rig, WRITES / 2..WRITES);
    assert_eq!(known.len() as u64, WRITES);
    let check = |rig: &Rig| {
        let (view, ledger) = (rig.view(), rig.ledger());
        let mut scan = view.database.scan_prefix(Table::Requests, &rows::ledger(ledger.id())).unwrap();
        let mut next = || scan.next(|key, _| Ok(key.to_vec())).unwrap();
        for (id, index) in &known {
            assert_eq!(ledger.request(id).unwrap().map(|found| found.index), Some(*index));
            assert_eq!(next(), Some(rows::request(ledger.id(), id).to_vec()));
        }
        assert_eq!(next(), None);
    };
    check(&rig);
    rig.store().flush().unwrap();
    rig.close();
    rig.open();
    check(&rig);
}

#[test]
fn the_newest_write_of_a_key_takes_less_than_its_row() {
    let rig = Rig::founded();
    rig.apply(&block(START, (0..WRITES).map(write)));
    rig.store().flush().unwrap();
    let bytes: u64 = rig.view().database.files(Table::Leaves).unwrap().iter().map(|file| file.bytes).sum();
    // Without its key a row has 73 bytes, of which 32 are a hash.
    assert!((32..73).contains(&(bytes / WRITES)), "{} bytes", bytes / WRITES);
}

#[test]
fn one_write_to_the_system_ledger_does_not_have_all_of_another_written_again() {
    const MIB: usize = 1 << 20;
    let rig = Rig::new();
    let database = &rig.view().database;
    let mut incompressible = vec![0; MIB];
    getrandom::fill(&mut incompressible).unwrap();
    let write = |ledger, rows: Range<u64>| {
        for number in rows {
            let mut batch = database.batch(MIB);
            batch.put(Table::Blocks, &rows::chunk(ledger, LogIndex::new(number)), &incompressible).unwrap();
            database.write(batch).unwrap();
            if number % 8 == 7 {
                database.flush().unwrap();
                database.rocksdb().wait_for_compact(&rocksdb::WaitForCompactOptions::default()).unwrap();
            }
        }
        database.rocksdb().live_files().unwrap()
    };
    let before = write(LedgerId(1), 0..192);
    write(LedgerId::SYSTEM, 0..1);
    let after = write(LedgerId(1), 192..256);
    let replaced = before.iter().filter(|file| after.iter().all(|kept| kept.name != file.name));
    let bytes: usize = replaced.map(|file| file.size).sum();
    assert!(bytes < 100 * MIB, "{} of 192 MiB", bytes / MIB);
}
