//! Bulk erasure removes exactly the selected values, and nothing without confirmation. `operations/admin/tests/rules` tests the
//! plans themselves.

use std::{collections::BTreeSet, fs};

use futures::TryStreamExt as _;
use quorate_client::{Ledger, LogIndex, LogRecord, OpKind, Transaction};
use quorate_tests::{
    cluster::{Cluster, binary},
    shell::Shell,
};

use crate::{
    access::{add, done},
    ranges::{fails, run, run_page, write},
};

/// The puts that still have their values, as `KEY@REVISION`.
async fn values(ledger: &Ledger) -> BTreeSet<String> {
    let records: Vec<_> = ledger.transactions(LogIndex::new(0), None, true).try_collect().await.unwrap();
    let operations = records.into_iter().flat_map(|record| match record {
        LogRecord::Transaction(transaction) => transaction.operations,
        _ => Vec::new(),
    });
    let puts = operations.filter(|operation| operation.kind == OpKind::Put && operation.value.is_some());
    puts.map(|put| format!("{}@{}", String::from_utf8_lossy(&put.key), put.revision)).collect()
}

/// Runs `step`, and returns the values that it erased, separated by spaces.
async fn erased_by(ledger: &Ledger, step: impl FnOnce()) -> String {
    let before = values(ledger).await;
    step();
    before.difference(&values(ledger).await).cloned().collect::<Vec<_>>().join(" ")
}

fn puts<const N: usize>(keys: [&str; N]) -> Transaction {
    keys.into_iter().fold(Transaction::new(), |transaction, key| transaction.put(key.to_owned(), "value"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_are_erased_by_prefix_by_age_and_from_a_list() {
    let mut cluster = Cluster::made_by(1, |out| {
        let mut init = std::process::Command::new(binary());
        init.args(["init", "--name", "test.example/closed", "--out"]).arg(out);
        init
    });
    cluster.start_all();
    let (shell, ledger) = (Shell::of(&cluster).operator(), cluster.client("trust").ledger("default"));
    let artifact = "ab".repeat(32);
    done(run(&shell, &format!("untrust hash:{artifact}")));
    ledger
        .commit(puts(["person/1/a", "person/1/b", "person/10", "log/1", "setting", "_import/x"]))
        .await
        .unwrap();
    ledger
        .commit(puts(["person/1/a", "log/2", "setting", "=a", "b", "c"]).delete("person/1/b"))
        .await
        .unwrap();
    let recent = write(&shell, &ledger, puts(["person/1/a", "log/3"])).await.time;

    assert_eq!(erased_by(&ledger, || nothing_is_erased_by_accident(&shell)).await, "");
    let erase = |line: &str| {
        done(run(&shell, &format!("erase {line} --i-understand default --max 9 -o json"))).document()
    };
    let erased = erased_by(&ledger, || assert_eq!(erase("--prefix person/1/")["erased"], "4")).await;
    assert_eq!(erased, "person/1/a@1 person/1/a@2 person/1/a@3 person/1/b@1");
    assert_eq!(erase("--prefix person/1/")["values"], "0");
    let by = async |line: String| erased_by(&ledger, || drop(erase(&line))).await;
    assert_eq!(by(format!("--prefix log/ --older-than {recent}")).await, "log/1@1 log/2@1");
    assert_eq!(by("--older-than 0s --keep-current".to_owned()).await, "setting@1");
    assert_eq!(by(format!("--older-than 0s --since {recent} --include-current")).await, "log/3@1");

    let key = add(&shell, "eraser", "eraser", "default");
    assert_eq!(erased_by(&ledger, || an_eraser_needs_a_list(&shell, &cluster, &key)).await, "=a@1 b@1");
    done(run(&shell, "access grant eraser --role auditor --ledger default"));
    ledger.commit(puts(["later"])).await.unwrap();
    let eraser = Shell::of(&cluster).with("QUORATE_API_KEY", &key);
    let by_prefix = || drop(done(run(&eraser, "erase --prefix later --i-understand default --max 1")));
    assert_eq!(erased_by(&ledger, by_prefix).await, "later@1");

    assert_eq!(by("--older-than 0s --include-current".to_owned()).await, "c@1 person/10@1 setting@2");
    assert!(values(&ledger).await.is_superset(&["_import/x@1".to_owned(), format!("{artifact}@1")].into()));
    assert_eq!(by("--prefix _import/ --include-protected".to_owned()).await, "_import/x@1");
    for _ in 0..2 {
        ledger.commit(puts(["person/4711"])).await.unwrap();
    }
    ledger.commit(puts(["person/4711/address"])).await.unwrap();
    let page = || assert_eq!(run_page(&shell, "docs/operations/erasure.md"), 9);
    assert_eq!(erased_by(&ledger, page).await, "person/4711/address@1 person/4711@2");
}

fn nothing_is_erased_by_accident(shell: &Shell) {
    let counted = done(run(shell, "erase --prefix person/1/ --dry-run -o json")).document();
    assert_eq!(
        [&counted["values"], &counted["keys"], &counted["current"], &counted["erased"]],
        ["4", "2", "1", "0"]
    );
    fs::write(shell.dir().join("wrong.csv"), "key,revision\nb,1\nb,2\n").unwrap();
    for (line, code, words) in [
        ("--prefix person/1/", 2, "--i-understand default --max 4"),
        ("--prefix person/1/ --i-understand other --max 4", 2, "nothing was erased"),
        ("--prefix person/1/ --i-understand default", 2, "needs --max"),
        ("--prefix person/1/ --i-understand default --max 3", 1, "4 values is more than --max 3"),
        ("--prefix= --i-understand default --max 99", 2, "a value is required"),
        ("--i-understand default --max 99", 2, "error"),
        ("--older-than 2999-01-01 --i-understand default --max 99", 2, "in the future"),
        ("--older-than 0s --i-understand default --max 99", 2, "--keep-current"),
        ("b --revision 1 --i-understand b --dry-run", 2, "cannot be used with"),
        ("--file wrong.csv --i-understand default --max 99", 4, "revision 2 of the key b"),
    ] {
        fails(&run(shell, &format!("erase {line}")), code, words);
    }
}

fn an_eraser_needs_a_list(operator: &Shell, cluster: &Cluster, key: &str) {
    let eraser = Shell::of(cluster).with("QUORATE_API_KEY", key);
    fails(&run(&eraser, "erase --prefix b --dry-run"), 1, "the role auditor");
    done(run(operator, "erase --prefix = --dry-run --out list.csv"));
    // A list that is repeated erases its values again, which must be harmless.
    for _ in 0..2 {
        done(run(&eraser, "erase --file list.csv --i-understand default --max 1"));
    }
    let rows = r#"{"key": "b", "revision": 1} {"key": "_import/x", "revision": 1}"#;
    let piped = |rows: &str| {
        eraser.script(&format!("echo '{rows}' | quorate erase --file - --i-understand default --max 1"))
    };
    fails(&piped(rows), 1, "nothing was erased: the list has 1 value that");
    let erased = done(piped(r#"{"key": "b", "revision": 1}"#));
    assert!(erased.stderr.contains("unchecked"), "{}", erased.stderr);
}
