//! The arguments, the documents, the tables and the exit code.

use quorate_bench::{Failed, Failures, Measurement, NodeUsage, Quantiles, Summary};

use super::args::{SweepArgs, WorkloadArgs};
use super::document::{Bench, BenchFailures, BenchLatency, BenchNode, BenchPart, BenchSweep};
use super::report::{document, table};
use super::{Command, exit, summary, sweep};
use crate::error::Exit;
use crate::output::golden::{compact, some};
use crate::output::json;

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

fn report(line: &str, measurement: &Measurement) -> Bench {
    document("default", &workload(line), true, measurement)
}

#[test]
fn failures_are_reported_by_kind() {
    let failures = Failures { refused: 2, unknown: 1, absent: 1, other: 1, ..Failures::default() };
    let bench = report("put", &Measurement { failures, ..Measurement::default() });
    let kinds = bench.failures;
    assert_eq!([kinds.refused, kinds.unknown_outcome, kinds.absent, kinds.other], ["2", "1", "1", "1"]);
    assert_eq!((bench.errors.as_str(), kinds.untrusted.as_str()), ("5", "0"));
}

#[test]
fn only_an_open_loop_reports_unsent_calls() {
    let measurement = Measurement { not_sent: 1, ..Measurement::default() };
    let bench = report("put --rate 100", &measurement);
    assert_eq!((bench.not_sent.as_deref(), bench.rate.as_deref()), (Some("1"), Some("100")));
    assert!(table(&bench).contains("1 calls not sent\n"), "{}", table(&bench));
    assert_eq!(report("put", &measurement).not_sent, None);
}

#[test]
fn only_a_mixed_workload_reports_reads_and_writes_separately() {
    let mut measurement = Measurement::default();
    (measurement.reads.operations, measurement.writes.operations_per_second) = (500, 50);
    let mixed = report("mixed", &measurement);
    assert_eq!(mixed.reads.unwrap().operations, "500");
    assert_eq!(mixed.writes.unwrap().operations_per_second, "50");
    assert!(report("put", &measurement).writes.is_none());
}

#[test]
fn the_table_shows_throughput_latency_and_nodes() {
    let latency_us = Some(Quantiles { p50: 1, p90: 2, p99: 3, p99_9: 4, max: 5 });
    let total = Summary {
        calls: 100,
        operations: 1_000,
        calls_per_second: 10,
        operations_per_second: 100,
        latency_us,
    };
    let nodes = vec![NodeUsage {
        endpoint: "https://a:1".into(),
        node: Some(1),
        memory_bytes_before: Some(1 << 20),
        memory_bytes_after: Some(3 << 19),
        written_bytes: Some(600_000),
        written_bytes_per_operation: Some(600),
    }];
    let text = table(&report("put --batch 10", &Measurement { total, nodes, ..Measurement::default() }));
    assert!(text.contains("100 operations/s, 10 transactions/s; 1,000 operations, 0 errors\n"), "{text}");
    assert!(text.contains("p50 1 µs, p90 2 µs, p99 3 µs, p99.9 4 µs, max 5 µs\n"), "{text}");
    assert!(text.contains("1     1.0 MiB        1.5 MiB       0.5 MiB  600 B\n"), "{text}");
}

#[test]
fn a_run_without_calls_has_no_latency() {
    let bench = report("verified-get", &Measurement::default());
    assert!(bench.latency_us.is_none() && bench.wait.is_none() && bench.verified);
    assert!(json::document("bench", &bench).unwrap().contains("\"latency_us\": null"));
}

#[test]
fn the_settings_are_told_as_they_are() {
    let told = |line| {
        let bench = report(line, &Measurement::default());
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
    let latency_us = Some(Quantiles { p50: 25_007, ..Quantiles::default() });
    let total = Summary { operations_per_second: 5, latency_us, ..Summary::default() };
    let measurement = Measurement { total, ..Measurement::default() };
    let runs = sweep_args("sweep --over-rates 1000,2000 put").runs().unwrap();
    let runs = runs.iter().map(|args| document("default", args, true, &measurement)).collect();
    let sweep = BenchSweep { ledger: "default".into(), over: "rate", chart: None, runs };
    let text = sweep::table(&sweep);
    assert!(text.contains("\n2,000  5             25,007 µs"), "{text}");
    assert!(json::document("bench_sweep", &sweep).unwrap().contains("\"over\": \"rate\""));
}

fn measured(calls: u64, absent: u64, untrusted: u64) -> Measurement {
    Measurement {
        total: Summary { calls, ..Summary::default() },
        failures: Failures { absent, untrusted, ..Failures::default() },
        first_error: (absent > 0).then_some(Failed::Absent),
        ..Measurement::default()
    }
}

#[test]
fn one_answer_that_is_not_believed_decides_the_exit_wherever_it_comes() {
    assert_eq!(exit(&measured(1, 0, 0)), Exit::Done);
    assert_eq!(exit(&measured(1, 1, 0)), Exit::Done);
    assert_eq!(exit(&measured(0, 1, 0)), Exit::Error);
    assert_eq!(exit(&measured(1, 1, 1)), Exit::Unverified);
}

#[test]
fn the_summary_counts_each_kind_of_failure() {
    let measurement = measured(0, 2, 1);
    let text = summary(measurement.failures, &Failed::Absent);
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
