//! Runs sequences, and compares the real verdicts with the model's after every step.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::RangeInclusive;

use quorate_gate::{Decision, Enforcement, Gate, Rule};
use quorate_keys::registry::SBOM;
use quorate_notary::rule::Slot;
use quorate_notary::{Artifacts, Outcome};

use super::agreement;
use super::generate::sequence;
use super::model::Model;
use super::operation::{Execution, Marking, Operation, Step};
use super::permissions;
use super::runner::{Coverage, Modelled, explore, seed};
use super::universe::{Actor, Fact, Key, Level, Name, PARTIES, SIGNERS, VIEWS, View};
use super::world::{LEDGER, World};

const DEFAULT_CASES: u32 = 14;
/// With `regressions`, its sequences must find the faults of `make long NAME=planted-app-bugs`. Check that after changing the generator.
const DEFAULT_SEED: u64 = 4;
/// The artifacts whose approvals are counted.
const APPROVED: [View; 2] = [View::File, View::Amd64Copy];

/// One sequence in progress.
struct Run<'a> {
    world: World,
    is_hardened: bool,
    model: Model,
    /// It refuses only for adverse facts.
    lenient: Gate,
    /// It requires every party, so that its refusal states how many have approved.
    unanimous: Gate,
    /// The last refusal of each view.
    refusals: BTreeMap<View, Level>,
    /// Selects the view that is authenticated next.
    turn: usize,
    coverage: &'a mut Coverage,
}

#[test]
fn a_refusal_stays_until_an_entitled_principal_lifts_it() {
    let coverage = explore(sequence(), DEFAULT_SEED, DEFAULT_CASES);
    coverage.assert_at_least(&[
        ("admissions", 500),
        ("refusals for a withdrawal", 100),
        ("refusals for a component", 100),
        ("refusals for a lost fact", 100),
        ("refusals for a nested component", 20),
        ("verdicts in a cycle", 10),
        ("verdicts before an acceptance", 24),
        ("verdicts in a ledger that is not indexed", 24),
        ("refusals in a list", 20),
        ("lifts", 10),
        ("writes that leave a withdrawal in place", 5),
        ("denied writes to a withdrawn record", 5),
        ("reports of an untrusted component", 5),
        ("approvals by several parties", 10),
    ]);
    assert!(coverage.of("uncertain verdicts") * 10 < coverage.of("verdicts"), "too many uncertain verdicts");
    // A few sequences cover everything only by chance, so a change of the generator may need another default seed.
    if seed(DEFAULT_SEED) == DEFAULT_SEED {
        coverage.assert_complete();
    }
}

impl Modelled for Operation {
    fn retracted_step(&mut self) -> Option<&mut usize> {
        let (Self::RetractAuthor(step) | Self::RetractTransactions(step)) = self else { return None };
        Some(step)
    }

    async fn check(
        is_hardened: bool,
        steps: &[Step],
        coverage: &mut Coverage,
    ) -> Result<(), (usize, String)> {
        let mut run = Run::new(is_hardened, coverage).await;
        for (number, step) in steps.iter().enumerate() {
            run.step(step).await.map_err(|problem| (number, problem))?;
        }
        run.check_list().await.map_err(|problem| (steps.len() - 1, problem))
    }
}

impl<'a> Run<'a> {
    async fn new(is_hardened: bool, coverage: &'a mut Coverage) -> Self {
        let world = World::new(is_hardened).await;
        let (lenient, unanimous) = gates(&world);
        Self {
            world,
            is_hardened,
            model: Model::new(),
            lenient,
            unanimous,
            refusals: BTreeMap::new(),
            turn: 0,
            coverage,
        }
    }

    async fn step(&mut self, step: &Step) -> Result<(), String> {
        let Step(actor, operation) = step;
        let mut execution = self.world.step(step).await;
        if let Some(done) = &execution {
            self.check_permission(step, done)?;
            // Finding nothing to do needs no permission, and is no decision.
            let is_idle = done.written.is_empty() && !operation.writes_elsewhere();
            let is_permitted = permissions::expected(&self.model, self.is_hardened, step, done.before);
            let is_repeated =
                matches!(operation, Operation::RetractAuthor(_) | Operation::RetractTransactions(_));
            if is_idle && (is_permitted != Some(true) || is_repeated) {
                execution = None;
            }
        }
        self.model.step(step, execution.as_ref());
        self.coverage.count(&format!("operation {}", operation.kind()), false);
        for other in Actor::ALL.into_iter().filter(|it| it.may_replace() || it.may_approve()) {
            self.coverage.count(&format!("steps by {other:?}"), other == *actor);
        }
        if execution.is_none_or(|done| done.result.is_err() && done.written.is_empty()) {
            return Ok(());
        }
        if matches!(operation, Operation::Restore) {
            (self.lenient, self.unanimous) = gates(&self.world);
            self.check_list().await?;
        }
        self.check_refusals().await?;
        self.check_authentication().await?;
        // Reading approvals is slow, and documents do not affect them.
        if operation.key().is_none_or(|key| key.document().is_none()) {
            self.check_approvals().await?;
        }
        Ok(())
    }

