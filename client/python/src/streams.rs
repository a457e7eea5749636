//! Scans, histories and subscriptions, as Python iterates over them.
//!
//! Contract: an iterator stops only after its last item, or when its own `close` is called. Waiting never consumes an item, so
//! Ctrl-C and cancellation lose none. After an error, the next step tries again at the same position; only a response that failed
//! verification is final, and is raised again at every step.

use std::collections::VecDeque;
use std::process;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::StreamExt as _;
use futures::stream::BoxStream;
use pyo3::IntoPyObjectExt as _;
use pyo3::exceptions::{PyRuntimeError, PyStopAsyncIteration};
use pyo3::prelude::*;
use quorate_client::Error;
use tokio::sync::{Mutex as AsyncMutex, Notify, mpsc};
use tokio::task::AbortHandle;

use crate::calls::{Answer, Call, runtime};
use crate::connection::Connection;
use crate::errors::{closed, to_python};

/// How many items are read ahead of Python, and moved to its queue at a time.
const AHEAD: usize = 64;

/// What Python gets next.
enum Item {
    Read(Answer),
    /// An item whose conversion was interrupted.
    Interrupted(Py<PyAny>),
    Failed(Error),
    /// The previous item was an error, and the reader is waiting to try again.
    Retry,
    /// The reader stopped before the end, although nothing was closed.
    Lost,
    End,
}

/// The result of a step that does not wait.
enum Step {
    Item(Py<PyAny>),
    Wait,
    End,
}

/// Items that come over the network. They are read in the background, so that a slow reader lets no call time out; once
/// [`AHEAD`] wait, nothing more is read. Dropping it ends the reading.
#[pyclass(frozen)]
pub(crate) struct Stream {
    connection: Arc<Connection>,
    /// The process in which the reader runs.
    process: u32,
    /// Makes the object that the caller gets from the tuple of an item.
    convert: Py<PyAny>,
    shared: Arc<Shared>,
}

struct Shared {
    queue: Mutex<VecDeque<Item>>,
    receiver: AsyncMutex<mpsc::Receiver<Item>>,
    retry: Arc<Notify>,
    reader: AbortHandle,
}

impl Shared {
    fn queue(&self) -> MutexGuard<'_, VecDeque<Item>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the queue has an item. There is no await between receiving items and queueing them.
    async fn fill(&self) {
        let mut receiver = self.receiver.lock().await;
        if !self.queue().is_empty() {
            return;
        }
        let mut read = Vec::new();
        if receiver.recv_many(&mut read, AHEAD).await == 0 {
            read.push(Item::Lost);
        }
        self.queue().extend(read);
    }
}

impl Stream {
    /// Starts to read `items`, which must continue after an error.
    pub(crate) fn new<T, A>(
        connection: &Arc<Connection>,
        mut items: BoxStream<'static, Result<T, Error>>,
        answer: fn(T) -> A,
        convert: Py<PyAny>,
    ) -> PyResult<Self>
    where
        T: Send + 'static,
        A: for<'py> IntoPyObject<'py> + Send + 'static,
    {
        let (sender, receiver) = mpsc::channel(AHEAD);
        let retry = Arc::new(Notify::new());
        let retried = Arc::clone(&retry);
        let read = async move {
            while let Some(item) = items.next().await {
                let has_failed = item.is_err();
                let item = item.map_or_else(Item::Failed, |item| {
                    Item::Read(Box::new(move |py| answer(item).into_py_any(py)))
                });
                sender.send(item).await.ok();
                if has_failed {
                    retried.notified().await;
                }
            }
            sender.send(Item::End).await.ok();
        };
        let mut closing = connection.closing().subscribe();
        let reader = runtime()?.spawn(async move {
            tokio::select! {
                () = read => {}
                _ = closing.wait_for(|is_closed| *is_closed) => {}
            }
        });
        let (receiver, reader) = (AsyncMutex::new(receiver), reader.abort_handle());
        let shared = Arc::new(Shared { queue: Mutex::default(), receiver, retry, reader });
        Ok(Self { connection: Arc::clone(connection), process: process::id(), convert, shared })
    }

    fn is_inherited(&self) -> bool {
        self.process != process::id()
    }

    fn step(&self, py: Python<'_>) -> PyResult<Step> {
        if self.is_inherited() {
            let message = "this iterator was created before the process forked, and works only in the parent: call scan, \
                           history or subscribe again in this process";
            return Err(closed(py, message));
        }
        self.connection.check_open(py)?;
        // Python code must not run while the queue is locked: it may switch to a thread that locks the queue too.
        let item = {
            let mut queue = self.shared.queue();
            let item = queue.pop_front();
            match &item {
                Some(Item::End) => queue.push_front(Item::End),
                Some(Item::Failed(error @ Error::Untrusted { .. })) => {
                    queue.push_front(Item::Failed(error.clone()))
                }
                Some(Item::Failed(_)) => queue.push_front(Item::Retry),
                _ => {}
            }
            item
        };
        let parts = match item {
            None => return Ok(Step::Wait),
            Some(Item::End) => return Ok(Step::End),
            Some(Item::Failed(error)) => return Err(to_python(py, &error)),
            Some(Item::Lost) => {
                return Err(PyRuntimeError::new_err("the reader of this iterator has panicked"));
            }
            Some(Item::Retry) => {
                self.shared.retry.notify_one();
                return Ok(Step::Wait);
            }
            Some(Item::Read(answer)) => answer(py)?,
            Some(Item::Interrupted(parts)) => parts,
        };
        // The conversion is Python code, in which a signal handler can raise an exception.
        let converted = self.convert.call1(py, (&parts,));
        converted.map(Step::Item).inspect_err(|_| self.shared.queue().push_front(Item::Interrupted(parts)))
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if self.is_inherited() {
            // Dropping the channel would wake the reader, through locks that a thread of the parent may have held.
            std::mem::forget(Arc::clone(&self.shared));
        } else {
            self.shared.reader.abort();
        }
    }
}

#[pymethods]
impl Stream {
    fn __iter__(this: Py<Self>) -> Py<Self> {
        this
    }

    /// This is native code so that no signal handler runs between taking an item and returning it.
    fn __next__(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        loop {
            match self.step(py)? {
                Step::Item(item) => return Ok(Some(item)),
                Step::End => return Ok(None),
                Step::Wait => drop(self.ready().wait(py)?),
            }
        }
    }

    /// The next item, or `None` if the caller has to await `ready` first. Raises `StopAsyncIteration` at the end.
    fn poll(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        match self.step(py)? {
            Step::Item(item) => Ok(Some(item)),
            Step::Wait => Ok(None),
            Step::End => Err(PyStopAsyncIteration::new_err(())),
        }
    }

    /// The call that waits until there is something for `poll`.
    fn ready(&self) -> Call {
        let shared = Arc::clone(&self.shared);
        Call::new(async move {
            shared.fill().await;
            Ok(())
        })
    }

    /// Ends the iteration and the reading.
    fn close(&self) {
        if !self.is_inherited() {
            *self.shared.queue() = VecDeque::from([Item::End]);
            self.shared.reader.abort();
        }
    }
}
