//! `quorate import`: what a source holds arrives once, however often the command is run or killed; a changed source is refused.

use std::{
    fs,
    process::{Command, Stdio},
    time::Duration,
};

use quorate_s3_server::{ACCESS_KEY, BUCKET, SECRET_KEY, Store};
use quorate_tests::{
    cluster::{Cluster, binary},
    house, process,
    python::Python,
    shell::Shell,
    skip::{NO_SKIP, skip},
    turn,
};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(300);

fn shell(cluster: &Cluster) -> Shell {
    Shell::of(cluster).with("QUORATE_OUTPUT", "json").with("QUORATE_TIMEOUT", "60s").within(LIMIT)
}

/// Runs a line in the folder of the cluster; it has to print a document.
#[track_caller]
fn run(shell: &Shell, line: &str) -> Value {
    let ran = shell.script(&format!("cd \"$HOME\" && {line}"));
    assert_eq!(ran.code, 0, "{line}: {}", ran.stderr);
    ran.document()
}

#[track_caller]
fn refused(shell: &Shell, line: &str, code: i32, message: &str) {
    let ran = shell.script(&format!("cd \"$HOME\" && {line}"));
    assert!(ran.code == code && ran.stderr.contains(message), "{line}: {} {}", ran.code, ran.stderr);
}

/// How many entries were there already, and how many an import wrote.
#[track_caller]
fn counts(shell: &Shell, line: &str) -> [usize; 2] {
    let report = run(shell, line);
    ["already_there", "written"].map(|field| report[field].as_str().unwrap().parse().unwrap())
}

/// The values of a key, oldest first.
fn history(shell: &Shell, key: &str) -> Vec<String> {
    let mut writes = run(shell, &format!("quorate history {key}"))["writes"].as_array().unwrap().clone();
    writes.sort_by_key(|write| write["revision"].as_str().unwrap().parse::<u64>().unwrap());
    writes.iter().map(|write| write["value"]["utf8"].as_str().unwrap_or("deleted").to_owned()).collect()
}

