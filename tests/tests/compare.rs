//! The scripts that compare Quorate with other systems name a missing program before they start anything. docs/performance.md
//! says how to run the comparison itself.

use std::{process::Command, time::Duration};

use quorate_tests::{
    cluster::binary,
    house, process,
    skip::{NO_SKIP, skip},
};

const LIMIT: Duration = Duration::from_secs(30);

/// Whether the scripts can be run.
fn has_python() -> bool {
    let found = Command::new("python3").arg("-V").output().is_ok_and(|output| output.status.success());
    if !found {
        skip("python3 cannot be run (apt-get install python3)", &[NO_SKIP]);
    }
    found
}

/// What a script says on standard error, and whether it ended well.
fn script(name: &str, arguments: &[&str]) -> (bool, String) {
    let mut command = Command::new(house::root().join("tests/compare").join(name));
    let output = process::output(command.args(arguments), LIMIT);
    (output.status.success(), String::from_utf8(output.stderr).unwrap())
}

fn compare(arguments: &[&str]) -> (bool, String) {
    script("run", arguments)
}

/// Every curve at its smallest, on real nodes: there are tables and pictures of all of them.
#[test]
fn the_curves_are_drawn() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().display().to_string();
    let here = binary().display().to_string();
    let smallest = "--rounds 1 --seconds 1 --overload-seconds 1 --clients 1,2 --values 16,32 --keys 1000,2000 --ledgers 1,3 --nodes 1,3";
    let mut arguments = vec!["--quorate", &here, "--out", &out];
    arguments.extend(smallest.split(' '));
    let mut command = Command::new(house::root().join("tests/compare/curves"));
    let output = process::output(command.args(&arguments), LIMIT * 10);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tables = String::from_utf8(output.stdout).unwrap();
    for (name, rows) in
        [("clients", 2), ("values", 2), ("keys", 2), ("ledgers", 2), ("nodes", 2), ("overload", 3)]
    {
        let picture = std::fs::read_to_string(folder.path().join(format!("{name}.svg"))).unwrap();
        assert!(
            picture.matches("<circle").count() >= rows && picture.ends_with("</svg>\n"),
            "{name}: {picture}"
        );
    }
    assert_eq!(tables.lines().filter(|line| line.starts_with("**")).count(), 6, "{tables}");
    let (ended_well, said) = script("curves", &["--quorate", "no-such-quorate"]);
    assert!(!ended_well && said.contains("no-such-quorate is missing: build it with"), "{said}");
    let (ended_well, said) = script("curves", &["--quorate", &here, "--only", "clouds"]);
    assert!(!ended_well && said.contains("--only takes clients"), "{said}");
}

/// Threads and the count of writes are found by their names: what is renamed would seem to be nothing.
#[test]
fn a_profile_finds_the_threads_that_write() {
    const PROFILE: &str = "import sys, quorate
with quorate.temporary(sys.argv[1], nodes=1) as party:
    run = party.profile(['put', '--clients', '16'], 1)
    assert party.proposed() >= run['operations_per_second'] > 0
assert all(0 < run[kind] < 1 for kind in ('applying', 'calls, Raft, signatures', 'syncs', 'client')), run";
    if !has_python() {
        return;
    }
    let mut command = Command::new("python3");
    command.args(["-B", "-c", PROFILE]).arg(binary()).env("PYTHONPATH", house::root().join("tests/compare"));
    let output = process::output(&mut command, LIMIT * 4);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn who_is_missing_is_named() {
    if !has_python() {
        return;
    }
    let here = binary().display().to_string();
    let (ended_well, said) = compare(&["--quorate", "no-such-quorate", "--echo", &here]);
    assert!(!ended_well && said.contains("no-such-quorate is missing: build it with"), "{said}");
    let (ended_well, said) = compare(&["--quorate", &here, "--echo", "no-such-echo"]);
    assert!(!ended_well && said.contains("no-such-echo is missing: build it with"), "{said}");
    let (ended_well, said) = compare(&["--quorate", &here, "--echo", &here, "--etcd", "no-such-etcd"]);
    assert!(
        !ended_well && said.contains("no-such-etcd is missing: there is nothing to compare with"),
        "{said}"
    );
    let (ended_well, said) = compare(&["--help"]);
    assert!(ended_well, "{said}");
}
