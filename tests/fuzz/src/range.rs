//! What an auditor and an eraser receive from others: exported ranges, and lists of values.

use quorate_admin::retention::{read_rows, write_list};
use quorate_client::{EventStream, Signers};
use quorate_core::policy::Policy;
use quorate_range::{Scope, Streams, verify, verify_scope};

use crate::target::Target;

const POLICY: &[u8] = include_bytes!("../../../records/trail/export/vectors/range.policy");
const CSV: &[u8] = include_bytes!("../../../records/trail/export/vectors/range.csv");
const JSON_LINES: &[u8] = include_bytes!("../../../records/trail/export/vectors/range.jsonl");
const PROOF: &[u8] = include_bytes!("../../../records/trail/export/vectors/range.proof");
const TRAIL_POLICY: &[u8] = include_bytes!("../../../records/trail/export/vectors/trail.policy");
const TRAIL_CSV: &[u8] = include_bytes!("../../../records/trail/export/vectors/trail.csv");
const TRAIL_PROOF: &[u8] = include_bytes!("../../../records/trail/export/vectors/trail.proof");
const STREAMS_POLICY: &[u8] = include_bytes!("../../../records/trail/export/vectors/streams.policy");
const STREAMS_CSV: &[u8] = include_bytes!("../../../records/trail/export/vectors/streams.csv");
const STREAMS_PROOF: &[u8] = include_bytes!("../../../records/trail/export/vectors/streams.proof");
/// The commit times of the stream's writes on either side of that range.
const STREAMS_NEIGHBOURS: [u64; 2] = [1_799_409_042_864_878, 1_799_409_043_492_066];

pub(crate) fn targets() -> [Target; 5] {
    let policy = Policy::parse(POLICY).expect("it is a policy");
    [rows(policy.clone()), proofs(policy), trail_proofs(), stream_proofs(), lists()]
}

/// Rows that verify still show the values of the range.
fn rows(policy: Policy) -> Target {
    Target::new("range-rows", [CSV, JSON_LINES], move |rows| {
        if verify(&policy, rows, PROOF).is_err() {
            return false;
        }
        // JSON has escapes, and UTF-16 has zeros, for the same text.
        let letters: String =
            rows.iter().map(|byte| char::from(*byte)).filter(|c| !"\"\0".contains(*c)).collect();
        assert!(letters.contains("\\u") || (letters.contains("=1+1") && letters.contains("AIA=")));
        true
    })
}

/// No proof makes the same rows stand for other transactions, or for a time that its checkpoint does not reach.
fn proofs(policy: Policy) -> Target {
    let genuine = verify(&policy, CSV, PROOF).expect("the vector verifies");
    Target::new("range-proof", [PROOF], move |proof| {
        let Ok(summary) = verify(&policy, CSV, proof) else { return false };
        assert_eq!(summary.checkpoint.checkpoint(), genuine.checkpoint.checkpoint());
        assert_eq!((summary.transactions, summary.erased), (genuine.transactions, genuine.erased));
        assert!(summary.complete_until <= genuine.complete_until);
        true
    })
}

/// No proof makes the same rows stand for a trail that is complete at a time when it had other rows.
fn trail_proofs() -> Target {
    let policy = Policy::parse(TRAIL_POLICY).expect("it is a policy");
    let genuine = verify(&policy, TRAIL_CSV, TRAIL_PROOF).expect("the vector verifies");
    let cosigned_s = genuine.checkpoint.kth_newest_time().expect("it is cosigned");
    Target::new("range-trail-proof", [TRAIL_PROOF], move |proof| {
        let Ok(summary) = verify(&policy, TRAIL_CSV, proof) else { return false };
        assert_eq!(summary.checkpoint.checkpoint(), genuine.checkpoint.checkpoint());
        assert_eq!((summary.transactions, summary.erased), (genuine.transactions, genuine.erased));
        assert_eq!(
            summary.trail.map(|trail| trail.ledgers),
            genuine.trail.clone().map(|trail| trail.ledgers)
        );
        assert!(summary.complete_until.as_secs() < cosigned_s);
        true
    })
}

/// No proof makes the same rows stand for a time in which their stream had other writes.
fn stream_proofs() -> Target {
    let signers = Signers::new(&Policy::parse(STREAMS_POLICY).expect("it is a policy"));
    let streams = Streams::only(EventStream::new("app")).expect("it is one stream");
    let scope = Scope { streams, ..Scope::default() };
    Target::new("range-streams-proof", [STREAMS_PROOF], move |proof| {
        let Ok(summary) = verify_scope(&signers, &scope, STREAMS_CSV, proof) else { return false };
        let [before, after] = STREAMS_NEIGHBOURS;
        assert!(before < summary.since.get() && summary.complete_until.get() <= after);
        true
    })
}

/// A list that is saved names the same values again.
fn lists() -> Target {
    Target::new(
        "erasure-list",
        [CSV, JSON_LINES, br#"{"rows": [{"key": {"base64": "/w=="}, "revision": 1}]}"#],
        |list| {
            let read = |list: &[u8]| {
                let rows = read_rows(list, &|key| Some(key.into())).ok()?.rows;
                Some(Vec::from_iter(
                    rows.into_iter().map(|row| row.target).collect::<std::collections::BTreeSet<_>>(),
                ))
            };
            let Some(targets) = read(list) else { return false };
            let mut saved = Vec::new();
            write_list(&mut saved, &targets).expect("it is in memory");
            assert_eq!(read(&saved).expect("it was just written"), targets);
            true
        },
    )
}
