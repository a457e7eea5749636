//! Runs the blocking calls of a source on a thread with a large stack.

use std::thread;

use tokio::runtime::Handle;
use tokio::task::{JoinHandle, spawn_blocking};

use crate::error::Error;

/// The Ion parser recurses. Without optimisation, the deepest permitted value overflows the 2 MiB of Tokio's threads.
const STACK_BYTES: usize = 32 << 20;

pub(crate) fn spawn<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> JoinHandle<Result<T, Error>> {
    let runtime = Handle::current();
    spawn_blocking(move || {
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn(move || {
            let _context = runtime.enter();
            work()
        });
        thread.map_err(Error::other)?.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
