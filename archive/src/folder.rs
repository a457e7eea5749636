//! Storage for an archive in a directory.

use std::{
    fs,
    io::{ErrorKind, Write},
    path::{Path, PathBuf},
};

use crate::{
    durable,
    error::ArchiveError,
    storage::{Item, LEDGERS, Seekable, Storage, UNFINISHED},
};

/// A directory that holds an archive, or will hold one.
#[derive(Debug, Clone)]
pub struct Folder {
    dir: PathBuf,
}

impl Folder {
    /// Does not look at the directory yet.
    #[must_use]
    pub fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned() }
    }

    /// Makes the entries of a folder, and of the folders below it, durable.
    fn sync(&self, folder: &str) -> Result<(), ArchiveError> {
        for item in self.list(folder)?.iter().filter(|item| item.bytes.is_none()) {
            self.sync(&format!("{folder}/{}", item.name))?;
        }
        durable::sync(&self.path(folder))
    }
}

impl Storage for Folder {
    fn path(&self, name: &str) -> PathBuf {
        if name.is_empty() { self.dir.clone() } else { self.dir.join(name) }
    }

    fn list(&self, folder: &str) -> Result<Vec<Item>, ArchiveError> {
        durable::list(&self.path(folder))
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, ArchiveError> {
        durable::read(&self.path(name))
    }

    fn open_seekable(&self, name: &str) -> Result<Option<Box<dyn Seekable>>, ArchiveError> {
        let path = self.path(name);
        match fs::metadata(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            // A pipe or a device could block the reader for ever.
            Ok(found) if !found.is_file() => Err(ArchiveError::file(path, "it is not a regular file")),
            _ => Ok(Some(Box::new(fs::File::open(&path).map_err(ArchiveError::io("open", &path))?))),
        }
    }

    fn rewrite(
        &self,
        name: &str,
        fill: &mut dyn FnMut(&mut dyn Write) -> Result<(), ArchiveError>,
    ) -> Result<(), ArchiveError> {
        durable::rewrite(&self.path(name), fill)
    }

    fn sync_all(&self) -> Result<(), ArchiveError> {
        durable::sync_tree(&self.dir)
    }

    fn remove_folder(&self, folder: &str) -> Result<(), ArchiveError> {
        let path = self.path(folder);
        match fs::remove_dir_all(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => {
                removed.map_err(ArchiveError::io("remove", &path)).and_then(|()| durable::sync_parent(&path))
            }
        }
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        let path = self.path(name);
        if let Some(folder) = path.parent() {
            durable::create_dir(folder)?;
        }
        // On a network file system, a machine that was cut off may have lost its lock to another one.
        if path.exists() && !durable::holds(&path, bytes)? {
            let hint = format!("; it has written {name} since this run began");
            return Err(ArchiveError::Busy { path: self.dir.clone(), hint });
        }
        durable::write(&path, bytes)?;
        if durable::holds(&path, bytes)? {
            return Ok(());
        }
        Err(ArchiveError::file(path, "the disk does not give back what was written"))
    }

    fn replace(&self, name: &str, old: Option<&[u8]>, new: &[u8]) -> Result<(), ArchiveError> {
        let path = self.path(name);
        if durable::read(&path)?.as_deref() != old {
            return Err(ArchiveError::Busy { path: self.dir.clone(), hint: String::new() });
        }
        if self.path(LEDGERS).exists() {
            self.sync(LEDGERS)?;
        }
        durable::replace(&path, new)
    }

    fn remove(&self, name: &str) -> Result<(), ArchiveError> {
        // A removed segment that came back after a power failure would be refused without the mark.
        if name == UNFINISHED && self.path(LEDGERS).exists() {
            self.sync(LEDGERS)?;
        }
        durable::remove(&self.path(name))
    }

    fn lock(&self, name: &str) -> Result<Box<dyn Send + Sync>, ArchiveError> {
        durable::create_dir(&self.dir)?;
        // Release 0.3.0 left this directory to the umask. It may be missing, or on a file system without modes.
        quorate_base::files::hide(&self.path(LEDGERS)).ok();
        let path = self.path(name);
        let file = quorate_base::files::options(quorate_base::files::Readers::Owner).open(&path);
        let file = file.map_err(ArchiveError::io("open", &path))?;
        match file.try_lock() {
            Ok(()) => Ok(Box::new(file)),
            Err(fs::TryLockError::WouldBlock) => {
                Err(ArchiveError::Busy { path: self.dir.clone(), hint: String::new() })
            }
            Err(fs::TryLockError::Error(error)) => Err(ArchiveError::io("lock", path)(error)),
        }
    }
}