    fn check_permission(&mut self, step: &Step, execution: &Execution) -> Result<(), String> {
        let Step(_, operation) = step;
        let Execution { before, result, written } = execution;
        let has_acted = !written.is_empty() || operation.writes_elsewhere();
        // An SBOM and missing alias entries are stored before the record, and a migration writes its mark last.
        let is_indexing = operation.indexes() && self.model.most.has(Fact::Unindexed);
        let may_remain = |key: &String| match operation {
            _ if is_indexing && matches!(Slot::parse(key), Some(Slot::Digest(_) | Slot::Name(_))) => true,
            Operation::Attach(..) => key.starts_with(SBOM.prefix()),
            _ => matches!(operation, Operation::Migrate),
        };
        match (result, permissions::expected(&self.model, self.is_hardened, step, *before)) {
            (Ok(()), Some(false)) if has_acted => {
                return Err(format!("it must be denied, but wrote {written:?}"));
            }
            (Err(error), Some(true)) => return Err(format!("it must succeed, but failed: {error}")),
            (Err(error), _) if !written.iter().all(may_remain) => {
                return Err(format!("it wrote {written:?}, although it failed: {error}"));
            }
            _ => {}
        }
        let is_withdrawn = matches!(operation.key(), Some(Key::Record(name)) if self.model.least.status(name) > Level::Trusted);
        self.coverage.count("denied writes to a withdrawn record", result.is_err() && is_withdrawn);
        let is_no_lift = match operation {
            Operation::Put(.., marking) | Operation::PutRecord(.., marking) => {
                matches!(marking, Marking::Unmarked | Marking::Approval)
            }
            _ => matches!(operation, Operation::Amend(..) | Operation::Expire(..) | Operation::Import(_)),
        };
        self.coverage
            .count("writes that leave a withdrawal in place", result.is_ok() && is_withdrawn && is_no_lift);
        let is_tested = if matches!(operation, Operation::ForgeRetraction) {
            result.is_err()
        } else {
            result.is_ok() && has_acted
        };
        self.coverage.count(&format!("operation {}", operation.kind()), is_tested);
        Ok(())
    }

    async fn check_refusals(&mut self) -> Result<(), String> {
        let report = self.lenient.check(&self.artifacts(&VIEWS)).await;
        if let Some(failure) = report.failure {
            return Err(format!("the gate failed: {failure}"));
        }
        for (view, decision) in VIEWS.into_iter().zip(&report.decisions) {
            let (least, most) = (self.model.least.verdicts(view), self.model.most.verdicts(view));
            let refusal = refusal(decision);
            expect(view, "refusal", refusal, least.refusal..=most.refusal, &decision.refusals)?;
            let is_pending = self.model.most.has(Fact::AwaitsAcceptance);
            let awaits = decision.refusals.iter().any(|refusal| refusal.rule == Rule::Restore);
            expect(view, "refusal for a restore", awaits, is_pending..=is_pending, &decision.refusals)?;
            if refusal == Level::Trusted {
                expect(view, "presence of trust", !decision.is_unknown, self.trust(view), decision)?;
            }
            let earlier = self.refusals.insert(view, refusal);
            self.coverage.count("verdicts", true);
            self.coverage.count("uncertain verdicts", least.refusal != most.refusal);
            self.coverage.count("admissions", most.refusal == Level::Trusted);
            self.coverage.count("lifts", earlier > Some(most.refusal));
            self.coverage.count("refusals for a withdrawal", least.withdrawal > Level::Trusted);
            self.coverage.count("refusals for a component", least.has_untrusted_component);
            self.coverage.count("refusals for a lost fact", least.is_lost);
            self.coverage.count("refusals for a nested component", least.depth > Some(1));
            self.coverage.count("verdicts in a cycle", least.contains_itself);
            self.coverage.count("verdicts before an acceptance", is_pending);
            self.coverage
                .count("verdicts in a ledger that is not indexed", self.model.least.has(Fact::Unindexed));
        }
        Ok(())
    }

