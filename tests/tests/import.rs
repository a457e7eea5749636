//! `quorate import`: what a source holds arrives once, however often the command is run or killed; a changed source is refused.
//! The scenarios that need no process are in `records/import/tests/rules`.

mod qldb;
mod support;

use std::{
    fs,
    process::{Command, Stdio},
    time::Duration,
};

use quorate_tests::{
    cluster::{Cluster, binary},
    house, process,
    skip::{NO_SKIP, skip},
    turn,
};
use serde_json::json;

use self::support::{LIMIT, counts, history, refused, run, shell, warned};

#[test]
fn a_table_is_previewed_imported_and_updated() {
    let cluster = Cluster::start(1);
    let shell = shell(&cluster);
    let import = |rows: &str, options: &str| {
        format!("(echo id,who; {rows}) | quorate import csv - --prefix a/ {options}")
    };
    refused(
        &shell,
        &import("seq -f %g,ann 5000; printf 'big,%05000000d' 1", ""),
        1,
        "line 5002: the row is larger than the limit of 4,194,304",
    );
    let dry = warned(&shell, &import("seq -f %g,ann 100; echo 7,ann", "--dry-run --pad 4"), "skipping 1 row");
    assert_eq!((&dry["written"], &dry["left_out"]), (&json!("100"), &json!({"repeated": "1"})));
    assert_eq!(
        dry["preview"][4],
        json!({"key": {"utf8": "a/0005"}, "value": {"utf8": r#"{"id":"5","who":"ann"}"#}})
    );
    // Together these values are more than a node puts into one answer.
    assert_eq!(counts(&shell, &import("printf 'big%d,%04000000d\\n' $(seq 22)", "")), [0, 11]);
    refused(&shell, &import("echo big1,bob", ""), 1, "another value under the key a/big1");
    assert_eq!(counts(&shell, &import("printf 'big%d,%d\\n' $(seq 22)", "--update")), [0, 11]);
}

#[test]
fn a_history_arrives_once_through_kills_and_rivals() {
    let cluster = Cluster::start(3);
    let shell = shell(&cluster);
    let rows: Vec<String> = (0..600).map(|n| format!(r#"{{"id":{},"n":{n}}}"#, n % 3)).collect();
    fs::write(shell.dir().join("early"), rows[..500].join("\n")).unwrap();
    fs::write(shell.dir().join("later"), rows.join("\n")).unwrap();
    // The last batch of the shorter file differs from that of the longer one.
    fs::write(shell.dir().join("middle"), rows[..550].join("\n")).unwrap();
    let start = |file| {
        let mut command = Command::new(binary());
        command.args(["import", "jsonl", file, "--history"]).current_dir(shell.dir());
        command
            .env_clear()
            .envs(shell.variables())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    };
    for _ in 0..3 {
        let (size, mut rivals) = (cluster.size("default"), [start("early"), start("middle")]);
        while cluster.size("default") < size + 20
            && rivals.iter_mut().any(|each| each.try_wait().unwrap().is_none())
        {
            std::thread::sleep(Duration::from_millis(5));
        }
        for mut rival in rivals {
            rival.kill().unwrap();
            rival.wait().unwrap();
        }
    }
    let elsewhere = support::shell(&cluster).with("QUORATE_TRUST_DIR", shell.dir().join("other-trust"));
    let [there, written] = counts(&elsewhere, "quorate import jsonl later --history");
    assert!(there > 0 && there + written == 600, "{there} + {written}");
    assert_eq!(run(&shell, "quorate import jsonl - --history < later")["transactions"], "0");
    refused(
        &shell,
        "sed '9s/\"n\"/\"m\"/' later | quorate import jsonl - --history",
        10,
        "not the one that was imported",
    );
    for id in 0..3 {
        assert_eq!(
            history(&shell, &id.to_string()),
            rows.iter().skip(id).step_by(3).cloned().collect::<Vec<_>>()
        );
    }
}

#[test]
fn a_real_immudb_is_imported_and_compared() {
    turn::wait();
    let programs = binary().ancestors().nth(2).unwrap().join("immudb");
    if !programs.join("immudb").exists() {
        return skip(
            "NO real immudb is imported: `make long NAME=import` builds it, once",
            &["QUORATE_NEED_IMMUDB"],
        );
    }
    if Command::new("python3").arg("--version").output().is_err() {
        return skip("Python is not installed: NO real immudb is imported", &[NO_SKIP]);
    }
    let mut command = Command::new(house::root().join("tests/compare/import"));
    command.arg("--quorate").arg(binary()).arg("--programs").arg(programs).args([
        "--entries",
        "2500",
        "--speed",
        "100",
        "--revisions",
        "100",
    ]);
    let ran = process::output(&mut command, LIMIT);
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
}
