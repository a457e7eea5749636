//! Reads the metadata files of a repository from a directory or over HTTPS.

use std::io::{self, BufRead, BufReader, ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use quorate_client::files::read_list;
use quorate_core::hash::{Hash, sha256};
use reqwest::Url;

use crate::error::Error;
use crate::source::image::{fetch, unpack};

/// The limits for one file, as it is stored and after decompression.
const MAX_STORED: usize = 256 << 20;
const MAX_UNPACKED: u64 = 4 << 30;

#[derive(Debug, Clone)]
pub(super) enum Location {
    Path(PathBuf),
    Url(Url),
}

impl Location {
    pub(super) fn parse(text: &str) -> Self {
        match Url::parse(text) {
            Ok(url) if matches!(url.scheme(), "http" | "https") => Self::Url(url),
            _ => Self::Path(text.into()),
        }
    }

    /// Whether this names a single file, and not a directory.
    pub(super) fn is_file(&self) -> bool {
        matches!(self, Self::Path(path) if path == Path::new("-") || path.is_file())
    }

    /// `name` can come from the metadata, so it must stay below this directory.
    pub(super) fn join(&self, name: &str) -> Result<Self, Error> {
        if name.split('/').any(|part| matches!(part, "" | "..")) {
            return Err(self.error(format!("the path {name:?} leads out of the repository")));
        }
        Ok(match self.clone() {
            Self::Path(path) => Self::Path(path.join(name)),
            Self::Url(mut url) => {
                if let Ok(mut segments) = url.path_segments_mut() {
                    segments.pop_if_empty().extend(name.split('/'));
                }
                Self::Url(url)
            }
        })
    }

    /// Returns `None` if the file does not exist.
    pub(super) fn read(&self) -> Result<Option<Vec<u8>>, Error> {
        match self {
            Self::Url(url) => fetch(url, MAX_STORED).map_err(|cause| self.error(cause)),
            Self::Path(path)
                if !self.is_file() && path.metadata().is_err_and(|it| it.kind() == ErrorKind::NotFound) =>
            {
                Ok(None)
            }
            Self::Path(path) => read_list(path).map(Some).map_err(|error| self.error(error)),
        }
    }

    /// Checks and decompresses this file's bytes, and passes them to `parse`.
    pub(super) fn parse_with<T>(
        &self,
        stored: &[u8],
        expected: Option<Hash>,
        parse: impl FnOnce(&mut dyn BufRead) -> io::Result<T>,
    ) -> Result<T, Error> {
        if expected.is_some_and(|expected| expected != sha256(&[stored])) {
            return Err(self.error("its SHA-256 is not the one that the repository lists"));
        }
        let unpacked = unpack(stored).map_err(|error| self.error(error))?;
        let mut reader = BufReader::new(unpacked.take(MAX_UNPACKED));
        let parsed = parse(&mut reader);
        if reader.get_ref().limit() == 0 {
            return Err(self.error(format!("it unpacks to more than {} GiB", MAX_UNPACKED >> 30)));
        }
        parsed.map_err(|error| self.error(error))
    }

    pub(super) fn error(&self, problem: impl ToString) -> Error {
        let file = match self {
            Self::Path(path) => path.display().to_string(),
            Self::Url(url) => format!("{}{}", url.origin().ascii_serialization(), url.path()),
        };
        Error::Repository { file, problem: problem.to_string() }
    }
}
