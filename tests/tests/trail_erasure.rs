//! What is erased in a trail leaves its nodes and archives, and stays erased through a restore. `operations/admin/tests/rules` tests the selection.

use std::{fs, process::Command, time::Duration};

use quorate_client::{Entry, KeyState, Micros, Query, ReadOptions, Transaction};
use quorate_tests::{
    clock,
    cluster::{Cluster, binary},
    shell::{Ran, Shell},
    skip::{NO_SKIP, skip},
};
use quorate_trail::EventRef;

use crate::credentials::support::{machine, node, operator, restore};

const CONFIRM: &str = "--i-understand default --max 9";

/// Runs shell code in a cluster's directory, and checks its exit code and what it prints.
#[track_caller]
pub(crate) fn ends(cluster: &Cluster, shell: &Shell, line: &str, code: i32, words: &str) -> Ran {
    let ran = shell.script(&format!("cd '{}' && {line}", cluster.path().display()));
    let said = format!("{}{}", ran.stdout, ran.stderr);
    assert!(
        ran.code == code && said.contains(words),
        "{line}: expected {code} and {words:?}, got {}: {said}",
        ran.code
    );
    ran
}

/// Writes a value under each key. A drop waits until no write can be retried, so the request is valid only briefly.
pub(crate) async fn write(cluster: &Cluster, keys: &[&str]) {
    let puts = keys.iter().fold(Transaction::new(), |all, key| all.put((*key).to_owned(), "secret"));
    let not_after = Micros::new(clock::micros_from_now(Duration::from_secs(4)));
    cluster.client("trust").ledger("default").commit(puts.not_after(not_after)).await.unwrap();
}

