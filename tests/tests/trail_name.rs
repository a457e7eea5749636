//! After a rotation, the name of a trail does not silently stand for its first ledger.

use quorate_tests::{cluster::Cluster, shell::Shell};

use crate::artifacts::run;

#[test]
fn a_command_covers_the_whole_trail_or_refuses() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator();
    let quorate = |code, line: &str| run(&shell, code, &format!("cd && quorate {line}"));
    quorate(0, "put k first");
    quorate(0, "trail create default");
    quorate(0, "get k");
    quorate(0, "trail rotate default");
    quorate(0, "put k second -l default.trail.000002");

    for command in ["get k", "get k --max-staleness 1m", "history k", "scan", "watch --since 0 --limit 1"] {
        let refusal = quorate(2, command).stderr;
        assert!(refusal.contains("--ledger default.trail.000002"), "{command}: {refusal}");
        quorate(0, &format!("{command} --single-ledger"));
    }
    assert_eq!(quorate(0, "get k --single-ledger").stdout.trim(), "first");
    assert_eq!(quorate(0, "get k -l default.trail.000002").stdout.trim(), "second");

    let audit = "audit --once -o json --dir";
    assert!(quorate(0, &format!("{audit} all")).stdout.contains("default.trail.000002"));
    assert!(!quorate(0, &format!("{audit} one --single-ledger")).stdout.contains("default.trail"));

    quorate(0, "policy export --out auditor.policy");
    quorate(0, "export --out all.csv");
    quorate(0, "export --out part.csv --single-ledger");
    quorate(0, "verify --policy auditor.policy --range all.csv");
    let refusal = quorate(10, "verify --policy auditor.policy --range part.csv").stderr;
    assert!(refusal.contains("the later ledgers of the trail default are missing"), "{refusal}");
    assert!(!quorate(0, "policy export --single-ledger").stdout.contains("default.trail"));
}

#[test]
fn a_running_watch_ends_at_a_rotation() {
    let cluster = Cluster::start(1);
    let script =
        "cd && quorate trail create default && quorate put k early && { quorate watch --since 0 > log & }
        until grep -q early log; do kill -0 $! || exit 1; sleep 0.2; done
        quorate put k last && quorate trail rotate default && { wait $!; [ $? = 2 ]; } && grep -q last log";
    let ran = run(&Shell::of(&cluster).operator(), 0, script);
    assert!(ran.stderr.contains("--ledger default.trail.000002"), "{}", ran.stderr);
}

#[test]
fn a_running_auditor_follows_a_rotation() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).operator();
    let script = "cd && quorate trail create default && { quorate audit --dir audit > log 2>&1 & } && trap \"kill $!\" EXIT
        audited() { until [ -e audit/$1.audit ]; do kill -0 $! || exit 1; sleep 0.2; done; }
        audited default && quorate trail rotate default && audited default.trail.000002 && audited default.trail";
    run(&shell, 0, script);
}
