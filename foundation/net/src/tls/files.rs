//! Files with secrets, and the directories they are in.
//!
//! Contract: a secret is written once, to a new file that only its owner can ever read, and is on disk (file and
//! directory synced) when the call returns. A secret that others on the machine can read is refused: whoever copied it
//! could act as this node. Keys and certificates are text, and read as it was written, whatever
//! an editor made of it.

use std::{
    fs::{self, File},
    io::{self, Read},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use quorate_base::files::Readers;
use quorate_core::text;
use zeroize::Zeroizing;

/// Permission bits of group and others.
const OTHERS: u32 = 0o077;
/// Read permission of the group.
const GROUP_READS: u32 = 0o040;

/// The longest key or certificate file that is read, bytes.
const MAX_FILE_LEN: u64 = 1 << 20;

/// Creates a directory that only its owner can enter, and its parents. If it exists, it is only checked.
///
/// # Errors
/// [`FileError::Io`], or [`FileError::OpenDirectory`] if it exists and others may enter it.
pub fn create_private_dir(path: &Path) -> Result<(), FileError> {
    let made = quorate_base::files::create_dir(path, Readers::Owner);
    made.map_err(|source| FileError::io("create the directory", path, source))?;
    check_private_dir(path)
}

/// Refuses a directory that anyone but its owner may enter.
///
/// # Errors
/// [`FileError::Io`], [`FileError::OpenDirectory`].
pub fn check_private_dir(path: &Path) -> Result<(), FileError> {
    let metadata =
        fs::metadata(path).map_err(|source| FileError::io("look at the directory", path, source))?;
    if !metadata.is_dir() {
        return Err(FileError::io("use as a directory", path, io::ErrorKind::NotADirectory.into()));
    }
    match metadata.mode() & OTHERS {
        0 => Ok(()),
        _ => Err(FileError::OpenDirectory { path: path.to_owned(), mode: metadata.mode() & 0o777 }),
    }
}

/// Writes a secret to a new file with mode 0600 and syncs it.
///
/// # Errors
/// [`FileError::Io`]; in particular if the file exists, since a key is never overwritten.
pub fn write_secret(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    quorate_base::files::create(path, bytes, Readers::Owner)
        .map_err(|source| FileError::io("write", path, source))
}

/// Writes something public, such as a certificate, to a new file and syncs it.
///
/// # Errors
/// [`FileError::Io`]; in particular if the file exists.
pub fn write_public(path: &Path, bytes: &[u8]) -> Result<(), FileError> {
    quorate_base::files::create(path, bytes, Readers::Everyone)
        .map_err(|source| FileError::io("write", path, source))
}

/// Reads a secret. The permissions checked are those of the open file, so nobody can swap it in between.
///
/// # Errors
/// [`FileError::Io`], [`FileError::OpenSecret`] if it is open to others, [`FileError::TooLong`].
pub fn read_secret(path: &Path) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let (file, metadata) = open(path)?;
    let mode = metadata.mode() & 0o777;
    if !is_closed(mode, metadata.uid()) {
        return Err(FileError::OpenSecret { path: path.to_owned(), mode });
    }
    read(path, file)
}

/// Whether a file with this mode and owner is closed to others. The group may read what root owns: that is how Kubernetes
/// mounts a secret for a process that is not root, which could read it in no other way, nor change its mode.
pub(super) fn is_closed(mode: u32, owner: u32) -> bool {
    let open = mode & OTHERS;
    open == 0 || (open == GROUP_READS && owner == 0)
}

/// Reads something public, such as a certificate.
///
/// # Errors
/// [`FileError::Io`], [`FileError::TooLong`].
pub fn read_public(path: &Path) -> Result<Vec<u8>, FileError> {
    read(path, open(path)?.0).map(|mut text| std::mem::take(&mut *text))
}

fn open(path: &Path) -> Result<(File, fs::Metadata), FileError> {
    let opened = File::open(path).and_then(|file| file.metadata().map(|metadata| (file, metadata)));
    opened.map_err(|source| FileError::io("read", path, source))
}

fn read(path: &Path, file: File) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let mut bytes = Zeroizing::new(Vec::new());
    let limit = MAX_FILE_LEN.saturating_add(1);
    let read = file.take(limit).read_to_end(&mut bytes);
    read.map_err(|source| FileError::io("read", path, source))?;
    match u64::try_from(bytes.len()) {
        Ok(len) if len <= MAX_FILE_LEN => Ok(Zeroizing::new(text::restore(&bytes))),
        _ => Err(FileError::TooLong { path: path.to_owned() }),
    }
}

#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("cannot {action} {path}: {source}", path = path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error(
        "{path} holds a secret but has mode {mode:04o}, so others on this machine can read it; \
         run: chmod 600 {path}",
        path = path.display()
    )]
    OpenSecret { path: PathBuf, mode: u32 },
    #[error(
        "the directory {path} has mode {mode:04o}, so others on this machine can enter it; run: chmod 700 {path}",
        path = path.display()
    )]
    OpenDirectory { path: PathBuf, mode: u32 },
    #[error("{path} is longer than {MAX_FILE_LEN} bytes, so it is not a key or certificate; check the path", path = path.display())]
    TooLong { path: PathBuf },
}

impl FileError {
    fn io(action: &'static str, path: &Path, source: io::Error) -> Self {
        Self::Io { action, path: path.to_owned(), source }
    }
}
