//! Runs imports in a shell, and reads what they wrote.

use std::time::Duration;

use quorate_tests::{cluster::Cluster, shell::Shell};
use serde_json::Value;

pub(super) const LIMIT: Duration = Duration::from_secs(300);

pub(super) fn shell(cluster: &Cluster) -> Shell {
    Shell::of(cluster).with("QUORATE_OUTPUT", "json").with("QUORATE_TIMEOUT", "60s").within(LIMIT)
}

/// Runs a line in the folder of the cluster; it has to print a document.
#[track_caller]
pub(super) fn run(shell: &Shell, line: &str) -> Value {
    let ran = shell.script(&format!("cd \"$HOME\" && {line}"));
    assert_eq!(ran.code, 0, "{line}: {}", ran.stderr);
    ran.document()
}

#[track_caller]
pub(super) fn refused(shell: &Shell, line: &str, code: i32, message: &str) {
    let ran = shell.script(&format!("cd \"$HOME\" && {line}"));
    assert!(ran.code == code && ran.stderr.contains(message), "{line}: {} {}", ran.code, ran.stderr);
}

/// How many entries were there already, and how many an import wrote.
#[track_caller]
pub(super) fn counts(shell: &Shell, line: &str) -> [usize; 2] {
    let report = run(shell, line);
    ["already_there", "written"].map(|field| report[field].as_str().unwrap().parse().unwrap())
}

/// The values of a key, oldest first.
pub(super) fn history(shell: &Shell, key: &str) -> Vec<String> {
    let mut writes = run(shell, &format!("quorate history {key}"))["writes"].as_array().unwrap().clone();
    writes.sort_by_key(|write| write["revision"].as_str().unwrap().parse::<u64>().unwrap());
    writes.iter().map(|write| write["value"]["utf8"].as_str().unwrap_or("deleted").to_owned()).collect()
}

/// Runs a line that has to succeed with this warning.
#[track_caller]
pub(super) fn warned(shell: &Shell, line: &str, warning: &str) -> Value {
    let ran = shell.script(&format!("cd \"$HOME\" && {line}"));
    assert!(ran.code == 0 && ran.stderr.contains(warning), "{line}: {} {}", ran.code, ran.stderr);
    ran.document()
}
