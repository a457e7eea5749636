//! Policies that name keys of other signature types than Ed25519, and notes that carry their signatures.

use quorate_core::checkpoint::Checkpoint;
use quorate_core::hash::Hash;
use quorate_core::key::{CosignerKey, LogKey, OtherKey, VerifierKey};
use quorate_core::name::Origin;
use quorate_core::note::{NoteError, SignedNote};
use quorate_core::policy::{Policy, PolicyError, PolicyProblem};
use quorate_core::position::TreeSize;

const ORIGIN: &str = "ledger.example/test/4420823c/default";

/// The vkey of an ML-DSA-44 cosigner, and its signature line for [`checkpoint`] at [`TIME`]. Made from the seed
/// `06` × 32 with Go's filippo.io/mldsa, the message written down from c2sp.org/tlog-cosignature.
const VECTOR: &str = include_str!("../vectors/ml-dsa-44.txt");
const TIME: u64 = 1_790_000_000;

/// Keys of types that nobody has assigned: a witness's and a log's.
const UNKNOWN: &str = "witness.example/new+00000001+9wEC";
const UNKNOWN_LOG: &str = "log.example/new+00000002+9wMEBQ==";

fn vector() -> (&'static str, &'static str) {
    VECTOR.trim_end().split_once('\n').unwrap()
}

fn checkpoint() -> Checkpoint {
    Checkpoint { origin: ORIGIN.to_owned(), size: TreeSize::new(81), root: Hash::ZERO }
}

fn log() -> LogKey {
    LogKey::derive(&[7; 32], &Origin::parse(ORIGIN).unwrap())
}

fn node(id: u8) -> CosignerKey {
    CosignerKey::from_seed(&format!("ledger.example/test/4420823c/node/{id}"), &[id; 32]).unwrap()
}

/// A policy with two nodes, the ML-DSA-44 witness and one of an unknown type, and this rule.
fn policy(rule: &str) -> Policy {
    let mut file = format!("log {}\nlog {UNKNOWN_LOG} https://log.example\n", log().verifier());
    for id in 1..=2 {
        file.push_str(&format!("witness n{id} {}\n", node(id).verifier()));
    }
    file.push_str(&format!("witness pq {}\nwitness new {UNKNOWN} https://witness.example\n", vector().0));
    Policy::parse(format!("{file}{rule}")).unwrap()
}

/// A note signed by the log, by these nodes at these times, and with these lines.
fn note(nodes: &[(u8, u64)], lines: &[&str]) -> String {
    let mut note = SignedNote::new(checkpoint());
    note.add(log().sign(&checkpoint()));
    for (id, time) in nodes {
        note.add(node(*id).cosign(&checkpoint(), *time).unwrap().to_line());
    }
    let lines: String = lines.iter().map(|line| format!("{line}\n")).collect();
    format!("{note}{lines}")
}

#[test]
fn an_ml_dsa_cosignature_counts_with_its_time() {
    let line = vector().1;
    let both = policy("group all 2 n1 pq\nquorum all\n");
    let certified = both.open(&note(&[(1, TIME + 5)], &[line])).unwrap();
    assert_eq!(certified.kth_newest_time(), Some(TIME));
    let others: Vec<(String, u64)> =
        certified.other_cosigners().map(|(key, time)| (key.to_string(), time)).collect();
    assert_eq!(others, [(vector().0.to_owned(), TIME)]);
    let later = both.open(&note(&[(1, TIME - 5)], &[line])).unwrap();
    assert_eq!(later.kth_newest_time(), Some(TIME - 5));
    let missing = both.open(&note(&[(1, TIME), (2, TIME)], &[])).unwrap_err();
    assert!(missing.to_string().ends_with("missing: pq"), "{missing}");
}

#[test]
fn a_bad_ml_dsa_cosignature_refuses_the_note() {
    let line = vector().1;
    let policy = policy("quorum n1\n");
    policy.open(&note(&[(1, TIME)], &[line])).unwrap();
    // The characters of the time, the signature's beginning, middle and end.
    let base64 = line.rfind(' ').unwrap() + 1;
    for place in [base64 + 12, base64 + 20, line.len() / 2, line.len() - 3] {
        let other = if line.as_bytes()[place] == b'A' { "B" } else { "A" };
        let mut bent = line.to_owned();
        bent.replace_range(place..=place, other);
        let refused = policy.open(&note(&[(1, TIME)], &[&bent]));
        assert!(matches!(refused, Err(PolicyError::Note(NoteError::Signature(_)))), "{place}: {refused:?}");
    }
    // Short, and of another checkpoint.
    let short = format!("{}AAAA", &line[..base64 + 8]);
    assert!(policy.open(&note(&[(1, TIME)], &[&short])).is_err());
    let mut other = SignedNote::new(Checkpoint { size: TreeSize::new(82), ..checkpoint() });
    other.add(log().sign(other.checkpoint()));
    other.add(node(1).cosign(other.checkpoint(), TIME).unwrap().to_line());
    policy.open(&other.to_string()).unwrap();
    assert!(policy.open(&format!("{other}{line}\n")).is_err());
}

#[test]
fn keys_of_unknown_types_are_read_and_never_count() {
    let any = policy("group any 1 n1 new\nquorum any\n");
    let text = any.to_string();
    assert_eq!(Policy::parse(&text).unwrap(), any);
    assert!(text.contains(&format!("log {UNKNOWN_LOG} https://log.example\n")));
    assert!(text.contains(&format!("witness new {UNKNOWN} https://witness.example\n")));
    let signed = "— witness.example/new AAAAAQECAwQ=";
    any.open(&note(&[(1, TIME)], &[signed])).unwrap();
    let refused = any.open(&note(&[(2, TIME)], &[signed])).unwrap_err().to_string();
    assert!(refused.contains("new (its signature type 0xf7 cannot be verified here)"), "{refused}");
}

#[test]
fn other_nodes_leave_other_witnesses_in_place() {
    let before = policy("group nodes 2 n1 n2\ngroup all all nodes pq\nquorum all\n");
    let cluster = Origin::parse(ORIGIN).unwrap().cluster().clone();
    let nodes: Vec<VerifierKey> = (3..=5).map(|id| node(id).verifier().clone()).collect();
    let after = before.with_replicas(&cluster, &nodes).unwrap();
    assert_eq!((after.other_witnesses(), after.threshold()), (before.other_witnesses(), 4));
    assert!(after.to_string().contains(UNKNOWN_LOG));
}

#[test]
fn a_damaged_ml_dsa_key_and_one_named_twice_are_refused() {
    let vkey = vector().0;
    assert_eq!(OtherKey::parse(vkey).unwrap().to_string(), vkey);
    assert!(OtherKey::parse(&node(1).verifier().to_string()).is_err());
    let cut = format!("{}AA==", &vkey[..vkey.len() - 8]);
    assert!(OtherKey::parse(&cut).unwrap_err().to_string().contains("1312"));
    let renamed = vkey.replacen("witness.example/pq", "witness.example/qp", 1);
    assert!(OtherKey::parse(&renamed).unwrap_err().to_string().contains("copied wrong"));
    let twice = Policy::parse(format!("witness a {vkey}\nwitness b {vkey}\nquorum a\n")).unwrap_err();
    assert!(matches!(twice.problem, PolicyProblem::DuplicateKey { line: 1, .. }), "{twice}");
}
