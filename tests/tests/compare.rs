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
    script("etcd", arguments)
}

/// Runs a program in Python that may import the scripts' modules. Its argument is the binary.
fn with_scripts(program: &str) {
    if !has_python() {
        return;
    }
    let mut command = Command::new("python3");
    command.args(["-B", "-c", program]).arg(binary()).env("PYTHONPATH", house::root().join("tests/compare"));
    let output = process::output(&mut command, LIMIT * 4);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Every curve at its smallest, on real nodes: there are tables and pictures of all of them.
#[test]
#[ignore = "runs 13 benchmarks, which suit the release build: `make long NAME=cluster`"]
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

/// Under overload, a slow machine may finish no call in time.
#[test]
fn a_run_in_which_no_call_succeeds_is_shown_without_latencies() {
    const OVERLOAD: &str = "import sys, machine, picture, quorate, report
with quorate.temporary(sys.argv[1], nodes=1) as party:
    party.operate('ledger', 'freeze', 'default', '--reason', 'no call succeeds')
    run = party.load(['put', '--clients', '1'], 1, errors=True)
    point = {'at': 1, 'committed': run, 'after': run, 'memory_mib': 1}
    done = {'version': '', 'machine': machine.settings(party.folder), 'rounds': 1, 'seconds': 1, 'load_average': [0, 0],
            'curves': {'overload': [point]}}
assert '| 1 | 0 | 0 | – | – | 1 |' in picture.tables(done), picture.tables(done)
assert picture.pictures(done)['overload'].count('<circle') == 3
assert report.rate(report.medians([run])) == '0/s, p50 –, p99 –'
assert report.rate(report.medians([run, run | {'p50_us': 2000}])) == '0/s, p50 2.0 ms, p99 –'";
    with_scripts(OVERLOAD);
}

/// Threads and the count of writes are found by their names: what is renamed would seem to be nothing.
#[test]
fn a_profile_finds_the_threads_that_write() {
    const PROFILE: &str = "import sys, quorate
with quorate.temporary(sys.argv[1], nodes=1) as party:
    run = party.profile(['put', '--clients', '16'], 1)
    assert party.proposed() >= run['operations_per_second'] > 0
assert all(0 < run[kind] < 1 for kind in ('applying', 'calls, Raft, signatures', 'syncs', 'client')), run";
    with_scripts(PROFILE);
}

/// The signed rows would otherwise measure unsigned writes.
#[test]
fn the_default_writer_signs_on_streams_and_in_single_calls() {
    const SIGNED: &str = "import sys, quorate
with quorate.temporary(sys.argv[1], nodes=1) as party:
    for options in (['--stream'], []):
        first = party.operate('checkpoint')['size']
        party.load(['put', '--clients', '4', *options], 1, warm_up='0s')
        written = party.operate('tx', first)
        assert written['author'] == 'bench' and written['signed_by'], written";
    with_scripts(SIGNED);
}

/// A scan that omits keys would otherwise look fast.
#[test]
fn a_timed_scan_must_list_every_key() {
    const SCAN: &str = "import sys, unittest, quorate, scale_rows
with quorate.temporary(sys.argv[1], nodes=1) as party:
    party.operate('put', 'a', '1')
    party.operate('put', 'b', '2')
    assert scale_rows.scan_once(party, 2)['seconds'] > 0
    party.operate('delete', 'b')
    with unittest.TestCase().assertRaisesRegex(RuntimeError, 'incomplete: 1 items'):
        scale_rows.scan_once(party, 2)";
    with_scripts(SCAN);
}

#[test]
fn who_is_missing_is_named() {
    if !has_python() {
        return;
    }
    let here = binary().display().to_string();
    let (ended_well, said) = compare(&["--quorate", "no-such-quorate"]);
    assert!(!ended_well && said.contains("no-such-quorate is missing: build it with"), "{said}");
    let (ended_well, said) = compare(&["--quorate", &here, "--etcd", "no-such-etcd"]);
    assert!(
        !ended_well && said.contains("no-such-etcd is missing: there is nothing to compare with"),
        "{said}"
    );
    let (ended_well, said) = compare(&["--help"]);
    assert!(ended_well, "{said}");
}
