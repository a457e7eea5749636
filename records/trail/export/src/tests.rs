//! Exports ranges of a ledger in memory, and plants a fault for every check of the verifier.

use std::io::{self, Read as _};
use std::ops::Range;
use std::sync::Arc;

use quorate_core::entry::{OpKind, Operation, op_path};
use quorate_core::position::{LogIndex, Micros};
use quorate_model::{Ledger, Op, put};
use quorate_verifier::Signers;

use crate::header::{Header, Subject};
use crate::proof_file::{Eraser, Record};
use crate::writer::{Bounds, Erasure, Held, Writer};
use crate::{End, Format, Scope, Streams, Summary, VerifyError, verify, verify_scope};

const SECOND: u64 = Micros::PER_SECOND;

/// Commits at 1,000 to 1,008 seconds. Three blocks share the time 1,007, and the last block erases a value of 1,001.
fn ledger() -> Ledger {
    let mut ledger = Ledger::with_story();
    let text = vec![put("=key", "=1+1"), put("quoted", "a,\"b\";\r\nü"), put("empty", "")];
    for operations in [text, vec![put([0xff, 0], [0, 0x80])], vec![put("same", "time")]] {
        ledger.block(1_007 * SECOND, &[operations]);
    }
    ledger.next_block(&[vec![put("z", "last"), Op::Erase("b".into(), 1)]]);
    ledger
}

#[derive(Clone)]
struct Files {
    rows: String,
    proof: String,
}

impl Files {
    fn verify(&self, ledger: &Ledger) -> Result<Summary, VerifyError> {
        let scope = Scope { single_ledger: true, ..Scope::default() };
        verify_scope(&Signers::new(&ledger.policy()), &scope, self.rows.as_bytes(), self.proof.as_bytes())
    }

    #[track_caller]
    fn assert_refused(&self, ledger: &Ledger, reason: &str) {
        let error = self.verify(ledger).map(|summary| summary.rows).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }

    fn with_rows(&self, rows: String) -> Self {
        assert_ne!(rows, self.rows);
        Self { rows, proof: self.proof.clone() }
    }

    /// Replaces the first line of the proof that begins with `word`.
    fn with_record(&self, word: &str, change: impl FnOnce(Record) -> Record) -> Self {
        let line = self.proof.lines().find(|line| line.starts_with(word)).unwrap();
        let proof = self.proof.replacen(line, &change(Record::parse(line).unwrap()).to_string(), 1);
        Self { rows: self.rows.clone(), proof }
    }

    fn claiming(&self, since_s: u64, until_s: Option<u64>) -> Self {
        self.with_record("range ", |_| Record::Range { since: time(since_s), until: until_s.map(time) })
    }
}

fn time(seconds: u64) -> Micros {
    Micros::new(seconds * SECOND)
}

fn held(ledger: &Ledger, index: u64, operation: &Operation) -> Held {
    if operation.kind != OpKind::Put {
        return Held::Nothing;
    }
    let record = ledger.as_of(&operation.key, index).unwrap();
    let Some(by) = record.erased_at else { return Held::Value(record.contents.clone().unwrap()) };
    let operations = &ledger.transactions[&by].operations;
    let position = operations.iter().position(|other| other.key == operation.key).unwrap();
    let path = op_path(&operations.iter().map(Operation::encode).collect::<Vec<_>>(), position).unwrap();
    let leaf = ledger.leaf_proof(by);
    let eraser = Eraser { index: LogIndex::new(by), leaf: leaf.leaf, path: leaf.path, note: String::new() };
    Held::Erased(Erasure { eraser: Arc::new(eraser), position: position as u64, path })
}

/// Exports the leaves from `first` to `last`, whether or not they enclose the range.
fn export_leaves(ledger: &Ledger, format: Format, seconds: Range<u64>, (first, last): (u64, u64)) -> Files {
    let (mut rows, mut proof) = (Vec::new(), Vec::new());
    let bound = |index| (LogIndex::new(index), ledger.leaf_proof(index));
    let bounds = Bounds { checkpoint: ledger.certified(), first: bound(first), last: bound(last) };
    let times = time(seconds.start)..time(seconds.end);
    let streams = Streams::all();
    let until = (bounds.summary(&times, &streams).unwrap().end != End::Open).then_some(times.end);
    format.begin(&mut rows, false).unwrap();
    let header =
        Header { since: times.start, until, streams: Streams::all(), system: None, subject: Subject::Log };
    header.write(&mut proof).unwrap();
    let mut writer = Writer::section(format, (&mut rows, &mut proof), "", (times, &streams), bounds).unwrap();
    for index in first..=last {
        let Some(time) = writer.leaf(LogIndex::new(index), &ledger.leaf_proof(index).leaf).unwrap() else {
            continue;
        };
        let stored = &ledger.transactions[&index];
        let transaction = writer.transaction(LogIndex::new(index), time, stored.meta.clone()).unwrap();
        for operation in &stored.operations {
            writer.operation(&transaction, operation, held(ledger, index, operation)).unwrap();
        }
    }
    writer.finish().unwrap();
    Files { rows: String::from_utf8(rows).unwrap(), proof: String::from_utf8(proof).unwrap() }
}

