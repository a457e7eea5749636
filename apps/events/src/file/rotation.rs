//! Finds the files that a log file was rotated to, and orders them by their modification time.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::log_file::{Identity, LogFile, modified_ns};
use crate::error::Error;

/// Only gzip can be read. The others are listed so that they cause an error, instead of being skipped silently.
const COMPRESSED: [&str; 4] = [".gz", ".zst", ".xz", ".bz2"];
/// A shorter number is a count, such as the 2 in `app.log.2`.
const DATE_DIGITS: usize = 8;

/// A log file and the names of its rotated files.
#[derive(Debug, Clone)]
pub(crate) struct Rotation {
    path: PathBuf,
    pattern: Option<String>,
}

/// A file beside the log file.
#[derive(Debug, Clone)]
pub(super) struct Sibling {
    pub(super) path: PathBuf,
    pub(super) identity: Identity,
    pub(super) modified_ns: u64,
    /// For a file with the name of a rotated file: its order among those with the same time, which is only accurate to milliseconds.
    pub(super) rank: Option<i128>,
}

impl Rotation {
    pub(crate) fn new(path: &Path, pattern: Option<&str>) -> Result<Self, Error> {
        pattern.map(glob::Pattern::new).transpose()?;
        let absolute = std::path::absolute(path).map_err(Error::read(path))?;
        let is_special = fs::metadata(path).is_ok_and(|metadata| !metadata.is_file());
        let parts = absolute.parent().zip(absolute.file_name()).filter(|_| !is_special);
        let (directory, name) = parts.ok_or_else(|| Error::NotAFile(path.to_owned()))?;
        // The file itself is not resolved, because it may be a link that rotation points elsewhere.
        let path = directory.canonicalize().map_err(Error::read(path))?.join(name);
        Ok(Self { path, pattern: pattern.map(str::to_owned) })
    }

    /// The same for every way to spell the path.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn open(&self) -> Result<Option<LogFile>, Error> {
        LogFile::open(&self.path).map_err(Error::read(&self.path))
    }

    /// The other files in the directory and those that match the pattern, oldest first.
    pub(super) fn siblings(&self) -> Result<Vec<Sibling>, Error> {
        let directory = self.path.parent().unwrap_or(&self.path);
        loop {
            match self.list(directory) {
                // A file was renamed meanwhile, and could be missing under both names.
                Err(error) if error.kind() == ErrorKind::NotFound && directory.exists() => {}
                listed => return listed.map_err(Error::read(directory)),
            }
        }
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<Sibling>> {
        let name = self.path.file_name().unwrap_or_default().to_string_lossy();
        let mut paths = Vec::new();
        for path in self.pattern.iter().flat_map(|pattern| glob::glob(pattern)).flatten() {
            let path = path.map_err(io::Error::from)?;
            let rank = rank(&name, &path.file_name().unwrap_or_default().to_string_lossy());
            paths.push((path, rank.or(Some(0))));
        }
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            paths.push((entry.path(), rank(&name, &entry.file_name().to_string_lossy())));
        }
        let own = fs::metadata(&self.path).ok().map(|metadata| Identity::of(&metadata));
        let (mut siblings, mut listed) = (Vec::new(), BTreeSet::from_iter(own));
        for (path, rank) in paths {
            let metadata = match fs::symlink_metadata(&path) {
                Err(_) if rank.is_none() => continue,
                metadata => metadata?,
            };
            let identity = Identity::of(&metadata);
            // While a file is being compressed, the original still exists.
            let is_unfinished = is_compressed(&path) && path.with_extension("").exists();
            if metadata.is_file() && !is_unfinished && listed.insert(identity) {
                siblings.push(Sibling { path, identity, modified_ns: modified_ns(&metadata), rank });
            }
        }
        siblings.sort_by(|a, b| (a.order(), &a.path).cmp(&(b.order(), &b.path)));
        Ok(siblings)
    }
}

impl Sibling {
    pub(super) fn order(&self) -> (u64, i128) {
        (self.modified_ns, self.rank.unwrap_or(i128::MAX))
    }

    /// Returns `None` if the name no longer belongs to this file.
    pub(super) fn open(&self) -> Result<Option<LogFile>, Error> {
        let file = LogFile::open(&self.path).map_err(Error::read(&self.path))?;
        Ok(file.filter(|file| file.identity == self.identity))
    }
}

fn is_compressed(path: &Path) -> bool {
    COMPRESSED.iter().any(|extension| path.to_string_lossy().ends_with(extension))
}

/// For `app.log`, the names of rotated files are `app.log.1`, `app.log-20270101` and `app-2027-01-01T10-00-00.log`, each possibly
/// compressed. `app-2.log` is not one, because it is more likely the log of another program.
fn rank(name: &str, other: &str) -> Option<i128> {
    let other = COMPRESSED.iter().find_map(|extension| other.strip_suffix(extension)).unwrap_or(other);
    let (stamp, least_digits) = match other.strip_prefix(name) {
        Some(stamp) => (stamp, 1),
        None => {
            let (stem, extension) = name.split_at(name.rfind('.')?);
            (other.strip_prefix(stem)?.strip_suffix(extension)?, DATE_DIGITS)
        }
    };
    let stamp = stamp.strip_prefix(['.', '-', '_'])?;
    let digits: String = stamp.chars().filter(char::is_ascii_digit).collect();
    if digits.len() < least_digits || !stamp.chars().all(|c| c.is_ascii_digit() || ".-_:TZ".contains(c)) {
        return None;
    }
    let number: i128 = digits.parse().ok()?;
    Some(if digits.len() < DATE_DIGITS { -number } else { number })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_of_rotated_files_have_a_rank() {
        let oldest_first = [
            "app.log.10.gz",
            "app.log.2",
            "app.log-20270101",
            "app.log.2027-01-02",
            "app-2027-01-02T10-00.log.gz",
        ];
        let ranks = oldest_first.map(|other| rank("app.log", other).unwrap());
        assert!(ranks.is_sorted());
        for other in ["app.log", "app.log.gz", "app.log.bak", "app.log2", "app-8080.log", "app-error.log.1"] {
            assert_eq!(rank("app.log", other), None, "{other}");
        }
    }
}
