//! Calls, and the threads that they run on.
//!
//! Contract: whoever waits has let go of the interpreter, so other threads of Python run meanwhile, and Ctrl-C ends the wait. A
//! process that was forked gets threads and connections of its own: those of its parent are not in it.

use std::cell::Cell;
use std::convert::Infallible;
use std::process;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::future::{AbortHandle, BoxFuture, FutureExt as _, abortable};
use pyo3::IntoPyObjectExt as _;
use pyo3::exceptions::PyRuntimeError;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use quorate_client::Error;
use tokio::runtime::Runtime;

use crate::errors::to_python;

/// How long Ctrl-C may go unnoticed.
const SIGNALS: Duration = Duration::from_millis(100);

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

/// The threads that all clients of this process share.
pub(crate) fn runtime() -> PyResult<&'static Runtime> {
    static RUNTIME: PerProcess<&Runtime> = PerProcess::new();
    RUNTIME.get(|| {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().thread_name("quorate").build();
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
        Self::of(async move {
            let ended = work.await;
            let answer: Answer = Box::new(move |py| match ended {
                Ok(value) => value.into_py_any(py),
                Err(error) => Err(to_python(py, &error)),
            });
            answer
        })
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
    fn wait(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let ((done, mut ended), work) = (mpsc::sync_channel(1), self.take()?);
        let task = runtime()?.spawn(async move { drop(done.send(work.await)) });
        loop {
            let ended = &mut ended;
            match py.detach(move || ended.recv_timeout(SIGNALS)) {
                Ok(answer) => return answer(py),
                Err(RecvTimeoutError::Timeout) => py.check_signals().inspect_err(|_| task.abort())?,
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
        let (mailbox, waiting, work) = (Mailbox::of(event_loop)?, future.clone().unbind(), self.take()?);
        let (to, (work, abort)) = (mailbox.clone_ref(py), abortable(work));
        future.call_method1(intern!(py, "add_done_callback"), (Abort(abort),))?;
        let call = work.map(move |ended| {
            if let Ok(answer) = ended {
                Mailbox::deliver(&to, waiting, answer);
            }
        });
        Mailbox::post(mailbox.bind(py), call.boxed())?;
        Ok(future)
    }
}

/// Calls and answers on their way from and to an event loop. The calls of one turn of the loop begin together, so they wake one
/// thread, and share a message and a block.
///
/// The answers of one block arrive together, and only the first of them waits for the interpreter and wakes the loop.
#[pyclass(frozen)]
struct Mailbox {
    event_loop: Py<PyAny>,
    calls: Mutex<Vec<BoxFuture<'static, ()>>>,
    answers: Mutex<Vec<(Py<PyAny>, Answer)>>,
}

impl Mailbox {
    /// That of the loop that runs on this thread.
    fn of(event_loop: Bound<'_, PyAny>) -> PyResult<Py<Self>> {
        thread_local!(static LAST: Cell<Option<Py<Mailbox>>> = const { Cell::new(None) });
        let py = event_loop.py();
        let mailbox = match LAST.take().filter(|last| last.get().event_loop.is(&event_loop)) {
            Some(mailbox) => mailbox,
            None => Py::new(
                py,
                Self { event_loop: event_loop.unbind(), calls: Mutex::default(), answers: Mutex::default() },
            )?,
        };
        LAST.set(Some(mailbox.clone_ref(py)));
        Ok(mailbox)
    }

    fn post(mailbox: &Bound<'_, Self>, call: BoxFuture<'static, ()>) -> PyResult<()> {
        let (py, Self { event_loop, calls, .. }) = (mailbox.py(), mailbox.get());
        if enqueue(calls, call) {
            event_loop.call_method1(
                py,
                intern!(py, "call_soon"),
                (mailbox.getattr(intern!(py, "begin"))?,),
            )?;
        }
        Ok(())
    }

    fn deliver(mailbox: &Py<Self>, future: Py<PyAny>, answer: Answer) {
        let Self { event_loop, answers, .. } = mailbox.get();
        if enqueue(answers, (future, answer)) {
            // It fails if the interpreter is shutting down or the loop was closed: then nobody waits.
            Python::try_attach(|py| {
                event_loop.call_method1(py, intern!(py, "call_soon_threadsafe"), (mailbox,)).ok()
            });
        }
    }
}

#[pymethods]
impl Mailbox {
    fn begin(&self) -> PyResult<()> {
        let calls = std::mem::take(&mut *self.calls.lock().unwrap_or_else(PoisonError::into_inner));
        runtime()?.spawn(async { calls.into_iter().for_each(|call| drop(tokio::spawn(call))) });
        Ok(())
    }

    /// Gives every future its result, also after one has failed.
    fn __call__(&self, py: Python<'_>) -> PyResult<()> {
        let answers = std::mem::take(&mut *self.answers.lock().unwrap_or_else(PoisonError::into_inner));
        let mut settled = Ok(());
        for (future, answer) in answers {
            settled = settled.and(settle(future.bind(py), answer));
        }
        settled
    }
}

/// Adds to a queue; true if it was empty.
fn enqueue<T>(queue: &Mutex<Vec<T>>, item: T) -> bool {
    let mut queue = queue.lock().unwrap_or_else(PoisonError::into_inner);
    queue.push(item);
    queue.len() == 1
}

fn settle(future: &Bound<'_, PyAny>, answer: Answer) -> PyResult<()> {
    let py = future.py();
    // It may have been cancelled meanwhile.
    if future.call_method0(intern!(py, "done"))?.is_truthy()? {
        return Ok(());
    }
    match answer(py) {
        Ok(value) => future.call_method1(intern!(py, "set_result"), (value,)).map(drop),
        Err(error) => future.call_method1("set_exception", (error,)).map(drop),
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