    /// Whether an artifact that nothing refuses has a trusted record. Only a principal that may approve can give it one.
    fn trust(&self, view: View) -> RangeInclusive<bool> {
        let approvals = Actor::ALL.map(|actor| Fact::Approved(view.own(), actor));
        let is_certain = approvals.iter().any(|approval| self.model.most.counts(view, *approval));
        is_certain..=approvals.iter().any(|approval| self.model.least.has(*approval))
    }

    async fn check_list(&mut self) -> Result<(), String> {
        let names: BTreeSet<_> = VIEWS.into_iter().map(View::own).collect();
        let refused =
            agreement::compare_list(&self.world.client, names.into_iter().map(Name::artifact).collect())
                .await?;
        (0..refused).for_each(|_| self.coverage.count("refusals in a list", true));
        Ok(())
    }

    /// It reads the same facts as a gate, so one artifact after each step suffices.
    async fn check_authentication(&mut self) -> Result<(), String> {
        let view = VIEWS[self.turn % VIEWS.len()];
        self.turn += 1;
        let finding = agreement::authenticate(&self.world.client, self.world.files.artifact(view)).await?;
        let (least, most) = (self.model.least.verdicts(view), self.model.most.verdicts(view));
        let expected = (least.refusal == Level::Untrusted)..=(most.refusal == Level::Untrusted);
        expect(view, "untrust", finding.outcome == Outcome::Untrusted, expected, &finding.refusals)?;
        let reports = finding.concerns.iter().any(|concern| concern.component.is_some());
        let expected = (least.has_untrusted_component && !most.is_lost)..=most.has_untrusted_component;
        self.coverage.count("reports of an untrusted component", *expected.start());
        expect(view, "report of an untrusted component", reports, expected, &finding.concerns)
    }

    async fn check_approvals(&mut self) -> Result<(), String> {
        let report = self.unanimous.check(&self.artifacts(&APPROVED)).await;
        if let Some(failure) = report.failure {
            return Err(format!("the gate for approvals failed: {failure}"));
        }
        for (view, decision) in APPROVED.into_iter().zip(&report.decisions) {
            // A gate does not count the approvals of an untrusted or unknown artifact.
            if refusal(decision) == Level::Untrusted {
                continue;
            }
            let stated = decision.refusals.iter().find(|refusal| refusal.rule == Rule::Approvals);
            let number = stated.and_then(|it| it.reason.split(' ').find_map(|word| word.parse().ok()));
            let found = number.unwrap_or(if decision.is_unknown { 0 } else { PARTIES.len() });
            let expected =
                self.model.most.verdicts(view).approvals..=self.model.least.verdicts(view).approvals;
            expect(view, "number of approvals", found, expected, &decision.refusals)?;
            self.coverage.count("approvals by several parties", found > 1);
        }
        Ok(())
    }

    fn artifacts(&self, views: &[View]) -> Artifacts {
        views.iter().map(|view| self.world.files.artifact(*view)).collect::<Vec<_>>().into()
    }
}

/// The lenient gate and the unanimous one.
fn gates(world: &World) -> (Gate, Gate) {
    let gate =
        |policy: &str| Gate::new(&world.client, quorate_gate::parse_policy(policy).unwrap(), LEDGER, None);
    let unanimous = format!(
        "components = 'ignore'\n[approvals]\ncount = {}\nauthors = {:?}\nsigstore = {:?}",
        PARTIES.len(),
        PARTIES.map(Actor::principal),
        SIGNERS.map(Actor::principal),
    );
    (gate("unknown = 'allow'"), gate(&unanimous))
}

pub(super) fn refusal(decision: &Decision) -> Level {
    match (decision.passes(Enforcement::Enforce), decision.passes(Enforcement::BreakGlass)) {
        (true, _) => Level::Trusted,
        (false, true) => Level::Unsupported,
        (false, false) => Level::Untrusted,
    }
}

fn expect<T: PartialOrd + Debug>(
    view: View,
    what: &str,
    found: T,
    expected: RangeInclusive<T>,
    details: &impl Debug,
) -> Result<(), String> {
    if expected.contains(&found) {
        return Ok(());
    }
    Err(format!("{view:?}: the {what} is {found:?}, but the model expects {expected:?}\n{details:?}"))
}
