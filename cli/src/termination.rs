//! Ends the process on SIGTERM and SIGINT, when the command does not do so itself.
//!
//! Contract: the kernel does not deliver a signal without a handler to process 1 of a container. There, a thread of this module
//! handles both signals from the start, whatever the command is blocked in, and exits with 128 plus the signal's number. Any other
//! process gets that thread only once it has something to [clean up](on_termination), and is still ended by the signal itself.
//!
//! A command that listens with [`StopSignal`](crate::process::StopSignal) decides how it ends. Process 1 is ended only if that
//! command does not notice the signal in time, for example because it is still starting or its output is blocked.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::time::Duration;
use std::{fs, io, thread};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level;

use crate::error::CliError;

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
pub(crate) fn command_listens() {
    COMMAND_LISTENS.store(true, Ordering::SeqCst);
}

/// Notes that the command has begun to shut down.
pub(crate) fn command_stops() {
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
