//! The files of one log at one moment, oldest first.
//!
//! Dates and counts in names give the order, since compression, copying and late writes all change modification times. Times only decide
//! the direction of counts, and order the files whose names do not.

use std::cmp::Ordering;
use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind;
use std::path::PathBuf;

use super::log_file::{Identity, LogFile, SHORT};
use super::names::{Key, Kinship, Name};
use crate::error::Error;
use crate::position::Stamp;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) path: PathBuf,
    pub(super) name: Name,
    pub(super) identity: Identity,
    pub(super) size: u64,
    pub(super) modified_ns: u64,
    /// Orders it among files with other kinds of names.
    pub(super) rotated_ns: u64,
    /// Whether the count before its own is missing, although an older file exists.
    pub(super) follows_hole: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Listing {
    /// The rotated files, and then the log file itself.
    pub(super) files: Vec<Entry>,
    /// The index of the log file, unless it is missing.
    pub(super) live: Option<usize>,
    /// The remaining files in the directory.
    pub(super) others: Vec<Entry>,
}

impl Entry {
    /// Fails if the name no longer belongs to this file.
    pub(super) fn open(&self) -> Result<LogFile, Error> {
        let file = LogFile::open(&self.path).map_err(Error::read(&self.path))?;
        let file = file.filter(|file| file.identity == self.identity);
        file.ok_or_else(|| Error::read(&self.path)(ErrorKind::NotFound.into()))
    }

    /// An old file that is damaged or protected matters only if its lines are needed.
    fn open_if_possible(&self) -> Result<Option<LogFile>, Error> {
        match self.open() {
            Err(Error::Read { source, .. }) if source.kind() != ErrorKind::NotFound => Ok(None),
            file => file.map(Some),
        }
    }

    pub(super) fn short_length(&self) -> Result<u64, Error> {
        match self.name.is_compressed.then(|| self.open_if_possible()).transpose()?.flatten() {
            Some(file) => file.short_length().map_err(Error::read(&self.path)),
            None => Ok(self.size % SHORT),
        }
    }

    pub(super) fn is_empty(&self) -> Result<bool, Error> {
        Ok(self.size == 0
            || (self.name.is_compressed && self.open_if_possible()?.is_some_and(|it| it.head.is_empty())))
    }

    pub(super) fn stamp(&self) -> Result<Stamp, Error> {
        Ok(Stamp {
            inode: self.identity.inode,
            created_ns: self.identity.created_ns,
            modified_ns: self.modified_ns,
            length: self.short_length()?,
            date: self.name.date(),
        })
    }

    /// Without creation times this proves little, because inodes are reused.
    pub(super) fn has_identity_of(&self, stamp: &Stamp) -> bool {
        self.identity == Identity::of_stamp(stamp)
    }

    pub(super) fn is_certainly(&self, stamp: &Stamp) -> bool {
        stamp.created_ns != 0 && self.has_identity_of(stamp)
    }

    /// Whether this is the stamped file, or was compressed from it. Compression keeps its time, or the date in its name.
    pub(super) fn may_be(&self, stamp: &Stamp) -> bool {
        self.is_certainly(stamp)
            || self.modified_ns == stamp.modified_ns
            || (stamp.date != 0 && self.name.date() == stamp.date)
    }

    /// Whether this is the stamped file with nothing added.
    pub(super) fn is_unchanged(&self, stamp: &Stamp) -> Result<bool, Error> {
        Ok(self.may_be(stamp) && self.short_length()? == stamp.length)
    }

    /// Whether this was copied from `original`, which still has all of its content.
    pub(super) fn is_copy_of(&self, original: &Self) -> Result<bool, Error> {
        let is_later = self.modified_ns >= original.identity.created_ns
            && self.identity.created_ns >= original.identity.created_ns;
        if !is_later || original.size == 0 || self.identity == original.identity {
            return Ok(false);
        }
        let Some(mut copy) = self.open_if_possible()? else { return Ok(false) };
        copy.is_start_of(&mut original.open()?).map_err(Error::read(&self.path))
    }
}

impl Listing {
    pub(super) fn rotated(&self) -> &[Entry] {
        &self.files[..self.live.unwrap_or(self.files.len())]
    }

    pub(super) fn live(&self) -> Option<&Entry> {
        self.live.map(|index| &self.files[index])
    }

    /// Files that may or may not have been rotated from the log file.
    pub(super) fn likely(&self) -> impl Iterator<Item = &Entry> {
        self.others.iter().filter(|entry| entry.name.kinship == Kinship::Likely)
    }

