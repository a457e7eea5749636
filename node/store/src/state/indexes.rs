//! Whether the tables `leaves`, `revisions` and `requests` follow from a ledger's log, found without looking up a row.
//!
//! The log is in the order of time, and these tables are in the order of their keys. A lookup for each write would read a block of
//! a file for each, and wait for the disk once the state is larger than memory. So each side is read once, in its own order, into a
//! [`Multiset`], and those are compared:
//!
//! | these rows | are the same as |
//! |---|---|
//! | `leaves` | the writes at the places in the log that these rows name: the *newest* writes |
//! | `revisions` | key, revision and log index of all other writes |
//! | `revisions` | key, revision before and `prev_index` of all writes but a key's first |
//! | `requests` | request id, log index and `not_after` of all transactions |
//!
//! By the two lines about `revisions`, each write but the newest is followed by exactly one, with the next revision. `leaves` has one
//! row for a key, so the key's writes are one chain from revision 1 to its newest.
//!
//! The price: a compressed bitmap of the newest writes, with about one bit for each write in the log, and a difference
//! names the table but not the row.

use std::ops::Range;

use quorate_core::{
    entry::{Operation, TransactionLeaf},
    position::{LogIndex, Revision},
    state_tree::StateLeaf,
};
use quorate_ledger::{
    lanes::{Lanes, hash_all},
    view::{KnownRequest, LedgerId},
};
use roaring::RoaringTreemap;

use super::{ledger::read_requests, options::Table, rows};
use crate::faults::StoreFault;

/// Takes the newest writes; then the log, in order, and the rows of the two other tables.
pub(super) struct Indexes {
    ledger: LedgerId,
    /// The [places](place) of the newest writes.
    places: RoaringTreemap,
    newest: Sides,
    overwritten: Sides,
    /// What the writes say about those before them.
    named: Multiset,
    requests: Sides,
}

/// What a table holds, and what the log says that it should.
#[derive(Clone)]
struct Sides {
    stored: Multiset,
    logged: Multiset,
}

/// A table that does not follow from the log, with its number of entries and the log's.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Difference {
    pub(super) table: Table,
    pub(super) stored: u64,
    pub(super) logged: u64,
}

impl Indexes {
    /// `newest` are the ledger's rows of `leaves`, with their positions in their transactions.
    pub(super) fn new(
        ledger: LedgerId,
        newest: impl Iterator<Item = Result<(StateLeaf, u16), StoreFault>>,
    ) -> Result<Self, StoreFault> {
        let empty = Multiset::random()?;
        let none = Sides { stored: empty.clone(), logged: empty.clone() };
        let (mut places, mut stored) = (RoaringTreemap::new(), empty.clone());
        for row in newest {
            let (leaf, position) = row?;
            places.insert(place(leaf.index(), position));
            stored.add_write(leaf.index(), position, leaf.op());
        }
        Ok(Self {
            ledger,
            places,
            newest: Sides { stored, logged: empty.clone() },
            overwritten: none.clone(),
            named: empty,
            requests: none,
        })
    }

    /// Takes the next write of the log; `bytes` is its encoding. `false` if it cannot be in a chain of revisions.
    #[must_use]
    pub(super) fn write(&mut self, index: LogIndex, position: u16, write: &Operation, bytes: &[u8]) -> bool {
        let row_key = |revision| rows::revision(self.ledger, &write.key, revision);
        if self.places.contains(place(index, position)) {
            self.newest.logged.add_write(index, position, bytes);
        } else {
            self.overwritten.logged.add(&row_key(write.revision), &index.to_be_bytes());
        }
        match (write.revision.previous().filter(|before| *before >= Revision::FIRST), write.prev_index) {
            (None, None) => true,
            (Some(before), Some(at)) if at < index => {
                self.named.add(&row_key(before), &at.to_be_bytes());
                true
            }
            _ => false,
        }
    }

    /// Takes a transaction of the log.
    pub(super) fn transaction(&mut self, index: LogIndex, leaf: &TransactionLeaf) {
        let known = KnownRequest { index, not_after: leaf.not_after };
        self.requests.logged.add_request(&rows::request(self.ledger, &leaf.request_id), &known);
    }