#[test]
fn a_later_export_of_a_table_adds_only_what_is_new() {
    let cluster = Cluster::start(1);
    let shell = shell(&cluster);
    let import = |rows: &str, options: &str| {
        format!("(echo id,who; {rows}) | quorate import csv - --prefix a/ {options}")
    };
    refused(&shell, &import("seq -f %g,ann 5000; echo 1,2,3", ""), 1, "line 5002");
    assert_eq!(counts(&shell, &import("seq -f %g,ann 100", "--dry-run")), [0, 100]);
    assert_eq!(counts(&shell, &import("seq -f %g,ann 100", "")), [0, 100]);
    // Newest first: a whole transaction of new rows comes before the known ones.
    assert_eq!(counts(&shell, &import("seq -f %g,ann 4300 -1 51", "")), [50, 4_200]);
    refused(&shell, &import("echo 60,bob", ""), 1, "another value under the key a/60");
    assert_eq!(counts(&shell, &import("echo 60,bob; echo 61,ann", "--update")), [1, 1]);
    assert_eq!(history(&shell, "a/60"), [r#"{"id":"60","who":"ann"}"#, r#"{"id":"60","who":"bob"}"#]);
    run(&shell, "quorate delete a/61");
    let report = run(&shell, &import("echo 61,ann", "--update"));
    assert_eq!(
        (&report["written"], &report["left_out"]),
        (&json!("0"), &json!({"removed_from_ledger": "1"}))
    );
    refused(&shell, &import("printf 'big,%05000000d' 1", ""), 1, "row 1, key a/big");
    // Together these values are more than a node puts into one answer.
    assert_eq!(counts(&shell, &import("printf 'big%d,%04000000d\\n' $(seq 22)", "")), [0, 11]);
    assert_eq!(counts(&shell, &import("printf 'big%d,%d\\n' $(seq 22)", "--update")), [0, 11]);
}

#[test]
fn a_history_arrives_once_through_kills_and_rivals() {
    let cluster = Cluster::start(3);
    let shell = shell(&cluster);
    let rows: Vec<String> = (0..600).map(|n| format!(r#"{{"id":{},"n":{n}}}"#, n % 3)).collect();
    fs::write(shell.dir().join("early"), rows[..500].join("\n")).unwrap();
    fs::write(shell.dir().join("later"), rows.join("\n")).unwrap();
    let start = || {
        let mut command = Command::new(binary());
        command.args(["import", "jsonl", "early", "--history"]).current_dir(shell.dir());
        command
            .env_clear()
            .envs(shell.variables())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    };
    for _ in 0..3 {
        let (size, mut rivals) = (cluster.size("default"), [start(), start()]);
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
    let elsewhere = self::shell(&cluster).with("QUORATE_TRUST_DIR", shell.dir().join("other-trust"));
    let [there, written] = counts(&elsewhere, "quorate import jsonl later --history");
    assert!(there > 0 && there + written == 600, "{there} + {written}");
    assert_eq!(run(&shell, "quorate import jsonl - --history < later")["transactions"], "0");
    refused(
        &shell,
        "sed '9s/\"n\"/\"m\"/' later | quorate import jsonl - --history",
        10,
        "not the one that was imported",
    );
    refused(&shell, "quorate import jsonl early --history", 1, "already imported up to row 600");
    refused(&shell, "quorate import jsonl later --history --prefix b/", 1, "was imported with --prefix");
    for id in 0..3 {
        assert_eq!(
            history(&shell, &id.to_string()),
            rows.iter().skip(id).step_by(3).cloned().collect::<Vec<_>>()
        );
    }
}

#[test]
fn journals_of_qldb_are_checked_and_imported() {
    // Only the examples of awscli are read, and ionhash needs this release of amazon.ion.
    let libraries =
        ["--no-deps", "--no-compile", "awscli==1.32.0", "amazon.ion==0.9.3", "ionhash==1.2.1", "six==1.17.0"];
    let Some(python) = Python::with(&libraries) else { return };
    let cluster = Cluster::start(1);
    let shell = shell(&cluster);
    let script = house::root().join("tests/qldb/exports.py");
    python.run(&[script.to_str().unwrap(), shell.dir().to_str().unwrap()]).unwrap();
    changed_journals_are_refused(&shell);

    assert_eq!(counts(&shell, "quorate import qldb published --name real"), [0, 1]);
    assert_eq!(counts(&shell, "quorate import qldb published-binary --name real"), [1, 0]);
    assert!(history(&shell, "VehicleRegistration/JUJgkIcNbhS2goq8RqLuZ4")[0].contains("90.25"));

    let part = |blocks: &str| {
        format!(
            "mkdir -p {blocks} && cp text/*/*/*/*/*.{blocks}.ion {blocks} && quorate import qldb {blocks}"
        )
    };
    assert_eq!(counts(&shell, &format!("{} --values json", part("0-2"))), [0, 3]);
    refused(&shell, &part("5-6"), 1, "this source begins with block 5");
    refused(&shell, "quorate import qldb fork", 10, "not the one that was imported");
    assert_eq!(counts(&shell, &part("3-4")), [3, 1]);
    // It deletes a document that this import never saw.
    assert_eq!(counts(&shell, &format!("{} --name part --prefix part/", part("3-4"))), [0, 1]);

    let store = Store::start();
    let shell = shell.with("AWS_ENDPOINT_URL", &store.endpoint).with("AWS_ALLOW_HTTP", "true");
    let shell = shell.with("AWS_ACCESS_KEY_ID", ACCESS_KEY).with("AWS_SECRET_ACCESS_KEY", SECRET_KEY);
    let upload = format!("cp -r text binary '{}'", store.file("").display());
    let import = format!("quorate import qldb --digest 6:$(cat digest) --values json s3://{BUCKET}");
    assert_eq!(counts(&shell, &format!("{upload} && {import}/binary")), [4, 2]);
    assert_eq!(counts(&shell, &format!("{import} --name overlapping --dry-run")), [0, 6]);

    let car = concat!(
        r#"{"fine":90.250,"small":-0.005,"large":12e3,"big":123456789012345678901234567890123456789012,"ratio":1.5,"#,
        r#""since":"2017-08-21T","at":"2020-01-02T03:04:05.060+01:00","the note":"é \"\n\u000b","tags":["km",null,true,"CwwO"]}"#
    );
    assert_eq!(history(&shell, "Things/car"), [car, r#"{"fine":0}"#, r#"{"fine":7}"#]);
    assert_eq!(history(&shell, "Things/bob"), ["", "deleted"]);
    let deletion = run(&shell, "quorate get _import/qldb/Strand/deleted/000000000001");
    assert_eq!(
        deletion["attributes"][2],
        json!({"name": "qldb.time", "value": "2024-05-06T07:08:04.120+00:00"})
    );

    // What is stored as Ion has the hash of what was exported.
    run(&shell, "quorate import qldb binary --name ion --prefix ion/");
    let same = "import sys, ionhash; from amazon.ion.simpleion import loads; \
                one, other = (loads(text).ion_hash('sha256') for text in sys.argv[1:]); assert one == other, sys.argv";
    let exported = fs::read_to_string(shell.dir().join("car.ion")).unwrap();
    python.run(&["-c", same, &exported, &history(&shell, "ion/Things/car")[0]]).unwrap();
}

fn changed_journals_are_refused(shell: &Shell) {
    for (export, change, message) in [
        ("published", "sed -i s/90.25/90.250/ *.ion", "do not have the hash of the revision"),
        ("published", "sed -i s/05.344Z/05.345Z/ *.ion", "do not have the hash of the revision"),
        ("published", "sed -i s/data:/other:/ *.ion", "do not have the hash of the revision"),
        ("published", "sed -i s/WHERE/where/ *.ion", "transactionInfo is not among"),
        ("published", "sed -i s/transactionInfo/other/ *.ion", "transactionInfo is missing"),
        ("published", "sed -i s/7kew/7kex/ *.ion", "do not hash to its blockHash"),
        ("published", "truncate -s 900 *.ion", "not Ion"),
        ("published", "yes [ | head -n 100000 > *.ion", "nested more than"),
        ("published", "truncate -s 0 *.ion", "the blocks that its name says"),
        ("text", "sed -i 's/,{hash:{{[^}]*}}}]/]/' */*/*/*/*0-2.ion", "revisions is not among"),
        ("binary", "rm */*/*/*/*5-6.ion", "Strand.5-6.ion, which is missing"),
        ("binary", "rm *.manifest */*/*/*/*3-4.ion", "blocks 3 to 4 are missing"),
        ("text", "cp ../fork/*/*/*/*/*0-2.ion */*/*/*/", "block 3 does not continue"),
        ("text", "cp -r ../fork .", "another block 2"),
    ] {
        let line = format!(
            "rm -rf changed && cp -r {export} changed && cd changed && {change} && quorate import qldb ."
        );
        refused(shell, &line, 10, message);
    }
    refused(shell, "quorate import qldb fork --digest 6:$(cat digest)", 10, "not the given one");
    assert_eq!(run(shell, "quorate scan")["items"], json!([]));
}

#[test]
fn a_real_immudb_is_imported_and_compared() {
    turn::wait();
    let programs = binary().ancestors().nth(2).unwrap().join("immudb");
    if !programs.join("immudb").exists() {
        return skip("NO real immudb is imported: `make import` builds it, once", &["QUORATE_NEED_IMMUDB"]);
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
    ]);
    let ran = process::output(&mut command, LIMIT);
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
}
