//! A value that is loaded from files, and loaded again when they change.
//!
//! While the files are unusable, for example halfway through a replacement, the previous value stays in use. Changes are detected
//! by content, so it does not matter whether a file is overwritten, renamed or reached through a new symbolic link. Callers do the
//! checks themselves, because a background task would not survive a `fork`.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use crate::time::clock::Stopwatch;
use quorate_core::hash::{Hash, sha256};
use zeroize::Zeroizing;

/// The shortest time between two checks of the files.
const INTERVAL: Duration = Duration::from_secs(1);
/// No certificate bundle, key or policy comes near this size.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// A value that follows its files. It is the same [`Arc`] for as long as they do not change.
#[derive(derive_more::Debug)]
// Leaves out the value, which may be a secret.
#[debug("Reloading {{ .. }}")]
pub struct Reloading<T> {
    value: RwLock<Arc<T>>,
    files: Option<Mutex<Files<T>>>,
}

struct Files<T> {
    paths: Vec<PathBuf>,
    load: Box<dyn Fn() -> Result<T, String> + Send>,
    /// The digests of the files from which the value was loaded.
    loaded: Vec<Hash>,
    checked: Stopwatch,
    /// The problem that was last reported, if it persists.
    reported: Option<String>,
}

impl<T> Reloading<T> {
    /// A value that never changes.
    pub fn fixed(value: impl Into<Arc<T>>) -> Self {
        Self { value: RwLock::new(value.into()), files: None }
    }

    /// A value that `load` makes from `paths`, which is an array or a vector. `initial` is used until `load` succeeds.
    ///
    /// `load` receives absolute paths, so a later change of the working directory has no effect. If one of the paths is a pipe
    /// or a device, which can be read only once, the value is [fixed](Self::fixed).
    pub fn new<P, E>(
        initial: impl Into<Arc<T>>,
        mut paths: P,
        load: impl Fn(&P) -> Result<T, E> + Send + 'static,
    ) -> Self
    where
        P: AsMut<[PathBuf]> + Send + 'static,
        E: fmt::Display,
    {
        for path in paths.as_mut() {
            if path.exists() && !path.is_file() {
                return Self::fixed(initial);
            }
            if let Ok(absolute) = std::path::absolute(&*path) {
                *path = absolute;
            }
        }
        let mut files = Files {
            paths: paths.as_mut().to_vec(),
            load: Box::new(move || load(&paths).map_err(|error| error.to_string())),
            loaded: Vec::new(),
            checked: Stopwatch::start(),
            reported: None,
        };
        // The files may have changed since the caller read them. If they are unusable, the next check reports it.
        let value = files.load_if_changed().ok().flatten().map_or_else(|| initial.into(), Arc::new);
        Self { value: RwLock::new(value), files: Some(Mutex::new(files)) }
    }

    /// Returns the value, and checks the files first if a second has passed. It never waits for the check of another thread.
    ///
    /// `warn` is called once for each new problem with the files.
    pub fn current(&self, warn: impl FnOnce(&str)) -> Arc<T> {
        if let Some(Ok(mut files)) = self.files.as_ref().map(Mutex::try_lock)
            && files.checked.elapsed() >= INTERVAL
        {
            self.check(&mut files, warn);
        }
        self.value()
    }

    /// Like [`Self::current`], but always checks the files.
    pub fn reload(&self, warn: impl FnOnce(&str)) -> Arc<T> {
        if let Some(files) = &self.files {
            self.check(&mut files.lock().unwrap_or_else(PoisonError::into_inner), warn);
        }
        self.value()
    }

    /// Returns the value without checking the files.
    pub fn value(&self) -> Arc<T> {
        Arc::clone(&self.value.read().unwrap_or_else(PoisonError::into_inner))
    }

    fn check(&self, files: &mut Files<T>, warn: impl FnOnce(&str)) {
        match files.load_if_changed() {
            Ok(loaded) => {
                files.reported = None;
                if let Some(value) = loaded {
                    *self.value.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(value);
                }
            }
            Err(problem) if files.reported.as_ref() == Some(&problem) => {}
            Err(problem) => warn(files.reported.insert(problem)),
        }
    }
}

impl<T> Files<T> {
    fn load_if_changed(&mut self) -> Result<Option<T>, String> {
        self.checked = Stopwatch::start();
        // The digests come first, so that a change during `load` is found by the next check.
        let digests = self.paths.iter().map(|path| digest(path)).collect::<Result<Vec<_>, _>>()?;
        if digests == self.loaded {
            return Ok(None);
        }
        let value = (self.load)().map_err(|problem| {
            let names: Vec<_> = self.paths.iter().map(|path| path.to_string_lossy()).collect();
            format!("{}: {problem}", names.join(", "))
        })?;
        self.loaded = digests;
        Ok(Some(value))
    }
}

fn digest(path: &Path) -> Result<Hash, String> {
    let unreadable = |problem: &dyn fmt::Display| format!("cannot read {}: {problem}", path.display());
    let metadata = fs::metadata(path).map_err(|error| unreadable(&error))?;
    // Opening a named pipe would block.
    if !metadata.is_file() {
        return Err(unreadable(&"it is not a regular file"));
    }
    if metadata.len() > MAX_FILE_BYTES {
        return Err(unreadable(&"it is too large"));
    }
    let contents = Zeroizing::new(fs::read(path).map_err(|error| unreadable(&error))?);
    Ok(sha256(&[contents.as_slice()]))
}
