//! Reads the files of a repository from a directory or over HTTPS.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use quorate_client::files::read_list;
use reqwest::Url;

use super::checksum::Checksum;
use crate::error::Error;
use crate::source::compression::unpack;
use crate::source::image::{download, fetch};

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

    /// Whether the files are read without crossing a network.
    pub(super) fn is_local(&self) -> bool {
        match self {
            Self::Path(_) => true,
            Self::Url(url) => quorate_base::http::is_loopback(url),
        }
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

    /// The components of the absolute path.
    pub(super) fn names(&self) -> Vec<String> {
        match self {
            Self::Path(path) => {
                absolute(path).iter().skip(1).map(|it| it.to_string_lossy().into_owned()).collect()
            }
            Self::Url(url) => {
                let names = url.path().split('/').filter(|it| !it.is_empty());
                names.map(|it| percent_decode_str(it).decode_utf8_lossy().into_owned()).collect()
            }
        }
    }

    /// This location without the last `levels` of its [names](Self::names).
    pub(super) fn up(&self, levels: usize) -> Self {
        (0..levels).fold(self.clone(), |location, _| match location {
            Self::Path(path) => {
                let mut path = absolute(&path);
                path.pop();
                Self::Path(path)
            }
            Self::Url(mut url) => {
                if let Ok(mut segments) = url.path_segments_mut() {
                    segments.pop_if_empty().pop();
                }
                Self::Url(url)
            }
        })
    }

    /// Passes a file of any size to `each`, in pieces. Returns whether it exists.
    pub(super) fn stream(
        &self,
        each: &mut (dyn FnMut(&[u8]) -> Result<(), String> + Send),
    ) -> Result<bool, Error> {
        let path = match self {
            Self::Url(url) => return download(url, each).map_err(|cause| self.error(cause)),
            Self::Path(path) if !path.is_file() => return Ok(false),
            Self::Path(path) => path,
        };
        let mut file = File::open(path).map_err(|error| self.error(error))?;
        let mut piece = vec![0; 256 << 10];
        while let length @ 1.. = file.read(&mut piece).map_err(|error| self.error(error))? {
            each(&piece[..length]).map_err(|problem| self.error(problem))?;
        }
        Ok(true)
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
        expected: Option<Checksum>,
        parse: impl FnOnce(&mut dyn BufRead) -> io::Result<T>,
    ) -> Result<T, Error> {
        expected.map_or(Ok(()), |it| it.check(stored)).map_err(|problem| self.error(problem))?;
        let unpacked = unpack(stored).map_err(|error| self.error(error))?;
        let mut reader = BufReader::new(unpacked.take(MAX_UNPACKED));
        let parsed = parse(&mut reader);
        if reader.get_ref().limit() == 0 {
            return Err(self.error(format!("it unpacks to more than {} GiB", MAX_UNPACKED >> 30)));
        }
        parsed.map_err(|error| self.error(error))
    }

    pub(super) fn error(&self, problem: impl ToString) -> Error {
        Error::Repository { file: self.shown(), problem: problem.to_string() }
    }

    pub(super) fn unverified(&self, problem: impl ToString) -> Error {
        Error::RepositorySignature { file: self.shown(), problem: problem.to_string() }
    }

    /// The path, or the URL without its credentials.
    pub(super) fn shown(&self) -> String {
        match self {
            Self::Path(path) => path.display().to_string(),
            Self::Url(url) => format!("{}{}", url.origin().ascii_serialization(), url.path()),
        }
    }
}

/// Links are not resolved, because `dists/stable` is usually one.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}