    /// Logrotate's `copy` leaves such files, and so does `copytruncate` until it truncates. Their lines are read from the log file.
    pub(super) fn is_copy(&self, entry: &Entry) -> Result<bool, Error> {
        self.live().map_or(Ok(false), |live| entry.is_copy_of(live))
    }

    /// The index of a rotated file that has not changed since it was stamped.
    pub(super) fn find(&self, stamp: Option<Stamp>) -> Result<Option<usize>, Error> {
        let Some(stamp) = stamp else { return Ok(None) };
        // Files that were written within one tick of the clock have the same time.
        let renamed = self.rotated().iter().position(|entry| entry.is_certainly(&stamp));
        for index in renamed.into_iter().chain(0..self.rotated().len()) {
            if self.files[index].is_unchanged(&stamp)? {
                return Ok(Some(index));
            }
        }
        Ok(None)
    }

    /// The index after the newest rotated file that was last modified at or before a time.
    pub(super) fn after_time(&self, modified_ns: u64) -> usize {
        self.rotated().iter().rposition(|entry| entry.modified_ns <= modified_ns).map_or(0, |index| index + 1)
    }

    /// The newest file before `index` that is not a copy of the log file.
    pub(super) fn before(&self, index: usize) -> Result<Option<usize>, Error> {
        for earlier in (0..index).rev() {
            if !self.is_copy(&self.files[earlier])? {
                return Ok(Some(earlier));
            }
        }
        Ok(None)
    }

    pub(super) fn stamp_before(&self, index: usize) -> Result<Option<Stamp>, Error> {
        self.before(index)?.map(|earlier| self.files[earlier].stamp()).transpose()
    }

    /// Whether no file was created, renamed or removed between the two listings.
    pub(super) fn has_same_names(&self, other: &Self) -> bool {
        let is_same = |(a, b): (&Entry, &Entry)| a.path == b.path && a.identity == b.identity;
        self.files.len() == other.files.len() && self.files.iter().zip(&other.files).all(is_same)
    }
}

/// Sorts the files of each scheme, and merges the schemes by time.
pub(super) fn order(entries: Vec<Entry>) -> Vec<Entry> {
    let mut schemes: BTreeMap<String, Vec<Entry>> = BTreeMap::new();
    for entry in entries {
        schemes.entry(entry.name.scheme.clone()).or_default().push(entry);
    }
    let mut queues: Vec<VecDeque<Entry>> = schemes.into_values().map(|files| sort(files).into()).collect();
    let mut ordered = Vec::new();
    while let Some(queue) = queues.iter_mut().min_by_key(|it| it.front().map_or(u64::MAX, |it| it.rotated_ns))
        && let Some(entry) = queue.pop_front()
    {
        ordered.push(entry);
    }
    ordered
}

fn sort(mut files: Vec<Entry>) -> Vec<Entry> {
    files.sort_by(|a, b| (&a.name.key, a.rotated_ns, &a.path).cmp(&(&b.name.key, b.rotated_ns, &b.path)));
    let count = |entry: &Entry| if let Key::Count(count) = entry.name.key { Some(count) } else { None };
    if files.iter().all(|entry| matches!(entry.name.key, Key::Date(_))) {
        return files;
    }
    // Logrotate gives the oldest file the highest count, Log4j the lowest, and hours or days of the month go round.
    let has = |trend| files.windows(2).any(|pair| age(&pair[0], &pair[1]) == Some(trend));
    let (rises, falls) = (has(Ordering::Less), has(Ordering::Greater));
    if (rises && falls) || files.iter().any(|entry| count(entry).is_none()) {
        files.sort_by_key(|entry| entry.rotated_ns);
        return files;
    }
    if !rises {
        files.reverse();
    }
    for index in 1..files.len() {
        let counts = count(&files[index - 1]).zip(count(&files[index]));
        files[index].follows_hole = counts.is_some_and(|(a, b)| a.abs_diff(b) > 1);
    }
    files
}

/// Which of two files is older, if their times can be compared and agree.
fn age(a: &Entry, b: &Entry) -> Option<Ordering> {
    let modified = a.modified_ns.cmp(&b.modified_ns);
    let agrees = a.identity.created_ns == 0 || a.identity.created_ns.cmp(&b.identity.created_ns) == modified;
    (a.name.is_compressed == b.name.is_compressed && agrees).then_some(modified)
}
