//! Reads the entries of an exported ledger in any order. Nothing is verified.
//!
//! The file `offsets` says where each line begins. If it is missing or wrong, the offsets are found by reading the lines, and are
//! kept in a temporary file.

use std::{
    fs::File,
    io::{self, BufReader, Read, Seek, SeekFrom, Write as _},
    path::PathBuf,
    sync::Arc,
};

use quorate_core::{name::LedgerName, position::LogIndex};
use quorate_proto::v1::LogEntry;

use super::{
    format::{LEAVES, OFFSETS},
    leaves_file::{self, open_seekable, read_line, unreadable},
};
use crate::{
    encryption::Identities,
    error::ArchiveError,
    storage::{Seekable, Storage},
};

/// The entries of one ledger of an export.
#[derive(derive_more::Debug)]
#[debug("Entries({path:?})")]
pub struct Entries {
    storage: Arc<dyn Storage>,
    ledger: LedgerName,
    identities: Identities,
    path: PathBuf,
    lines: BufReader<Box<dyn Seekable>>,
    /// The number of the line at which `lines` stands, if that is known.
    next: Option<u64>,
    stored: Option<Box<dyn Seekable>>,
    found: FoundOffsets,
}

/// The offsets of the first lines.
#[derive(Default)]
struct FoundOffsets {
    file: Option<File>,
    count: u64,
    /// Where the line after them begins.
    end: u64,
}

impl Entries {
    /// # Errors
    /// The file with the leaves is missing, or is encrypted to other identities.
    pub fn open(
        storage: Arc<dyn Storage>,
        ledger: &LedgerName,
        identities: &Identities,
    ) -> Result<Self, ArchiveError> {
        let (path, lines) = open_lines(&*storage, ledger, identities)?;
        let stored = open_seekable(&*storage, ledger, OFFSETS, identities).ok().flatten();
        Ok(Self {
            storage,
            ledger: ledger.clone(),
            identities: identities.clone(),
            path,
            lines,
            next: Some(0),
            stored: stored.map(|(_, file)| file),
            found: FoundOffsets::default(),
        })
    }

    /// Reads an entry with its values.
    ///
    /// # Errors
    /// There is no such line, it is malformed, or the storage failed.
    pub fn get(&mut self, index: LogIndex) -> Result<LogEntry, ArchiveError> {
        // The file may have been replaced by one without erased values, which has the same offsets.
        match self.read(index).or_else(|_| self.read_again(index)) {
            Err(error) if error.is_refusal() && self.stored.is_some() => {
                self.stored = None;
                self.read_again(index)
            }
            read => read,
        }
    }

    fn read_again(&mut self, index: LogIndex) -> Result<LogEntry, ArchiveError> {
        self.lines = open_lines(&*self.storage, &self.ledger, &self.identities)?.1;
        self.next = Some(0);
        self.read(index)
    }

    fn read(&mut self, index: LogIndex) -> Result<LogEntry, ArchiveError> {
        let line = self.line(index.get()).map_err(|error| match error.kind() {
            // A damaged offset.
            io::ErrorKind::InvalidInput => ArchiveError::file(&self.path, error),
            _ => unreadable(&self.path, error),
        })?;
        let entry = leaves_file::parse(&line).and_then(|entry| match entry.index == index.get() {
            true => Ok(entry),
            false => Err(format!("the entry says that it is leaf {}", entry.index)),
        });
        entry.map_err(|problem| ArchiveError::Entry {
            path: self.path.clone(),
            ledger: self.ledger.clone(),
            index,
            problem,
        })
    }

    fn line(&mut self, number: u64) -> io::Result<Vec<u8>> {
        let first = if self.stored.is_some() { number } else { number.min(self.found.count) };
        if self.next.take() != Some(first) {
            let offset = match (&mut self.stored, &mut self.found.file) {
                (Some(stored), _) => offset_in(stored, first)?,
                (None, Some(found)) if first < self.found.count => offset_in(found, first)?,
                (None, _) => self.found.end,
            };
            self.lines.seek(SeekFrom::Start(offset))?;
        }
        let mut line = Vec::new();
        for at in first..=number {
            if read_line(&mut self.lines, &mut line)? == 0 {
                return Err(io::Error::new(
                    io::ErrorKind::UnexpectedEof,
                    format!("it ends before leaf {at}"),
                ));
            }
            if self.stored.is_none() && at == self.found.count {
                self.found.push(line.len()).map_err(|error| {
                    io::Error::other(format!(
                        "cannot write a temporary file (TMPDIR sets its directory): {error}"
                    ))
                })?;
            }
        }
        self.next = number.checked_add(1);
        Ok(line)
    }
}

impl FoundOffsets {
    fn push(&mut self, length: usize) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile()?),
        };
        file.seek(SeekFrom::Start(self.count * 8))?;
        file.write_all(&self.end.to_be_bytes())?;
        self.count += 1;
        self.end += length as u64;
        Ok(())
    }
}

fn offset_in(file: &mut (impl Read + Seek), number: u64) -> io::Result<u64> {
    let mut bytes = [0; 8];
    file.seek(SeekFrom::Start(number.saturating_mul(8)))?;
    file.read_exact(&mut bytes)?;
    Ok(u64::from_be_bytes(bytes))
}

fn open_lines(
    storage: &dyn Storage,
    ledger: &LedgerName,
    identities: &Identities,
) -> Result<(PathBuf, BufReader<Box<dyn Seekable>>), ArchiveError> {
    let opened = open_seekable(storage, ledger, LEAVES, identities)?;
    let (path, file) = opened.ok_or_else(|| leaves_file::missing(storage, ledger))?;
    Ok((path, BufReader::new(file)))
}
