//! Reading dropped ledgers from their archives.
//!
//! An archive takes the place of a replica, and is trusted as little: it is indexed, it answers the same requests with the same
//! proofs, and the calls verify those as always. The checkpoint comes from the cluster, whose nodes keep certifying the final
//! checkpoint of a dropped ledger.

mod index;
mod keys;
mod known;
mod requests;
mod source;

pub(crate) use index::Index;
pub(crate) use known::{Archives, Known, blocking};
pub(crate) use requests::{FromArchive, Needs};
pub use source::{ArchiveSource, ArchivedLog};
