//! The tables that follow from the log: only the true rows of a true log pass, and no row is looked up for that.

use std::collections::BTreeMap;

use quorate_core::{
    entry::{OpKind, Operation},
    hash::Hash,
    position::{LogIndex, Revision},
    state_tree::StateLeaf,
};
use quorate_ledger::view::LedgerId;

use super::super::{indexes::Indexes, options::Table, rows, scrub::scrub};
use crate::state::testing::{Rig, START, block, delete, put, request};

const LEDGER: LedgerId = LedgerId(1);

/// Every way to take one of each list.
fn product<T: Clone>(lists: &[Vec<T>]) -> Vec<Vec<T>> {
    lists.iter().fold(vec![Vec::new()], |begun, list| {
        let longer = |start: &Vec<T>| {
            list.iter().map(|next| [start, &[next.clone()][..]].concat()).collect::<Vec<_>>()
        };
        begun.iter().flat_map(longer).collect()
    })
}

fn write(revision: u64, before: Option<u64>) -> Operation {
    Operation {
        kind: OpKind::Delete,
        revision: Revision::new(revision),
        prev_index: before.map(LogIndex::new),
        expires_at: None,
        value_len: 0,
        value_digest: Hash::ZERO,
        key: b"k".to_vec(),
    }
}

/// Whether these writes of one key, at log indexes from 0 on, pass with the one at `newest` in `leaves`, and with `older` as the log
/// indexes of revisions from 1 on.
fn passes(log: &[Operation], newest: Option<u64>, older: &[Option<u64>]) -> bool {
    let log = || (0..).map(LogIndex::new).zip(log);
    let newest = log().filter(|(index, _)| Some(index.get()) == newest);
    let newest = newest.map(|(index, write)| Ok((StateLeaf::new(index, write.encode()).unwrap(), 0)));
    let mut indexes = Indexes::new(LEDGER, newest).unwrap();
    for (revision, index) in (1..).zip(older).filter_map(|(revision, index)| Some((revision, (*index)?))) {
        indexes.revision_row(&rows::revision(LEDGER, b"k", Revision::new(revision)), &index.to_be_bytes());
    }
    log().all(|(index, write)| indexes.write(index, 0, write, &write.encode()))
        && indexes.difference().is_none()
}

#[test]
fn of_all_logs_of_three_writes_and_all_rows_only_the_chain_passes() {
    let places = vec![None, Some(0), Some(1), Some(2)];
    let writes: Vec<_> =
        (1..=3).flat_map(|revision| places.iter().map(move |at| write(revision, *at))).collect();
    let tables = product(&vec![places.clone(); 4]);
    let mut passed = Vec::new();
    for log in product(&vec![writes; 3]) {
        let passing = tables.iter().filter(|rows| passes(&log, rows[0], &rows[1..]));
        passed.extend(passing.map(|rows| (log.clone(), rows.clone())));
    }
    let chain = vec![write(1, None), write(2, Some(0)), write(3, Some(1))];
    assert_eq!(passed, [(chain, vec![Some(2), Some(0), Some(1), None])]);
}

#[test]
fn a_newest_write_must_be_the_one_in_the_log_whatever_the_state_tree_says() {
    let (logged, index) = (write(1, None), LogIndex::new(0));
    let stored = Operation { kind: OpKind::Put, ..logged.clone() };
    let newest = Ok((StateLeaf::new(index, stored.encode()).unwrap(), 0));
    let mut indexes = Indexes::new(LEDGER, [newest].into_iter()).unwrap();
    assert!(indexes.write(index, 0, &logged, &logged.encode()));
    assert_eq!(indexes.difference().map(|difference| difference.table), Some(Table::Leaves));
}

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

fn rows_of(rig: &Rig, table: Table) -> Rows {
    let view = rig.view();
    let mut scan = view.database.scan_prefix(table, &rows::ledger(LEDGER)).unwrap();
    std::iter::from_fn(|| scan.next(|key, row| Ok((key.to_vec(), row.to_vec()))).unwrap()).collect()
}

fn replace(rig: &Rig, table: Table, rows: &Rows) {
    let view = rig.view();
    let mut batch = view.database.batch(0);
    rows_of(rig, table).keys().for_each(|key| batch.delete(table, key).unwrap());
    rows.iter().for_each(|(key, row)| batch.put(table, key, row).unwrap());
    view.database.write(batch).unwrap();
}

