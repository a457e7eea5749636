//! The file with the leaves of a ledger, which is the only one in an export that holds keys and values, and so can be encrypted.

use std::{
    fs::File,
    io::{BufRead, BufReader, BufWriter, Write},
    path::{Path, PathBuf},
};

use super::format::{ENCRYPTED_LEAVES, LEAVES};
use crate::{
    encryption::{Identities, Recipients},
    error::ArchiveError,
};

/// Opens the file in a ledger's directory, and returns its path too.
pub(super) fn open(
    directory: &Path,
    identities: &Identities,
) -> Result<(PathBuf, Box<dyn BufRead>), ArchiveError> {
    let (plain, encrypted) = (directory.join(LEAVES), directory.join(ENCRYPTED_LEAVES));
    let open = |path| File::open(path).map(BufReader::new).map_err(ArchiveError::io("open", path));
    if plain.exists() || !encrypted.exists() {
        return Ok((plain.clone(), Box::new(open(&plain)?)));
    }
    let reader = identities.reader(open(&encrypted)?, &encrypted)?;
    Ok((encrypted.clone(), Box::new(BufReader::new(reader))))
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