fn boundaries(ledger: &Ledger, seconds: &Range<u64>) -> (u64, u64) {
    let before = |limit: u64| ledger.times.iter().filter(|time| **time < limit * SECOND).count() as u64;
    (before(seconds.start).saturating_sub(1), before(seconds.end).min(ledger.last_index()))
}

fn export(ledger: &Ledger, format: Format, seconds: Range<u64>) -> Files {
    export_leaves(ledger, format, seconds.clone(), boundaries(ledger, &seconds))
}

#[test]
fn every_range_verifies_and_has_all_its_operations() {
    let ledger = ledger();
    for since in 998..=1_010 {
        for until in since + 1..=1_011 {
            let format = if (since + until) % 2 == 1 { Format::Csv } else { Format::JsonLines };
            let summary = export(&ledger, format, since..until).verify(&ledger).unwrap();
            let is_inside = |index: u64| {
                (since..until).contains(&(ledger.times[usize::try_from(index).unwrap()] / SECOND))
            };
            let inside = ledger.transactions.iter().filter(|(index, _)| is_inside(**index));
            assert_eq!(summary.rows, inside.map(|(_, stored)| stored.operations.len() as u64).sum::<u64>());
            let expected = if until <= 1_008 { (End::Leaf, time(until)) } else { (End::Open, time(1_008)) };
            assert_eq!((summary.end, summary.complete_until), expected, "{since}..{until}");
        }
    }
}

