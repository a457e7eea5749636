//! What this process asks of the operating system: threads, random numbers, signals.

use std::future::Future;
#[cfg(feature = "server")]
use std::io::Read as _;
use std::pin::{Pin, pin};
use std::time::Duration;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::runtime::Builder;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::oneshot;

use crate::error::CliError;
use crate::output::text;
use crate::termination;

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

/// Runs `work` to its end on several threads. Blocking work that is still running then is abandoned after two seconds: it
/// must not keep a process that was asked to stop.
pub(crate) fn block_on<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    // As many workers as cores: a single one saves a tenth for one client, nothing for many, and would idle a node's cores.
    let runtime = Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(|error| CliError::other(format!("cannot start threads: {error}")))?;
    // Without `dyn`, all that a command awaits is compiled three times: once for each place where the runtime polls it.
    let work: Pin<&mut dyn Future<Output = _>> = pin!(work);
    let done = runtime.block_on(work);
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
        termination::command_listens();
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
        termination::command_stops();
        // Standard input ends only once; the next request is the signal of somebody who does not want to wait.
        self.stdin = None;
        name
    }
}

/// Listens for a signal from now on.
pub(crate) fn on(kind: SignalKind) -> Result<Signal, CliError> {
    signal(kind).map_err(|error| CliError::other(format!("cannot listen for signals: {error}")))
}
