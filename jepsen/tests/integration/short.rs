//! A short run on the loopback address, as docs/reliability.md shows it: clients make calls, nodes fail and recover, and
//! every response is checked.

use std::process::Command;

#[test]
fn a_minute_of_faults_leaves_no_finding() {
    let out = tempfile::tempdir().unwrap();
    let mut run = Command::new(env!("CARGO_BIN_EXE_quorate-jepsen"));
    run.args(["--loopback", "run", "--nodes", "3", "--seconds", "75", "--out"]).arg(out.path());
    let status = run.status().unwrap();
    let kept = if status.success() { None } else { Some(out.keep()) };
    assert!(kept.is_none(), "the history and the files of the nodes are in {kept:?}");
}
