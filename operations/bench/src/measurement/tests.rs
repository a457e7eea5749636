//! Which calls count, and the arithmetic of the results.

use quorate_client::{Distrust, Error, Outcome};

use super::*;
use crate::recording::{Ended, Kind, Recorder, Window};

const fn at(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

const WINDOW: Window = Window { from: at(2_000), to: at(12_000) };

fn recorder() -> Recorder {
    Recorder::new(WINDOW)
}

fn note(recorder: &Recorder, began: u64, ended: u64, outcome: Result<u64, Failed>) {
    recorder.note(Ended { kind: Kind::Write, began: at(began), ended: at(ended), outcome });
}

fn usage(node_id: u64, memory_bytes: u64, written_bytes: u64) -> Option<Status> {
    Some(Status { node_id, memory_bytes, written_bytes, ..Status::default() })
}

fn measure(recording: Recording) -> Measurement {
    Measurement::new(recording, at(10_000), &[], &[])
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
    let latencies = recording.latencies_us();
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
        let error = Error::unavailable(outcome, 1, String::new());
        note(&recorder, 3_000, 3_001, Err(error.into()));
    }
    note(&recorder, 3_000, 3_001, Err(Failed::Absent));
    note(&recorder, 3_000, 3_001, Err(Error::denied("denied", "").into()));
    let recording = recorder.recording();
    let kinds = measure(recording).failures;
    assert_eq!([kinds.refused, kinds.unknown, kinds.absent, kinds.other], [2, 1, 1, 1]);
    assert_eq!((kinds.total(), kinds.untrusted), (5, 0));
}

#[test]
fn what_was_due_in_the_measured_time_and_not_sent_has_waited_until_its_end() {
    let recorder = recorder();
    recorder.note_not_sent(Kind::Write, at(1_000));
    recorder.note_not_sent(Kind::Write, at(4_000));
    let recording = recorder.recording();
    assert_eq!(recording.not_sent, 1);
    assert!(recording.latencies_us().max() >= 8_000_000);
    assert_eq!(measure(recording).not_sent, 1);
}

#[test]
fn quantiles_are_those_of_all_latencies() {
    let recorder = recorder();
    for number in 0..1_000 {
        let kind = if number % 2 == 0 { Kind::Read } else { Kind::Write };
        recorder.note(Ended { kind, began: at(3_000), ended: at(3_001 + number), outcome: Ok(1) });
    }
    let recording = recorder.recording();
    let measurement = measure(recording);
    let shown = measurement.total.latency_us.unwrap();
    let near = |micros: u64, millis: u64| micros.abs_diff(millis * 1_000) <= 1_000;
    assert!(near(shown.p50, 500) && near(shown.p90, 900) && near(shown.p99, 990), "{shown:?}");
    assert!(near(shown.p99_9, 999) && near(shown.max, 1_000), "{shown:?}");
    assert_eq!((measurement.reads.operations, measurement.writes.operations_per_second), (500, 50));
}

#[test]
fn bytes_are_per_operation_and_unknown_after_a_restart() {
    let recorder = recorder();
    for _ in 0..100 {
        note(&recorder, 3_000, 3_001, Ok(10));
    }
    let node = |name: &str, usage| (format!("https://{name}:1"), usage);
    let before = [node("a", usage(1, 1 << 20, 500)), node("b", usage(2, 0, 9_000)), node("c", None)];
    let after =
        [node("c", usage(3, 5, 5)), node("b", usage(2, 7, 10)), node("a", usage(1, 3 << 19, 600_500))];
    let recording = recorder.recording();
    let Measurement { total, nodes, .. } = Measurement::new(recording, at(10_000), &before, &after);
    assert_eq!((total.operations, total.operations_per_second, total.calls_per_second), (1_000, 100, 10));
    let written: Vec<_> = nodes.iter().map(|node| node.written_bytes_per_operation).collect();
    assert_eq!(written, [Some(600), None, None]);
    assert_eq!((nodes[0].memory_bytes_before, nodes[0].written_bytes), (Some(1 << 20), Some(600_000)));
    assert_eq!(nodes[2].memory_bytes_after, Some(5));
}

#[test]
fn nothing_done_is_no_division() {
    let nodes = [("https://a:1".to_owned(), usage(1, 2, 3))];
    let measurement = Measurement::new(recorder().recording(), at(10_000), &nodes, &nodes);
    assert_eq!(measurement.nodes[0].written_bytes_per_operation, None);
    assert!(measurement.total.latency_us.is_none());
}

#[test]
fn progress_reports_each_call_once() {
    let recorder = recorder();
    (0..12).for_each(|_| note(&recorder, 0, 41, Ok(100)));
    note(&recorder, 1_000, 1_000, Err(Failed::Absent));
    for expected in [(1_200, Some(41_023), 1), (0, None, 0)] {
        let progress = Progress::new(&recorder.take_recent(), at(1_000), at(1_000));
        assert_eq!((progress.operations_per_second, progress.p99_us, progress.errors), expected);
    }
}

fn untrusted() -> Result<u64, Failed> {
    let what = Box::new(Distrust::Missing { part: "the checkpoint" });
    Err(Failed::Client(Error::Untrusted { endpoint: "https://a:1".into(), what, evidence: None }))
}

#[test]
fn one_unverified_response_makes_the_run_untrusted() {
    let (late, early) = (recorder(), recorder());
    note(&late, 3_000, 3_001, Err(Failed::Absent));
    note(&late, 3_000, 3_001, Ok(1));
    assert!(!measure(late.recording()).is_untrusted());
    note(&late, 3_000, 3_001, untrusted());
    assert!(measure(late.recording()).is_untrusted());
    note(&early, 100, 200, untrusted());
    assert!(measure(early.recording()).is_untrusted());
}
