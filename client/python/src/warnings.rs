//! The client's warnings, on their way to `quorate._warnings`.
//!
//! They arise on threads that never acquire the GIL, so they are queued until a call returns to Python.

use std::convert::Infallible;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use pyo3::prelude::*;

use crate::fork::PerProcess;

/// Lets calls skip the queue's locks while it is empty.
static IS_PENDING: AtomicBool = AtomicBool::new(false);

fn queue() -> Arc<Mutex<Vec<String>>> {
    static QUEUE: PerProcess<Arc<Mutex<Vec<String>>>> = PerProcess::new();
    let Ok(queue) = QUEUE.get(|| Ok::<_, Infallible>(Arc::default()));
    queue
}

/// The function for `ClientBuilder::on_warning`. It works only in this process.
pub(crate) fn collector() -> impl Fn(&str) + Send + Sync + 'static {
    let queue = queue();
    move |message| {
        queue.lock().unwrap_or_else(PoisonError::into_inner).push(message.to_owned());
        IS_PENDING.store(true, Ordering::Release);
    }
}

/// Issues the queued warnings. A filter that turns one into an exception must not cost the caller the result of a committed write, so
/// that exception goes to `sys.unraisablehook`.
pub(crate) fn issue(py: Python<'_>) {
    if !IS_PENDING.swap(false, Ordering::AcqRel) {
        return;
    }
    let messages = std::mem::take(&mut *queue().lock().unwrap_or_else(PoisonError::into_inner));
    for message in messages {
        let module = py.import("quorate._warnings");
        if let Err(error) = module.and_then(|module| module.call_method1("report", (message,))) {
            error.write_unraisable(py, None);
        }
    }
}
