//! Reporting the state of the process to a supervisor such as systemd: one datagram to `$NOTIFY_SOCKET`
//! (<https://www.freedesktop.org/software/systemd/man/latest/sd_notify.html>).

use std::ffi::{OsStr, OsString};
use std::io;
use std::net::{self, Ipv4Addr, Ipv6Addr};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

use crate::commands::health::http_get;

const READY: &str = "READY=1";
pub(super) const STOPPING: &str = "STOPPING=1";

/// How often the line in `systemctl status` is renewed.
const STATUS_EVERY: Duration = Duration::from_secs(2);

/// Says that the node serves, and from then on how it is. `http` is where it listens.
pub(super) fn serving(http: net::SocketAddr) {
    if socket().is_none() {
        return;
    }
    notify(READY);
    tokio::spawn(report_status(http));
    let limit = std::env::var("WATCHDOG_USEC").ok().and_then(|micros| micros.parse().ok());
    if let Some(micros @ 1..) = limit {
        tokio::spawn(feed_watchdog(Duration::from_micros(micros)));
    }
}

/// Shows that tasks get to run, and no more. A restart helps neither a node with a fault nor one without a leader, and a flood at
/// a port must not bring one about.
async fn feed_watchdog(limit: Duration) {
    loop {
        notify("WATCHDOG=1");
        tokio::time::sleep(limit / 3).await;
    }
}

/// Passes on what monitoring sees.
async fn report_status(mut http: net::SocketAddr) {
    if http.ip().is_unspecified() {
        http.set_ip(if http.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() });
    }
    let mut reported = String::new();
    loop {
        let status = match http_get(&http.to_string(), "/readyz", STATUS_EVERY).await {
            Ok(answer) if answer.status == 200 => answer.body,
            Ok(answer) => format!("not ready: {}", answer.body),
            Err(error) => format!("the HTTP port does not answer: {error}"),
        };
        if status != reported {
            // Each line would be a message of its own.
            notify(&format!("STATUS={}", status.replace('\n', " ")));
            reported = status;
        }
        tokio::time::sleep(STATUS_EVERY).await;
    }
}

fn socket() -> Option<OsString> {
    std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty())
}

/// Sends `state` to the supervisor, if there is one.
pub(super) fn notify(state: &str) {
    let Some(socket) = socket() else {
        return;
    };
    if let Err(error) = send(&socket, state) {
        tracing::warn!(%error, state, "cannot notify the supervisor");
    }
}

/// A name that starts with `@` is in the abstract namespace of Linux.
fn send(socket: &OsStr, state: &str) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(by: &UnixDatagram) -> String {
        let mut buffer = [0; 64];
        let length = by.recv(&mut buffer).unwrap();
        String::from_utf8(buffer[..length].to_vec()).unwrap()
    }

    #[test]
    fn a_supervisor_is_told_by_path_or_abstract_name() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let supervisor = UnixDatagram::bind(&path).unwrap();
        send(path.as_os_str(), READY).unwrap();
        assert_eq!(received(&supervisor), "READY=1");

        let name = format!("quorate-test-{}", std::process::id());
        let supervisor = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        send(OsStr::new(&format!("@{name}")), STOPPING).unwrap();
        assert_eq!(received(&supervisor), "STOPPING=1");
    }

    #[test]
    fn a_supervisor_that_is_gone_is_an_error_and_no_panic() {
        let dir = tempfile::tempdir().unwrap();
        assert!(send(dir.path().join("gone").as_os_str(), READY).is_err());
    }
}
