//! What this process asks of the operating system: threads, random numbers, signals.
//!
//! The process ends on SIGTERM and SIGINT, when the command does not do so itself.
//!
//! Contract: the kernel does not deliver a signal without a handler to process 1 of a container. There, a thread of this module
//! handles both signals from the start, whatever the command is blocked in, and exits with 128 plus the signal's number. Any other
//! process gets that thread only once it has something to [clean up](on_termination), and is still ended by the signal itself.
//!
//! A command that listens with [`StopSignal`] decides how it ends. Process 1 is ended only if that
//! command does not notice the signal in time, for example because it is still starting or its output is blocked.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::future::Future;
#[cfg(feature = "server")]
use std::io::Read as _;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{LazyLock, Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::time::Duration;
use std::{fs, io, thread};

use futures::future::BoxFuture;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level;
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{oneshot, watch};

use crate::error::CliError;
use crate::output::text;

/// How this program was called, for commands that are printed to be pasted.
pub(crate) fn program() -> String {
    text::shell_word(&std::env::args().next().unwrap_or_else(|| "quorate".to_owned()))
}

/// Raises the limit of open files and connections to what the administrator allows. Shells start processes with a much lower
/// one, for programs that cannot handle large descriptors.
pub(crate) fn raise_open_file_limit() -> rustix::io::Result<()> {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    if current == maximum {
        Ok(())
    } else {
        setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })
    }
}

/// The idempotency key that was given, or a random one.
pub(crate) fn key_or_random(given: Option<&str>) -> Result<String, CliError> {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes)
        .map_err(|error| CliError::other(format!("the operating system gives no random bytes: {error}")))?;
    Ok(given.map_or_else(|| hex::encode(bytes), str::to_owned))
}

/// How long the end of a command waits for the tasks of [`spawn_graceful`].
const GRACE: Duration = Duration::from_secs(10);

/// Announces the end of a command. Each of those tasks holds a receiver until it has finished.
static ENDING: LazyLock<watch::Sender<()>> = LazyLock::new(watch::Sender::default);

/// Starts a background task that must not be cut off. It gets a future that is ready once the command has ended.
pub(crate) fn spawn_graceful<F>(task: impl FnOnce(BoxFuture<'static, ()>) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let (mut ending, running) = (ENDING.subscribe(), ENDING.subscribe());
    let task = task(Box::pin(async move {
        ending.changed().await.ok();
    }));
    tokio::spawn(async move {
        task.await;
        drop(running);
    });
}

/// Runs `work` to its end on several threads. Blocking work that is still running then is abandoned after two seconds: it
/// must not keep a process that was asked to stop.
pub(crate) fn block_on<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    // As many workers as cores: a single one saves a tenth for one client, nothing for many, and would idle a node's cores.
    let runtime = Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| CliError::other(format!("cannot start threads: {error}")))?;
    // Without `dyn`, all that a command awaits is compiled three times: once for each place where the runtime polls it.
    let work: Pin<&mut dyn Future<Output = _>> = pin!(work);
    let done = runtime.block_on(work);
    ENDING.send_replace(());
    runtime.block_on(async { tokio::time::timeout(GRACE, ENDING.closed()).await.ok() });
    runtime.shutdown_timeout(Duration::from_secs(2));
    done
}

/// The signals that ask a process to stop. It listens from the moment it is made, so that a signal during the start is not
/// lost.
pub(crate) struct StopSignal {
    interrupt: Signal,
    terminate: Signal,
    hangup: Option<Signal>,
    stdin: Option<oneshot::Receiver<()>>,
}

impl StopSignal {
    /// Listens for SIGINT and SIGTERM.
    pub(crate) fn listen() -> Result<Self, CliError> {
        let (interrupt, terminate) = (on(SignalKind::interrupt())?, on(SignalKind::terminate())?);
        command_listens();
        Ok(Self { interrupt, terminate, hangup: None, stdin: None })
    }

    /// Stops when the terminal closes, too. A server does not: for it, SIGHUP means to look for new certificates.
    pub(crate) fn or_terminal_closes(mut self) -> Result<Self, CliError> {
        self.hangup = Some(on(SignalKind::hangup())?);
        Ok(self)
    }

    /// Stops when standard input ends, too: the parent process holds the other end, so that this one ends with it, however
    /// it ends.
    #[cfg(feature = "server")]
    pub(crate) fn or_stdin_closes(mut self) -> Self {
        let (closed, stdin) = oneshot::channel();
        // A thread of its own: a read that never returns must not hold back the end of the runtime.
        std::thread::spawn(move || {
            let mut input = std::io::stdin().lock();
            let mut ignored = [0; 256];
            while matches!(input.read(&mut ignored), Ok(1..)) {}
            drop(closed);
        });
        self.stdin = Some(stdin);
        self
    }

