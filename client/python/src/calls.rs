//! Calls, and the threads that they run on.
//!
//! Contract: whoever waits has let go of the interpreter, so other threads of Python run meanwhile, and Ctrl-C ends the wait. A
//! process that was forked gets threads and connections of its own: those of its parent are not in it.
//! The threads that run calls never take the interpreter: they would stand still while Python computes, and one that asked for it
//! while Python exits would abort the process.

use std::convert::Infallible;
use std::io::{self, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::available_parallelism;
use std::time::Duration;

use futures::future::{AbortHandle, BoxFuture, FutureExt as _, abortable};
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::PyWeakrefReference;
use pyo3::{IntoPyObjectExt as _, intern};
use quorate_client::Error;
use tokio::runtime::{Builder, Runtime};

use crate::errors::to_python;
use crate::fork::PerProcess;
use crate::turns::{Turns, begin};
use crate::warnings;

/// How long Ctrl-C may go unnoticed.
const SIGNALS: Duration = Duration::from_millis(100);

/// The threads that all clients of this process share.
pub(crate) fn runtime() -> PyResult<&'static Runtime> {
    static RUNTIME: PerProcess<&Runtime> = PerProcess::new();
    RUNTIME.get(|| {
        // One processor is left to Python. More threads than can run only wake each other.
        let workers = available_parallelism().map_or(1, |processors| processors.get() - 1).max(1);
        let runtime =
            Builder::new_multi_thread().worker_threads(workers).enable_all().thread_name("quorate").build();
        Ok(Box::leak(Box::new(runtime?)))
    })
}

/// The answer of a call, made into an object by a thread that has the interpreter.
pub(crate) type Answer = Box<dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send>;

/// A call that runs once somebody waits for it.
#[pyclass(frozen)]
pub(crate) struct Call(Mutex<Option<BoxFuture<'static, Answer>>>);

impl Call {
    pub(crate) fn new<T>(work: impl Future<Output = Result<T, Error>> + Send + 'static) -> Self
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
    {
        Self::raising(work, |py, error| to_python(py, &error))
    }

    /// A call with another type of error, which `raise` turns into an exception.
    pub(crate) fn raising<T, E>(
        work: impl Future<Output = Result<T, E>> + Send + 'static,
        raise: fn(Python<'_>, E) -> PyErr,
    ) -> Self
    where
        T: for<'py> IntoPyObject<'py> + Send + 'static,
        E: Send + 'static,
    {
        // Not an async block, which would have room for the large future twice.
        Self::of(work.map(move |ended| -> Answer {
            Box::new(move |py| match ended {
                Ok(value) => value.into_py_any(py),
                Err(error) => Err(raise(py, error)),
            })
        }))
    }

    pub(crate) fn of(work: impl Future<Output = Answer> + Send + 'static) -> Self {
        Self(Mutex::new(Some(Box::pin(work))))
    }

    fn take(&self) -> PyResult<BoxFuture<'static, Answer>> {
        let work = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        work.ok_or_else(|| PyRuntimeError::new_err("this call was made already"))
    }
}

#[pymethods]
impl Call {
    /// Runs the call in the background, and waits for it. On this thread, it would be woken for each step of the call.
    pub(crate) fn wait(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        static TURNS: PerProcess<&Turns<Answer>> = PerProcess::new();
        let turns = TURNS.get(|| runtime().map(|runtime| &*Box::leak(Box::new(Turns::new(runtime)))))?;
        let ((done, mut ended), (work, abort)) = (mpsc::sync_channel(1), abortable(self.take()?));
        let call = async move {
            if let Ok(answer) = work.await {
                turns.answer(done, answer).await;
            }
        };
        let mut call = Some(call.boxed());
        loop {
            let (call, ended) = (call.take(), &mut ended);
            // Whoever the call wakes finds the interpreter free.
            let wait = move || {
                if let Some(call) = call {
                    turns.call(call);
                }
                ended.recv_timeout(SIGNALS)
            };
            match py.detach(wait) {
                Ok(answer) => {
                    warnings::issue(py);
                    return answer(py);
                }
                Err(RecvTimeoutError::Timeout) => py.check_signals().inspect_err(|_| abort.abort())?,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(PyRuntimeError::new_err("the call has panicked"));
                }
            }
        }
    }

    /// Runs the call in the background, and returns a future of the running event loop. Cancelling that ends the call.
    fn start<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        static RUNNING_LOOP: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        let event_loop = RUNNING_LOOP.import(py, "asyncio", "get_running_loop")?.call0()?;
        let future = event_loop.call_method0(intern!(py, "create_future"))?;
        let mailbox = Mailbox::of(&event_loop)?;
        let (answers, (work, abort)) = (Arc::clone(&mailbox.get().answers), abortable(self.take()?));
        let waiting = Waiting { future: future.clone().unbind(), abort: Py::new(py, Abort(abort))? };
        future.call_method1(intern!(py, "add_done_callback"), (&waiting.abort,))?;
        let call = work.map(move |ended| {
            if let Ok(answer) = ended {
                answers.deliver(waiting, answer);
            }
        });
        if enqueue(&mailbox.get().calls, call.boxed()) {
            event_loop.call_method1(intern!(py, "call_soon"), (mailbox.getattr(intern!(py, "begin"))?,))?;
        }
        Ok(future)
    }
}

