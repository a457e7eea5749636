//! Keeps the locks of trust stores out of forked processes.
//!
//! A lock on a file belongs to the open file, which a forked child shares with its parent. If the parent dies before it
//! unlocks the file, the lock lasts as long as the child. A mutex that another thread holds during a fork is never released
//! in the child. So stores take both kinds of lock only while no [`ForkGuard`] exists.

use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// Shared by the threads that hold a lock of a store, and exclusive for a thread that forks.
static GATE: RwLock<()> = RwLock::new(());

/// While this exists, no [`FileTrust`](crate::FileTrust) or [`ReadOnlyTrust`](crate::ReadOnlyTrust) of this process holds
/// a lock.
///
/// A program that calls `fork` without `exec` acquires it before the fork, and drops it in both processes afterwards.
#[derive(Debug)]
#[must_use]
pub struct ForkGuard {
    _exclusive: RwLockWriteGuard<'static, ()>,
}

impl ForkGuard {
    /// Waits for the writes to trust stores that are in progress. It never waits for another process.
    pub fn acquire() -> Self {
        Self { _exclusive: GATE.write().unwrap_or_else(PoisonError::into_inner) }
    }
}

/// Delays forks until the result is dropped. A thread must not hold two of them.
pub(super) fn delay_forks() -> RwLockReadGuard<'static, ()> {
    GATE.read().unwrap_or_else(PoisonError::into_inner)
}