    pub(super) fn revision_row(&mut self, key: &[u8], row: &[u8]) {
        self.overwritten.stored.add(key, row);
    }

    /// `false` if the row is not one or more transactions in log order. Readers take the last for the newest.
    #[must_use]
    pub(super) fn request_row(&mut self, key: &[u8], row: &[u8]) -> bool {
        let entries = read_requests(row).unwrap_or_default();
        entries.iter().for_each(|known| self.requests.stored.add_request(key, known));
        !entries.is_empty() && entries.is_sorted_by_key(|known| known.index)
    }

    /// The first table that differs from the log, once all of both was taken.
    pub(super) fn difference(&self) -> Option<Difference> {
        let total = |sides: &Sides| (sides.stored.total(), sides.logged.total());
        let (revisions, overwritten) = total(&self.overwritten);
        let tables = [
            (Table::Leaves, total(&self.newest)),
            (Table::Revisions, (revisions, overwritten)),
            (Table::Revisions, (revisions, self.named.total())),
            (Table::Requests, total(&self.requests)),
        ];
        let (table, ((stored, _), (logged, _))) =
            tables.into_iter().find(|(_, (stored, logged))| stored != logged)?;
        Some(Difference { table, stored, logged })
    }
}

/// Where an operation is, as a number that is unique in any log of less than 2⁴⁸ leaves. It only tells which multiset a write goes
/// to: a row that names a place beyond that is hashed with its whole index, and so equals no write.
///
/// The position is the high part, so that the numbers are dense for small transactions as well as for large ones.
fn place(index: LogIndex, position: u16) -> u64 {
    u64::from(position) << (u64::BITS - u16::BITS) | index.get()
}

/// A hash of rows that does not depend on their order: the sum of their keyed hashes (MSet-Add-Hash; Clarke and others, 2003).
///
/// Without a key, other rows with the same sum could be computed. The key is drawn after the rows were received, and never shown.
#[derive(Clone)]
struct Multiset {
    key: [u8; 16],
    count: u64,
    sum: u128,
    /// The inputs of the hashes that are not in the sum yet, and where each is. They are hashed together, which is quicker in lanes.
    inputs: Vec<u8>,
    unhashed: Vec<Range<usize>>,
}

const HASHED_TOGETHER: usize = 64;

impl Multiset {
    /// An empty one with a new key. Only its copies can be compared.
    fn random() -> Result<Self, StoreFault> {
        let mut key = [0; 16];
        getrandom::fill(&mut key).map_err(|error| StoreFault::io("the system's random numbers", error))?;
        Ok(Self { key, count: 0, sum: 0, inputs: Vec::new(), unhashed: Vec::new() })
    }

    fn add(&mut self, row_key: &[u8], row: &[u8]) {
        let start = self.inputs.len();
        for part in [&self.key[..], &row_key.len().to_be_bytes(), row_key, row] {
            self.inputs.extend_from_slice(part);
        }
        self.unhashed.push(start..self.inputs.len());
        self.count += 1;
        if self.unhashed.len() == HASHED_TOGETHER {
            (_, self.sum) = self.total();
            self.inputs.clear();
            self.unhashed.clear();
        }
    }

    /// The number of rows, and their sum.
    fn total(&self) -> (u64, u128) {
        let inputs: Vec<_> = self.unhashed.iter().map(|range| &self.inputs[range.clone()]).collect();
        let hashes = hash_all(Lanes::if_quicker(), &inputs, |input| [input]);
        let halves =
            hashes.iter().map(|hash| u128::from_be_bytes(std::array::from_fn(|at| hash.as_bytes()[at])));
        (self.count, halves.fold(self.sum, u128::wrapping_add))
    }

    fn add_write(&mut self, index: LogIndex, position: u16, operation: &[u8]) {
        self.add(operation, &pair(index.get(), position.into()));
    }

    fn add_request(&mut self, row_key: &[u8], known: &KnownRequest) {
        self.add(row_key, &pair(known.index.get(), known.not_after.get()));
    }
}

fn pair(first: u64, second: u64) -> [u8; 16] {
    (u128::from(first) << u64::BITS | u128::from(second)).to_be_bytes()
}
