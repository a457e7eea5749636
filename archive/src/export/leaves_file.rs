//! The file with the leaves of a ledger, which is the only one in an export that holds values. It can be encrypted, and its index with it.

use std::{
    io::{self, BufRead, BufReader, BufWriter, Read as _, Write},
    path::{Path, PathBuf},
};

use quorate_core::{name::LedgerName, position::LogIndex};
use quorate_proto::v1::LogEntry;

use super::format::{AGE, ENCRYPTED_LEAVES, LEAVES, LeafLine};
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
