//! The files of one product in the directory that is served.

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_base::files::{self, Readers};
use quorate_client::files::{FileError, create_public_directory};
use quorate_core::key::VerifierKey;
use quorate_core::policy::Policy;
use tokio::time::{Instant, sleep};

use crate::check::{self, Document, MAX_STATUS_BYTES, MAX_TRUST_BYTES, Signed as _, StatusFile, Trust};
use crate::customer::read_bounded;
use crate::error::Error;

/// Locks the directory itself, so that no lock file is served. Dropping the result unlocks it.
pub(super) async fn lock(directory: &Path, timeout: Duration) -> Result<File, Error> {
    create_public_directory(directory)?;
    let file = File::open(directory).map_err(FileError::io("open", directory))?;
    let start = Instant::now();
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if start.elapsed() < timeout => {
                sleep(Duration::from_millis(20)).await
            }
            Err(TryLockError::WouldBlock) => return Err(Error::Locked(directory.to_owned())),
            Err(TryLockError::Error(error)) => return Err(FileError::io("lock", directory)(error).into()),
        }
    }
}

/// What an earlier run has left. Whoever can write to the directory may have changed it.
pub(super) struct Served {
    pub(super) status_path: PathBuf,
    pub(super) trust_path: PathBuf,
    status: Option<Vec<u8>>,
    /// `None` if it is missing or damaged. It is then written again, if that gives the file that the last status names.
    pub(super) trust: Option<Trust>,
}

impl Served {
    pub(super) fn read(directory: &Path, product: &str) -> Result<Self, Error> {
        let [status_path, trust_path] =
            ["status", "trust"].map(|kind| directory.join(format!("{product}.{kind}")));
        let status = read_if_present(&status_path, MAX_STATUS_BYTES)?;
        let trust = read_if_present(&trust_path, MAX_TRUST_BYTES)?.and_then(|file| Trust::parse(&file).ok());
        Ok(Self { status_path, trust_path, status, trust })
    }

    pub(super) fn file(&self) -> Option<StatusFile> {
        StatusFile::parse(self.status.as_deref()?).ok()
    }

    /// The status, if it is genuine and its file leads customers to the present nodes.
    pub(super) fn status_under(&self, trust: &Trust, present: &Policy) -> Option<Document> {
        let file = self.file()?;
        let known = check::follow(trust, &file.changes).ok().filter(|known| known == present)?;
        check::certified(trust, &known, &file.status).ok()
    }

    /// The previous status, which one of these keys must have signed. It may have expired, and its cluster may be gone.
    pub(super) fn previous(&self, product: &str, keys: [&VerifierKey; 2]) -> Result<Option<Document>, Error> {
        let open = |bytes: &[u8]| {
            let file = StatusFile::parse(bytes)?;
            let note = file.status.extra().operations.first().map_or(&[][..], |it| &it.value);
            Document::open(note, keys[0], product).or_else(|_| Document::open(note, keys[1], product))
        };
        let previous = self.status.as_deref().map(open).transpose();
        previous.map_err(|refusal| Error::Previous { path: self.status_path.clone(), refusal })
    }
}

/// Replaces a file atomically. A link is replaced too, because others may be able to create one in this directory.
pub(super) fn write(path: &Path, text: &str) -> Result<(), FileError> {
    files::replace(path, text.as_bytes(), Readers::Everyone).map_err(FileError::io("write", path))
}

fn read_if_present(path: &Path, limit: usize) -> Result<Option<Vec<u8>>, FileError> {
    match read_bounded(path, limit) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(FileError::io("read", path)),
    }
}
