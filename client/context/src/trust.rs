//! Opens the trust store, also for a user who has no writable home directory.
//!
//! Contract: only the default store may be read-only, and the caller gets a warning to show then. A directory that was named,
//! and the store of a client that accepts known ledgers only, must be writable: both promise that checkpoints are kept.
//! Checkpoints that are in a read-only store are still enforced, and one that cannot be read is an error.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_client::{ClientBuilder, Error, FileTrust, ReadOnlyTrust, TrustStore};
use rustix::fs::{Access, AtFlags, CWD, accessat};

use crate::error::{ContextError, UserDirectory};

/// An open trust store.
#[derive(Debug, Clone)]
pub struct Trust {
    /// The store, which [`Trust::configure`] gives to a client.
    pub store: Arc<dyn TrustStore>,
    /// What to tell the user if new checkpoints are kept in memory only.
    pub warning: Option<String>,
    known_only: bool,
}

impl Trust {
    /// Opens a directory that the user named, and creates it if necessary.
    pub fn named(directory: &Path, known_only: bool) -> Result<Self, ContextError> {
        let store = Arc::new(FileTrust::open(directory).map_err(Error::from)?);
        Ok(Self { store, warning: None, known_only })
    }

    /// Opens the default directory, read-only if this user cannot write to it.
    pub fn by_default(directory: &Path, known_only: bool) -> Result<Self, ContextError> {
        // A full or failing disk is still an error. `NotFound` is how /proc refuses a directory.
        const UNWRITABLE: [ErrorKind; 4] = [
            ErrorKind::PermissionDenied,
            ErrorKind::ReadOnlyFilesystem,
            ErrorKind::NotADirectory,
            ErrorKind::NotFound,
        ];
        match make_writable(directory) {
            Err(error) if !known_only && UNWRITABLE.contains(&error.kind()) => {
                let reason = format!("the trust store {} cannot be written: {error}", directory.display());
                Ok(Self::read_only(Some(directory.to_owned()), &reason))
            }
            _ => Self::named(directory, known_only),
        }
    }

    /// The store of a process that has no default directory. `existing` is where other processes of this user keep theirs.
    pub fn without_home(existing: Option<PathBuf>, known_only: bool) -> Result<Self, ContextError> {
        if known_only {
            return Err(ContextError::NoHome(UserDirectory::Trust));
        }
        Ok(Self::read_only(existing, "there is no home directory for the trust store"))
    }

    /// Makes a client use this store, and accept only the ledgers in it if it was opened with `known_only`.
    pub fn configure(&self, builder: ClientBuilder) -> ClientBuilder {
        let builder = builder.trust(Arc::clone(&self.store));
        if self.known_only { builder.known_only() } else { builder }
    }

    fn read_only(directory: Option<PathBuf>, reason: &str) -> Self {
        // A directory that cannot be reached, as in the home of another user, holds nothing that this user stored.
        let store = Arc::new(ReadOnlyTrust::new(directory.filter(|directory| directory.is_dir())));
        let warning = format!(
            "{reason}; responses are verified, but the next process will not detect a rollback to before them. Set \
             QUORATE_TRUST_DIR to a writable directory"
        );
        Self { store, warning: Some(warning), known_only: false }
    }
}

fn make_writable(directory: &Path) -> io::Result<()> {
    quorate_base::files::create_dir(directory, quorate_base::files::Readers::Owner)?;
    Ok(accessat(CWD, directory, Access::WRITE_OK, AtFlags::EACCESS)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_store_may_be_kept_in_memory() {
        let home = tempfile::tempdir().unwrap();
        let writable = home.path().join("state/trust");
        assert_eq!(Trust::by_default(&writable, false).unwrap().warning, None);
        assert!(writable.is_dir());

        // Not even root can create this.
        let unwritable = Path::new("/dev/null/trust");
        let trust = Trust::by_default(unwritable, false).unwrap();
        assert!(trust.warning.unwrap().contains("/dev/null/trust"));
        assert_eq!(trust.store.load("a/b"), Ok(None));
        Trust::by_default(unwritable, true).unwrap_err();
        Trust::named(unwritable, false).unwrap_err();
        Trust::without_home(Some(writable), true).unwrap_err();
    }

    #[test]
    fn a_damaged_checkpoint_is_an_error_in_a_read_only_store_too() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(FileTrust::open(directory.path()).unwrap().path_of("a/b"), "damaged").unwrap();
        let trust = Trust::without_home(Some(directory.path().to_owned()), false).unwrap();
        assert!(trust.store.load("a/b").unwrap_err().to_string().contains("is damaged"));
    }
}