/// Each table that differs from `rows` by one row, or by two that are exchanged.
fn altered(rows: &Rows) -> Vec<Rows> {
    let mut all = Vec::new();
    for (key, row) in rows {
        let mut without = rows.clone();
        without.remove(key);
        let with = |mut rows: Rows, key: &[u8], row: &[u8]| {
            rows.insert(key.to_vec(), row.to_vec());
            rows
        };
        for at in 0..row.len() {
            let mut bent = row.clone();
            bent[at] ^= 1;
            all.push(with(without.clone(), key, &bent));
        }
        for (other, other_row) in rows.iter().filter(|(other, other_row)| *other < key && *other_row != row) {
            all.push(with(with(without.clone(), key, other_row), other, row));
        }
        let longer = [key, &row[..1]].concat();
        all.push(with(without.clone(), &longer, &row[1..]));
        all.push(with(without.clone(), key, &row.repeat(2)));
        all.push(with(rows.clone(), &longer, row));
        all.push(with(rows.clone(), &longer, b""));
        all.push(without);
    }
    all
}

#[test]
fn any_other_row_is_found_and_its_table_is_named() {
    let rig = Rig::founded();
    rig.commit([put(b"a", b"1"), put(b"b", b"1"), put(b"c", b"1")]);
    rig.commit([put(b"b", b"2"), put(b"a", b"2")]);
    rig.commit([put(b"d", b"1"), delete(b"a")]);
    for table in [Table::Leaves, Table::Revisions, Table::Requests] {
        let rows = rows_of(&rig, table);
        assert!(rows.len() >= 3);
        for other in altered(&rows) {
            replace(&rig, table, &other);
            let fault = scrub(&rig.view()).expect_err(&format!("{table:?}: {other:?}"));
            assert!(fault.is_damage(), "{fault}");
            // A bucket that is read from altered leaves has a message of its own.
            assert!(table == Table::Leaves || fault.to_string().contains(table.name()), "{fault}");
        }
        replace(&rig, table, &rows);
        scrub(&rig.view()).unwrap();
    }
}

#[test]
fn the_transactions_of_one_request_must_be_in_log_order() {
    let rig = Rig::founded();
    let first = request("default", "again", [put(b"a", b"1")]);
    let mut second = first.clone();
    second.not_after += 2;
    let expired = first.not_after + 1;
    rig.apply(&block(START, [first]));
    rig.apply(&block(expired, [second]));
    scrub(&rig.view()).unwrap();
    let mut rows = rows_of(&rig, Table::Requests);
    rows.values_mut().find(|row| row.len() == 32).unwrap().rotate_left(16);
    replace(&rig, Table::Requests, &rows);
    assert!(scrub(&rig.view()).unwrap_err().to_string().contains("table requests"));
}

/// Rows and values are hashed in groups.
#[test]
fn a_wrong_row_is_found_wherever_it_falls_in_a_group() {
    let rig = Rig::founded();
    let write = |n: u8| request("default", &n.to_string(), [put(&[n], &[n; 9])]);
    rig.apply(&block(START, (0..150).map(write)));
    for table in [Table::Requests, Table::Contents] {
        let rows = rows_of(&rig, table);
        for at in [0, 63, 64, 127, 128, rows.len() - 1] {
            let mut other = rows.clone();
            *other.values_mut().nth(at).unwrap().last_mut().unwrap() ^= 1;
            replace(&rig, table, &other);
            assert!(scrub(&rig.view()).is_err_and(|fault| fault.is_damage()), "{table:?}, row {at}");
        }
        replace(&rig, table, &rows);
        scrub(&rig.view()).unwrap();
    }
}

#[test]
fn a_scrub_reads_no_block_for_each_write() {
    const WRITES: u64 = 2_000;
    let rig = Rig::founded();
    let write = |n: u64| request("default", &n.to_string(), [put(&(n % 1_000).to_be_bytes(), b"value")]);
    rig.apply(&block(START, (0..WRITES).map(write)));
    let mut read = 0;
    let mut count = |bytes| {
        read += bytes;
        Ok(())
    };
    rig.store().scrub(&mut count).unwrap();
    // A row that is looked up counts as 4 KiB.
    assert!(read < WRITES * 1_024, "{} bytes for each write", read / WRITES);
}
