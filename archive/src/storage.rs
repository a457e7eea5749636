//! The interface to the place where an archive is stored, and the names of its files.
//!
//! An archive needs only two things: files that are written once, and one file that is replaced atomically. A
//! directory can do that ([`Folder`](crate::Folder)), and so can an object store.

use std::{
    fmt, fs,
    io::{BufRead, BufReader, Cursor, Read, Seek, Write},
    path::{Path, PathBuf},
};

use quorate_core::{name::LedgerName, position::LogIndex};

use crate::error::ArchiveError;

/// Present while a backup runs.
pub const UNFINISHED: &str = "UNFINISHED";
/// Locked by the process that writes.
pub(crate) const LOCK: &str = "lock";
/// Holds one folder per ledger.
pub(crate) const LEDGERS: &str = "ledgers";
/// The ending of a segment's name.
const SEGMENT: &str = ".segment";
/// What follows the name of a segment that will take the place of the one with that name.
pub(crate) const NEXT: &str = ".next";

/// A file that is read at any offset.
pub trait Seekable: Read + Seek + Send {}

impl<T: Read + Seek + Send> Seekable for T {}

/// Storage for one archive.
///
/// Names are relative, and `/` separates folder and file. Every call returns only when it is done, and may
/// block. Errors are [`ArchiveError::Io`] unless said otherwise, and name the file.
pub trait Storage: fmt::Debug + Send + Sync {
    /// The name of a file in messages; of the whole storage if `name` is empty.
    fn path(&self, name: &str) -> PathBuf;

    /// The files and folders directly in a folder, sorted by name; none if there is no such folder. The empty
    /// name is the top.
    ///
    /// # Errors
    /// Those of all methods.
    fn list(&self, folder: &str) -> Result<Vec<Item>, ArchiveError>;

    /// A whole file; `None` if there is none.
    ///
    /// # Errors
    /// Those of all methods.
    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, ArchiveError>;

    /// Opens a file that may be too large for memory; `None` if there is none.
    ///
    /// # Errors
    /// Those of all methods.
    fn open(&self, name: &str) -> Result<Option<Box<dyn BufRead>>, ArchiveError> {
        Ok(self.open_seekable(name)?.map(|file| Box::new(BufReader::new(file)) as _))
    }

    /// Opens a file like [`Storage::open`], for reading at any offset.
    ///
    /// # Errors
    /// Those of all methods.
    fn open_seekable(&self, name: &str) -> Result<Option<Box<dyn Seekable>>, ArchiveError> {
        Ok(self.read(name)?.map(|bytes| Box::new(Cursor::new(bytes)) as _))
    }

    /// Creates or replaces a file, atomically and durably, with what `fill` writes, which may be too large for memory. The
    /// caller must hold the lock.
    ///
    /// # Errors
    /// Those of all methods, and that of `fill`. The file is then unchanged.
    fn rewrite(
        &self,
        name: &str,
        fill: &mut dyn FnMut(&mut dyn Write) -> Result<(), ArchiveError>,
    ) -> Result<(), ArchiveError> {
        let mut bytes = Vec::new();
        fill(&mut bytes)?;
        self.replace(name, self.read(name)?.as_deref(), &bytes)
    }

    /// Writes a new file like [`Storage::write`], from a local file that may be too large for memory.
    ///
    /// # Errors
    /// Those of all methods.
    fn upload(&self, name: &str, from: &Path) -> Result<(), ArchiveError> {
        self.write(name, &fs::read(from).map_err(ArchiveError::io("read", from))?)
    }

    /// Makes every file durable, whoever wrote it. An object store has nothing to do.
    ///
    /// # Errors
    /// Those of all methods.
    fn sync_all(&self) -> Result<(), ArchiveError> {
        Ok(())
    }

    /// Removes a folder with everything in it.
    ///
    /// # Errors
    /// Those of all methods.
    fn remove_folder(&self, folder: &str) -> Result<(), ArchiveError> {
        self.list(folder)?.iter().try_for_each(|item| match item.bytes {
            Some(_) => self.remove(&format!("{folder}/{}", item.name)),
            None => self.remove_folder(&format!("{folder}/{}", item.name)),
        })
    }

    /// Writes a new file as a whole. It is certain to survive a crash only once [`Storage::replace`] has
    /// returned.
    ///
    /// # Errors
    /// Those of all methods; also if the stored bytes are not the given ones.
    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError>;

    /// Makes everything written so far durable, and then replaces `old` by `new`, atomically.
    ///
    /// # Errors
    /// [`ArchiveError::Busy`] if the file is no longer `old`.
    fn replace(&self, name: &str, old: Option<&[u8]>, new: &[u8]) -> Result<(), ArchiveError>;

    /// Removes a file, if it is there.
    ///
    /// # Errors
    /// Those of all methods.
    fn remove(&self, name: &str) -> Result<(), ArchiveError>;

    /// Makes the caller the only writer until the returned value is dropped. `name` is the lock file.
    ///
    /// # Errors
    /// [`ArchiveError::Busy`] while there is another writer.
    fn lock(&self, name: &str) -> Result<Box<dyn Send + Sync>, ArchiveError>;

    /// Keeps the manifest and these segments from being destroyed for another period, where the storage can lock files. The caller must
    /// hold the lock, and call this again every few minutes while it replaces the manifest, and before it ends.
    ///
    /// # Errors
    /// Those of all methods.
    fn retain(&self, _segments: &[String]) -> Result<(), ArchiveError> {
        Ok(())
    }

    /// Checks that the lock is still held, where it can be lost.
    ///
    /// # Errors
    /// Those of all methods; also if the lock was lost.
    fn confirm_lock(&self) -> Result<(), ArchiveError> {
        Ok(())
    }

    /// Releases a lock that would outlast this process, which is about to exit. A writer may still be running on another thread,
    /// and fails at its next change.
    fn abandon(&self) {}
}

/// A file or a folder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    /// Its last name.
    pub name: String,
    /// Length of a file in bytes; `None` for a folder.
    pub bytes: Option<u64>,
}

pub(crate) fn folder_of(ledger: &LedgerName) -> String {
    format!("{LEDGERS}/{ledger}")
}

/// The segment that begins with a leaf.
pub(crate) fn segment_of(ledger: &LedgerName, first: LogIndex) -> String {
    format!("{LEDGERS}/{ledger}/{:020}{SEGMENT}", first.get())
}

/// The first leaf of a segment, from the last part of its name.
pub(crate) fn first_of(name: &str) -> Option<LogIndex> {
    let digits = name.strip_suffix(SEGMENT)?;
    let well_formed = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| well_formed).map(LogIndex::new)
}
