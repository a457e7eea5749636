//! A command whose own disk or output fails says what the cluster has done, and leaves no key that nobody holds.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Output, Stdio};

use serde_json::Value;

use crate::support::Server;

/// Runs a command as the operator, in `home`, with documents as output.
fn run(node: &Server, home: &Path, line: &str, stdout: Stdio) -> Output {
    let mut command = node.prepare(&node.folder, &line.split(' ').collect::<Vec<_>>());
    command.env("QUORATE_CERT", node.folder.join("operator/operator.crt"));
    command.env("QUORATE_CERT_KEY", node.folder.join("operator/operator.key"));
    command.env("QUORATE_OUTPUT", "json").env("QUORATE_TRUST_DIR", "trust");
    command.current_dir(home).stdout(stdout).output().unwrap()
}

fn full() -> Stdio {
    File::options().write(true).open("/dev/full").unwrap().into()
}

fn closed() -> Stdio {
    std::io::pipe().unwrap().1.into()
}

#[track_caller]
fn assert_fails(output: &Output, changed: bool, words: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    let error: Value = serde_json::from_str(stderr.lines().last().unwrap()).unwrap();
    assert_eq!((output.status.code(), error["changed"] == true), (Some(1), changed), "{error}");
    assert!(error["error"].as_str().unwrap().contains(words), "{error}");
}

/// Makes every later save fail: a directory has the name of the temporary file.
fn block_trust_store(directory: &Path) {
    let files: Vec<_> = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).collect();
    for file in files.iter().filter(|file| file.extension().is_some_and(|it| it == "trust")) {
        fs::create_dir(file.with_extension("new")).unwrap();
    }
}

#[test]
fn a_local_failure_does_not_hide_a_change() {
    let home = tempfile::tempdir().unwrap();
    let (home, node) = (home.path(), Server::start(home.path(), "a"));
    let run = |line: &str, stdout| run(&node, home, line, stdout);
    let succeed = |line: &str| {
        let output = run(line, Stdio::piped());
        let [stdout, stderr] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
        assert!(output.status.success(), "{line}: {stderr}");
        (serde_json::from_str::<Value>(&stdout).unwrap(), stderr)
    };

    assert_fails(&run("put k 0 --receipt nowhere/receipt", Stdio::null()), false, "nowhere/receipt");
    assert_fails(
        &run("put k 1", full()),
        true,
        "applied 1 change of this command; its last transaction is at",
    );
    assert_fails(&run("put k 2 --receipt /dev/full", Stdio::null()), true, "the write itself is done");
    assert_fails(&run("ledger create one", full()), true, "applied 1 change");
    assert_fails(&run("access list", full()), false, "stdout");

    assert_fails(
        &run("access add a --role reader --ledger one --out /proc/a", Stdio::null()),
        false,
        "/proc/a",
    );
    assert_fails(&run("access add a --role reader --ledger one", full()), true, "is now revoked");
    assert_fails(&run("access key a", closed()), true, "is now revoked");
    assert_fails(&run("access key a --out /dev/full", Stdio::null()), true, "is now revoked");
    assert!(!run("access key unknown --out unused.key", Stdio::null()).status.success());
    assert!(!home.join("unused.key").exists());
    let valid_keys = || {
        let access = succeed("access list").0;
        let principal = access["principals"].as_array().unwrap().iter().find(|it| it["name"] == "a").unwrap();
        principal["keys"].as_array().unwrap().iter().filter(|key| key["state"] == "valid").count()
    };
    assert_eq!(valid_keys(), 0);
    assert_fails(&run("access key a --out a.key", full()), true, "applied 1 change");
    assert_eq!((valid_keys(), home.join("a.key").exists()), (1, true));

    let invite = format!("member invite --host b.example --authority {}/authority", node.folder.display());
    assert_fails(&run(&format!("{invite} --out /proc/b"), Stdio::null()), false, "/proc/b");
    assert_eq!(succeed("member list").0["invitations"], Value::Array(Vec::new()));
    assert_fails(&run(&invite, closed()), true, "nobody holds the invitation");

    succeed("ledger list");
    block_trust_store(&home.join("trust"));
    let (written, stderr) = succeed("put k 3");
    assert_eq!(written["revision"], "3");
    assert_eq!(stderr.matches("the change is done, but the checkpoint").count(), 1, "{stderr}");
    succeed("append event");
    succeed("ledger create two");
    assert_fails(&run("get k", Stdio::null()), false, "trust store");
}