#[test]
fn a_row_that_is_changed_added_deleted_or_moved_is_detected() {
    let ledger = ledger();
    let files = export(&ledger, Format::JsonLines, 1_001..1_008);
    let rows: Vec<&str> = files.rows.lines().collect();
    let refused = |rows: Vec<&str>| {
        let result = files.with_rows(rows.join("\n")).verify(&ledger);
        assert!(matches!(result, Err(VerifyError::Row { .. })), "{rows:#?}");
    };
    for at in 0..rows.len() {
        refused([&rows[..at], &rows[at + 1..]].concat());
        refused([&rows[..=at], &rows[at..]].concat());
        let mut moved = rows.clone();
        moved.swap(at, (at + 1) % rows.len());
        refused(moved);
        let fields: serde_json::Map<_, _> = serde_json::from_str(rows[at]).unwrap();
        for name in fields.keys().map(String::as_str).chain(["approved"]) {
            let mut changed = fields.clone();
            changed.insert(name.to_owned(), "9".into());
            refused([&rows[..at], &[&*serde_json::to_string(&changed).unwrap()], &rows[at + 1..]].concat());
        }
    }
    let repeated = files.rows.replacen('{', r#"{"author":"mallory","#, 1);
    files.with_rows(repeated).assert_refused(&ledger, "author is unknown or repeated");
    let hidden = files.rows.replace(r#""value":"two","#, r#""value":"dHdv","#);
    let hidden = hidden.replacen(r#""value_encoding":"utf8""#, r#""value_encoding":"base64""#, 1);
    files.with_rows(hidden).assert_refused(&ledger, "the value is not");
}

#[test]
fn a_proof_with_any_line_changed_removed_or_repeated_is_refused() {
    let ledger = ledger();
    let files = export(&ledger, Format::Csv, 1_003..1_008);
    let lines: Vec<&str> = files.proof.lines().collect();
    let verifies =
        |lines: Vec<&str>| Files { proof: lines.join("\n"), ..files.clone() }.verify(&ledger).is_ok();
    assert!(verifies(lines.clone()));
    for (at, line) in lines.iter().enumerate() {
        assert!(!verifies([&lines[..at], &lines[at + 1..]].concat()), "without {line}");
        assert!(!verifies([&lines[..=at], &lines[at..]].concat()), "{line} twice");
        for (space, _) in line.match_indices(' ') {
            let mut changed = (*line).to_owned();
            let other = if line[space + 1..].starts_with('2') { "3" } else { "2" };
            changed.replace_range(space + 1..space + 2, other);
            assert!(!verifies([&lines[..at], &[&*changed], &lines[at + 1..]].concat()), "{changed}");
        }
    }
    assert!(matches!(files.verify(&Ledger::new(2)), Err(VerifyError::Policy(_))));
}

#[test]
fn a_commit_leaf_between_the_boundaries_is_tied_to_the_log() {
    let mut ledger = ledger();
    let files = export(&ledger, Format::Csv, 1_001..1_008);
    let genuine = Record::Leaf(ledger.leaves[5].clone()).to_string();
    ledger.leaves[5][30] ^= 1;
    let proof = files.proof.replace(&genuine, &Record::Leaf(ledger.leaves[5].clone()).to_string());
    Files { proof, ..files }.assert_refused(&ledger, "the leaves are not those of the certified log");
}

#[test]
fn a_narrowed_range_is_refused() {
    let ledger = ledger();
    let files = export(&ledger, Format::Csv, 1_003..1_005);
    files.claiming(1_002, Some(1_005)).assert_refused(&ledger, "the beginning of the range may be missing");
    files.claiming(1_003, Some(1_006)).assert_refused(&ledger, "expected the author");
    files.claiming(1_003, None).assert_refused(&ledger, "expected the author");
    // Blocks with equal times: neither the first nor the last of them can be left out.
    let (first, last) = boundaries(&ledger, &(1_007..1_008));
    let late = export_leaves(&ledger, Format::Csv, 1_007..1_008, (first + 2, last));
    late.assert_refused(&ledger, "the beginning of the range may be missing");
    let early = export_leaves(&ledger, Format::Csv, 1_007..1_008, (first, last - 3));
    early.assert_refused(&ledger, "its end is missing");
    early.claiming(1_007, Some(1_008)).assert_refused(&ledger, "its end is missing");
}

#[test]
fn a_range_after_the_last_commit_ends_only_with_late_cosignatures() {
    let mut ledger = ledger();
    ledger.cosign_seconds = 1_159;
    let early = export(&ledger, Format::Csv, 1_001..1_100);
    let summary = early.verify(&ledger).unwrap();
    assert_eq!((summary.end, summary.complete_until), (End::Open, time(1_099)));
    early.claiming(1_001, Some(1_100)).assert_refused(&ledger, "the checkpoint is too old");
    ledger.cosign_seconds = 1_160;
    let summary = export(&ledger, Format::Csv, 1_001..1_100).verify(&ledger).unwrap();
    assert_eq!((summary.end, summary.complete_until), (End::Cosignatures, time(1_100)));
}

#[test]
fn a_missing_value_needs_the_proof_of_its_own_erasure() {
    let ledger = ledger();
    let files = export(&ledger, Format::JsonLines, 1_001..1_002);
    assert_eq!(files.verify(&ledger).unwrap().erased, 2);
    let encoded = |record| match record {
        Record::Value { operation, .. } => operation,
        _ => unreachable!(),
    };
    files.with_record("value ", |put| Record::Operation(encoded(put))).assert_refused(&ledger, "is withheld");
    let borrowed = files.with_record("value ", |put| Record::Erased {
        operation: encoded(put),
        position: 0,
        path: vec![],
    });
    borrowed.assert_refused(&ledger, "is withheld");
    files.with_rows(files.rows.replace(r#""two""#, "null")).assert_refused(&ledger, "the value is not");

    let under = |note: String| {
        files.with_record("eraser ", |record| match record {
            Record::Eraser(eraser) => Record::Eraser(Eraser { note, ..eraser }),
            _ => unreachable!(),
        })
    };
    under(ledger.note().to_string()).verify(&ledger).unwrap();
    assert!(matches!(under(ledger.note_by(&[0]).to_string()).verify(&ledger), Err(VerifyError::Policy(_))));
}

#[test]
fn a_file_that_was_saved_again_verifies_unless_a_cell_changed() {
    let ledger = ledger();
    let files = export(&ledger, Format::Csv, 1_007..1_008);
    assert!(files.rows.contains(",'=key,1,'=1+1,") && files.rows.contains(",/wA=,1,AIA=,"), "{}", files.rows);
    let mut csv = crate::text::Csv::new(&files.rows.as_bytes()[3..]).unwrap();
    let rows: Vec<Vec<String>> = std::iter::from_fn(|| csv.read().unwrap()).collect();
    for (delimiter, end) in [(",", "\n"), (";", "\r\n"), ("\t", "\r")] {
        let quoted = |cell: &String| format!("\"{}\"", cell.replace('"', "\"\""));
        let lines = rows.iter().map(|row| row.iter().map(quoted).collect::<Vec<_>>().join(delimiter) + end);
        let saved = lines.collect::<String>() + &delimiter.repeat(12);
        let utf16 = |text: &str| {
            format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()
        };
        let proof = utf16(&files.proof.replace('\n', " \r\n"));
        assert_eq!(verify(&ledger.policy(), &*utf16(&saved), &*proof).unwrap().rows, 5);
        files.with_rows(saved).verify(&ledger).unwrap();
    }
    files.with_rows(files.rows.replace("'=1+1", "=1+1")).assert_refused(&ledger, "row 2: the apostrophe");
    files.with_rows(files.rows.replace("'=1+1", "2")).assert_refused(&ledger, "row 2: the value is not");
    files.with_rows(files.rows.replace("utf8\r\n", "utf8,ok\r\n")).assert_refused(&ledger, "14 cells");
    files
        .with_rows(files.rows.replace("author,operation", "operation,author"))
        .assert_refused(&ledger, "header");
}

/// These files were exported from a real cluster. Auditors keep exports for years, so they never change.
#[test]
fn the_golden_export_verifies() {
    let policy = quorate_core::policy::Policy::parse(include_bytes!("../vectors/range.policy")).unwrap();
    for rows in [&include_bytes!("../vectors/range.csv")[..], include_bytes!("../vectors/range.jsonl")] {
        let summary = verify(&policy, rows, &include_bytes!("../vectors/range.proof")[..]).unwrap();
        assert_eq!((summary.rows, summary.erased, summary.end), (5, 1, End::Leaf));
    }
}

/// Three ledgers: one that was dropped and has an erased stand-in, one that ends at its cosignatures, and the current one.
#[test]
fn the_golden_export_of_a_trail_verifies_and_needs_every_line() {
    let policy = quorate_core::policy::Policy::parse(include_bytes!("../vectors/trail.policy")).unwrap();
    let verify = |lines: &[&str]| {
        verify(&policy, &include_bytes!("../vectors/trail.csv")[..], lines.join("\n").as_bytes())
    };
    let lines: Vec<&str> = include_str!("../vectors/trail.proof").lines().collect();
    let summary = verify(&lines).unwrap();
    assert_eq!((summary.rows, summary.erased, summary.end), (7, 1, End::Cosignatures));
    for (at, line) in lines.iter().enumerate() {
        // Without its drop record, a ledger can still end at its cosignatures.
        let is_needed = !line.starts_with("dropped ");
        assert!(
            !is_needed || verify(&[&lines[..at], &lines[at + 1..]].concat()).is_err(),
            "without line {at}"
        );
    }
}

/// Two ledgers, with a key that was written twice more after the range. The policy is from before the rotation.
#[test]
fn the_golden_export_of_a_stream_verifies() {
    let policy = quorate_core::policy::Policy::parse(include_bytes!("../vectors/streams.policy")).unwrap();
    let streams = Streams::only(quorate_client::EventStream::new("app")).unwrap();
    let (rows, proof) =
        (include_bytes!("../vectors/streams.csv"), include_bytes!("../vectors/streams.proof"));
    let scope = Scope { streams, ..Scope::default() };
    let summary = verify_scope(&Signers::new(&policy), &scope, &rows[..], &proof[..]).unwrap();
    assert_eq!((summary.rows, summary.transactions, summary.end), (4, 3, End::Cosignatures));
}

#[test]
fn endless_input_is_refused() {
    let ledger = ledger();
    let files = export(&ledger, Format::Csv, 1_001..1_002);
    let header = files.rows.split_inclusive('\n').next().unwrap();
    for (start, byte, reason) in [("{", b'x', "66 MiB"), (header, b'x', "66 MiB"), (header, b',', "cells")] {
        let rows = start.as_bytes().chain(io::repeat(byte));
        let error = verify(&ledger.policy(), rows, files.proof.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
    let error = verify(&ledger.policy(), io::empty(), io::repeat(b'x')).unwrap_err().to_string();
    assert!(error.contains("2 MiB"), "{error}");
}
