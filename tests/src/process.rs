//! Runs commands with time limits.

use std::{
    io::Read,
    panic::AssertUnwindSafe,
    process::{Child, Command, ExitCode, ExitStatus, Output, Stdio},
    thread,
    time::Duration,
};

use futures::FutureExt as _;
use tokio::signal::unix::{SignalKind, signal as signals};

use crate::clock::now;

/// Runs a command to its end, and gives its status and all its output.
///
/// # Panics
/// If it cannot be run, or does not end within `limit`; it is killed then.
pub fn output(command: &mut Command, limit: Duration) -> Output {
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.unwrap_or_else(|error| panic!("{command:?} cannot be run: {error}"));
    let (stdout, stderr) = (drain(child.stdout.take()), drain(child.stderr.take()));
    let ended = wait(&mut child, limit);
    if !ended {
        child.kill().expect("a process of ours can be killed");
    }
    let status = child.wait().expect("a process of ours can be waited for");
    let [stdout, stderr] = [stdout, stderr].map(|reader| reader.join().expect("the reader ends"));
    assert!(ended, "{command:?} did not end within {limit:?}:\n{}", String::from_utf8_lossy(&stderr));
    Output { status, stdout, stderr }
}

/// Waits until a process ends; `false` if it does not within `limit`.
pub fn wait(child: &mut Child, limit: Duration) -> bool {
    let start = now();
    while child.try_wait().expect("a process of ours can be asked").is_none() {
        if now() - start > limit {
            return false;
        }
        thread::sleep(Duration::from_millis(10));
    }
    true
}

/// Sends a signal such as `CONT` to a process of ours.
pub fn send(pid: u32, signal: &str) {
    let sent = Command::new("kill").args([format!("-{signal}"), pid.to_string()]).status();
    assert!(sent.expect("kill can be run").success(), "a process of ours can be signalled");
}

/// Sends a signal such as `TERM` and waits until the process has ended. After `limit` it is killed.
pub fn signal(child: &mut Child, signal: &str, limit: Duration) -> ExitStatus {
    send(child.id(), signal);
    if !wait(child, limit) {
        child.kill().expect("a process of ours can be killed");
    }
    child.wait().expect("a process of ours can be waited for")
}

/// Runs the scenario of a program, or says why it did not end and gives the exit code. When the program is interrupted, the scenario
/// is dropped at its next wait, which ends its nodes.
///
/// It is not spawned: scenarios block while they run commands. On a worker, that would hold up the clients whose waits are measured.
pub async fn scenario<T>(work: impl Future<Output = T>) -> Result<T, ExitCode> {
    tokio::select! {
        biased;
        () = interrupted() => {
            eprintln!("interrupted; everything is ended");
            Err(ExitCode::from(130))
        }
        ended = AssertUnwindSafe(work).catch_unwind() => ended.map_err(|_| {
            eprintln!("something is not as it must be: see above");
            ExitCode::FAILURE
        }),
    }
}

/// Returns when this process is asked to end.
async fn interrupted() {
    match signals(SignalKind::terminate()) {
        Ok(mut terminate) => tokio::select! {
            _ = tokio::signal::ctrl_c() => {}
            _ = terminate.recv() => {}
        },
        Err(_) => drop(tokio::signal::ctrl_c().await),
    }
}

/// Reads a pipe to its end, so that a process with much output is never blocked.
fn drain(pipe: Option<impl Read + Send + 'static>) -> thread::JoinHandle<Vec<u8>> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            pipe.read_to_end(&mut bytes).expect("a pipe can be read");
        }
        bytes
    })
}
