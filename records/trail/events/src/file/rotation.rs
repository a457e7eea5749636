//! Finds the files that belong to a log.
//!
//! Besides the usual names, these are the files that are named like one in which the log's content was found.

use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use glob::Pattern;

use super::listing::{Entry, Listing, order};
use super::log_file::{Identity, modified_ns};
use super::names::{Key, Kinship, Name, without_compression};
use crate::error::Error;
use crate::position::Stamp;

/// The limit of Linux for a chain of symbolic links.
const MAX_LINKS: usize = 40;

/// A log file and the names of its rotated files.
#[derive(Debug, Clone)]
pub(super) struct Rotation {
    path: PathBuf,
    rotated: Option<String>,
    /// The pattern for dated names, if the program starts a new file instead of renaming the old one.
    series: Option<Pattern>,
    learned: BTreeSet<String>,
}

impl Rotation {
    pub(super) fn new(path: &Path, rotated: Option<&str>) -> Result<Self, Error> {
        let pattern = rotated.map(Pattern::new).transpose()?;
        let absolute = std::path::absolute(path).map_err(Error::read(path))?;
        let is_special = fs::metadata(path).is_ok_and(|metadata| !metadata.is_file());
        let parts = absolute.parent().zip(absolute.file_name()).filter(|_| !is_special);
        let (directory, name) = parts.ok_or_else(|| Error::NotAFile(path.to_owned()))?;
        if is_pattern(directory) && !directory.exists() {
            let problem = "only the name of the file may contain wildcards".to_owned();
            return Err(Error::Series { path: path.to_owned(), problem });
        }
        // The file itself is not resolved, because it may be a link that rotation points elsewhere.
        let resolved = directory.canonicalize().map_err(Error::read(path))?.join(name);
        let name = name.to_string_lossy();
        let series = if is_pattern(Path::new(&*name)) && fs::symlink_metadata(path).is_err() {
            Some(Pattern::new(&name)?)
        } else {
            // A dated file that is among its own rotated files is where a series starts.
            let last = pattern.and_then(|it| Pattern::new(&file_name(Path::new(it.as_str()))).ok());
            last.filter(|last| last.matches(&name) && is_dated(&Name::parse("", &name)))
        };
        Ok(Self { path: resolved, rotated: rotated.map(str::to_owned), series, learned: BTreeSet::new() })
    }

