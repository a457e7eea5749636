//! The first ledger does not pass as its trail, whichever format the exporter chooses and however old the policy is.

use std::io::Cursor;
use std::time::Duration;

use quorate_client::{Policy, Signers};
use quorate_core::key::{CosignerKey, LogKey};
use quorate_core::name::LedgerName;
use quorate_core::position::NodeId;
use quorate_range::{End, Format, Scope, VerifyError, export, unknown_signers};
use quorate_trail::Trail;

use crate::support::END_OF_TIME;
use crate::trail_support::{Files, MONTHS, START, Sample, single_ledger};

/// The range of one ledger as release 0.3.0 wrote it.
fn in_format_1(files: &Files) -> Files {
    let section = &files.proof[files.proof.find("\ncheckpoint ").unwrap()..];
    Files { rows: files.rows.clone(), proof: format!("quorate-range/1\n{}{section}", files.first("range")) }
}

fn ending(files: &Files, until: &str) -> Files {
    let range = format!("range 0 {until}");
    Files { rows: files.rows.clone(), proof: files.proof.replacen(files.first("range"), &range, 1) }
}

#[tokio::test]
async fn an_idle_first_ledger_is_not_a_complete_trail() {
    let (sample, writes) = Sample::three_months().await;
    let (policy, trail) = (sample.policy_of("audit").await, Scope::default());
    let (last, until) = (writes[1].1, writes[3].1);
    let first = Trail::single(&sample.ledger("audit"));
    let (files, summary) =
        sample.export_scope(&first, &single_ledger(), START..until, Format::Csv).await.unwrap();
    assert_eq!((summary.end, summary.rows), (End::Cosignatures, 2));
    files.assert_refused(&policy, &trail, "the later ledgers of the trail audit are missing");
    files.replacing(files.first("freeze"), "").assert_refused(&policy, &trail, "whether it was rotated");

    let old = in_format_1(&files);
    assert!(matches!(old.verify(&policy, &trail), Err(VerifyError::RotationUnknown { .. })));
    assert_eq!(old.verify(&policy, &single_ledger()).unwrap().complete_until, until);
    let open = ending(&old, "-").verify(&policy, &trail).unwrap();
    assert_eq!((open.end, open.complete_until, open.is_rotation_unknown), (End::Open, last, true));

    // A leaf after the range shows that the ledger was still written.
    let (early, _) = sample.export_scope(&first, &single_ledger(), START..last, Format::Csv).await.unwrap();
    assert_eq!(in_format_1(&early).verify(&policy, &trail).unwrap().end, End::Leaf);
    let control = sample.policy_of("audit.trail").await.logs()[0].key().clone();
    let later_policy = Policy::parse(format!("log {control}\n{policy}")).unwrap();
    in_format_1(&early).assert_refused(&later_policy, &trail, "the later ledgers");
}

#[tokio::test]
async fn a_ledger_that_was_never_rotated_proves_that_if_its_leaves_do_not() {
    let sample = Sample::starting_ago(3_600);
    let time = sample.put("audit", "a").await.1;
    let (files, summary) = sample.export("audit", START..time).await;
    assert!(files.proof.starts_with("quorate-range/1\n") && summary.end == End::Leaf);
    let (files, summary) = sample.export("audit", START..time.next().unwrap()).await;
    assert!(files.proof.starts_with("quorate-range/3\n") && summary.end == End::Cosignatures);
    assert!(summary.trail.is_none() && !files.rows.contains(",ledger\r\n"), "{}", files.rows);

    // A ledger that nobody rotates could otherwise vouch for one that was.
    sample.cluster.create_ledger("other");
    let (other, _) = sample.export("other", START..END_OF_TIME).await;
    let log = sample.policy_of("other").await.logs()[0].key().clone();
    let both = Policy::parse(format!("log {log}\n{}", sample.policy_of("audit").await)).unwrap();
    let borrowed = other.replacing(
        &other.proof[other.proof.find("\ncheckpoint ").unwrap()..],
        &files.proof[files.proof.find("\ncheckpoint ").unwrap()..],
    );
    Files { rows: files.rows, ..borrowed }.assert_refused(
        &both,
        &Scope::default(),
        "not of the ledger other",
    );
}

#[tokio::test]
async fn a_receipt_from_before_the_rotation_counts_only_until_its_own_time() {
    let sample = Sample::starting_ago(0);
    sample.put("audit", "a").await;
    sample.cluster.advance(Duration::from_secs(90));
    let (before, _) = sample.export("audit", START..END_OF_TIME).await;
    sample.rotate("audit").await;
    let hidden = sample.put(MONTHS[1], "awkward").await.1;
    sample.cluster.advance(Duration::from_secs(90));
    let first = Trail::single(&sample.ledger("audit"));
    let times = START..hidden.next().unwrap();
    let (files, summary) = sample.export_scope(&first, &single_ledger(), times, Format::Csv).await.unwrap();
    assert_eq!(summary.end, End::Cosignatures);

    let files = files.replacing(files.first("freeze"), before.first("current"));
    let summary = files.verify(&sample.policy_of("audit").await, &Scope::default()).unwrap();
    assert!(summary.end == End::Open && summary.complete_until < hidden);
}

