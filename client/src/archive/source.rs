//! How an application gives the client access to archives.

use std::{error::Error, fmt, io};

use quorate_core::dropped::DroppedLedger;
use quorate_core::position::LogIndex;
use quorate_proto::v1::LogEntry;

/// Opens the archives of dropped ledgers; see [`ClientBuilder::archives`](crate::ClientBuilder::archives).
///
/// `quorate_admin::backup::Archives` implements it for directories and object stores. An implementation need not verify anything.
/// Its methods may block.
pub trait ArchiveSource: fmt::Debug + Send + Sync {
    /// Where the archive is looked for, for messages.
    fn location(&self, ledger: &DroppedLedger) -> String;

    /// Opens the archive of a ledger. [`DroppedLedger::location`] comes from the cluster, so treat it as untrusted input.
    ///
    /// # Errors
    /// Why the archive cannot be read.
    fn open(&self, ledger: &DroppedLedger) -> Result<Box<dyn ArchivedLog>, Box<dyn Error + Send + Sync>>;
}

/// The log of an archived ledger.
pub trait ArchivedLog: Send + Sync {
    /// Reads an entry with its values. The index is below the ledger's final size.
    ///
    /// # Errors
    /// Why the entry cannot be read.
    fn entry(&self, index: LogIndex) -> io::Result<LogEntry>;
}