    /// The same for every way to spell the path.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) const fn is_series(&self) -> bool {
        self.series.is_some()
    }

    /// Whether this is the log file itself. For a series, only a listing tells.
    pub(super) fn is_live(&self, identity: Identity) -> bool {
        !self.is_series() && fs::metadata(&self.path).is_ok_and(|it| Identity::of(&it) == identity)
    }

    /// Whether logrotate has yet to copy this file to its final name.
    pub(super) fn is_temporary(&self, stamp: &Stamp) -> bool {
        fs::metadata(self.temporary()).is_ok_and(|metadata| metadata.ino() == stamp.inode)
    }

    /// From now on, files with such names are rotated files.
    pub(super) fn learn(&mut self, scheme: String) {
        self.learned.insert(scheme);
    }

    pub(super) fn list(&self) -> Result<Listing, Error> {
        let target = self.target();
        let live = match fs::metadata(&self.path) {
            Ok(metadata) if !self.is_series() => {
                Some(entry(self.path.clone(), self.name(&target, &target), &metadata))
            }
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(Error::read(&self.path)(error)),
            _ => None,
        };
        let mut seen = BTreeSet::from_iter(live.as_ref().map(|live| live.identity));
        let (mut files, mut others) = (Vec::new(), Vec::new());
        let paths = self.paths(&target)?;
        let all: BTreeSet<&Path> = paths.iter().map(|(path, _)| path.as_path()).collect();
        for (path, is_named) in &paths {
            let name = self.name(&target, path);
            let is_member = *is_named || self.is_member(&target, path, &name);
            let metadata = match fs::symlink_metadata(path) {
                Ok(metadata) => metadata,
                Err(error) if !is_member || error.kind() == ErrorKind::NotFound => continue,
                Err(error) => return Err(Error::read(path)(error)),
            };
            // While a file is being compressed, the original still exists.
            let is_partial = path.extension().is_some_and(|it| it == "tmp") && *path != self.temporary();
            let is_unfinished = (name.is_compressed || is_partial) && all.contains(&*path.with_extension(""));
            if metadata.is_file() && !is_unfinished && seen.insert(Identity::of(&metadata)) {
                let list = if is_member { &mut files } else { &mut others };
                list.push(entry(path.clone(), name, &metadata));
            }
        }
        self.check_series(&files)?;
        let mut files = order(self.without_unfinished_copy(files)?);
        let has_live = live.is_some() || (self.is_series() && !files.is_empty());
        files.extend(live);
        Ok(Listing { live: has_live.then(|| files.len() - 1), files, others })
    }

    /// Where the log file is, if it is a symbolic link. That file need not exist.
    fn target(&self) -> PathBuf {
        let follow = |link: &PathBuf| Some(link.with_file_name(fs::read_link(link).ok()?));
        std::iter::successors(Some(self.path.clone()), follow).take(MAX_LINKS).last().unwrap_or_default()
    }

    /// The files that `--rotated` names, and then those beside the log file.
    fn paths(&self, target: &Path) -> Result<Vec<(PathBuf, bool)>, Error> {
        let mut paths = Vec::new();
        for path in self.rotated.iter().flat_map(|pattern| glob::glob(pattern)).flatten() {
            let path =
                path.map_err(|error| Error::Read { path: error.path().to_owned(), source: error.into() })?;
            paths.push((path, true));
        }
        for directory in BTreeSet::from_iter([&self.path, target].into_iter().filter_map(Path::parent)) {
            let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
            match entries {
                Ok(entries) => paths.extend(entries.iter().map(|entry| (entry.path(), false))),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(Error::read(directory)(error)),
            }
        }
        Ok(paths)
    }

    fn name(&self, target: &Path, path: &Path) -> Name {
        let (name, target) = (file_name(path), file_name(target));
        let whole = Name::parse("", &name);
        let is_dated_like_target = || is_dated(&whole) && whole.scheme == Name::parse("", &target).scheme;
        if self.is_series() || is_dated_like_target() {
            return Name { kinship: Kinship::Unrelated, ..whole };
        }
        let (own, linked) = (Name::parse(&file_name(&self.path), &name), Name::parse(&target, &name));
        if linked.kinship > own.kinship { linked } else { own }
    }

    fn is_member(&self, target: &Path, path: &Path, name: &Name) -> bool {
        if let Some(series) = &self.series {
            let name = file_name(path);
            return series.matches(&name) || series.matches(without_compression(&name));
        }
        let linked = Name::parse("", &file_name(target));
        if target != self.path && is_dated(&linked) && name.scheme == linked.scheme {
            // A later file gets its turn when the link points to it.
            return name.key < linked.key;
        }
        name.kinship == Kinship::Rotated || self.learned.contains(&name.scheme) || path == self.temporary()
    }

    /// Files that are written at the same time, or whose names repeat, have no order in which each line would be read once.
    fn check_series(&self, files: &[Entry]) -> Result<(), Error> {
        let Some(first) = files.first().filter(|_| self.is_series()) else { return Ok(()) };
        let name = |entry: &Entry| file_name(&entry.path);
        let problem = if let Some(undated) = files.iter().find(|entry| !is_dated(&entry.name)) {
            format!("it matches {}, whose name has no date that begins with the year", name(undated))
        } else if let Some(other) = files.iter().find(|entry| entry.name.scheme != first.name.scheme) {
            format!("it matches {} and {}, which differ in more than their dates", name(first), name(other))
        } else {
            return Ok(());
        };
        Err(Error::Series { path: self.path.clone(), problem })
    }

    /// Logrotate's `renamecopy` renames the log file to this, copies it to its final name, and then removes it.
    fn temporary(&self) -> PathBuf {
        self.path.with_added_extension("tmp")
    }

    fn without_unfinished_copy(&self, files: Vec<Entry>) -> Result<Vec<Entry>, Error> {
        let Some(original) = files.iter().find(|entry| entry.path == self.temporary()).cloned() else {
            return Ok(files);
        };
        let renamed = fs::metadata(&original.path).map_err(Error::read(&original.path))?;
        let renamed_ns =
            u64::try_from(renamed.ctime() * 1_000_000_000 + renamed.ctime_nsec()).unwrap_or_default();
        let mut kept = Vec::new();
        for entry in files {
            if entry == original {
                kept.push(Entry { rotated_ns: renamed_ns, ..entry });
            } else if entry.modified_ns < renamed_ns || !entry.is_copy_of(&original)? {
                kept.push(entry);
            }
        }
        Ok(kept)
    }
}

fn entry(path: PathBuf, name: Name, metadata: &Metadata) -> Entry {
    let modified_ns = modified_ns(metadata);
    let identity = Identity::of(metadata);
    Entry {
        path,
        name,
        identity,
        size: metadata.len(),
        modified_ns,
        rotated_ns: modified_ns,
        follows_hole: false,
    }
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

fn is_pattern(path: &Path) -> bool {
    path.to_string_lossy().contains(['*', '?', '['])
}

const fn is_dated(name: &Name) -> bool {
    matches!(name.key, Key::Date(_))
}
