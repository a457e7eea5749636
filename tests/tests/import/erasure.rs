//! The records of an import reveal nothing about an erased row, and the import continues after an erasure.

use quorate_client::Transaction;
use quorate_tests::{cluster::Cluster, shell::Shell};

use super::support::{counts, history, refused, run, shell, warned};

/// The cursor that release 0.2.0 wrote for the row `p1,positive`.
const HASHED_NAME: &str = "_import/csv/368cfddb9c431a86";
const HASHED_CURSOR: &str = r#"{"prefix":"old/","position":{"unit":1,"digest":"368cfddb9c431a867192a0f2acfca8b04d81c9be01787129d09112c4d1e0d582","remaining":0},"counts":{"values":1,"deletes":0,"left_out":{}}}"#;

fn import(rows: &str, options: &str) -> String {
    format!("printf '%s\\n' id,result {rows} | quorate import csv - --history {options}")
}

/// The keys below `_import/`, each with all its values.
fn records(shell: &Shell) -> Vec<(String, Vec<String>)> {
    let scan = run(shell, "quorate scan --prefix _import/");
    let keys = scan["items"].as_array().unwrap().iter().map(|item| item["key"]["utf8"].as_str().unwrap());
    keys.map(|key| (key.to_owned(), history(shell, key))).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_cursor_does_not_depend_on_the_values_of_rows() {
    let cluster = Cluster::start(1);
    let shell = shell(&cluster).operator();
    let other = super::support::shell(&cluster).with("QUORATE_LEDGER", "other");
    run(&shell, "quorate ledger create other");
    run(&shell, &import("p1,positive p1,withdrawn", ""));
    run(&other, &import("p1,negative p1,confirmed", ""));
    let cursors = records(&shell);
    assert_eq!(cursors, records(&other));

    // A table that begins with the same key and another value is another history.
    assert_eq!(counts(&other, &import("p1,unclear", "")), [0, 1]);
    assert_eq!(counts(&other, &import("p1,negative p1,confirmed p2,x", "")), [2, 1]);
    assert_eq!(counts(&other, &import("p1,unclear", "")), [1, 0]);

    for (key, revision) in [("p1", 1), (cursors[0].0.as_str(), 2)] {
        run(&shell, &format!("quorate erase {key} --revision {revision} --i-understand {key}"));
    }
    refused(
        &shell,
        &import("p1,positive p1,changed p2,x", ""),
        10,
        "row 2 differs from revision 2 of the key p1",
    );
    let report = warned(&shell, &import("p1,removed p1,withdrawn p2,x", ""), "has erased 1 of the 2 rows");
    assert_eq!([&report["already_there"], &report["written"]], ["2", "1"]);

    let row = Transaction::new().put("old/p1", r#"{"id":"p1","result":"positive"}"#);
    cluster.client("trust").ledger("default").commit(row.put(HASHED_NAME, HASHED_CURSOR)).await.unwrap();
    let report = warned(&shell, &import("p1,positive p1,withdrawn", "--prefix old/"), "an earlier release");
    assert_eq!([&report["already_there"], &report["written"]], ["1", "1"]);
    assert!(!history(&shell, HASHED_NAME)[1].contains("digest"));
}
