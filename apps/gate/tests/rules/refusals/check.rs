//! Runs sequences, and compares the real verdicts with the model's after every step.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeInclusive;

use quorate_gate::{Decision, Enforcement, Gate, GatePolicy, Rule};
use quorate_keys::registry::SBOM;
use quorate_notary::{Artifacts, Notary, Outcome, Requirements};

use super::generate::sequence;
use super::model::Model;
use super::operation::{Execution, Operation, Step};
use super::permissions;
use super::runner::{Coverage, Modelled, explore, seed};
use super::universe::{Actor, Key, Level, PARTIES, SIGNERS, VIEWS, View};
use super::world::{LEDGER, World};

const DEFAULT_CASES: u32 = 24;
/// Its sequences find every fault that `make planted-app-bugs` plants for this test. Check that after changing the generator.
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
        ("lifts", 10),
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
        Ok(())
    }
}

impl<'a> Run<'a> {
    async fn new(is_hardened: bool, coverage: &'a mut Coverage) -> Self {
        let world = World::new(is_hardened).await;
        let gate = |policy: &str| Gate::new(&world.client, GatePolicy::parse(policy).unwrap(), LEDGER, None);
        let unanimous = format!(
            "components = 'ignore'\n[approvals]\ncount = {}\nauthors = {:?}\nsigstore = {:?}",
            PARTIES.len(),
            PARTIES.map(Actor::principal),
            SIGNERS.map(Actor::principal),
        );
        let (lenient, unanimous) = (gate("unknown = 'allow'"), gate(&unanimous));
        Self {
            world,
            is_hardened,
            model: Model::default(),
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
            let is_idle = done.written.is_empty() && !matches!(operation, Operation::Sign(..));
            let is_permitted = permissions::expected(&self.model, self.is_hardened, step, done.before);
            let is_repeated =
                matches!(operation, Operation::RetractAuthor(_) | Operation::RetractTransactions(_));
            if is_idle && (is_permitted != Some(true) || is_repeated) {
                execution = None;
            }
        }
        self.model.step(step, execution.as_ref());
        self.coverage.count(&format!("operation {}", operation.kind()), false);
        for other in Actor::ALL {
            self.coverage.count(&format!("steps by {other:?}"), other == *actor);
        }
        if execution.is_none_or(|done| done.result.is_err() && done.written.is_empty()) {
            return Ok(());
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
        let has_acted =
            !written.is_empty() || matches!(operation, Operation::Rotate(_) | Operation::Sign(..));
        // An SBOM is stored before the record that names it, and a migration writes its mark last.
        let may_remain = |key: &String| match operation {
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
            let earlier = self.refusals.insert(view, refusal);
            self.coverage.count("verdicts", true);
            self.coverage.count("uncertain verdicts", least.refusal != most.refusal);
            self.coverage.count("admissions", most.refusal == Level::Trusted);
            self.coverage.count("lifts", earlier > Some(most.refusal));
            self.coverage.count("refusals for a withdrawal", least.withdrawal > Level::Trusted);
            self.coverage.count("refusals for a component", least.has_untrusted_component);
            self.coverage.count("refusals for a lost fact", least.is_lost);
        }
        Ok(())
    }

    /// It reads the same facts as a gate, so one artifact after each step suffices.
    async fn check_authentication(&mut self) -> Result<(), String> {
        let view = VIEWS[self.turn % VIEWS.len()];
        self.turn += 1;
        let notary = Notary::new(self.world.client.ledger(LEDGER));
        let authentication = notary.authenticate(&self.artifacts(&[view]), &Requirements::default()).await;
        let finding =
            authentication.map_err(|error| format!("authenticate failed: {error}"))?.findings.remove(0);
        let (least, most) = (self.model.least.verdicts(view), self.model.most.verdicts(view));
        let expected = (least.withdrawal == Level::Untrusted)..=(most.withdrawal == Level::Untrusted);
        expect(view, "untrust", finding.outcome == Outcome::Untrusted, expected, &finding.assessment)?;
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
