//! The file with the leaves of a ledger, which is the only one in an export that holds keys and values, and so can be encrypted.

use std::{
    fs::File,
    io::{BufRead, BufReader, BufWriter, Read as _, Write},
    path::{Path, PathBuf},
};

use quorate_core::{name::LedgerName, position::LogIndex};
use quorate_proto::v1::LogEntry;

use super::format::{ENCRYPTED_LEAVES, LEAVES, LeafLine};
use crate::{
    encryption::{Identities, Recipients},
    error::ArchiveError,
    storage::Storage,
};

/// A bound for one line, far above the largest transaction. Without it, a file that has no line breaks would fill the memory.
const MAX_LINE: u64 = 1 << 30;

/// Opens the file of a ledger, and returns its path too.
pub(super) fn open(
    export: &dyn Storage,
    ledger: &LedgerName,
    identities: &Identities,
) -> Result<(PathBuf, Box<dyn BufRead>), ArchiveError> {
    let [plain, encrypted] = [LEAVES, ENCRYPTED_LEAVES].map(|file| format!("{ledger}/{file}"));
    if let Some(file) = export.open(&plain)? {
        return Ok((export.path(&plain), file));
    }
    let missing = || ArchiveError::io("open", export.path(&plain))(std::io::ErrorKind::NotFound.into());
    let (file, path) = (export.open(&encrypted)?.ok_or_else(missing)?, export.path(&encrypted));
    let reader = identities.reader(file, &path)?;
    Ok((path, Box::new(BufReader::new(reader))))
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
        line.clear();
        Some(match file.by_ref().take(MAX_LINE).read_until(b'\n', &mut line) {
            Ok(0) => return None,
            Ok(_) => serde_json::from_slice::<LeafLine>(&line)
                .map_err(|error| at(error.to_string()))
                .and_then(|line| line.into_entry().map_err(|error| at(error.to_string()))),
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

/// Creates the file in a ledger's directory, has `fill` write its lines, and syncs it.
pub(super) fn create(
    directory: &Path,
    recipients: Option<&Recipients>,
    fill: impl FnOnce(&mut dyn Write, &Path) -> Result<(), ArchiveError>,
) -> Result<(), ArchiveError> {
    let path = directory.join(if recipients.is_some() { ENCRYPTED_LEAVES } else { LEAVES });
    let failed = || ArchiveError::io("write", &path);
    let mut file = BufWriter::new(File::create(&path).map_err(ArchiveError::io("create", &path))?);
    match recipients {
        None => fill(&mut file, &path)?,
        Some(recipients) => {
            let mut encrypted = recipients.writer(&mut file).map_err(failed())?;
            fill(&mut encrypted, &path)?;
            encrypted.finish().map_err(failed())?;
        }
    }
    file.flush().and_then(|()| file.get_ref().sync_all()).map_err(failed())
}
