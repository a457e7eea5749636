//! The arithmetic of the report, what counts, and the documents.

use std::time::Duration;

use quorate_client::{Distrust, Error, Outcome};

use super::args::{SweepArgs, WorkloadArgs};
use super::document::{Bench, BenchFailures, BenchLatency, BenchNode, BenchPart, BenchSweep};
use super::recording::{Ended, Failed, Kind, Recorder, Recording, Window};
use super::report::{Measured, Usage, document, latency, per_second, table};
use super::{Command, exit, ledger_names, summary, sweep};
use crate::error::Exit;
use crate::output::golden::{compact, some};
use crate::output::json;

const fn at(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

const WINDOW: Window = Window { from: at(2_000), to: at(12_000) };

fn command(line: &str) -> Command {
    use clap::Parser as _;
    #[derive(clap::Parser)]
    struct Only {
        #[command(flatten)]
        args: super::Args,
    }
    Only::try_parse_from(std::iter::once("bench").chain(line.split_whitespace())).unwrap().args.command
}

fn workload(line: &str) -> WorkloadArgs {
    match command(line) {
        Command::One(args) => args,
        Command::Sweep(_) => panic!("{line} is a sweep"),
    }
}

fn sweep_args(line: &str) -> SweepArgs {
    match command(line) {
        Command::Sweep(args) => args,
        Command::One(_) => panic!("{line} is no sweep"),
    }
}

fn recorder() -> Recorder {
    Recorder::new(WINDOW).unwrap()
}

fn note(recorder: &Recorder, began: u64, ended: u64, outcome: Result<u64, Failed>) {
    recorder.note(Ended { kind: Kind::Write, began: at(began), ended: at(ended), outcome });
}

fn usage(node: u64, memory_bytes: u64, written_bytes: u64) -> Option<Usage> {
    Some(Usage { node, memory_bytes, written_bytes })
}

fn report(line: &str, recording: &Recording, before: &[(String, Option<Usage>)]) -> Bench {
    let args = workload(line);
    let measured = Measured { ledger: "default", args: &args, verify: true, recording };
    document(measured, before, before).unwrap()
}

#[test]
fn rates_are_rounded_down_and_no_time_is_no_rate() {
    assert_eq!(per_second(0, at(10_000)), 0);
    assert_eq!(per_second(80_000, at(10_000)), 8_000);
    assert_eq!(per_second(1, at(3_000)), 0);
    assert_eq!(per_second(5, at(500)), 10);
    assert_eq!(per_second(5, Duration::ZERO), 0);
    assert_eq!(per_second(u64::MAX, Duration::from_micros(1)), u64::MAX);
}

#[test]
fn the_rate_counts_what_ends_within_and_the_latency_what_begins_within() {
    let recorder = recorder();
    note(&recorder, 100, 1_999, Ok(1)); // in the warm-up
    note(&recorder, 1_990, 2_000, Ok(1)); // ends within: rate
    note(&recorder, 3_000, 3_010, Ok(10)); // both
    note(&recorder, 11_000, 15_000, Ok(1)); // begins within: latency
    let recording = recorder.recording();
    assert_eq!(recording.done(), (2, 11));
    let latencies = recording.latencies_us().unwrap();
    assert_eq!(latencies.len(), 2);
    assert!(latencies.max() >= 4_000_000, "what hangs at the end is not hidden");
}

#[test]
fn errors_of_the_warm_up_are_not_counted_and_the_first_is_kept() {
    let recorder = recorder();
    note(&recorder, 100, 200, Err(Failed::Absent));
    let recording = recorder.recording();
    assert_eq!((recording.failures.total(), recording.first_error.is_some()), (0, true));
    note(&recorder, 11_000, 21_000, Err(Failed::Absent));
    assert_eq!(recorder.recording().failures.total(), 1);
}

#[test]
fn failures_are_told_apart() {
    let recorder = recorder();
    for outcome in [Outcome::NotDone, Outcome::NotDone, Outcome::Unknown] {
        let error = Error::Unavailable { outcome, attempts: 1, last: String::new() };
        note(&recorder, 3_000, 3_001, Err(error.into()));
    }
    note(&recorder, 3_000, 3_001, Err(Failed::Absent));
    note(&recorder, 3_000, 3_001, Err(Error::Denied { message: String::new() }.into()));
    let recording = recorder.recording();
    let bench = report("put", &recording, &[]);
    let kinds = bench.failures;
    assert_eq!([kinds.refused, kinds.unknown_outcome, kinds.absent, kinds.other], ["2", "1", "1", "1"]);
    assert_eq!((bench.errors.as_str(), kinds.untrusted.as_str()), ("5", "0"));
}

#[test]
fn what_was_due_in_the_measured_time_and_not_sent_has_waited_until_its_end() {
    let recorder = recorder();
    recorder.note_not_sent(Kind::Write, at(1_000));
    recorder.note_not_sent(Kind::Write, at(4_000));
    let recording = recorder.recording();
    assert_eq!(recording.not_sent, 1);
    assert!(recording.latencies_us().unwrap().max() >= 8_000_000);
    let bench = report("put --rate 100", &recording, &[]);
    assert_eq!((bench.not_sent.as_deref(), bench.rate.as_deref()), (Some("1"), Some("100")));
    assert!(table(&bench).contains("1 calls not sent\n"), "{}", table(&bench));
    assert_eq!(report("put", &recording, &[]).not_sent, None);
}

#[test]
fn quantiles_are_those_of_all_latencies() {
    let recorder = recorder();
    for number in 0..1_000 {
        let kind = if number % 2 == 0 { Kind::Read } else { Kind::Write };
        recorder.note(Ended { kind, began: at(3_000), ended: at(3_001 + number), outcome: Ok(1) });
    }
    let recording = recorder.recording();
    let shown = latency(&recording.latencies_us().unwrap()).unwrap();
    let near = |text: &str, millis: u64| text.parse::<u64>().unwrap().abs_diff(millis * 1_000) <= 1_000;
    assert!(near(&shown.p50, 500) && near(&shown.p90, 900) && near(&shown.p99, 990), "{shown:?}");
    assert!(near(&shown.p99_9, 999) && near(&shown.max, 1_000), "{shown:?}");
    assert!(latency(&self::recorder().recording().latencies_us().unwrap()).is_none());
    let mixed = report("mixed", &recording, &[]);
    assert_eq!(mixed.reads.unwrap().operations, "500");
    assert_eq!(mixed.writes.unwrap().operations_per_second, "50");
    assert!(report("put", &recording, &[]).writes.is_none());
}

#[test]
fn bytes_are_per_operation_and_unknown_after_a_restart() {
    let args = workload("put --batch 10 --clients 2");
    let recorder = recorder();
    for _ in 0..100 {
        note(&recorder, 3_000, 3_001, Ok(10));
    }
    let node = |name: &str, usage| (format!("https://{name}:1"), usage);
    let before = [node("a", usage(1, 1 << 20, 500)), node("b", usage(2, 0, 9_000)), node("c", None)];
    let after =
        [node("c", usage(3, 5, 5)), node("b", usage(2, 7, 10)), node("a", usage(1, 3 << 19, 600_500))];
    let recording = recorder.recording();
    let measured = Measured { ledger: "default", args: &args, verify: true, recording: &recording };
    let bench = document(measured, &before, &after).unwrap();
    assert_eq!((bench.operations.as_str(), bench.operations_per_second.as_str()), ("1000", "100"));
    assert_eq!(bench.transactions_per_second, "10");
    let written: Vec<_> =
        bench.nodes.iter().map(|node| node.written_bytes_per_operation.as_deref()).collect();
    assert_eq!(written, [Some("600"), None, None]);
    assert_eq!(bench.nodes[2].memory_bytes_after.as_deref(), Some("5"));
    let text = table(&bench);
    assert!(text.contains("100 operations/s, 10 transactions/s; 1,000 operations, 0 errors\n"), "{text}");
    assert!(text.contains("1     1.0 MiB        1.5 MiB       0.5 MiB  600 B\n"), "{text}");
}

#[test]
fn nothing_done_is_no_division() {
    let nodes = [("https://a:1".to_owned(), usage(1, 2, 3))];
    let bench = report("verified-get", &recorder().recording(), &nodes);
    assert_eq!(bench.nodes[0].written_bytes_per_operation, None);
    assert!(bench.latency_us.is_none() && bench.wait.is_none() && bench.verified);
    assert!(json::document("bench", &bench).unwrap().contains("\"latency_us\": null"));
}

#[test]
fn the_settings_are_told_as_they_are() {
    let told = |line| {
        let bench = report(line, &recorder().recording(), &[]);
        let text = table(&bench);
        (bench, text.lines().next().unwrap().to_owned())
    };
    let (bench, line) = told("put --rate 4000 --batch 10 --wait committed");
    assert_eq!((bench.clients.as_str(), bench.distribution, bench.verified), ("1000", None, false));
    assert!(
        line.starts_with("put, committed, not verified: 4,000 operations/s by at most 1000 clients"),
        "{line}"
    );
    let (bench, line) = told("put --keys 50");
    assert_eq!((bench.clients.as_str(), bench.distribution.as_deref()), ("64", Some("sequential")));
    assert!(line.ends_with("50 keys of 16 bytes, sequential, 10.000 s"), "{line}");
    let (bench, _) = told("mixed --distribution zipf:1.1 --clients 8");
    assert_eq!(
        (bench.read_percent.as_deref(), bench.distribution.as_deref()),
        (Some("90"), Some("zipf:1.1"))
    );
    let (bench, line) = told("scan --page 20");
    assert_eq!((bench.page.as_deref(), bench.distribution.as_deref()), (Some("20"), Some("uniform")));
    assert!(line.contains("pages of 20"), "{line}");
}

#[test]
fn what_means_nothing_is_refused() {
    assert!(workload("put --keys 9 --batch 10").check(true).is_err());
    assert!(workload("put --keys 10 --batch 10").check(true).is_ok());
    assert!(workload("put --distribution zipf").check(true).is_err());
    assert!(workload("put --distribution zipf --keys 10").check(true).is_ok());
    assert!(workload("put --stream").streams() && !workload("put").streams() && !workload("mixed").streams());
    assert!(workload("verified-get").check(false).is_err());
    assert!(workload("get").check(false).is_ok());
    assert!(workload("mixed").check(false).is_ok() && !workload("mixed").verifies(false));
}

#[test]
fn a_sweep_differs_in_one_number() {
    let runs = sweep_args("sweep --over-clients 1,4 put").runs().unwrap();
    assert_eq!(runs.iter().map(|args| args.load().clients()).collect::<Vec<_>>(), [1, 4]);
    let runs = sweep_args("sweep --over-rates 100,200 verified-get --clients 9").runs().unwrap();
    assert_eq!(runs.iter().map(|args| args.load().rate).collect::<Vec<_>>(), [Some(100), Some(200)]);
    assert!(runs.iter().all(|args| args.load().clients() == 9));
    assert!(sweep_args("sweep --over-clients 1,4 put --clients 3").runs().is_err());
    assert!(sweep_args("sweep --over-rates 1 put --rate 3").runs().is_err());
    let many = (1..=33).map(|number| number.to_string()).collect::<Vec<_>>().join(",");
    assert!(sweep_args(&format!("sweep --over-clients {many} put")).runs().is_err());
}

#[test]
fn a_sweep_is_told_by_run() {
    let recorder = recorder();
    (0..50).for_each(|number| note(&recorder, 3_000, 3_001 + number, Ok(1)));
    let recording = recorder.recording();
    let runs = sweep_args("sweep --over-rates 1000,2000 put").runs().unwrap();
    let document = |args: &WorkloadArgs| {
        let measured = Measured { ledger: "default", args, verify: true, recording: &recording };
        document(measured, &[], &[]).unwrap()
    };
    let runs = runs.iter().map(document).collect();
    let sweep = BenchSweep { ledger: "default".into(), over: "rate", chart: None, runs };
    let text = sweep::table(&sweep);
    assert!(text.contains("\n2,000  5             25,007 µs"), "{text}");
    assert!(json::document("bench_sweep", &sweep).unwrap().contains("\"over\": \"rate\""));
}

#[test]
fn ledgers_are_numbered_from_one_or_only_the_named_one_is_used() {
    assert_eq!(ledger_names("bench", None), ["bench"]);
    assert_eq!(ledger_names("bench", Some(1)), ["bench-1"]);
    assert_eq!(ledger_names("bench", Some(3)), ["bench-1", "bench-2", "bench-3"]);
}

fn recorded(outcomes: Vec<Result<u64, Failed>>) -> Recording {
    let (began, ended) = (Duration::from_secs(1), Duration::from_secs(2));
    let recorder = Recorder::new(Window { from: Duration::ZERO, to: ended * 2 }).unwrap();
    for outcome in outcomes {
        recorder.note(Ended { kind: Kind::Read, began, ended, outcome });
    }
    recorder.recording()
}

fn untrusted() -> Result<u64, Failed> {
    let what = Box::new(Distrust::Missing { part: "the checkpoint" });
    Err(Failed::Client(Error::Untrusted { endpoint: "https://a:1".into(), what, evidence: None }))
}

#[test]
fn one_answer_that_is_not_believed_decides_the_exit_wherever_it_comes() {
    assert_eq!(exit(&recorded(vec![Ok(1)])), Exit::Done);
    assert_eq!(exit(&recorded(vec![Err(Failed::Absent), Ok(1)])), Exit::Done);
    assert_eq!(exit(&recorded(vec![Err(Failed::Absent)])), Exit::Error);
    assert_eq!(exit(&recorded(vec![Err(Failed::Absent), Ok(1), untrusted()])), Exit::Unverified);
}

#[test]
fn the_summary_counts_each_kind_of_failure() {
    let recording = recorded(vec![Err(Failed::Absent), Err(Failed::Absent), untrusted()]);
    let text = summary(recording.failures, &Failed::Absent);
    assert!(text.starts_with("3 calls failed in the measured time (1 not believed, 2 absent);"), "{text}");
}

fn bench_of_one_node() -> Bench {
    let node = BenchNode {
        endpoint: "https://a:1".into(),
        node: some("1"),
        memory_bytes_before: some("104857600"),
        memory_bytes_after: some("209715200"),
        written_bytes: some("100000"),
        written_bytes_per_operation: some("1250"),
    };
    let failures = BenchFailures {
        refused: "3".into(),
        unknown_outcome: "2".into(),
        untrusted: "0".into(),
        rejected: "0".into(),
        absent: "0".into(),
        other: "0".into(),
    };
    let latency = BenchLatency {
        p50: "900".into(),
        p90: "1800".into(),
        p99: "4100".into(),
        p99_9: "8000".into(),
        max: "9000".into(),
    };
    Bench {
        ledger: "default".into(),
        ledgers: some("3"),
        workload: "put",
        wait: Some("certified"),
        streamed: false,
        shared: false,
        verified: true,
        clients: "1000".into(),
        connections: "4".into(),
        rate: some("10"),
        batch: "1".into(),
        page: None,
        read_percent: None,
        key_bytes: "16".into(),
        value_bytes: "256".into(),
        keys: None,
        order: "random",
        distribution: None,
        warm_up_seconds: "2.000".into(),
        seconds: "10.000".into(),
        transactions: "80".into(),
        operations: "80".into(),
        errors: "5".into(),
        failures,
        first_error: some("no replica answered"),
        not_sent: some("15"),
        transactions_per_second: "8".into(),
        operations_per_second: "8".into(),
        latency_us: Some(latency),
        reads: None,
        writes: None,
        nodes: vec![node],
    }
}

/// The fields of `bench` behind its head, of [`bench_of_one_node`].
const BENCH: &str = concat!(
    r#""ledger": "default","ledgers": "3","workload": "put","wait": "certified","streamed": false,"#,
    r#""shared": false,"verified": true,"#,
    r#""clients": "1000","connections": "4","rate": "10","batch": "1","page": null,"read_percent": null,"#,
    r#""key_bytes": "16","value_bytes": "256","keys": null,"order": "random","distribution": null,"#,
    r#""warm_up_seconds": "2.000","seconds": "10.000","transactions": "80","operations": "80","errors": "5","#,
    r#""failures": {"refused": "3","unknown_outcome": "2","untrusted": "0","rejected": "0","absent": "0","other": "0"},"#,
    r#""first_error": "no replica answered","not_sent": "15","#,
    r#""transactions_per_second": "8","operations_per_second": "8","#,
    r#""latency_us": {"p50": "900","p90": "1800","p99": "4100","p99_9": "8000","max": "9000"},"#,
    r#""reads": null,"writes": null,"#,
    r#""nodes": [{"endpoint": "https://a:1","node": "1","memory_bytes_before": "104857600","#,
    r#""memory_bytes_after": "209715200","written_bytes": "100000","written_bytes_per_operation": "1250"}]"#
);

#[test]
fn bench() {
    let expected = format!(r#"{{"schema": 1,"kind": "bench",{BENCH}}}"#);
    assert_eq!(compact("bench", &bench_of_one_node()), expected);
    let part = BenchPart { operations: "8".into(), operations_per_second: "1".into(), latency_us: None };
    let body = Bench { reads: Some(part), read_percent: some("90"), page: some("7"), ..bench_of_one_node() };
    let shown = compact("bench", &body);
    for part in [
        r#""page": "7","read_percent": "90","#,
        r#""reads": {"operations": "8","operations_per_second": "1","latency_us": null},"writes": null"#,
    ] {
        assert!(shown.contains(part), "{shown}");
    }
}

#[test]
fn bench_sweep() {
    let body = BenchSweep {
        ledger: "default".into(),
        over: "rate",
        chart: some("put.svg"),
        runs: vec![bench_of_one_node()],
    };
    let expected = format!(
        r#"{{"schema": 1,"kind": "bench_sweep","ledger": "default","over": "rate","chart": "put.svg","runs": [{{{BENCH}}}]}}"#
    );
    assert_eq!(compact("bench_sweep", &body), expected);
}
