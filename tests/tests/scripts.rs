//! What scripts get from the command line: outputs where they were wanted, whole lists, and errors that a program can read.

use std::fs;

use quorate_tests::{
    cluster::Cluster,
    shell::{Ran, Shell},
};
use serde_json::Value;

/// Runs a line in the folder of the cluster; it has to succeed.
#[track_caller]
fn script(shell: &Shell, line: &str) -> Ran {
    let ran = shell.script(&format!("cd \"$HOME\" && {line}"));
    assert_eq!(ran.code, 0, "{line}: {}{}", ran.stdout, ran.stderr);
    ran
}

/// What a command says on stderr: every line is a document.
#[track_caller]
fn said(ran: &Ran) -> Vec<Value> {
    let parse = |line: &str| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
    ran.stderr.lines().map(parse).collect()
}

#[test]
fn a_receipt_goes_where_it_was_wanted() {
    let cluster = Cluster::start(3);
    let shell = Shell::of(&cluster);
    script(&shell, "mkfifo pipe && { timeout 20 cat pipe > got & quorate put k v --receipt pipe && wait; }");
    script(&shell, "test -p pipe && quorate verify --receipt got");
    script(&shell, "ln -s kept link && quorate get k --receipt link && test -L link");
    script(&shell, "test -f kept && quorate verify --receipt kept --key k");
    script(&shell, "echo before > both && quorate get k -q --receipt /dev/stdout >> both");
    let both = fs::read_to_string(cluster.path().join("both")).unwrap();
    assert!(both.starts_with("before\n") && both.len() > 200 && both.trim_end().ends_with('v'), "{both}");
    script(&shell, "quorate checkpoint --out /dev/null && test -c /dev/null");
    let unsaved = shell.run(["put", "saved", "v", "--receipt", "/dev/full", "-o", "json"]);
    let error = said(&unsaved).pop().unwrap();
    assert_eq!((unsaved.code, &error["reason"]), (1, &Value::from("file")), "{error}");
    assert!(error["error"].as_str().unwrap().contains("the write itself is done"), "{error}");
    assert_eq!(shell.run(["get", "saved"]).code, 0);
}

#[test]
fn a_list_is_whole_or_says_that_it_is_not() {
    const FILES: usize = 1_001;
    let cluster = Cluster::start(3);
    let shell = Shell::of(&cluster).within(std::time::Duration::from_secs(120));
    script(
        &shell,
        &format!("mkdir d && for i in $(seq {FILES}); do echo $i > d/$i; done && quorate notarize d -q"),
    );
    script(&shell, "quorate delete notary/indexed");
    let keys = script(&shell, "quorate scan --keys-only -q");
    assert_eq!((keys.stdout.lines().count(), keys.stderr.as_str()), (FILES, ""));
    assert_eq!(script(&shell, "quorate scan -q").stdout.lines().count(), FILES + 1, "with its head");
    let all = script(&shell, "quorate scan --reverse -o json").document();
    assert_eq!((all["items"].as_array().unwrap().len(), &all["complete"]), (FILES, &Value::from(true)));

    for (limit, complete) in [(1, false), (1_000, false), (FILES, true)] {
        let cut = script(&shell, &format!("quorate scan --limit {limit} -q"));
        assert_eq!(cut.stdout.lines().count(), limit + 1);
        assert_eq!(cut.stderr.contains("there are more"), !complete, "--limit {limit}: {}", cut.stderr);
        let cut = script(&shell, &format!("quorate scan --limit {limit} -q -o json"));
        assert_eq!(cut.document()["complete"], complete);
        assert_eq!(said(&cut).iter().any(|remark| remark["warning"] == true), !complete);
    }
    script(&shell, "quorate put k 1 && quorate put k 2");
    let last = script(&shell, "quorate history k --limit 1 -q");
    assert!(last.stdout.lines().count() == 2 && last.stderr.contains("there are more"), "{last:?}");
    assert_eq!(script(&shell, "quorate history k --limit 2 -q").stderr, "");
}

#[test]
fn every_error_is_a_document_with_a_reason() {
    let mut cluster = Cluster::start(3);
    let shell = Shell::of(&cluster);
    assert_eq!(shell.run(["put", "k", "v"]).code, 0);
    let colliding = ["--node", "1=127.0.0.1:31750", "--node", "2=127.0.0.1:31760"];
    let init = [&["init", "--name", "test.example/c", "--out", "made"][..], &colliding].concat();
    let cases: [(&[&str], i32, &str, &str); 10] = [
        (&["get"], 2, "usage", "<KEY>"),
        (&["sacn"], 2, "usage", "'scan'"),
        (&["scan", "--limit", "0"], 2, "usage", "--limit"),
        (&["put", "k", "w", "--if-absent"], 1, "precondition_failed", "--if-absent"),
        (&["put", "k", "w", "--if-revision", "7"], 1, "precondition_failed", "--if-revision 7"),
        (&["ledger", "create", "default"], 1, "ledger_exists", "exists already"),
        (&["get", "k", "-l", "nowhere"], 4, "unknown_ledger", "nowhere"),
        (&["get", ""], 2, "invalid_argument", "key"),
        (&["member", "list"], 1, "operator_only", "--cert operator/operator.crt"),
        (&init, 2, "usage", "node 1 for nodes and node 2 for nodes"),
    ];
    for (arguments, code, reason, words) in cases {
        let ran = shell.run(arguments.iter().chain(&["-o", "json"]));
        let error = said(&ran).pop().unwrap_or_else(|| panic!("{arguments:?} says nothing"));
        assert_eq!((ran.code, ran.stdout.as_str()), (code, ""), "{arguments:?}: {error}");
        assert_eq!((&error["kind"], &error["exit"]), (&Value::from("error"), &Value::from(code)));
        assert_eq!(error["reason"], reason, "{arguments:?}: {error}");
        assert!(error.to_string().contains(words), "{arguments:?}: {error}");
    }
    assert!(!cluster.path().join("made").exists());

    cluster.kill(2);
    let status = shell.run(["status"]);
    assert!(status.stdout.contains("no answer"), "{}", status.stdout);
    assert!(!status.stdout.contains("not asked"), "{}", status.stdout);
}
