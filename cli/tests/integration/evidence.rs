//! A node that was copied and signs two histories convicts itself: the command line keeps the proof, and checks it.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::Value;

use crate::support::Server;

fn told(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).map(|entries| entries.map(|entry| entry.unwrap().path()));
    entries.map(Iterator::collect).unwrap_or_default()
}

/// Two copies of one node with different histories, and their client's directory. The default trust store has seen the left one.
fn forked(home: &Path) -> (Server, Server, PathBuf) {
    let node = Server::start(home, "a");
    let folder = node.folder.clone();
    assert!(node.command(&folder, &["put", "greeting", "hello"]).status.success());
    let (left, right) = node.split("copy");
    let elsewhere = home.join("elsewhere").display().to_string();
    let put = right.command(&folder, &["put", "balance", "2", "--trust-dir", &elsewhere]);
    assert!(put.status.success(), "{}", told(&put));
    assert!(left.command(&folder, &["put", "balance", "1"]).status.success());
    (left, right, folder)
}

#[test]
fn two_histories_under_one_key_are_found_kept_and_verified() {
    let home = tempfile::tempdir().unwrap();
    let (left, right, folder) = forked(home.path());
    let lie = right.command(&folder, &["get", "balance"]);
    assert_eq!(lie.status.code(), Some(10), "{}", told(&lie));
    let kept = files(&home.path().join(".local/state/quorate/evidence"));
    let [file] = kept.as_slice() else { panic!("{kept:?} after: {}", told(&lie)) };
    let name = file.display().to_string();
    assert!(name.contains("/evidence-default-"), "{name}");
    assert!(told(&lie).contains(&name) && told(&lie).contains("quorate evidence verify"), "{}", told(&lie));

    let verified = left.command(&folder, &["evidence", "verify", &name, "-o", "json"]);
    assert_eq!(verified.status.code(), Some(0), "{}", told(&verified));
    let verified: Value = serde_json::from_slice(&verified.stdout).unwrap();
    assert_eq!((&verified["lie"], &verified["verdict"]), (&"fork".into(), &"guilty".into()));
    assert!(verified["keys"][0].as_str().unwrap().ends_with("/node/1"), "{verified}");

    // One changed character, and it proves nothing.
    let altered = home.path().join("altered.json");
    fs::write(&altered, fs::read_to_string(file).unwrap().replacen("node/1 ", "node/1 A", 1)).unwrap();
    let altered = left.command(&folder, &["evidence", "verify", &altered.display().to_string()]);
    assert_eq!(altered.status.code(), Some(10), "{}", told(&altered));
}

/// This needs its own nodes, because the first client that sees the fork submits the evidence, which stops them.
#[test]
fn a_new_client_finds_two_histories_by_comparing_the_replicas() {
    let home = tempfile::tempdir().unwrap();
    let (left, right, folder) = forked(home.path());
    let both = format!("{},{}", left.endpoint(), right.endpoint());
    let [trust, proofs] = ["fresh", "proofs"].map(|name| home.path().join(name).display().to_string());
    let place = ["--endpoints", &both, "--trust-dir", &trust, "--evidence-dir", &proofs];
    let status = left.command(&folder, &[&["status", "-o", "json"][..], &place].concat());
    assert_eq!(status.status.code(), Some(10), "{}", told(&status));
    let document: Value = serde_json::from_slice(&status.stdout).unwrap();
    assert_eq!((&document["roots"], &document["verified"]), (&"differ".into(), &true.into()), "{document}");
    assert_eq!(files(Path::new(&proofs)), [PathBuf::from(document["evidence"].as_str().unwrap())]);
}

#[test]
fn replicas_that_agree_are_proven_to() {
    let home = tempfile::tempdir().unwrap();
    let node = Server::start(home.path(), "a");
    let folder = node.folder.clone();
    assert!(node.command(&folder, &["put", "greeting", "hello"]).status.success());
    // The same replica twice is enough to see what is proven.
    let (left, right) = node.split("copy");
    let both = format!("{},{}", left.endpoint(), right.endpoint());
    let status = left.command(&folder, &["status", "-o", "yaml", "--endpoints", &both]);
    let document = String::from_utf8(status.stdout.clone()).unwrap();
    assert_eq!(status.status.code(), Some(0), "{}{document}", told(&status));
    assert!(
        document.contains("\nroots: \"equal\"\n") && document.contains("\nverified: true\n"),
        "{document}"
    );
    assert_eq!(document.matches("signed_by_itself: true").count(), 2, "{document}");
}
