//! Reads by time, and time ranges that are exported from a cluster and verified without it. `records/trail/export` tests the
//! bounds of a range, its rows and every check of the verifier.

use std::fs;
use std::time::Duration;

use quorate_client::{Committed, Ledger, Micros, PutOptions, Transaction};
use quorate_tests::{
    cluster::Cluster,
    drill::code_lines,
    house,
    shell::{Ran, Shell, operate},
};
use serde_json::Value;

use crate::access::done;

/// Runs a command line whose arguments contain no spaces.
pub(crate) fn run(shell: &Shell, line: &str) -> Ran {
    shell.run(line.split(' '))
}

#[track_caller]
pub(crate) fn fails(ran: &Ran, code: i32, words: &str) {
    assert!(ran.code == code && ran.stderr.contains(words), "{}: {}{}", ran.code, ran.stdout, ran.stderr);
}

/// Runs the blocks of a page of the manual that name a user, in the cluster's directory.
pub(crate) fn run_page(shell: &Shell, page: &str) -> usize {
    let page = fs::read_to_string(house::root().join(page)).unwrap();
    let lines: Vec<_> = code_lines(&page).into_iter().filter(|(kind, _)| kind.starts_with("sh @")).collect();
    for (_, line) in &lines {
        done(shell.script(&format!("cd '{}' && {line}", shell.dir().display())));
    }
    lines.len()
}

/// A write, with its commit time as the command line prints it.
pub(crate) struct Write {
    committed: Committed,
    pub(crate) time: String,
}

