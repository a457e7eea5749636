//! Directories that are made as a whole, and what may be in a directory that counts as empty.
//!
//! Contract: a directory that was not there appears at its place when it is complete. One that was there may be the
//! root of a disk, which nothing can replace: it is filled at the end, one entry after the other.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use crate::{durable, error::ArchiveError};

/// What the names of unfinished work in a directory begin with.
const WORK: &str = ".quorate-";

/// Places whose directories must not be finished any more. Locked while one is finished.
static ABANDONED: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// A directory that is being made.
#[derive(Debug)]
pub struct NewDirectory {
    place: PathBuf,
    making: PathBuf,
}

impl NewDirectory {
    /// Begins one, and removes what an interrupted run left. Look with [`first_in`] whether the place is free.
    ///
    /// # Errors
    /// [`ArchiveError::Io`].
    pub fn begin(place: &Path) -> Result<Self, ArchiveError> {
        let making = work_for(place, "incomplete");
        if making.exists() {
            fs::remove_dir_all(&making).map_err(ArchiveError::io("remove", &making))?;
        }
        Ok(Self { place: place.to_owned(), making })
    }

    /// Removes the unfinished work for `place`, because this process is about to exit. Another thread may still be making
    /// the directory, and can no longer finish it. What cannot be removed is left to the next run.
    pub fn abandon(place: &Path) {
        ABANDONED.lock().unwrap_or_else(PoisonError::into_inner).push(place.to_owned());
        for work in ["incomplete", "recovering"].map(|what| work_for(place, what)) {
            // A removal fails if the other thread adds a file meanwhile.
            (0..3).find(|_| fs::remove_dir_all(&work).is_ok());
        }
    }

    /// One that is complete already, on the same disk as its place.
    #[must_use]
    pub fn complete(place: &Path, making: PathBuf) -> Self {
        Self { place: place.to_owned(), making }
    }

    /// Where to put everything. It does not exist yet.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.making
    }

    /// Puts everything to its place, durably.
    ///
    /// # Errors
    /// [`ArchiveError::Io`].
    pub fn finish(self) -> Result<(), ArchiveError> {
        let Self { place, making } = self;
        let abandoned = ABANDONED.lock().unwrap_or_else(PoisonError::into_inner);
        if abandoned.contains(&place) {
            return Err(ArchiveError::io("finish", place)(io::ErrorKind::Interrupted.into()));
        }
        if !place.exists() {
            return quorate_base::files::rename(&making, &place).map_err(ArchiveError::io("rename", &making));
        }
        for item in durable::list(&making)? {
            let from = making.join(&item.name);
            quorate_base::files::rename(&from, &place.join(&item.name))
                .map_err(ArchiveError::io("move", &from))?;
        }
        fs::remove_dir(&making).map_err(ArchiveError::io("remove", &making))?;
        durable::sync(&place)
    }
}

/// Where to work on what will be at `place`, on the same disk: beside it, or in it if it is there.
#[must_use]
pub fn work_for(place: &Path, what: &str) -> PathBuf {
    if place.exists() {
        return place.join(format!("{WORK}{what}"));
    }
    let mut name = place.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{what}"));
    place.with_file_name(name)
}

/// The first thing in a directory, but for unfinished work and what systems put into every directory; `None` if there is
/// nothing, or no directory.
///
/// # Errors
/// [`ArchiveError::Io`].
pub fn first_in(directory: &Path) -> Result<Option<String>, ArchiveError> {
    let names = durable::list(directory)?.into_iter().map(|item| item.name);
    Ok(names.into_iter().find(|name| !name.starts_with(WORK)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_abandoned_directory_is_removed_and_never_finished() {
        let dir = tempfile::tempdir().unwrap();
        let place = dir.path().join("out");
        let new = NewDirectory::begin(&place).unwrap();
        fs::create_dir_all(new.path().join("node-1")).unwrap();
        NewDirectory::abandon(&place);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        fs::create_dir_all(new.path().join("node-2")).unwrap();
        assert!(new.finish().is_err() && !place.exists());
    }

    #[test]
    fn a_directory_is_made_where_there_was_none_and_in_the_root_of_a_disk() {
        let dir = tempfile::tempdir().unwrap();
        let (missing, disk) = (dir.path().join("a.b"), dir.path().join("disk"));
        fs::create_dir_all(disk.join("lost+found")).unwrap();
        for place in [&missing, &disk] {
            for interrupted in [true, false] {
                assert_eq!(first_in(place).unwrap(), None);
                let new = NewDirectory::begin(place).unwrap();
                fs::create_dir_all(new.path().join("node-1")).unwrap();
                if !interrupted {
                    new.finish().unwrap();
                }
            }
            assert_eq!(first_in(place).unwrap().as_deref(), Some("node-1"));
        }
        let names = |path: &Path| fs::read_dir(path).unwrap().count();
        assert_eq!((names(dir.path()), names(&missing), names(&disk)), (2, 1, 2), "nothing is left over");
    }
}