    /// Waits for the next request to stop and names it.
    pub(crate) async fn received(&mut self) -> &'static str {
        let stdin = async {
            match self.stdin.as_mut() {
                // The sender is only ever dropped: an error is the end of standard input.
                Some(stdin) => drop(stdin.await),
                None => std::future::pending().await,
            }
        };
        let hangup = async {
            match self.hangup.as_mut() {
                Some(hangup) => drop(hangup.recv().await),
                None => std::future::pending().await,
            }
        };
        let name = tokio::select! {
            _ = self.interrupt.recv() => "SIGINT",
            _ = self.terminate.recv() => "SIGTERM",
            () = hangup => "the terminal has closed",
            () = stdin => "standard input has ended",
        };
        command_stops();
        // Standard input ends only once; the next request is the signal of somebody who does not want to wait.
        self.stdin = None;
        name
    }
}

/// Listens for a signal from now on.
pub(crate) fn on(kind: SignalKind) -> Result<Signal, CliError> {
    signal(kind).map_err(|error| CliError::other(format!("cannot listen for signals: {error}")))
}

/// How long a command may take to notice a signal, and then how long cleaning up may take. Together they are less than the ten
/// seconds after which `docker stop` kills.
const LIMIT: Duration = Duration::from_secs(4);

type Actions = BTreeMap<u64, Box<dyn FnOnce() + Send>>;

/// Locked for good once the process is being ended.
static ACTIONS: Mutex<Actions> = Mutex::new(BTreeMap::new());
static NEXT_ACTION: AtomicU64 = AtomicU64::new(0);
static COMMAND_LISTENS: AtomicBool = AtomicBool::new(false);
static COMMAND_STOPS: AtomicBool = AtomicBool::new(false);

/// Call this first in `main`.
pub(crate) fn prepare() -> Result<(), CliError> {
    if is_process_one() { start_thread() } else { Ok(()) }
}

/// Call this before reporting a result. It does not return while a signal is ending the process, because cleaning up makes the
/// command fail.
pub(crate) fn yield_to_signal() {
    drop(actions());
}

/// Notes that the command handles the signals from now on.
fn command_listens() {
    COMMAND_LISTENS.store(true, Ordering::SeqCst);
}

/// Notes that the command has begun to shut down.
fn command_stops() {
    COMMAND_STOPS.store(true, Ordering::SeqCst);
}

/// Withdraws an action when it is dropped.
#[must_use]
pub(crate) struct Cleanup(u64);

impl Drop for Cleanup {
    fn drop(&mut self) {
        actions().remove(&self.0);
    }
}

/// Runs `action` on another thread before a signal ends the process. The command keeps running meanwhile.
pub(crate) fn on_termination(action: impl FnOnce() + Send + 'static) -> Result<Cleanup, CliError> {
    start_thread()?;
    let key = NEXT_ACTION.fetch_add(1, Ordering::Relaxed);
    actions().insert(key, Box::new(action));
    Ok(Cleanup(key))
}

/// Lets short work finish before a signal ends the process.
pub(crate) fn uninterrupted<T>(work: impl FnOnce() -> T) -> Result<T, CliError> {
    let (running, finished) = mpsc::channel::<()>();
    let _cleanup = on_termination(move || finished.recv().unwrap_or(()))?;
    let result = work();
    drop(running);
    Ok(result)
}

fn actions() -> MutexGuard<'static, Actions> {
    ACTIONS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn is_process_one() -> bool {
    std::process::id() == 1
}

fn start_thread() -> Result<(), CliError> {
    static STARTED: OnceLock<io::Result<()>> = OnceLock::new();
    let started = STARTED.get_or_init(|| {
        let ignored = ignored_signals();
        let mut signals =
            Signals::new([SIGINT, SIGTERM].into_iter().filter(|it| ignored >> (it - 1) & 1 == 0))?;
        let watch = move || signals.forever().for_each(handle);
        thread::Builder::new().name("termination".to_owned()).spawn(watch).map(drop)
    });
    started.as_ref().copied().map_err(|error| CliError::other(format!("cannot listen for signals: {error}")))
}

/// The mask of signals that stay ignored, as SIGINT is in the background jobs of a script.
fn ignored_signals() -> u64 {
    let status =
        fs::read_to_string("/proc/self/status").ok().filter(|_| !is_process_one()).unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0)
}

fn handle(signal: c_int) {
    if COMMAND_LISTENS.load(Ordering::SeqCst) {
        if !is_process_one() {
            return;
        }
        thread::sleep(LIMIT);
        if COMMAND_STOPS.load(Ordering::SeqCst) {
            return;
        }
    }
    let mut locked = actions();
    let (pending, (running, finished)) = (std::mem::take(&mut *locked), mpsc::channel::<()>());
    // On its own thread, because an unreachable store or disk must not keep the process.
    let clean_up = move || {
        pending.into_values().rev().for_each(|action| action());
        drop(running);
    };
    if thread::Builder::new().spawn(clean_up).is_ok() {
        finished.recv_timeout(LIMIT).ok();
    }
    if !is_process_one() {
        low_level::emulate_default_handler(signal).ok();
    }
    // Without exit handlers, which would destroy what other threads still use.
    low_level::exit(128 + signal);
}
