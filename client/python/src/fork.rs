//! What a forked process must not inherit: the locks of the trust store, which the handlers for `os.register_at_fork` hold, and
//! values with threads behind them.

use std::cell::RefCell;
use std::process;
use std::sync::{Mutex, PoisonError};

use pyo3::prelude::*;
use quorate_client::ForkGuard;

thread_local! {
    /// Held by the forking thread, which is the only one that exists in the child.
    static GUARD: RefCell<Option<ForkGuard>> = const { RefCell::new(None) };
}

/// Waits for the writes to trust stores that are in progress, and holds back new ones.
#[pyfunction]
pub(crate) fn before_fork(py: Python<'_>) {
    // Another thread that is about to fork may have the guard, and needs the GIL to go on.
    py.detach(|| {
        GUARD.with_borrow_mut(|guard| {
            guard.get_or_insert_with(ForkGuard::acquire);
        });
    });
}

/// Lets writes continue, in the parent and in the child.
#[pyfunction]
pub(crate) fn after_fork() {
    GUARD.set(None);
}

/// A value with threads behind it, which a forked process has to make for itself.
///
/// The lock is only taken by threads that have the interpreter, and so is never taken while a process is forked.
pub(crate) struct PerProcess<T>(Mutex<Option<(u32, T)>>);

impl<T: Clone> PerProcess<T> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(None))
    }

    pub(crate) fn get<E>(&self, make: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let mut made = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let process = process::id();
        if let Some((_, value)) = made.as_ref().filter(|(of, _)| *of == process) {
            return Ok(value.clone());
        }
        let value = make()?;
        // Dropping the parent's would wait for threads that do not exist here.
        std::mem::forget(made.replace((process, value.clone())));
        Ok(value)
    }
}

impl<T> PerProcess<T> {
    /// Removes the value, and returns it if this process made it.
    pub(crate) fn take(&self) -> Option<T> {
        let (of, value) = self.0.lock().unwrap_or_else(PoisonError::into_inner).take()?;
        if of == process::id() {
            return Some(value);
        }
        std::mem::forget(value);
        None
    }
}

impl<T> Drop for PerProcess<T> {
    fn drop(&mut self) {
        self.take();
    }
}
