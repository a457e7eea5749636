//! Remembers the latest status of each series. The file is replaced atomically, and its time never falls.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use quorate_base::files::{self, Readers};

use super::location::read_bounded;
use crate::check::{Seen, Trust};
use crate::error::Error;

/// The file of one series, which holds the time of issue and the SHA-256 of a status.
pub(super) struct Memory {
    directory: PathBuf,
    path: PathBuf,
}

impl Memory {
    pub(super) fn new(trust_dir: &Path, trust: &Trust) -> Self {
        let directory = trust_dir.join("status");
        Self { path: directory.join(format!("{}.seen", trust.series())), directory }
    }

    pub(super) fn load(&self) -> Result<Option<Seen>, Error> {
        self.read().map_err(|error| self.failed(&error))
    }

    pub(super) fn save(&self, seen: Seen) -> Result<(), Error> {
        let save = || {
            files::create_dir(&self.directory, Readers::Owner)?;
            let lock = files::options(Readers::Owner).open(self.path.with_extension("lock"))?;
            lock.lock()?;
            if self.read()?.is_some_and(|saved| saved.issued >= seen.issued) {
                return Ok(());
            }
            files::replace(&self.path, format!("{seen}\n").as_bytes(), Readers::Owner)
        };
        save().map_err(|error| self.failed(&error))
    }

    fn read(&self) -> io::Result<Option<Seen>> {
        let bytes = match read_bounded(&self.path, 100) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            bytes => bytes?,
        };
        str::from_utf8(&bytes)
            .ok()
            .and_then(Seen::parse)
            .map(Some)
            .ok_or_else(|| io::Error::other("it is damaged"))
    }

    fn failed(&self, error: &io::Error) -> Error {
        Error::Memory { path: self.path.clone(), problem: error.to_string() }
    }
}