/// The number of those values in the files of an archive of `default`.
pub(crate) fn secrets(cluster: &Cluster, archive: &str) -> usize {
    fs::read_to_string(cluster.path().join(archive).join("default/leaves.jsonl"))
        .unwrap()
        .matches("\"c2VjcmV0\"")
        .count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_values_leave_the_archives_of_a_hardened_trail() {
    let mut cluster = Cluster::made_by(1, |out| {
        let mut init = Command::new(binary());
        init.args(["init", "--name", "test.example/hardened", "--out"]).arg(out);
        init
    });
    cluster.start_all();
    write(&cluster, &["a/1", "a/2", "a/3", "b/1", "b/2"]).await;
    let admin = operator(&cluster);
    let run = |line: &str, code, words| ends(&cluster, &admin, line, code, words);
    run("quorate access add privacy --role eraser --ledger default --prefix a/ --out privacy.key", 0, "");
    run(
        "quorate trail create default && quorate trail rotate default && quorate put a/4 secret -l default.trail.000002",
        0,
        "",
    );
    run("quorate ledger archive default --out early", 0, "");

    // This eraser may not read the logs, and is confined to a prefix.
    let eraser =
        machine(&cluster, "privacy").with("QUORATE_API_KEY_FILE", cluster.path().join("privacy.key"));
    let as_eraser = |line: &str, code, words| ends(&cluster, &eraser, line, code, words);
    as_eraser("quorate erase a/1 --revision 1 --i-understand a/1", 1, "the role auditor");
    run(
        "for key in a/1 b/1; do quorate erase --prefix $key --dry-run --out ${key%/*}.csv; done",
        0,
        "default",
    );
    as_eraser(&format!("quorate erase --file b.csv {CONFIRM}"), 1, "at least 0 of 1 value");
    as_eraser(&format!("quorate erase --file a.csv {CONFIRM}"), 0, "erased 1 value");

    run("quorate ledger drop default --archive early --i-understand default", 10, "trail has erased: 1");
    run(
        "quorate ledger archive default --out archive && quorate ledger drop default --archive archive --i-understand default",
        0,
        "",
    );
    assert_eq!((secrets(&cluster, "early"), secrets(&cluster, "archive")), (5, 4));
    as_eraser(&format!("quorate erase --file a.csv {CONFIRM}"), 0, "nothing to erase");

    run("quorate access grant privacy --role auditor --ledger default", 0, "");
    as_eraser("quorate erase a/2 --revision 1 --i-understand a/2 --if-exists", 2, "is in a rotated ledger");
    as_eraser("quorate erase a/2 --revision 1 --i-understand a/2", 0, "values removed: 1");
    as_eraser("quorate erase a/2 --revision 1 --i-understand a/2", 0, "nothing to erase");
    run("mv archive moved", 0, "");
    as_eraser(
        &format!("quorate erase --prefix a/ {CONFIRM}"),
        1,
        "cannot search the archive of ledger default",
    );
    as_eraser("quorate erase --prefix a/ --since 0s --dry-run", 0, "nothing to erase");
    let erased =
        as_eraser(&format!("quorate erase --prefix a/ --archive moved {CONFIRM} -o json"), 0, "").document();
    assert!(
        erased["erased"] == "2" && erased["complete"] == true && erased["rewritten"][0]["removed"] == "1",
        "{erased}"
    );
    assert_eq!(secrets(&cluster, "moved"), 2);
    run("quorate get a/4 -l default.trail.000002", 4, "erased");

    cluster.kill_all();
    only_proven_erasures_explain_missing_values(&cluster, &admin);
}

fn only_proven_erasures_explain_missing_values(cluster: &Cluster, shell: &Shell) {
    let run = |line: &str, code, words| ends(cluster, shell, line, code, words);
    run("quorate ledger verify moved --key b/1", 0, "secret");
    run("quorate ledger verify moved --key a/3", 4, "erased");
    run("cp moved/erasures.proof early && quorate ledger verify early", 0, "still holds 3 erased values");
    run("cp -r moved unproven && rm unproven/erasures.proof && quorate ledger verify unproven", 10, "");
    let withhold = r#"sed -i -E 's/,"wrote":\{[^}]*\}//' short/default/leaves.jsonl"#;
    run(&format!("cp -r moved short && {withhold} && quorate ledger verify short"), 10, "");
    assert_eq!(secrets(cluster, "short"), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_archive_that_cannot_be_changed_is_listed_until_it_is_rewritten() {
    if Command::new("age-keygen").arg("--version").output().is_err() {
        return skip("age is not installed", &[NO_SKIP]);
    }
    let cluster = node();
    write(&cluster, &["a", "b"]).await;
    let admin = operator(&cluster);
    let run = |line: &str, code, words| ends(&cluster, &admin, line, code, words);
    run(
        "age-keygen -o age.key && age-keygen -y age.key > age.pub && quorate trail create default && quorate trail rotate default",
        0,
        "",
    );
    // As after a run that was killed: the archive is complete, and its working copy is left.
    let id = cluster.client("trust").cluster().to_string();
    let archive = format!("archives/{}/default", id.rsplit('/').next().unwrap());
    run(
        &format!(
            "quorate ledger archive default --out {archive} --recipients-file age.pub && mkdir {archive}.unfinished"
        ),
        0,
        "",
    );
    run("quorate erase a --revision 1 --i-understand a", 0, "erased 1 value");
    let maintain = "quorate trail maintain default --every year --keep 0s --archive-to archives --identity age.key --recipients-file age.pub";
    run(maintain, 0, "values removed: 1");
    assert!(!cluster.path().join(format!("{archive}.unfinished")).exists());

    let erase = "quorate erase b --revision 1 --i-understand b --identity age.key";
    let listed = run(&format!("{erase} -o json"), 1, "recipients must be given again").document();
    assert!(listed["complete"] == false && listed["unchanged"][0]["ledger"] == "default", "{listed}");
    run(erase, 1, "was NOT changed");
    run(&format!("{erase} --recipients-file age.pub"), 0, "values removed: 1");
    run(&format!("quorate ledger verify {archive} --identity age.key --key b"), 4, "erased");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_destroy_a_value_of_a_rotated_ledger_and_readers_prove_why() {
    let mut cluster = node();
    write(&cluster, &["a", "b", "c"]).await;
    let admin = operator(&cluster);
    let run = |line: &str, code, words| ends(&cluster, &admin, line, code, words);
    run("quorate trail create default && quorate trail rotate default", 0, "");
    let client = cluster.client("trust");
    let first = client.ledger("default").single_ledger();
    let before = first.current_checkpoint(ReadOptions::new()).await.unwrap().checkpoint().clone();
    let index = first.get("a", ReadOptions::new()).await.unwrap().written.unwrap().index;
    let puts = first.transaction(index).await.unwrap().operations;
    let [of_a, of_b] = [0, 1].map(|at| {
        String::from_utf8(EventRef::of("default", index, &puts[at]).stand_in().as_ref().to_vec()).unwrap()
    });

    // Neither an ordinary write nor an eraser of the control ledger alone reaches the value.
    run(&format!("quorate put -l default.trail {of_b} '' && quorate delete -l default.trail {of_b}"), 0, "");
    run("quorate access add other --role eraser --ledger default.trail --out other.key", 0, "");
    let other = machine(&cluster, "other").with("QUORATE_API_KEY_FILE", "other.key");
    let erase_stand_in = format!("quorate erase -l default.trail {of_b} --revision 1 --i-understand {of_b}");
    ends(&cluster, &other, &erase_stand_in, 1, "this erasure in ledger default");

    // The node has read the page with `c` ahead when the erasure comes.
    let mut scan = first.scan(Query::Prefix(Vec::new()), ReadOptions::new()).page_size(1);
    scan.next_page().await.unwrap();
    let mut resumed = scan.clone();
    scan.next_page().await.unwrap();
    run(
        "quorate erase a --revision 1 --i-understand a && quorate erase c --revision 1 --i-understand c",
        0,
        "erased 1 value",
    );
    resumed.next_page().await.unwrap();
    assert_eq!(resumed.next_page().await.unwrap().unwrap().entries[0].value, None);
    run(&format!("quorate put -l default.trail {of_a} '' && quorate delete -l default.trail {of_a}"), 0, "");
    run("quorate get a --single-ledger", 4, "of the trail's control ledger (proven");
    run("quorate erase a --revision 1 --i-understand a", 0, "nothing to erase");
    run("quorate audit --dir audit --once --values && quorate trail verify default", 0, "");

    cluster.kill_all();
    cluster.start_all();
    let erased = |entry: &Entry| {
        matches!(entry.state, KeyState::Erased { .. }) && entry.written.unwrap().erased_in_trail
    };
    for options in [ReadOptions::new(), ReadOptions::new().at(index), ReadOptions::new().unverified()] {
        let entries = first.scan(Query::Prefix(Vec::new()), options).all().await.unwrap();
        assert_eq!(entries.iter().map(erased).collect::<Vec<_>>(), [true, false, true]);
        let reads = first.get_many(&["a", "b"], options).await.unwrap();
        assert!(matches!(reads[0].state, KeyState::Erased { .. }) && reads[1].value.is_some());
    }
    let history = first.history("a").all().await.unwrap();
    assert!(history[0].value.is_none() && history[0].erased_in_trail);
    let puts = first.transaction(index).await.unwrap().operations;
    assert_eq!(puts.iter().map(|put| put.value.is_some()).collect::<Vec<_>>(), [false, true, false]);
    let after = first.current_checkpoint(ReadOptions::new()).await.unwrap();
    assert_eq!((after.checkpoint().size, after.checkpoint().root), (before.size, before.root));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_do_not_destroy_a_value_for_an_erasure_that_no_administrator_signed() {
    let cluster = Cluster::start_as_of_release_0_3(1, false);
    write(&cluster, &["a", "b"]).await;
    let admin = operator(&cluster);
    let run = |line: &str, code, words| ends(&cluster, &admin, line, code, words);
    run("quorate trail create default && quorate trail rotate default", 0, "");
    let erase = |key: &str| format!("quorate erase {key} --revision 1 --i-understand {key}");
    run(&format!("{}; {}", erase("a"), erase("b")), 1, "ledger default: the nodes hold");
    run("quorate backup create --out backup && quorate backup export backup --out export", 0, "");
    assert_eq!(secrets(&cluster, "export"), 0);

    run("quorate hardening enable --recovery-dir recovery --yes", 0, "");
    run("quorate get a --single-ledger", 0, "secret");
    run(&erase("a"), 1, "erased 1 value");
    run("quorate get a --single-ledger", 4, "erased");
    run("quorate get b --single-ledger", 0, "secret");
    run("quorate trail maintain default --every year --archive-to archives --dry-run", 0, "archives/");
    run(&erase("b"), 0, "erased 1 value");
    let maintained = run("quorate trail maintain default --every year --archive-to archives", 0, "");
    assert!(!maintained.stdout.contains("archives/"), "{}", maintained.stdout);
}

#[test]
fn erasures_survive_a_restore_whether_or_not_the_ledger_is_rotated_again() {
    let mut old = node();
    let admin = operator(&old);
    let run = |line: &str, code, words| drop(ends(&old, &admin, line, code, words));
    run("quorate access add thief --role eraser --ledger default --out thief.key", 0, "");
    run(
        "for key in own stand-in stolen; do quorate put $key secret; done && quorate backup create --out backup",
        0,
        "",
    );
    run("quorate put lost secret && quorate erase own --revision 1 --i-understand own", 0, "");
    run("quorate trail create default && quorate trail rotate default", 0, "");
    run(
        "for key in stand-in lost stolen; do quorate erase --prefix $key --dry-run --out $key.csv; done",
        0,
        "",
    );
    run(
        &format!("quorate erase --file stand-in.csv {CONFIRM}; quorate erase --file lost.csv {CONFIRM}"),
        0,
        "erased 1 value",
    );
    let thief = machine(&old, "thief").with("QUORATE_API_KEY_FILE", "thief.key");
    ends(&old, &thief, &format!("quorate erase --file stolen.csv {CONFIRM}"), 0, "erased 1 value");
    run("quorate backup create --out later", 0, "");
    old.kill_all();

    for is_rotated in [false, true] {
        let new = restore(&old, &[]);
        let admin = operator(&new);
        let run = |line: &str, code, words| ends(&old, &admin, line, code, words);
        // This put takes the place of the lost one.
        run("quorate put lost other", 0, "");
        if is_rotated {
            run(
                "quorate backup accept --reason early && quorate trail create default && quorate trail rotate default",
                0,
                "",
            );
        }
        let reconcile = "quorate backup reconcile later --old-policy client/default.policy";
        let left = || {
            let selected =
                run("quorate erase --older-than 0s --include-current --dry-run -o json", 0, "").document();
            let keys = selected["first"]
                .as_array()
                .unwrap()
                .iter()
                .map(|it| it["key"]["utf8"].as_str().unwrap().to_owned());
            keys.collect::<Vec<_>>().join(" ")
        };
        run(&format!("{reconcile} --dry-run"), 0, "erase 1 value that thief had erased");
        assert_eq!(left(), "own stand-in stolen lost");
        run(&format!("{reconcile} --except-author thief --yes"), 0, "these changes have been made");
        assert_eq!(left(), "stolen lost");
        run(&format!("{reconcile} --except-author thief --yes"), 0, "nothing to change");
    }
}

#[test]
fn the_documented_erasure_finds_numbers_and_text_and_fails_if_its_query_fails() {
    let cluster = node();
    let admin = operator(&cluster);
    let run = |line: &str, code, words| ends(&cluster, &admin, line, code, words);
    run(r#"quorate append '{"user":4711}' '{"user":"4711"}' '{"user":47110}'"#, 0, "");
    let page = fs::read_to_string(quorate_tests::house::root().join("docs/operations/erasure.md")).unwrap();
    let line = page.lines().find(|line| line.starts_with("quorate sql ")).unwrap();
    let (query, erase) = line.split_once(" | ").unwrap();
    let erase = format!("{erase} {CONFIRM}");

    run(&format!("{} | {erase}", query.replace("events", "missing")), 2, "may have failed");
    run(&format!("{query} | head -n -3 | {erase}"), 2, "nothing was erased");
    run(&format!("quorate erase --file /dev/null {CONFIRM}"), 2, "the list has no text");
    run(&format!("true | {erase} --allow-empty"), 0, "nothing to erase");
    run(&format!("{} | {erase} --dry-run", query.replace("-o json", "-o csv")), 0, "failed halfway");
    run(&format!("{query} | {erase}"), 0, "erased 2 values");
    run(&format!("{query} | {erase}"), 0, "nothing to erase");
}
