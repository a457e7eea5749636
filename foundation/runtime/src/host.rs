//! Threads and the network: those of the machine, unless a simulator has taken their place.
//!
//! Contract: everything that decides what a node agrees on, stores or signs leaves the async runtime through [`blocking`] or a
//! [`Worker`]. So under a [`Simulator`] a whole node runs on one thread, in an order that follows from a seed
//! (`jepsen/simulation`). The program `quorate` never installs one.

use std::{
    fmt::Debug,
    io,
    net::SocketAddr,
    sync::{Arc, OnceLock},
    thread,
    time::Duration,
};

use futures::future::BoxFuture;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    runtime::{Handle, RuntimeFlavor},
    sync::mpsc,
    task::JoinHandle,
};

static SIMULATOR: OnceLock<&dyn Simulator> = OnceLock::new();

/// What nodes run on in place of a machine. Its connections have no TLS.
pub trait Simulator: Sync {
    fn listen(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Arc<dyn Port>>>;

    /// Connects to `host:port`.
    fn connect<'a>(&self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Link>>>;

    /// How long work waits for the thread of this name, this time.
    fn delay(&self, thread: &str) -> Duration;
}

/// A simulated port.
pub trait Port: Debug + Send + Sync {
    fn accept(&self) -> BoxFuture<'_, io::Result<Box<dyn Link>>>;
}

/// A simulated connection.
pub trait Link: AsyncRead + AsyncWrite + Send + Sync + Unpin {
    /// The local and the remote address.
    fn ends(&self) -> (SocketAddr, SocketAddr);
}

/// Has all nodes of this process run on a simulator. The first one counts.
pub fn simulate(simulator: &'static dyn Simulator) {
    SIMULATOR.get_or_init(|| simulator);
}

/// The installed simulator, if there is one.
pub fn simulator() -> Option<&'static dyn Simulator> {
    SIMULATOR.get().copied()
}

/// If so, nothing may happen in the background, at a moment that the operating system chooses.
pub fn is_simulated() -> bool {
    simulator().is_some()
}

/// Runs `work` on a thread that may block.
pub fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    let Some(simulator) = simulator() else { return tokio::task::spawn_blocking(work) };
    tokio::spawn(async move {
        tokio::time::sleep(simulator.delay("blocking")).await;
        work()
    })
}

/// Runs `work`, which copies or hashes `bytes`, on this thread. If they are many, the thread's other tasks move to another
/// thread first, because heartbeats are among them.
pub fn in_place<T>(bytes: usize, work: impl FnOnce() -> T) -> T {
    const MANY_BYTES: usize = 4 << 20;
    if bytes > MANY_BYTES && Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
        return tokio::task::block_in_place(work);
    }
    work()
}

/// A thread with a queue of jobs, which needs no bound as long as those who queue wait for their results. Once this is dropped,
/// the thread ends after the last job.
#[derive(Debug)]
pub struct Worker<J> {
    queue: mpsc::UnboundedSender<J>,
    thread: Option<thread::JoinHandle<()>>,
}

impl<J: Send + 'static> Worker<J> {
    /// Each call of `work` gets all jobs that are waiting, in order.
    pub fn start(
        name: &'static str,
        mut work: impl FnMut(std::vec::Drain<'_, J>) + Send + 'static,
    ) -> io::Result<Self> {
        let (queue, mut waiting) = mpsc::unbounded_channel();
        let mut jobs = Vec::new();
        if let Some(simulator) = simulator() {
            tokio::spawn(async move {
                while waiting.recv_many(&mut jobs, usize::MAX).await > 0 {
                    tokio::time::sleep(simulator.delay(name)).await;
                    work(jobs.drain(..));
                }
            });
            return Ok(Self { queue, thread: None });
        }
        let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
            while waiting.blocking_recv_many(&mut jobs, usize::MAX) > 0 {
                work(jobs.drain(..));
            }
        })?;
        Ok(Self { queue, thread: Some(thread) })
    }

    /// False if the thread is gone.
    pub fn queue(&self, job: J) -> bool {
        self.queue.send(job).is_ok()
    }

    /// Waits until all jobs are done, unless one of them calls this: a thread cannot wait for itself.
    pub fn finish(self) -> thread::Result<()> {
        drop(self.queue);
        let other = self.thread.filter(|thread| thread.thread().id() != thread::current().id());
        other.map_or(Ok(()), thread::JoinHandle::join)
    }
}
