//! Makes an archive of an invented cluster, to measure `quorate backup verify` and `restore` with.
//!
//! `generate DIR KEYS TRANSACTIONS_PER_BLOCK` writes so many keys, one per transaction, in random order, with values of
//! 100 bytes.
#![expect(clippy::unwrap_used, reason = "a tool for measurements")]

use std::path::Path;

use quorate_archive::Writer;
use quorate_core::hash::sha256;
use quorate_fixtures::archive::{Cluster, entries, name, write};
use quorate_model::{Op, put};

/// Blocks between two visits to the archive: bounds memory.
const BLOCKS: u64 = 1_000;
/// When the first of the blocks was made, in microseconds since the Unix epoch.
const START: u64 = 1_790_000_000_000_000;

/// A put of 100 bytes under 32 hex digits.
fn write_of(number: u64) -> Vec<Op> {
    let key = sha256(&[&number.to_be_bytes()]).to_string();
    vec![put(&key.as_bytes()[..32], [b'v'; 100])]
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [dir, keys, per_block] = arguments.as_slice() else {
        panic!("generate DIR KEYS TRANSACTIONS_PER_BLOCK");
    };
    let (keys, per_block): (u64, u64) = (keys.parse().unwrap(), per_block.parse().unwrap());
    let mut cluster = Cluster::new(1);
    let mut writer = Writer::open(Path::new(dir), &cluster.origin).unwrap();
    write(&mut writer, &cluster.ledgers[0], &[0, 1]).unwrap();
    let ledger = cluster.default();
    let mut target = writer.ledger(&name(ledger));
    let blocks = keys.div_ceil(per_block);
    for block in 0..blocks {
        let numbers = block * per_block..((block + 1) * per_block).min(keys);
        let transactions: Vec<Vec<Op>> = numbers.map(write_of).collect();
        ledger.block(START + block * 1_000, &transactions);
        if block % BLOCKS == BLOCKS - 1 || block + 1 == blocks {
            entries(ledger, target.next()).for_each(|entry| target.push(&entry).unwrap());
            ledger.transactions.clear();
        }
    }
    target.finish(ledger.note_by(&[0, 1])).unwrap();
    writer.publish(&cluster.policy()).unwrap();
}