/// Calls and answers on their way from and to an event loop. The calls of one turn of the loop begin together, so they wake one
/// thread, and share a message and a block.
#[pyclass(frozen, weakref)]
struct Mailbox {
    calls: Mutex<Vec<BoxFuture<'static, ()>>>,
    answers: Arc<Answers>,
}

impl Mailbox {
    /// Only the loop owns its mailbox, as one of its readers, so that closing or dropping the loop closes the sockets.
    fn of<'py>(event_loop: &Bound<'py, PyAny>) -> PyResult<Bound<'py, Self>> {
        static BY_LOOP: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        let py = event_loop.py();
        let empty = || py.import("weakref")?.call_method0("WeakKeyDictionary").map(Bound::unbind);
        let by_loop = BY_LOOP.get_or_try_init(py, empty)?.bind(py);
        if let Ok(known) = by_loop.get_item(event_loop).and_then(|weak| Ok(weak.call0()?.cast_into()?)) {
            return Ok(known);
        }
        let mailbox = Bound::new(py, Self { calls: Mutex::default(), answers: Arc::new(Answers::new()?) })?;
        event_loop.call_method1("add_reader", (mailbox.get().answers.watched.as_raw_fd(), &mailbox))?;
        by_loop.set_item(event_loop, PyWeakrefReference::new(&mailbox)?)?;
        Ok(mailbox)
    }
}

#[pymethods]
impl Mailbox {
    fn begin(&self) -> PyResult<()> {
        let calls = std::mem::take(&mut *self.calls.lock().unwrap_or_else(PoisonError::into_inner));
        begin(runtime()?, calls);
        Ok(())
    }

    /// Gives every future its result, also after one has failed.
    fn __call__(&self, py: Python<'_>) -> PyResult<()> {
        warnings::issue(py);
        let mut settled = Ok(());
        for (waiting, answer) in self.answers.take() {
            settled = settled.and(waiting.settle(py, answer));
        }
        settled
    }
}

/// Answers, with the futures that wait for them. Those of one block arrive together, and only the first wakes the loop, by a
/// byte on a socket that the loop watches.
struct Answers {
    queue: Mutex<Vec<(Waiting, Answer)>>,
    bell: UnixStream,
    watched: UnixStream,
}

impl Answers {
    fn new() -> io::Result<Self> {
        let (bell, watched) = UnixStream::pair()?;
        bell.set_nonblocking(true)?;
        watched.set_nonblocking(true)?;
        Ok(Self { queue: Mutex::default(), bell, watched })
    }

    fn deliver(&self, waiting: Waiting, answer: Answer) {
        if enqueue(&self.queue, (waiting, answer)) {
            // If the socket is full, the loop wakes anyway.
            (&self.bell).write_all(&[0]).ok();
        }
    }

    fn take(&self) -> Vec<(Waiting, Answer)> {
        // The byte first: afterwards it might be that of an answer that is still in the queue.
        (&self.watched).read_exact(&mut [0]).ok();
        std::mem::take(&mut *self.queue.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Adds to a queue; true if it was empty.
fn enqueue<T>(queue: &Mutex<Vec<T>>, item: T) -> bool {
    let mut queue = queue.lock().unwrap_or_else(PoisonError::into_inner);
    queue.push(item);
    queue.len() == 1
}

/// A future of asyncio, and its callback.
struct Waiting {
    future: Py<PyAny>,
    abort: Py<Abort>,
}

impl Waiting {
    fn settle(self, py: Python<'_>, answer: Answer) -> PyResult<()> {
        let future = self.future.bind(py);
        // It may have been cancelled meanwhile.
        if future.call_method0(intern!(py, "done"))?.is_truthy()? {
            return Ok(());
        }
        // There is nothing left to end, and the loop would spend as much on the callback as on waking the task.
        future.call_method1(intern!(py, "remove_done_callback"), (self.abort,))?;
        match answer(py) {
            Ok(value) => future.call_method1(intern!(py, "set_result"), (value,)).map(drop),
            Err(error) => future.call_method1("set_exception", (error,)).map(drop),
        }
    }
}

/// Ends a call that nobody waits for any more.
#[pyclass(frozen)]
struct Abort(AbortHandle);

#[pymethods]
impl Abort {
    fn __call__(&self, _future: &Bound<'_, PyAny>) -> Result<(), Infallible> {
        self.0.abort();
        Ok(())
    }
}
