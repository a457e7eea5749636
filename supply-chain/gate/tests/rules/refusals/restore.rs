//! A restore loses the end of a random sequence. Once its refusals are reapplied, the gates must refuse all that they refused before.

use std::cell::Cell;
use std::convert::Infallible;
use std::fmt::Debug;

use futures::TryStreamExt as _;
use proptest::prelude::*;
use quorate_client::{LogIndex, LogRecord, OpKind, Transaction, TransactionRecord};
use quorate_core::entry::Operation;
use quorate_gate::{Enforcement, Gate};
use quorate_notary::rule::{LoggedOperation, LostFacts, LostLog};
use quorate_notary::{Artifact, Artifacts, Notary, Outcome, Requirements};

use super::generate::sequence;
use super::operation::{self, Step};
use super::runner::runner;
use super::universe::{Actor, VIEWS};
use super::world::{LEDGER, World};
use super::{advisories, releases};

const DEFAULT_CASES: u32 = 12;
const ADVISORY_CASES: u32 = 2;
const RELEASE_CASES: u32 = 4;
/// The first refuses only for adverse facts. Under the last, any fact that is stored again could confer trust.
const POLICIES: [&str; 4] = [
    "unknown = 'allow'",
    "unknown = 'allow'\ncomponents = 'ignore'",
    "mode = 'enforce'",
    "components = 'require'",
];

struct Source {
    transactions: Vec<TransactionRecord>,
    cut_off: LogIndex,
}

impl LostLog for Source {
    type Error = Infallible;

    fn cut_off(&self) -> LogIndex {
        self.cut_off
    }

