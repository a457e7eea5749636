//! The trust store on disk: one small file per log, shared by all processes of a user.
//!
//! Contract: a file is always complete. A new checkpoint is written to a second file, made durable, and renamed over
//! the first. Meanwhile an exclusive lock on a third file is held, so that one process at a time compares and swaps.
//! After a crash before the rename, the old file is still there, and the next writer overwrites what was left behind. A
//! file that cannot be read or parsed is [`TrustError::Damaged`], and is never replaced automatically.
//!
//! ```text
//! <directory>/<origin with + for />.trust     quorate-trust/v1 \n SHA-256 (hex) of the rest \n the signed note
//! <directory>/….epochs                        quorate-epochs/v1 \n SHA-256 (hex) of the rest \n changes of the cosigner set
//! <directory>/<key name>.conviction           quorate-conviction/v1 \n SHA-256 (hex) of the rest \n the evidence
//! <directory>/<cluster>.routes                which replicas answered last; never an error, whatever it holds
//! <directory>/….lock                          empty; locked while a process compares and swaps
//! <directory>/….new                           being written
//! ```

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use quorate_base::files::{Draft, Readers};
use quorate_core::checkpoint::Checkpoint;
use quorate_core::hash::{Hash, sha256};
use quorate_core::note::SignedNote;

use super::lock::{FileLock, retry_blocking};
use super::store::{Attempt, Swap, TrustStore, may_replace};
use crate::error::TrustError;

/// First line of a file with a checkpoint.
const HEADER: &str = "quorate-trust/v1";
/// First line of a file with changes of the cosigner set.
const EPOCHS_HEADER: &str = "quorate-epochs/v1";
/// First line of a file with evidence against a node.
const CONVICTION_HEADER: &str = "quorate-conviction/v1";
/// Longest file with changes that is read.
const MAX_EPOCHS: u64 = 64 << 20;
/// Longest file with a checkpoint that is read: the longest note and two more lines.
const MAX_FILE: u64 = (1 << 20) + 128;
/// Longest text about replicas that is read.
const MAX_ROUTES: u64 = 64 << 10;
/// Longest origin that is a file name as it is. Longer ones are cut, and a hash is appended.
const MAX_STEM: usize = 180;

/// Keeps trusted checkpoints as files in a directory. Only this user can read them.
#[derive(Debug, Clone)]
pub struct FileTrust {
    directory: PathBuf,
}

impl FileTrust {
    /// Opens the store in this directory, which is created if it does not exist.
    ///
    /// # Errors
    /// [`TrustError::Io`].
    pub fn open(directory: impl Into<PathBuf>) -> Result<Self, TrustError> {
        let directory = directory.into();
        let made = quorate_base::files::create_dir(&directory, Readers::Owner);
        made.map_err(|error| io_error("create directory", &directory, &error))?;
        Ok(Self { directory })
    }

    /// The store in this directory, which is not created.
    pub(super) const fn at(directory: PathBuf) -> Self {
        Self { directory }
    }

    /// The file with the checkpoint of the log with this origin.
    #[must_use]
    pub fn path_of(&self, origin: &str) -> PathBuf {
        self.path(origin, "trust")
    }

    fn path(&self, origin: &str, extension: &str) -> PathBuf {
        let keep = |letter: char| {
            if letter.is_ascii_alphanumeric() || "._-".contains(letter) { letter } else { '+' }
        };
        let mut stem: String = origin.chars().map(keep).collect();
        // Other origins could be spelled the same way: they get a hash.
        let is_plain =
            origin.chars().all(|letter| letter == '/' || (keep(letter) == letter && letter != '+'));
        if !is_plain || stem.len() > MAX_STEM || stem.starts_with('.') {
            stem.truncate(MAX_STEM);
            stem = format!("_{stem}+{}", sha256(&[origin.as_bytes()]));
        }
        self.directory.join(format!("{stem}.{extension}"))
    }

    /// Runs `change` with the lock of a log, unless another process holds it.
    fn with_lock<T>(
        &self,
        origin: &str,
        change: impl FnOnce() -> Result<T, TrustError>,
    ) -> Result<Attempt<T>, TrustError> {
        let path = self.path(origin, "lock");
        match FileLock::try_acquire(&path)? {
            Some(_lock) => change().map(Attempt::Done),
            None => Ok(Attempt::Locked(path)),
        }
    }

    /// Writes another file and renames it. If this process dies before, the old file is still complete.
    fn replace(&self, origin: &str, path: &Path, bytes: &[u8]) -> Result<(), TrustError> {
        let write = || Draft::at(&self.path(origin, "new"), path, Readers::Owner)?.with(bytes)?.replace();
        write().map_err(|error| io_error("write", path, &error))
    }
}

impl TrustStore for FileTrust {
    fn load(&self, origin: &str) -> Result<Option<SignedNote>, TrustError> {
        let path = self.path_of(origin);
        let Some(note) = read_note(&path)? else {
            return Ok(None);
        };
        match &note.checkpoint().origin {
            got if got == origin => Ok(Some(note)),
            got => Err(damaged(&path, format!("it holds a checkpoint of {got}, not of {origin}"))),
        }
    }

    fn compare_and_swap(&self, expected: Option<&Checkpoint>, new: &SignedNote) -> Result<Swap, TrustError> {
        retry_blocking(|| self.try_compare_and_swap(expected, new))
    }

