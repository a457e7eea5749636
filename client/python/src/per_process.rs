//! State that a forked process does not inherit.

use std::process;
use std::sync::{Mutex, PoisonError};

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
