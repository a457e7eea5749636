//! Copies a finished export into an object store, which cannot rename a directory.
//!
//! The object `UPLOADING` is written first and `export.json` last, so the export is complete once `export.json` is there. **If we
//! crash** before that, the next run removes what was uploaded, which may be of an earlier state of the ledger, and begins again.
//! A complete export is never changed.

use std::{
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    thread,
};

use super::format::INDEX;
use crate::{
    durable,
    error::ArchiveError,
    storage::{LOCK, Storage},
};

const UPLOADING: &str = "UPLOADING";

/// Most files are small tiles, so the time goes into round trips.
const AT_ONCE: usize = 8;

/// Storage that is to receive an export.
#[derive(Debug)]
pub struct Upload(Arc<dyn Storage>);

impl Upload {
    #[must_use]
    pub const fn new(storage: Arc<dyn Storage>) -> Self {
        Self(storage)
    }

    /// The name of something that is in the way; `None` if the storage is empty or holds an interrupted upload.
    ///
    /// # Errors
    /// The storage cannot be listed.
    pub fn obstacle(&self) -> Result<Option<String>, ArchiveError> {
        let names: Vec<String> = self.0.list("")?.into_iter().map(|item| item.name).collect();
        let has = |wanted: &str| names.iter().any(|name| name == wanted);
        Ok(match (has(INDEX), has(UPLOADING)) {
            (true, _) => Some(INDEX.to_owned()),
            (false, true) => None,
            (false, false) => names.into_iter().find(|name| name != LOCK),
        })
    }

    /// Uploads the export in a directory.
    ///
    /// # Errors
    /// [`ArchiveError::Busy`] if another process writes there or has done so; or a file cannot be read or written.
    pub fn run(&self, export: &Path) -> Result<(), ArchiveError> {
        let storage = &*self.0;
        let _lock = storage.lock(LOCK)?;
        if let Some(found) = self.obstacle()? {
            return Err(ArchiveError::Busy {
                path: storage.path(""),
                hint: format!("; it has written {found}"),
            });
        }
        storage.write(UPLOADING, b"")?;
        for item in storage.list("")?.iter().filter(|item| ![LOCK, UPLOADING].contains(&item.name.as_str())) {
            match item.bytes {
                Some(_) => storage.remove(&item.name)?,
                None => storage.remove_folder(&item.name)?,
            }
        }
        let names = Mutex::new(files_in(export)?.into_iter().filter(|name| name != INDEX));
        let next = || names.lock().unwrap_or_else(PoisonError::into_inner).next();
        let upload =
            || std::iter::from_fn(next).try_for_each(|name| storage.upload(&name, &export.join(&name)));
        thread::scope(|scope| {
            let threads = [(); AT_ONCE].map(|()| scope.spawn(upload));
            threads
                .into_iter()
                .try_for_each(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })?;
        storage.upload(INDEX, &export.join(INDEX))?;
        storage.remove(UPLOADING)
    }
}

/// The relative names of all files below a directory.
fn files_in(directory: &Path) -> Result<Vec<String>, ArchiveError> {
    let mut files = Vec::new();
    for item in durable::list(directory)? {
        match item.bytes {
            Some(_) => files.push(item.name),
            None => files.extend(
                files_in(&directory.join(&item.name))?.iter().map(|name| format!("{}/{name}", item.name)),
            ),
        }
    }
    Ok(files)
}