pub(crate) async fn write(shell: &Shell, ledger: &Ledger, transaction: Transaction) -> Write {
    let committed = ledger.commit(transaction).await.unwrap();
    let shown = done(run(shell, &format!("tx {} -o json", committed.index))).document();
    Write { committed, time: shown["time"].as_str().unwrap().to_owned() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_ledger_is_read_by_time_and_its_ranges_verify_offline() {
    let mut cluster = Cluster::start(1);
    let (shell, ledger) = (Shell::of(&cluster), cluster.client("trust").ledger("default"));
    let first = write(&shell, &ledger, Transaction::new().put("k", "one").put("old", "x")).await;
    let described = PutOptions::new().content_type("text/plain").attribute("by", "a,b");
    let middle = Transaction::new()
        .put("k", "two")
        .put_with("=formula", "=1+1", described)
        .put(vec![0xff], vec![0, 0x80])
        .put("secret", "to be erased")
        .put_with("expired", "to be erased", PutOptions::new().expires_at(Micros::new(1)))
        .delete("old");
    let second = write(&shell, &ledger, middle).await;
    let third = write(&shell, &ledger, Transaction::new().put("k", "three")).await;
    let writes = [first, second, third];
    commands_take_a_time(&shell, &writes);
    values_expire_between_commits(&shell, &ledger).await;

    for key in ["secret", "expired"] {
        operate(&cluster, &["erase", key, "--revision", "1", "--i-understand", key]);
    }
    let range = format!("--since {} --until {}", writes[1].time, writes[2].time);
    for file in ["range.csv", "range.jsonl"] {
        let exported = done(run(&shell, &format!("export {range} --out {file} -o json"))).document();
        assert_eq!([&exported["rows"], &exported["erased"], &exported["end"]], ["6", "2", "leaf"]);
    }
    fails(&run(&shell, "export --out range.csv"), 2, "--overwrite");
    assert!(
        done(run(&shell, "export --until 2999-01-01 --out all.csv")).stderr.contains("the range is open")
    );
    done(run(&shell, "export --since 2999-01-01 --out future.jsonl"));
    assert_eq!(run_page(&shell, "docs/ranges.md"), 5);

    cluster.kill_all();
    files_verify_until_they_are_changed(&shell, &range, &writes);
}

/// `records/trail/export` plants the faults that need no archive and no command line.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_range_of_a_trail_includes_its_archives() {
    let mut cluster = Cluster::start(1);
    let shell = Shell::of(&cluster);
    let path = |name: &str| shell.dir().join(name);
    let read = |name: &str| fs::read_to_string(path(name)).unwrap();
    let operator = |line: &str| operate(&cluster, &line.split(' ').collect::<Vec<_>>());
    operator("trail create audit");
    let ledger = cluster.client("trust").ledger("audit");
    // A drop waits until no write can be retried.
    let briefly = || {
        Transaction::new()
            .not_after(Micros::new(quorate_tests::clock::micros_from_now(Duration::from_secs(4))))
    };
    let events = briefly().put("events/app/1", "first event").put("events/app2/1", "other tenant");
    ledger.commit(events.put("kept", "january").put("events/app/secret", "hidden")).await.unwrap();
    operator("policy export --ledger audit --out ledger.policy");
    operator("export --ledger audit --out first.csv");
    ledger.commit(briefly().put("later", "january")).await.unwrap();
    operator("trail rotate audit");
    operator("put kept february --ledger audit.trail.000002");
    operator("policy export --ledger audit --trail --out trail.policy");
    operator("export --ledger audit --out undropped.csv");
    operator(&format!("ledger archive audit --out {}", path("january").display()));
    operator(&format!("ledger drop audit --archive {} --i-understand audit", path("january").display()));
    operator("erase events/app/secret --revision 1 --i-understand events/app/secret --ledger audit");
    operator("export --ledger audit --out all.csv");
    operator("export --ledger audit --single-ledger --out single.csv");
    operator("append --ledger audit --stream app second-event");
    operator("export --ledger audit --stream app --stream unused --out app.csv");
    assert!(read("all.csv").contains("january") && !read("all.csv").contains("hidden"));
    cluster.kill_all();

    let verify = |arguments: &str| run(&shell, &format!("verify --policy trail.policy --range {arguments}"));
    let verified = done(verify("all.csv --ledger audit -o json")).document();
    assert_eq!(
        [&verified["erased"], &verified["trail"]["complete_until_ledger"]],
        ["1", "audit.trail.000002"]
    );
    fails(&verify("all.csv --ledger other"), 10, "a range of the trail audit");
    fails(&verify("all.csv --until 2999-01-01"), 10, "in ledger audit.trail.000002");
    a_policy_from_before_the_rotation_verifies_the_trail(&shell);
    for file in ["first.csv", "single.csv"] {
        fails(&verify(file), 10, "the later ledgers of the trail audit are missing");
        done(verify(&format!("{file} --single-ledger")));
    }

    // The first ledger as it was before its last write, with the drop record of the whole.
    let section = |proof: &str| {
        let start = proof.find("\ncheckpoint ").unwrap();
        let last = proof.find("\nlast ").unwrap() + 1;
        proof[start..last + proof[last..].find('\n').unwrap()].to_owned()
    };
    let proof = read("all.csv.proof");
    fs::write(path("short.csv.proof"), proof.replace(&section(&proof), &section(&read("first.csv.proof"))))
        .unwrap();
    let rows = read("undropped.csv");
    fs::write(
        path("short.csv"),
        rows.split_inclusive('\n').filter(|row| !row.contains(",later,")).collect::<String>(),
    )
    .unwrap();
    fails(&verify("short.csv"), 10, "ledger audit: its checkpoint is not the final one in its drop record");
}

fn a_policy_from_before_the_rotation_verifies_the_trail(shell: &Shell) {
    let verify = |arguments: &str| run(shell, &format!("verify --policy ledger.policy --range {arguments}"));
    done(verify("all.csv"));
    fails(&verify("single.csv"), 10, "the later ledgers of the trail audit are missing");
    let limited = done(verify("app.csv --stream unused --stream app -o json")).document();
    assert_eq!([&limited["rows"], &limited["erased"], &limited["streams"][0]], ["3", "1", "app"]);
    assert!(!fs::read_to_string(shell.dir().join("app.csv")).unwrap().contains("other tenant"));
    fails(&verify("app.csv"), 10, "a range of the 2 streams app, unused, and not of all keys");
    fails(&verify("all.csv --stream app"), 10, "a range of all keys, and not of the stream app");
}

fn commands_take_a_time(shell: &Shell, writes: &[Write; 3]) {
    let (time, index) = (&writes[1].time, writes[1].committed.index.to_string());
    let document = |line: &str| done(run(shell, &format!("{line} {time} -o json"))).document();
    assert_eq!(document("get k --at")["value"]["utf8"], "two");
    assert_eq!(document("scan --prefix k --at")["items"][0]["value"]["utf8"], "two");
    assert_eq!(document("history k --at")["writes"].as_array().unwrap().len(), 2);
    assert_eq!(document("watch --limit 1 --since")["index"], index);
    assert_eq!(document("tx")["index"], index);
    assert_eq!(document("checkpoint --at")["size"], writes[1].committed.size.to_string());
    fails(&run(shell, &format!("put k four --if-unmodified-after {time}")), 1, "nothing was written");
    done(run(shell, &format!("put k four --if-unmodified-after {}", writes[2].time)));
    fails(&run(shell, "get k --at 2001-01-01"), 4, "was created after that time");
}

async fn values_expire_between_commits(shell: &Shell, ledger: &Ledger) {
    let put = |key: &'static str, at| Transaction::new().put_with(key, "v", PutOptions::new().expires_at(at));
    let now = ledger.commit(Transaction::new().put("clock", "")).await.unwrap().time;
    let expiry = now.checked_add(300_000).unwrap();
    let written = ledger.commit(put("brief", expiry)).await.unwrap().time;
    tokio::time::sleep(Duration::from_millis(300)).await;
    // On a slow machine, the value has expired by its own commit.
    if written < expiry {
        assert_eq!(
            done(run(shell, &format!("get brief --at {}", ledger.index_at(expiry).await.unwrap()))).stdout,
            "v\n"
        );
    }
    fails(&run(shell, "get brief --at 0s"), 4, "has expired");
    assert_eq!(done(run(shell, "scan --prefix brief --keys-only --at 0s")).stdout, "");
}

fn files_verify_until_they_are_changed(shell: &Shell, range: &str, writes: &[Write; 3]) {
    let read = |name: &str| fs::read_to_string(shell.dir().join(name)).unwrap();
    let verify =
        |arguments: &str| run(shell, &format!("verify --policy client/default.policy --range {arguments}"));
    for arguments in [&format!("range.csv {range}"), "range.jsonl", "all.csv", "future.jsonl"] {
        done(verify(arguments));
    }
    let first: Value = serde_json::from_str(read("range.jsonl").lines().next().unwrap()).unwrap();
    assert_eq!([&first["time"], &first["value"]], [&writes[1].time, "two"]);
    fs::write(shell.dir().join("changed.csv"), read("range.csv").replace(",two,", ",2,")).unwrap();
    fails(&verify("changed.csv --proof range.csv.proof"), 10, "row 2: the value");
    fails(&verify(&format!("range.csv --since {}", writes[0].time)), 10, "is genuine, but it begins at");
    fails(&verify("all.csv --until 2999-01-01"), 10, "is complete only until");
    fails(&verify("range.csv --ledger other"), 10, "a range of the ledger default");
}
