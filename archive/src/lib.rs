//! Backups of a cluster. An archive holds every ledger, as its leaves, its operations and what they wrote, in a
//! directory or in a part of an object store.
//!
//! Contract: an archive proves everything it says by its own files. Each ledger's leaves lead to the root of a
//! checkpoint that the replicas cosigned, each commit leaf's state root follows from the operations, and each
//! value and meta matches the digest in its leaf. [`Archive::verify`] recomputes all of it, without a network
//! and without the code of a node. If a single byte differs the archive is refused, and the error names the
//! file.
//!
//! ```text
//! DIR/manifest.json                     what the archive holds; replaced by rename once all it names is on disk
//! DIR/ledgers/NAME/FIRST.segment        leaves from log index FIRST on (20 digits), at most about 16 MiB
//! DIR/UNFINISHED                        present while a backup runs: there may be files that the manifest does not name
//! DIR/lock                              empty; locked by the process that writes
//! ```
//!
//! *If we crash* while writing, the manifest is still the old one, and everything it names is unchanged.
//! Whatever the interrupted run added is not named there; nobody reads it but the next run, which goes on after
//! it.
//!
//! An archive grows: the next run adds the leaves after those that are there, and refuses a cluster whose
//! leaves do not continue them. With the leaf that erases a value it takes the value out of the segment that has it.
//!
//! A continuous backup adds small segments, and [merges](crate::merge) them. Readers [follow](crate::reader) such changes.
//!
//! It keeps a dropped ledger until an administrator lets that expire. A restore does not need the copy, but the ledger's own archive can be
//! rebuilt from it.
//!
//! Segments can be [encrypted](crate::encryption). A writer then needs only the [`Recipients`], and a reader the [`Identities`].

mod block;
mod durable;
mod encryption;
mod epochs;
mod erasure;
mod error;
mod export;
mod folder;
mod known_requests;
mod manifest;
mod merge;
mod reader;
mod segment;
mod spilling_tree;
mod storage;
mod verify;
mod writer;

pub use block::{Block, Transaction};
pub use durable::{NewDirectory, first_in, work_for};
pub use encryption::{Identities, KeyError, Recipients};
pub use erasure::TrailErasure;
pub use error::{ArchiveError, Gap};
pub use export::{
    EXPORT_FORMAT, Entries, Export, FrozenLedger, LatestWrite, Lookup, LookupResult, ReceiptLeaf, Removal,
    STATEMENT, STATEMENT_FORMAT, Upload, import_with, open_index, read_entries,
};
pub use folder::Folder;
pub use manifest::{ArchivedLedger, ENCRYPTED_FORMAT, FORMAT, MANIFEST, Manifest, Segment};
pub use merge::Merge;
pub use reader::{Archive, SegmentEntries};
pub use storage::{Item, Seekable, Storage, UNFINISHED};
pub use verify::{ValuePosition, Verified, VerifiedLedger};
pub use writer::{Published, Writer, ledger::LedgerWriter};
