//! The lock files of the trust store, and waiting for them with a time limit.
//!
//! Contract: the lock is an exclusive `flock`, as in all earlier releases, so that they can share a directory. `flock` has no
//! timeout, so the lock is polled, and the file is closed between attempts.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLockReadGuard};
use std::time::Duration;
use std::{io, thread};

use quorate_base::time::clock::Deadline;

use super::fork::delay_forks;
use super::store::Attempt;
use crate::error::{Error, TrustError};
use crate::random;

/// The longest pause between two attempts, in microseconds.
const MAX_PAUSE_MICROS: u64 = 5_000;
/// How long a call waits for a lock even if its time is up, so that ordinary contention does not discard a late response.
const MIN_WAIT: Duration = Duration::from_secs(1);
/// How often a call whose time is up checks whether it is waiting for a lock.
const OVERDUE_CHECK: Duration = Duration::from_millis(10);
/// How long callers without a deadline wait. This is the default timeout of a call.
const BLOCKING_WAIT: Duration = Duration::from_secs(10);

/// A lock file that this process has locked.
pub(super) struct FileLock {
    file: File,
    /// Dropped after the file is closed.
    _no_fork: RwLockReadGuard<'static, ()>,
}

impl FileLock {
    /// Locks the file, which is created if necessary. Returns `None` if it is locked already.
    pub(super) fn try_acquire(path: &Path) -> Result<Option<Self>, TrustError> {
        let failed = |action, error: io::Error| TrustError::Io {
            action,
            path: path.to_owned(),
            reason: error.to_string(),
        };
        let no_fork = delay_forks();
        let opened = quorate_base::files::options(quorate_base::files::Readers::Owner).open(path);
        let file = opened.map_err(|error| failed("open", error))?;
        match file.try_lock() {
            Ok(()) => Ok(Some(Self { file, _no_fork: no_fork })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(failed("lock", error)),
        }
    }
}

impl Drop for FileLock {
    fn drop(&mut self) {
        // Closing the file would leave the lock with a child that was forked without a `ForkGuard`.
        self.file.unlock().ok();
    }
}

/// Repeats an attempt on this thread until it gets the lock, for at most [`BLOCKING_WAIT`].
pub(super) fn retry_blocking<T>(
    attempt: impl Fn() -> Result<Attempt<T>, TrustError>,
) -> Result<T, TrustError> {
    let deadline = Deadline::after(BLOCKING_WAIT);
    loop {
        match attempt()? {
            Attempt::Done(result) => return Ok(result),
            Attempt::Locked(path) if deadline.remaining().is_none() => return Err(timed_out(path)),
            Attempt::Locked(_) => thread::sleep(pause()),
        }
    }
}

/// Lets calls wait for a lock, each until its own deadline. One call polls the lock, and the others queue behind that call.
#[derive(Debug, Default)]
pub(crate) struct LockWait {
    /// The file that the current writer is waiting for.
    blocked_on: Mutex<Option<PathBuf>>,
}

impl LockWait {
    /// Repeats an attempt until it gets the lock. The caller sets the time limit with [`Self::limit`].
    pub(crate) async fn retry<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, TrustError>
    where
        F: Future<Output = Result<Attempt<T>, TrustError>>,
    {
        // A writer that was cancelled may have left its file here.
        *self.blocked_on() = None;
        loop {
            let attempted = attempt().await;
            *self.blocked_on() = match &attempted {
                Ok(Attempt::Locked(path)) => Some(path.clone()),
                _ => None,
            };
            match attempted? {
                Attempt::Done(result) => return Ok(result),
                Attempt::Locked(_) => tokio::time::sleep(pause()).await,
            }
        }
    }

    /// Runs `work`, and cancels it if the lock is still held elsewhere at the deadline. A slow disk does not cancel it.
    pub(crate) async fn limit(
        &self,
        deadline: Deadline,
        work: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let overdue = async {
            tokio::time::sleep(deadline.remaining().unwrap_or_default().max(MIN_WAIT)).await;
            loop {
                if let Some(path) = self.blocked_on().clone() {
                    return path;
                }
                tokio::time::sleep(OVERDUE_CHECK).await;
            }
        };
        tokio::select! {
            biased;
            done = work => done,
            path = overdue => Err(timed_out(path).into()),
        }
    }

    fn blocked_on(&self) -> MutexGuard<'_, Option<PathBuf>> {
        self.blocked_on.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The pause is random so that the waiting processes do not poll in step.
fn pause() -> Duration {
    Duration::from_micros(random::below(MAX_PAUSE_MICROS))
}

fn timed_out(path: PathBuf) -> TrustError {
    let reason = "another process held the lock until the timeout (`fuser` shows which one)";
    TrustError::Io { action: "lock", path, reason: reason.to_owned() }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;
    use crate::trust::ForkGuard;

    #[test]
    fn a_copy_of_the_descriptor_does_not_keep_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.lock");
        let lock = FileLock::try_acquire(&path).unwrap().unwrap();
        // A forked child has such a copy.
        let copy = lock.file.try_clone().unwrap();
        let other = File::open(&path).unwrap();
        assert!(matches!(other.try_lock(), Err(TryLockError::WouldBlock)));
        drop(lock);
        other.try_lock().unwrap();
        drop(copy);
    }

    #[test]
    fn a_fork_waits_until_no_lock_is_held() {
        let directory = tempfile::tempdir().unwrap();
        let lock = FileLock::try_acquire(&directory.path().join("a.lock")).unwrap().unwrap();
        let (forked, has_forked) = mpsc::channel();
        thread::spawn(move || {
            drop(ForkGuard::acquire());
            forked.send(()).unwrap();
        });
        has_forked.recv_timeout(Duration::from_millis(50)).unwrap_err();
        drop(lock);
        has_forked.recv().unwrap();
    }
}
