//! The threads of background work: each ends soon after it is told to.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
};

use crate::host;

/// Tells a thread to end. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Stop(Arc<AtomicBool>);

impl Stop {
    /// Whether the thread should end.
    #[must_use]
    pub fn is_asked(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// A thread that works in the background. It ends soon after it is told to, or when this is dropped.
#[derive(Debug, Default)]
pub struct BackgroundThread {
    stop: Stop,
    thread: Option<JoinHandle<()>>,
}

impl BackgroundThread {
    /// Starts a thread. If there is none to be had, nothing of this work is done, and the log says so.
    #[must_use]
    pub fn start(name: &str, work: impl FnOnce(Stop) + Send + 'static) -> Self {
        if host::is_simulated() {
            return Self::default();
        }
        let stop = Stop::default();
        let asked = stop.clone();
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || work(asked));
        let thread = thread.inspect_err(|error| tracing::error!(%error, name, "a thread cannot be started"));
        Self { stop, thread: thread.ok() }
    }

    /// Stops the thread, and waits until it has released what it uses.
    pub fn stop(&mut self) {
        self.stop.0.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::error!("a background thread panicked");
        }
    }
}

impl Drop for BackgroundThread {
    fn drop(&mut self) {
        self.stop.0.store(true, Ordering::Relaxed);
    }
}