    fn try_compare_and_swap(
        &self,
        expected: Option<&Checkpoint>,
        new: &SignedNote,
    ) -> Result<Attempt<Swap>, TrustError> {
        let origin = &new.checkpoint().origin;
        self.with_lock(origin, || {
            let stored = self.load(origin)?;
            if !may_replace(stored.as_ref(), expected, new)? {
                return Ok(Swap::Changed(stored));
            }
            let file = with_checksum(HEADER, new.to_string().as_bytes());
            self.replace(origin, &self.path_of(origin), &file)?;
            Ok(Swap::Done)
        })
    }

    fn load_epochs(&self, origin: &str) -> Result<Option<Vec<u8>>, TrustError> {
        read(&self.path(origin, "epochs"), EPOCHS_HEADER, MAX_EPOCHS)
    }

    fn swap_epochs(
        &self,
        origin: &str,
        new: &[u8],
        is_older: &dyn Fn(&[u8]) -> bool,
    ) -> Result<(), TrustError> {
        retry_blocking(|| self.try_swap_epochs(origin, new, is_older))
    }

    fn try_swap_epochs(
        &self,
        origin: &str,
        new: &[u8],
        is_older: &dyn Fn(&[u8]) -> bool,
    ) -> Result<Attempt<()>, TrustError> {
        self.with_lock(origin, || {
            if self.load_epochs(origin)?.is_none_or(|stored| is_older(&stored)) {
                self.replace(origin, &self.path(origin, "epochs"), &with_checksum(EPOCHS_HEADER, new))?;
            }
            Ok(())
        })
    }

    fn load_conviction(&self, key_name: &str) -> Result<Option<String>, TrustError> {
        let content = read(&self.path(key_name, "conviction"), CONVICTION_HEADER, MAX_FILE)?;
        Ok(content.map(|evidence| String::from_utf8_lossy(&evidence).into_owned()))
    }

    /// Does not wait for the lock, because its holder is storing a conviction of the same node.
    fn store_conviction(&self, key_name: &str, evidence: &str) -> Result<(), TrustError> {
        if self.load_conviction(key_name)?.is_some() {
            return Ok(());
        }
        let file = with_checksum(CONVICTION_HEADER, evidence.as_bytes());
        self.with_lock(key_name, || self.replace(key_name, &self.path(key_name, "conviction"), &file))
            .map(drop)
    }

    fn load_memo(&self, name: &Hash) -> Option<Vec<u8>> {
        std::fs::read(self.path(&name.to_string(), "memo")).ok()
    }

    fn store_memo(&self, name: &Hash, memo: &[u8]) {
        let path = self.path(&name.to_string(), "memo");
        let write = || Draft::new(&path, Readers::Owner)?.with(memo)?.replace_unsynced();
        write().ok();
    }

    fn load_routes(&self, cluster: &str) -> Option<String> {
        let mut routes = String::new();
        let file = File::open(self.path(cluster, "routes")).ok()?;
        file.take(MAX_ROUTES).read_to_string(&mut routes).ok()?;
        Some(routes)
    }

    /// Replaces the file without a lock, which a frozen process might hold: the last writer wins.
    fn store_routes(&self, cluster: &str, routes: &str) {
        let path = self.path(cluster, "routes");
        let write = || Draft::new(&path, Readers::Owner)?.with(routes.as_bytes())?.replace_unsynced();
        write().ok();
    }
}

fn read_note(path: &Path) -> Result<Option<SignedNote>, TrustError> {
    let Some(content) = read(path, HEADER, MAX_FILE)? else {
        return Ok(None);
    };
    let text = String::from_utf8(content).map_err(|_| damaged(path, "it is not text"))?;
    SignedNote::parse(&text).map(Some).map_err(|error| damaged(path, error.to_string()))
}

/// A file with this content: the header, a checksum, the content.
fn with_checksum(header: &str, content: &[u8]) -> Vec<u8> {
    [format!("{header}\n{}\n", sha256(&[content])).as_bytes(), content].concat()
}

/// The content of a file that [`with_checksum`] made; `None` if there is no file.
fn read(path: &Path, header: &str, max_len: u64) -> Result<Option<Vec<u8>>, TrustError> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error("open", path, &error)),
    };
    let mut bytes = Vec::new();
    file.take(max_len + 1).read_to_end(&mut bytes).map_err(|error| io_error("read", path, &error))?;
    if u64::try_from(bytes.len()).is_ok_and(|len| len > max_len) {
        return Err(damaged(path, "it is too long"));
    }
    let mut parts = bytes.splitn(3, |byte| *byte == b'\n');
    if parts.next() != Some(header.as_bytes()) {
        return Err(damaged(path, format!("it does not begin with the line {header}")));
    }
    let (Some(digest), Some(content)) = (parts.next(), parts.next()) else {
        return Err(damaged(path, "it is truncated"));
    };
    match sha256(&[content]).to_string().as_bytes() == digest {
        true => Ok(Some(content.to_vec())),
        false => Err(damaged(path, "its checksum does not match")),
    }
}

fn damaged(path: &Path, reason: impl Into<String>) -> TrustError {
    TrustError::Damaged { path: path.to_owned(), reason: reason.into() }
}

fn io_error(action: &'static str, path: &Path, error: &io::Error) -> TrustError {
    TrustError::Io { action, path: path.to_owned(), reason: error.to_string() }
}
