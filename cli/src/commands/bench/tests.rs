//! The arguments, the documents, the tables and the exit code.

use quorate_bench::{Config, Failed, Failures, Measurement, NodeUsage, Quantiles, Report, Summary};
use serde_json::{Value, json};

use super::args::{SweepArgs, WorkloadArgs};
use super::report::{Sweep, table};
use super::{Command, exit, summary};
use crate::error::{CliError, Exit};
use crate::output::golden::{compact, some};

fn command(line: &str) -> Command {
    use clap::Parser as _;
    #[derive(clap::Parser)]
    struct Only {
        #[command(subcommand)]
        command: Command,
    }
    Only::try_parse_from(std::iter::once("bench").chain(line.split_whitespace())).unwrap().command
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

fn config(line: &str) -> Result<Config, CliError> {
    workload(line).config("default", true)
}

fn runs(line: &str) -> Result<Vec<Config>, CliError> {
    let args = sweep_args(line);
    args.runs(&args.workload.config("default", true)?)
}

fn report(line: &str, measurement: &Measurement) -> Report {
    Report { config: config(line).unwrap(), measurement: measurement.clone() }
}

/// The fields of a document at these JSON pointers, which must exist.
fn fields(report: &Report, pointers: &str) -> Value {
    let document = json!(report);
    pointers.split(' ').map(|pointer| document.pointer(pointer).unwrap().clone()).collect()
}

#[test]
fn failures_are_reported_by_kind() {
    let failures = Failures { refused: 2, unknown: 1, absent: 1, other: 1, ..Failures::default() };
    let bench = report("put", &Measurement { failures, ..Measurement::default() });
    let kinds = "/failures/refused /failures/unknown_outcome /failures/absent /failures/other";
    assert_eq!(fields(&bench, kinds), json!(["2", "1", "1", "1"]));
    assert_eq!(fields(&bench, "/errors /failures/untrusted"), json!(["5", "0"]));
}

#[test]
fn only_an_open_loop_reports_unsent_calls() {
    let measurement = Measurement { not_sent: 1, ..Measurement::default() };
    let bench = report("put --rate 100", &measurement);
    assert_eq!(fields(&bench, "/not_sent /rate"), json!(["1", "100"]));
    assert!(table(&bench).contains("1 calls not sent\n"), "{}", table(&bench));
    assert_eq!(fields(&report("put", &measurement), "/not_sent"), json!([null]));
}

#[test]
fn only_a_mixed_workload_reports_reads_and_writes_separately() {
    let mut measurement = Measurement::default();
    (measurement.reads.operations, measurement.writes.operations_per_second) = (500, 50);
    let mixed = report("mixed", &measurement);
    assert_eq!(fields(&mixed, "/reads/operations /writes/operations_per_second"), json!(["500", "50"]));
    assert_eq!(fields(&report("put", &measurement), "/writes"), json!([null]));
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
    assert_eq!(fields(&bench, "/latency_us /wait /verified"), json!([null, null, true]));
}

#[test]
fn the_settings_are_told_as_they_are() {
    let told = |line| {
        let bench = report(line, &Measurement::default());
        let text = table(&bench);
        (bench, text.lines().next().unwrap().to_owned())
    };
    let (bench, line) = told("put --rate 4000 --batch 10 --wait committed");
    assert_eq!(fields(&bench, "/clients /distribution /verified"), json!(["1000", null, false]));
    assert!(
        line.starts_with("put, committed, not verified: 4,000 operations/s by at most 1000 clients"),
        "{line}"
    );
    let (bench, line) = told("put --keys 50");
    assert_eq!(fields(&bench, "/clients /distribution"), json!(["64", "sequential"]));
    assert!(line.ends_with("50 keys of 16 bytes, sequential, 10.000 s"), "{line}");
    let (bench, _) = told("mixed --distribution zipf:1.1 --clients 8");
    assert_eq!(fields(&bench, "/read_percent /distribution"), json!(["90", "zipf:1.1"]));
    let (bench, line) = told("scan --page 20");
    assert_eq!(fields(&bench, "/page /distribution"), json!(["20", "uniform"]));
    assert!(line.contains("pages of 20"), "{line}");
}

#[test]
fn what_means_nothing_is_refused() {
    assert!(config("put --keys 9 --batch 10").is_err());
    assert!(config("put --keys 10 --batch 10").is_ok());
    assert!(config("put --distribution zipf").is_err());
    assert!(config("put --distribution zipf --keys 10").is_ok());
    assert_eq!(
        ["put --stream", "put", "mixed"].map(|line| config(line).unwrap().streamed),
        [true, false, false]
    );
    assert!(!workload("mixed").config("default", false).unwrap().verified);
}

#[test]
fn a_sweep_differs_in_one_number() {
    let all = runs("sweep --over-clients 1,4 put").unwrap();
    assert_eq!(all.iter().map(|run| run.clients).collect::<Vec<_>>(), [1, 4]);
    let all = runs("sweep --over-rates 100,200 verified-get --clients 9").unwrap();
    assert_eq!(all.iter().map(|run| run.rate).collect::<Vec<_>>(), [Some(100), Some(200)]);
    assert!(all.iter().all(|run| run.clients == 9));
    assert!(runs("sweep --over-clients 1,4 put --clients 3").is_err());
    assert!(runs("sweep --over-rates 1 put --rate 3").is_err());
    let many = (1..=33).map(|number| number.to_string()).collect::<Vec<_>>().join(",");
    assert!(runs(&format!("sweep --over-clients {many} put")).is_err());
}

#[test]
fn a_sweep_is_told_by_run() {
    let latency_us = Some(Quantiles { p50: 25_007, ..Quantiles::default() });
    let total = Summary { operations_per_second: 5, latency_us, ..Summary::default() };
    let measurement = Measurement { total, ..Measurement::default() };
    let all = runs("sweep --over-rates 1000,2000 put").unwrap();
    let runs = all.into_iter().map(|config| Report { config, measurement: measurement.clone() }).collect();
    let sweep = Sweep { ledger: "default".into(), over: "rate", chart: None, runs };
    let text = sweep.table();
    assert!(text.contains("\n2,000  5             25,007 µs"), "{text}");
    assert_eq!(json!(sweep)["over"], "rate");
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

fn bench_of_one_node() -> Report {
    let node = NodeUsage {
        endpoint: "https://a:1".into(),
        node: Some(1),
        memory_bytes_before: Some(104_857_600),
        memory_bytes_after: Some(209_715_200),
        written_bytes: Some(100_000),
        written_bytes_per_operation: Some(1_250),
    };
    let latency_us = Some(Quantiles { p50: 900, p90: 1_800, p99: 4_100, p99_9: 8_000, max: 9_000 });
    let measurement = Measurement {
        total: Summary {
            calls: 80,
            operations: 80,
            calls_per_second: 8,
            operations_per_second: 8,
            latency_us,
        },
        failures: Failures { refused: 3, unknown: 2, ..Failures::default() },
        first_error: Some(Failed::Absent),
        not_sent: 15,
        nodes: vec![node],
        ..Measurement::default()
    };
    report("put --ledgers 3 --rate 10", &measurement)
}

/// The fields of `bench` behind its head, of [`bench_of_one_node`].
const BENCH: &str = concat!(
    r#""ledger": "default","ledgers": "3","workload": "put","wait": "certified","streamed": false,"#,
    r#""shared": false,"verified": true,"#,
    r#""clients": "1000","connections": "4","rate": "10","batch": "1","page": null,"read_percent": null,"#,
    r#""key_bytes": "16","value_bytes": "256","keys": null,"order": "random","distribution": null,"#,
    r#""warm_up_seconds": "2.000","seconds": "10.000","transactions": "80","operations": "80","errors": "5","#,
    r#""failures": {"refused": "3","unknown_outcome": "2","untrusted": "0","rejected": "0","absent": "0","other": "0"},"#,
    r#""first_error": "a key has no value: it was not loaded, or not with these options","not_sent": "15","#,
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
    let reads = Summary { operations: 8, operations_per_second: 1, ..Summary::default() };
    let measurement = Measurement { reads, ..Measurement::default() };
    for (line, part) in [
        ("scan --page 7", r#""page": "7","read_percent": null,"#),
        ("mixed", r#""page": null,"read_percent": "90","#),
        (
            "mixed",
            r#""reads": {"operations": "8","operations_per_second": "1","latency_us": null},"writes": {"#,
        ),
    ] {
        let shown = compact("bench", &report(line, &measurement));
        assert!(shown.contains(part), "{shown}");
    }
}

#[test]
fn bench_sweep() {
    let body = Sweep {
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
