//! The state on disk: everything that follows from the Raft log.
//!
//! Contract. [`StateStore::apply`] writes what a block changes as one batch, with the id of its Raft entry in it, and
//! publishes a [`ReadView`]. A view is of one moment, never changes, and can be read without locks; the API reads only
//! through views. The write-ahead log is off: after a crash all tables are as of one flush, and [`StateStore::durable`]
//! says which. Damage is found when it is read, as a [`StoreFault`](super::faults::StoreFault), and never gives a wrong
//! answer: RocksDB checks its blocks, tiles are checked against the tiles above them, buckets of the state tree against
//! their hashes, and roots against the last commit leaf at every start.
//!
//! | table | row |
//! |---|---|
//! | `default` | what was applied and the cluster's state ([`meta`]); each ledger's head; the proof that each epoch began ([`epochs`]); erased values that are still on the disk ([`erased`]); what each author wrote ([`usage`]); dropped ledgers that still take space ([`reclaim`]) |
//! | `blocks` | leaves and operations, in chunks ([`leaf_chunks`]) |
//! | `contents` | values, attributes, meta, salts: what can be erased ([`contents`]) |
//! | `leaves` | key → newest write: log index, position, operation ([`keys`]) |
//! | `revisions` | key, overwritten revision → log index |
//! | `buckets` | first key → hash and count of a stored bucket of the state tree |
//! | `tiles` | full tiles of the log tree ([`tiles`]) |
//! | `requests` | request id → log indexes, and `not_after` of each |
//! | `cosignatures` | size → who signed that checkpoint ([`cosignatures`]); not replicated |
//!
//! Invariants, by the names the simulation uses: *one root per size, ever* (only the next block can be applied) · *the
//! tree over stored leaves equals the published root* (checked at start, at install and by [`scrub`]) · *revision r has
//! prev_index of r−1* · *a known request's answer never changes* (rows only grow, until their ledger is [`dropped`]).
//!
//! Caveat: the cost of reading an old view of a key grows with the logarithm of its later writes.

mod batch;
mod contents;
mod cosignatures;
mod database;
mod destroy;
mod directory;
mod dropped;
mod epochs;
mod erased;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod import;
mod indexes;
mod keys;
mod leaf_chunks;
mod ledger;
mod load;
mod meta;
mod options;
mod preload;
mod read_ahead;
mod reclaim;
mod rows;
mod scrub;
mod small_files;
mod snapshot;
mod store;
mod system_records;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
mod tiles;
mod trails;
mod usage;
mod view;

pub use contents::{StoredContent, StoredMeta, TransactionContents};
pub use cosignatures::StoredCosignature;
pub use database::Direction;
pub use destroy::OlderFiles;
pub use directory::FORMAT_VERSION;
pub use epochs::EpochStart;
pub use erased::ErasedValue;
pub use import::IMPORTED_AT;
pub use import::{ImportError, Importer, Successor};
pub use keys::{AsOf, StateLeaves};
pub use leaf_chunks::LogRecord;
pub use ledger::{LedgerView, Records};
pub use meta::Applied;
pub use options::StateOptions;
pub use preload::Preload;
pub use scrub::Step;
pub use snapshot::{SnapshotError, StateCopy};
pub use store::StateStore;
pub use system_records::Freeze;
pub use usage::Usage;
pub use view::ReadView;