#[tokio::test]
async fn a_trail_that_was_opened_before_its_rotation_is_exported_whole() {
    let sample = Sample::starting_ago(3_600);
    let opened = sample.trail("audit").await;
    sample.rotate("audit").await;
    sample.put(MONTHS[1], "a").await;
    let (files, _) = sample.export_as(&opened, START..END_OF_TIME, Format::Csv).await.unwrap();
    let mut rows = Vec::new();
    let (ledger, times) = (sample.client.ledger("audit"), START..END_OF_TIME);
    export(&ledger, times, Format::Csv, (&mut rows, Vec::new()), |_, _| {}).await.unwrap();
    assert!(files.rows.contains("000002/a") && files.rows.as_bytes() == rows);
}

#[tokio::test]
async fn only_the_cosignatures_of_nodes_stand_in_for_the_key_of_system() {
    let (sample, _) = Sample::three_months().await;
    let (files, _) = sample.export("audit", START..END_OF_TIME).await;
    let (policy, scope) = (sample.policy_of("audit").await, Scope::default());
    let log = policy.logs()[0].key();
    let unsigned = Policy::parse(format!("log {log}\nquorum none\n")).unwrap();
    assert!(matches!(files.verify(&unsigned, &scope), Err(VerifyError::NoSystem(_))));

    files.replacing(files.first("system"), &format!("system {log}")).assert_refused(
        &policy,
        &scope,
        "log key of",
    );
    let own = LogKey::derive(&[9; 32], &sample.client.cluster().ledger(&LedgerName::system()));
    let replaced = files.replacing(files.first("system"), &format!("system {}", own.verifier()));
    replaced.assert_refused(&sample.cluster.policy(), &scope, "log key of");
    let other_nodes = quorate_model::Ledger::new(2).policy().to_string();
    let outsiders: String =
        other_nodes.split_inclusive('\n').filter(|line| !line.starts_with("log ")).collect();
    let outsiders = Policy::parse(format!("log {log}\n{outsiders}")).unwrap();
    assert!(matches!(files.verify(&outsiders, &scope), Err(VerifyError::NoSystem(_))));
}

#[tokio::test]
async fn a_change_of_members_is_recognised_without_the_key_of_system() {
    let (sample, writes) = Sample::three_months().await;
    // No checkpoint in this range is of the ledger that the policy lists.
    let (files, _) = sample.export("audit", writes[2].1..writes[3].1).await;
    let (log, cluster) = (sample.policy_of("audit").await.logs()[0].key().clone(), sample.client.cluster());
    let former = CosignerKey::from_seed(&cluster.node(NodeId::new(9)), &[9; 32]).unwrap();
    let policy =
        Policy::parse(format!("log {log}\nwitness former {}\nquorum former\n", former.verifier())).unwrap();
    let (signers, scope) = (Signers::new(&policy), Scope::default());
    assert!(matches!(files.verify(&policy, &scope), Err(VerifyError::Policy(_))));
    let unknown = |rows: &str| unknown_signers(&signers, &scope, rows.as_bytes(), Cursor::new(&files.proof));
    assert!(unknown(&files.rows).unwrap().is_some());
    assert!(matches!(unknown(&files.rows.replace("/a,", "/b,")), Err(VerifyError::Row { .. })));
}

#[tokio::test]
async fn another_ledger_does_not_pass_as_the_trail_of_the_policy() {
    let (sample, _) = Sample::three_months().await;
    sample.cluster.create_ledger("other");
    sample.rotate("other").await;
    let early = sample.policy_of("audit").await;
    let control = sample.policy_of("audit.trail").await.logs()[0].key().clone();
    let system = sample
        .cluster
        .policy()
        .logs()
        .iter()
        .map(|log| log.key().clone())
        .find(|key| key.name().ends_with("_system"));
    let later = Policy::parse(format!("log {control}\nlog {}\n{early}", system.unwrap())).unwrap();
    let (own, _) = sample.export("audit", START..END_OF_TIME).await;
    own.verify(&later, &Scope::default()).unwrap();
    own.assert_refused(&later, &single_ledger(), "and not of one ledger");
    for name in ["other", "audit.trail"] {
        let (files, _) = sample.export(name, START..END_OF_TIME).await;
        assert!(matches!(files.verify(&early, &Scope::default()), Err(VerifyError::Policy(_))));
        files.assert_refused(&later, &Scope::default(), "and not of audit");
        files.verify(&later, &Scope { ledger: LedgerName::new(name).ok(), ..Scope::default() }).unwrap();
    }
}
