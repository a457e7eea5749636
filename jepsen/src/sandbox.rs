//! Runs this program again in namespaces of its own, so that nothing of a run remains, however it ends.
//!
//! The kernel ends all processes of a process namespace with its first one, and removes networks and mounts with the last process
//! that uses them. Nothing has a name outside, so runs cannot meet, and no packet leaves the machine. Only if this program itself
//! is killed with SIGKILL, its folder of temporary files stays.

use std::{fs, path::Path, process::ExitCode, time::Duration};

use quorate_tests::clock::now;
use tokio::process::Command;

/// Set inside.
const INSIDE: &str = "QUORATE_JEPSEN_INSIDE";

/// The new process ends with this one, and all others end with it.
const NEW_NAMESPACES: [&str; 10] = [
    "--pdeathsig",
    "KILL",
    "--",
    "unshare",
    "--net",
    "--pid",
    "--fork",
    "--kill-child",
    "--mount-proc",
    "--",
];

/// Whether this process is the one that was run again.
pub fn is_inside() -> bool {
    std::env::var_os(INSIDE).is_some()
}

/// Runs this program with the same arguments, until it ends or `interrupted` completes, and removes its files.
pub async fn run(interrupted: impl Future<Output = ()>) -> ExitCode {
    if !rustix::process::geteuid().is_root() {
        eprintln!(
            "error: nodes with networks of their own need root: use sudo, or --loopback for faults without a network"
        );
        return ExitCode::from(2);
    }
    for (program, package) in [("ip", "iproute2"), ("nft", "nftables"), ("iptables-legacy", "iptables")] {
        if let Err(error) = Command::new(program).arg("-V").output().await {
            eprintln!(
                "error: {program} cannot be run ({error}): install {package}, or use --loopback for faults without a network"
            );
            return ExitCode::from(2);
        }
    }
    let folder =
        tempfile::Builder::new().prefix("quorate-jepsen-").tempdir().expect("a temporary directory").keep();
    let program = std::env::current_exe().expect("the path of this program");
    let mut again = Command::new("setpriv");
    again.args(NEW_NAMESPACES).arg(program).args(std::env::args_os().skip(1));
    again.env(INSIDE, "1").env("TMPDIR", &folder).kill_on_drop(true);
    let code = match again.spawn() {
        Ok(mut child) => tokio::select! {
            ended = child.wait() => ended.ok().and_then(|ended| ended.code()).unwrap_or(1),
            () = interrupted => {
                child.kill().await.ok();
                eprintln!("interrupted; everything is ended");
                130
            }
        },
        Err(error) => {
            eprintln!("error: setpriv (util-linux) cannot be run: {error}");
            2
        }
    };
    remove(&folder).await;
    ExitCode::from(u8::try_from(code).unwrap_or(1))
}

/// Processes that were killed may still write for a moment.
async fn remove(folder: &Path) {
    let begun = now();
    while fs::remove_dir_all(folder).is_err() && folder.exists() {
        if begun.elapsed() > Duration::from_secs(10) {
            eprintln!("warning: {} cannot be removed", folder.display());
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
