//! The handlers that `os.register_at_fork` runs, so that a forked process holds no lock of the trust store.

use std::cell::RefCell;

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