    fn read(&self, each: &mut dyn FnMut(LoggedOperation<'_>)) -> Result<(), Infallible> {
        for transaction in &self.transactions {
            for logged in &transaction.operations {
                let operation = &Operation {
                    kind: logged.kind,
                    revision: logged.revision,
                    prev_index: logged.prev_index,
                    expires_at: logged.expires_at,
                    value_len: logged.value_len,
                    value_digest: logged.value_digest,
                    key: logged.key.to_vec(),
                };
                let content = logged.value.as_ref().map(|value| (&value.value, &value.attributes));
                each(LoggedOperation {
                    index: transaction.index,
                    time: transaction.time,
                    unmarked: transaction.unmarked_authority.unwrap(),
                    operation,
                    content,
                });
            }
        }
        Ok(())
    }
}

#[test]
fn a_restore_loses_no_refusal_silently_and_reapplying_confers_no_trust() {
    let regained = count_regained(sequence(), DEFAULT_CASES, perform);
    assert!(regained >= 25, "the restores lost only {regained} refusals");
}

#[test]
fn a_restore_loses_no_range_and_reapplying_lifts_none() {
    let regained = count_regained(advisories::sequence(), ADVISORY_CASES, advisories::perform);
    assert!(regained >= 10, "the restores lost only {regained} refusals");
}

#[test]
fn a_restore_loses_no_withdrawal_of_a_release_and_revives_no_approval() {
    let regained = count_regained(releases::sequence(), RELEASE_CASES, releases::perform);
    assert!(regained >= 4, "the restores lost only {regained} refusals");
}

pub(super) async fn perform(steps: &[Step<operation::Operation>]) -> (World, Vec<Artifact>) {
    let mut world = World::new(false).await;
    for step in steps {
        world.step(step).await;
    }
    world.accept_restore();
    let artifacts = VIEWS.map(|view| world.files.artifact(view)).to_vec();
    (world, artifacts)
}

/// Checks random restores, and returns the number of refusals that were lost and reapplied. `perform` returns a world after some
/// steps, and the artifacts to check in it.
fn count_regained<O: Debug>(
    sequences: impl Strategy<Value = Vec<Step<O>>>,
    cases: u32,
    perform: impl AsyncFn(&[Step<O>]) -> (World, Vec<Artifact>),
) -> usize {
    let regained = Cell::new(0);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let result = runner(1, cases).run(&(sequences, 0_usize..100), |(steps, percent)| {
        let kept = steps.len() * percent / 100;
        let checked = runtime.block_on(restore(&steps, kept, &perform));
        let failure = |problem| TestCaseError::fail(format!("{kept} steps kept: {problem}"));
        regained.set(regained.get() + checked.map_err(failure)?);
        Ok(())
    });
    result.unwrap();
    regained.get()
}

/// Checks the restore that keeps the first steps, and returns the number of refusals that were lost and reapplied.
pub(super) async fn restore<O>(
    steps: &[Step<O>],
    kept: usize,
    perform: impl AsyncFn(&[Step<O>]) -> (World, Vec<Artifact>),
) -> Result<usize, String> {
    let (old, _) = perform(steps).await;
    let (mut restored, artifacts) = perform(&steps[..kept]).await;
    restored.catch_up(&old);
    let artifacts = artifacts.into();
    assert!(restored.restore());
    let notary = Notary::new(restored.client.ledger(LEDGER));
    let pending = notary.authenticate(&artifacts, &Requirements::default()).await.unwrap();
    if let Some(passed) = pending.findings.iter().find(|finding| finding.outcome == Outcome::Passed) {
        return Err(format!("{} passes before the restore is accepted", passed.artifact.name));
    }
    restored.accept_restore();
    check(&old, &restored, &artifacts).await
}

async fn check(old: &World, restored: &World, artifacts: &Artifacts) -> Result<usize, String> {
    let cut_off = log(restored).await.last().and_then(|last| last.index.next()).unwrap_or_default();
    let source = Source { transactions: log(old).await, cut_off };
    let before = refusals(restored, artifacts).await;

    let ledger = restored.clients[&Actor::Administrator].ledger(LEDGER);
    for transaction in source.transactions.iter().filter(|it| it.index >= cut_off) {
        let erasures = transaction.operations.iter().filter(|it| it.kind == OpKind::Erase);
        for erasure in erasures.filter(|it| it.prev_index < Some(cut_off)) {
            ledger.commit(Transaction::new().erase(erasure.key.clone(), erasure.revision)).await.ok();
        }
    }
    let Ok(lost) = LostFacts::read(&source);
    let notary = Notary::new(ledger);
    let size = log(restored).await.len();
    let planned = notary.reapply(&lost, true).await.unwrap();
    assert_eq!(log(restored).await.len(), size, "a dry run wrote something");
    let reapplied = notary.reapply(&lost, false).await.unwrap();
    assert_eq!(planned.writes_nothing(), reapplied.writes_nothing());
    let repeated = notary.reapply(&lost, false).await.unwrap();
    if !repeated.writes_nothing() {
        return Err(format!("a repetition wrote {repeated:?}"));
    }

    let approved = Notary::new(old.client.ledger(LEDGER)).approved_releases(None).await.unwrap();
    for now in notary.approved_releases(None).await.unwrap() {
        if !approved.iter().any(|then| (&then.release, &then.digests) == (&now.release, &now.digests)) {
            return Err(format!("an approval has returned: {now:?}"));
        }
    }

    let after = refusals(restored, artifacts).await;
    let mut regained = 0;
    for (((what, then), (_, before)), (_, after)) in
        refusals(old, artifacts).await.into_iter().zip(before).zip(after)
    {
        if before && !after {
            return Err(format!("reapplying conferred trust: {what}"));
        }
        if then && !after && reapplied.manual.is_empty() {
            return Err(format!("a refusal was lost: {what}; {reapplied:?}"));
        }
        regained += usize::from(then && after && !before);
    }
    Ok(regained)
}

async fn log(world: &World) -> Vec<TransactionRecord> {
    let leaves = world.client.ledger(LEDGER).transactions(LogIndex::default(), None, true);
    let transaction = |leaf| if let LogRecord::Transaction(it) = leaf { Some(it) } else { None };
    leaves.try_collect::<Vec<_>>().await.unwrap().into_iter().filter_map(transaction).collect()
}

/// Whether each artifact is refused, under each policy, with and without break-glass.
async fn refusals(world: &World, artifacts: &Artifacts) -> Vec<(String, bool)> {
    let mut all = Vec::new();
    for policy in POLICIES {
        let gate = Gate::new(&world.client, quorate_gate::parse_policy(policy).unwrap(), LEDGER, None);
        let report = gate.check(artifacts).await;
        assert!(report.failure.is_none(), "{:?}", report.failure);
        for decision in &report.decisions {
            for mode in [Enforcement::Enforce, Enforcement::BreakGlass] {
                all.push((format!("{} under {policy:?}, {mode:?}", decision.name), !decision.passes(mode)));
            }
        }
    }
    all
}
