//! Showings of one transaction become one, and a note is verified only once. `core/benches/verify.rs` measures speed.

use std::sync::Arc;

use quorate_core::answer::{Contents, Direction, KeyRange};
use quorate_core::position::LogIndex;
use quorate_core::state_tree::Query;
use quorate_model::{Ledger, Shown, put};
use quorate_proto::convert::{CheckpointParts, ItemParts};
use quorate_proto::v1;

use super::*;
use crate::answer::AnswerParts;

fn checkpoint(ledger: &Ledger, notes: &NoteCache) -> AnswerCheckpoint {
    let parts = CheckpointParts {
        note: ledger.note().to_string(),
        commit: ledger.leaf_proof(ledger.last_index()),
        consistency: Vec::new(),
    };
    let parts = CheckpointParts::try_from(v1::CheckpointProof::from(parts)).unwrap();
    AnswerCheckpoint::new(notes.open(&parts.note).unwrap(), parts.commit)
}

fn notes(ledger: &Ledger) -> NoteCache {
    NoteCache::new(Arc::new(ledger.policy()))
}

fn item(ledger: &Ledger, key: &[u8]) -> Option<v1::Item> {
    let record = ledger.records(key).last()?;
    let item = ItemParts {
        key: key.to_vec(),
        index: Some(LogIndex::new(record.index)),
        operation: record.operation.encode(),
        contents: record.contents.clone(),
        ..ItemParts::default()
    };
    Some(item.into())
}

#[test]
fn a_note_is_known_only_by_its_whole_text() {
    let mut ledger = Ledger::new(5);
    let notes = notes(&ledger);
    let texts = [2_000_000_000, 2_000_000_001].map(|time| {
        ledger.block(time, &[vec![put("a", "v")]]);
        ledger.note().to_string()
    });
    for text in [0, 0, 1, 0, 1, 1].map(|at| &texts[at]) {
        assert_eq!(*notes.open(text).unwrap(), ledger.policy().open(text).unwrap());
        let (unsigned, _) = text.split_once('—').unwrap();
        assert!(notes.open(unsigned).is_err() && notes.open(&format!("{text}x")).is_err());
    }
}

#[test]
fn a_transaction_shown_for_several_keys_is_proven_once() {
    let mut ledger = Ledger::new(5);
    ledger.block(2_000_000_000, &[["a", "b", "c", "d"].map(|key| put(key, "v")).to_vec()]);
    let checkpoint = checkpoint(&ledger, &notes(&ledger));
    let orders: [&[Shown<'_>]; 5] = [
        &[Shown::Key(b"c"), Shown::Key(b"a")],
        &[Shown::Key(b"a"), Shown::Key(b"a"), Shown::Key(b"d")],
        &[Shown::All, Shown::Key(b"b")],
        &[Shown::Key(b"b"), Shown::All],
        &[Shown::Key(b"a"), Shown::Key(b"b"), Shown::Key(b"c"), Shown::Key(b"d")],
    ];
    for order in orders {
        let mut parts = AnswerParts::default();
        for shown in order {
            parts.add_transaction(ledger.transaction_proof(1, *shown));
        }
        let proven = checkpoint.verify(parts, None).unwrap();
        let included = proven.transaction(LogIndex::new(1)).unwrap();
        for shown in order {
            if let Shown::Key(key) = shown {
                assert!(included.operation_on(key).unwrap().contents().is_some());
            }
        }
        assert_eq!(
            included.is_complete(),
            order.iter().any(|shown| matches!(shown, Shown::All)) || order.len() == 4
        );
    }
}

#[test]
fn a_false_showing_of_a_transaction_does_not_hide_behind_a_true_one() {
    let mut ledger = Ledger::new(5);
    ledger.block(2_000_000_000, &[vec![put("a", "v"), put("b", "v")]]);
    let checkpoint = checkpoint(&ledger, &notes(&ledger));
    let mut wrong = ledger.transaction_proof(1, Shown::Key(b"b"));
    wrong.operations[0].contents = Some(Contents { value: b"w".to_vec(), ..Contents::default() });
    let mut parts = AnswerParts::default();
    parts.add_transaction(ledger.transaction_proof(1, Shown::Key(b"a")));
    parts.add_transaction(wrong);
    checkpoint.verify(parts, None).unwrap_err();
}

#[test]
fn opened_notes_are_remembered_and_bounded() {
    let ledger = Ledger::new(6);
    let notes = notes(&ledger);
    let note = |time| ledger.sign(&ledger.head(), &[0, 1], time).to_string();
    let first = notes.open(&note(0)).unwrap();
    assert!(Arc::ptr_eq(&first, &notes.open(&note(0)).unwrap()));
    for time in 1..=1_024 {
        notes.open(&note(time)).unwrap();
    }
    assert!(!Arc::ptr_eq(&first, &notes.open(&note(0)).unwrap()), "the oldest gave way");
    let bad = note(0).replace("default", "other");
    assert!(notes.open(&bad).is_err() && notes.open(&bad).is_err());
}

#[test]
fn a_get_and_a_scan_of_a_large_ledger_verify_under_one_checkpoint() {
    let mut ledger = Ledger::new(7);
    for block in 0..200_u64 {
        let puts = (0..50).map(|number| put(format!("key/{block}/{number}"), [7; 100]));
        ledger.block(2_000_000_000 + block, &[puts.collect()]);
    }
    let notes = notes(&ledger);
    let checkpoint = checkpoint(&ledger, &notes);
    let note = ledger.note().to_string();
    let key = b"key/77/13";
    let proof = ledger.state.prove(&Query::Key(key.to_vec()));
    let item = item(&ledger, key);
    assert!(Arc::ptr_eq(&checkpoint.certified, &notes.open(&note).unwrap()), "the note was verified again");
    get(&checkpoint, None, key, proof, item).unwrap();

    let range = KeyRange::prefix(b"key/77/");
    let (bundle, covered) = ledger.answer_scan(&range, Direction::Ascending, 1_000);
    let keys = ledger.records.keys().filter(|key| covered.contains(key));
    let response = v1::ScanResponse {
        state_proof: bundle.state_proofs[0].clone().into(),
        covered: Some(covered.clone().into()),
        items: keys.filter_map(|key| super::tests::item(&ledger, key)).collect(),
        at: ledger.last_index(),
        ..v1::ScanResponse::default()
    };
    let mut place = ScanPosition::new(range, Direction::Ascending, None);
    assert_eq!(scan(&checkpoint, None, &mut place, response).unwrap().len(), 50);
}
