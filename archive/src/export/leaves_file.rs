//! The file with the leaves of a ledger, which is the only one in an export that holds values. It can be encrypted, and its index with it.
//!
//! [`Entries`] reads it in any order, and verifies nothing.
//! The file `offsets` says where each line begins. If it is missing or wrong, the offsets are found by reading the lines, and are
//! kept in a temporary file.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, BufWriter, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
    sync::Arc,
};

use quorate_core::{name::LedgerName, position::LogIndex};
use quorate_proto::v1::LogEntry;

use super::format::{AGE, ENCRYPTED_LEAVES, LEAVES, LeafLine, OFFSETS};
use crate::{
    durable,
    encryption::{Identities, Recipients},
    error::ArchiveError,
    storage::{Seekable, Storage},
};

/// A bound for one line, far above the largest transaction. Without it, a file that has no line breaks would fill the memory.
const MAX_LINE: u64 = 1 << 30;

/// Opens the file of a ledger, and returns its path too.
pub(super) fn open(
    export: &dyn Storage,
    ledger: &LedgerName,
    identities: &Identities,
) -> Result<(PathBuf, Box<dyn BufRead>), ArchiveError> {
    let (path, file) =
        open_seekable(export, ledger, LEAVES, identities)?.ok_or_else(|| missing(export, ledger))?;
    Ok((path, Box::new(BufReader::new(file))))
}

pub(super) fn missing(export: &dyn Storage, ledger: &LedgerName) -> ArchiveError {
    ArchiveError::io("open", export.path(&format!("{ledger}/{LEAVES}")))(io::ErrorKind::NotFound.into())
}

/// An open file, and its path.
type Opened = (PathBuf, Box<dyn Seekable>);

/// Opens a file of a ledger, or else its encrypted form, for reading at any offset.
pub(super) fn open_seekable(
    export: &dyn Storage,
    ledger: &LedgerName,
    file: &str,
    identities: &Identities,
) -> Result<Option<Opened>, ArchiveError> {
    let [plain, encrypted] = ["", AGE].map(|ending| format!("{ledger}/{file}{ending}"));
    if let Some(file) = export.open_seekable(&plain)? {
        return Ok(Some((export.path(&plain), file)));
    }
    let Some(file) = export.open_seekable(&encrypted)? else { return Ok(None) };
    let path = export.path(&encrypted);
    let reader = identities.reader(BufReader::new(file), &path)?;
    Ok(Some((path, Box::new(reader))))
}

/// Replaces the contents of `line` with the next line, and returns its length, which is 0 at the end.
pub(super) fn read_line(file: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<usize> {
    line.clear();
    file.by_ref().take(MAX_LINE).read_until(b'\n', line)
}

pub(super) fn parse(line: &[u8]) -> Result<LogEntry, String> {
    let line: LeafLine = serde_json::from_slice(line).map_err(|error| error.to_string())?;
    line.into_entry().map_err(|error| error.to_string())
}

/// Reads the entries of a ledger in order, and verifies nothing. The iterator should not be used after an error.
///
/// # Errors
/// The file is missing, or is encrypted to other identities.
pub fn read_entries(
    export: &dyn Storage,
    ledger: &LedgerName,
    identities: &Identities,
) -> Result<(PathBuf, impl Iterator<Item = Result<LogEntry, ArchiveError>> + use<>), ArchiveError> {
    let (path, mut file) = open(export, ledger, identities)?;
    let (name, ledger, mut line) = (path.clone(), ledger.clone(), Vec::new());
    let entries = (0..).map(LogIndex::new).map_while(move |index| {
        let at = |problem: String| ArchiveError::Entry {
            path: path.clone(),
            ledger: ledger.clone(),
            index,
            problem,
        };
        Some(match read_line(&mut file, &mut line) {
            Ok(0) => return None,
            Ok(_) => parse(&line).map_err(at),
            Err(error) => Err(unreadable(&path, error)),
        })
    });
    Ok((name, entries))
}

/// The error for a failed read. age reports a changed or truncated file in this way, which is no failure of the disk.
pub(super) fn unreadable(path: &Path, error: std::io::Error) -> ArchiveError {
    match error.kind() {
        std::io::ErrorKind::InvalidData | std::io::ErrorKind::UnexpectedEof => {
            ArchiveError::file(path, error)
        }
        _ => ArchiveError::io("read", path)(error),
    }
}

/// Creates the file in a ledger's directory, and has `fill` write its lines. It is not synced.
pub(super) fn create(
    directory: &Path,
    recipients: Option<&Recipients>,
    fill: impl FnOnce(&mut dyn Write, &Path) -> Result<(), ArchiveError>,
) -> Result<(), ArchiveError> {
    let path = directory.join(if recipients.is_some() { ENCRYPTED_LEAVES } else { LEAVES });
    let mut file = BufWriter::new(durable::create(&path)?);
    write_to(&mut file, recipients, &path, |out| fill(out, &path))?;
    file.flush().map_err(ArchiveError::io("write", &path))
}

/// Has `fill` write to `out`, through encryption if there are recipients.
pub(super) fn write_to(
    out: &mut dyn Write,
    recipients: Option<&Recipients>,
    path: &Path,
    fill: impl FnOnce(&mut dyn Write) -> Result<(), ArchiveError>,
) -> Result<(), ArchiveError> {
    let Some(recipients) = recipients else { return fill(out) };
    let mut encrypted = recipients.writer(out).map_err(ArchiveError::io("write", path))?;
    fill(&mut encrypted)?;
    encrypted.finish().map(drop).map_err(ArchiveError::io("write", path))
}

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
        let entry = parse(&line).and_then(|entry| match entry.index == index.get() {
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
    let (path, file) = opened.ok_or_else(|| missing(storage, ledger))?;
    Ok((path, BufReader::new(file)))
}
