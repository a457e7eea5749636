//! How an application gives the client access to archives.

use std::{error::Error, fmt, io};

use quorate_core::position::LogIndex;
use quorate_core::system::dropped::DroppedLedger;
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

    /// Opens the index that an [`ArchiveIndexWriter`](crate::ArchiveIndexWriter) made for this log. Without a usable one, the client
    /// reads the whole log and builds one. Default: there is none.
    ///
    /// # Errors
    /// Why the index cannot be opened.
    fn index(&self) -> io::Result<Option<Box<dyn IndexFile>>> {
        Ok(None)
    }

    /// Creates an empty file in which the client builds an index. It will hold keys, but no values. Default: one in memory.
    ///
    /// # Errors
    /// Why the file cannot be created.
    fn temporary_file(&self) -> io::Result<Box<dyn TemporaryFile>> {
        Ok(Box::new(io::Cursor::new(Vec::new())))
    }
}

/// A file that is read at any offset.
pub trait IndexFile: io::Read + io::Seek + Send {}

impl<T: io::Read + io::Seek + Send> IndexFile for T {}

/// A file that disappears when it is dropped.
pub trait TemporaryFile: IndexFile + io::Write {}

impl<T: IndexFile + io::Write> TemporaryFile for T {}
