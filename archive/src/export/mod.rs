//! Exports: an archive in open formats, and back again.
//!
//! ```text
//! OUT/export.json                      format, cluster, names of the ledgers
//! OUT/policy                           c2sp.org/tlog-policy: every ledger's log, and the cosigners
//! OUT/<ledger>/checkpoint              c2sp.org/tlog-checkpoint, cosigned
//! OUT/<ledger>/tile/…                  c2sp.org/tlog-tiles: hashes of all levels, and the leaves
//! OUT/<ledger>/leaves.jsonl            a line per leaf: the leaf, its operations, what they wrote; bytes in base64
//! OUT/<ledger>/leaves.jsonl.age        the same, in an encrypted export
//! OUT/<ledger>/offsets, index          of an archived ledger, for random access; with .age if it is encrypted
//! OUT/erasures.proof                   of an archived ledger from which values were removed
//! ```
//!
//! Contract: an export is complete or not there. It proves as much as its archive:
//! `core/examples/verify_export.rs` verifies it with the core alone. An import reads `export.json`, `policy`,
//! the checkpoints and the lines, and gives an archive whose leaves must lead to the checkpoints. It does not
//! read the tiles, because they follow from the lines.

mod convert;
mod format;
mod frozen_ledger;
mod leaves_file;
mod lookup;
mod removal;
mod tiles;
mod upload;
mod verify;

pub use convert::import_with;
pub use format::EXPORT_FORMAT;
pub use frozen_ledger::{FrozenLedger, STATEMENT, STATEMENT_FORMAT};
pub use leaves_file::{Entries, read_entries};
pub use lookup::{LatestWrite, Lookup, LookupResult, ReceiptLeaf, open_index};
pub use removal::Removal;
pub use upload::Upload;
pub use verify::Export;
