//! Reading dropped ledgers from their archives.
//!
//! An archive takes the place of a replica, and is trusted as little: with its index, it answers the same requests with the same
//! proofs, and the calls verify those as always. The checkpoint comes from the cluster, whose nodes keep certifying the final
//! checkpoint of a dropped ledger.

#[cfg(feature = "fuzzing")]
mod fuzz;
mod index;
mod keys;
mod known;
mod layout;
mod pages;
mod requests;
mod source;
mod storage;
mod tables;
mod writer;

#[cfg(feature = "fuzzing")]
pub use fuzz::fuzz_archive_index;
pub(crate) use index::Index;
pub(crate) use known::{Archives, Known, Offline, blocking};
pub(crate) use requests::{FromArchive, Needs};
pub use source::{ArchiveSource, ArchivedLog, IndexFile, TemporaryFile};
pub use tables::check_archive_index;
pub use writer::ArchiveIndexWriter;
