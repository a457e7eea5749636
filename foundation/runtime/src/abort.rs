//! Stopping the process at once, with a reason.
//!
//! A node that cannot trust its disk or its own memory must not go on: what it would acknowledge or
//! sign next may be false. It does not unwind either, because half of a process (a consensus task
//! gone, the servers still answering) is worse than none. [`fatal`] prints why and aborts;
//! [`install_panic_hook`] makes every panic do the same. Crash recovery is the ordinary start.

use std::fmt::Display;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Prints `reason` to standard error and aborts the process. Never returns, runs no destructors.
///
/// `what` names the part that failed, for instance `"log store"`.
pub fn fatal(what: &str, reason: impl Display) -> ! {
    tracing::error!(part = what, reason = %reason, "fatal: stopping the process");
    eprintln!("quorate: fatal: {what}: {reason}");
    eprintln!(
        "quorate: the process stops now; what was acknowledged is on disk and is recovered at the next start"
    );
    std::process::abort();
}

/// Has the kernel write no image of this process when it crashes: its memory holds keys and values.
///
/// The limit is one byte, because the kernel ignores 0 where a program such as systemd-coredump takes the images (core(5)).
pub fn forbid_core_dumps() {
    let most = getrlimit(Resource::Core).maximum.map_or(1, |most| most.min(1));
    if let Err(error) = setrlimit(Resource::Core, Rlimit { current: Some(most), maximum: Some(most) }) {
        tracing::warn!(%error, "a crash may leave the keys of this node in a core dump");
    }
}

/// Makes every panic, in any thread or task, print its message and abort the process.
///
/// For the server only: a library or a test must be able to catch a panic.
pub fn install_panic_hook() {
    let previous = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        previous(panic);
        fatal("panic", panic);
    }));
}
