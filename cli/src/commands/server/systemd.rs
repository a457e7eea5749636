//! Reporting the state of the process to a supervisor such as systemd: one datagram to `$NOTIFY_SOCKET`
//! (<https://www.freedesktop.org/software/systemd/man/latest/sd_notify.html>).

use std::ffi::{OsStr, OsString};
use std::io;
use std::net::SocketAddr;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{self as unix, UnixDatagram};
use std::time::Duration;

use quorate_net::{http::probe, reachable};
use sd_notify::NotifyState;

/// How often the line in `systemctl status` is renewed.
const STATUS_EVERY: Duration = Duration::from_secs(2);

/// Says that the node serves, and from then on how it is. `http` is where it listens.
pub(super) fn serving(http: SocketAddr) {
    if socket().is_none() {
        return;
    }
    notify(NotifyState::Ready);
    tokio::spawn(report_status(reachable(http)));
    let limit = std::env::var("WATCHDOG_USEC").ok().and_then(|micros| micros.parse().ok());
    if let Some(micros @ 1..) = limit {
        tokio::spawn(feed_watchdog(Duration::from_micros(micros)));
    }
}

pub(super) fn stopping() {
    notify(NotifyState::Stopping);
}

/// Shows that tasks get to run, and no more. A restart helps neither a node with a fault nor one without a leader, and a flood at
/// a port must not bring one about.
async fn feed_watchdog(limit: Duration) {
    loop {
        notify(NotifyState::Watchdog);
        tokio::time::sleep(limit / 3).await;
    }
}

/// Passes on what monitoring sees.
async fn report_status(http: SocketAddr) {
    let mut reported = String::new();
    loop {
        let status = match probe(&http.to_string(), "/readyz", STATUS_EVERY).await {
            Ok(answer) if answer.status == 200 => answer.body,
            Ok(answer) => format!("not ready: {}", answer.body),
            Err(error) => format!("the HTTP port does not respond: {error}"),
        };
        if status != reported {
            // Each line would be a message of its own.
            notify(NotifyState::Status(&status.replace('\n', " ")));
            reported = status;
        }
        tokio::time::sleep(STATUS_EVERY).await;
    }
}

fn socket() -> Option<OsString> {
    std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty())
}

/// Sends `state` to the supervisor, if there is one.
fn notify(state: NotifyState<'_>) {
    let Some(socket) = socket() else {
        return;
    };
    if let Err(error) = send(&socket, state.clone()) {
        tracing::warn!(%error, state = state.to_string(), "cannot notify the supervisor");
    }
}

fn send(socket: &OsStr, state: NotifyState<'_>) -> io::Result<()> {
    let Some(name) = socket.as_bytes().strip_prefix(b"@") else { return sd_notify::notify(&[state]) };
    // The protocol allows a name in the abstract namespace, which `sd_notify` would take for a path.
    let address = unix::SocketAddr::from_abstract_name(name)?;
    UnixDatagram::unbound()?.send_to_addr(state.to_string().as_bytes(), &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A socket with a path needs `$NOTIFY_SOCKET`, so tests/tests/supervisor.rs tests it with a process.
    #[test]
    fn a_supervisor_is_told_by_abstract_name_and_one_that_is_gone_is_an_error() {
        let name = format!("quorate-test-{}", std::process::id());
        let socket = OsString::from(format!("@{name}"));
        assert!(send(&socket, NotifyState::Ready).is_err());

        let supervisor =
            UnixDatagram::bind_addr(&unix::SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        for (state, expected) in [(NotifyState::Ready, "READY=1"), (NotifyState::Stopping, "STOPPING=1")] {
            send(&socket, state).unwrap();
            let mut buffer = [0; 64];
            let length = supervisor.recv(&mut buffer).unwrap();
            assert_eq!(&buffer[..length], expected.as_bytes());
        }
    }
}
