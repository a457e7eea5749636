//! Runs sequences, and compares the real verdicts with the model's after every step.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeInclusive;

use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestError, TestRunner};
use quorate_gate::{Decision, Enforcement, Gate, GatePolicy, Rule};
use quorate_keys::registry::SBOM;
use quorate_notary::{Artifacts, Notary, Outcome, Requirements};

use super::generate::sequence;
use super::model::Model;
use super::operation::{Execution, Operation, Step};
use super::permissions;
use super::universe::{Actor, Key, Level, PARTIES, SIGNERS, VIEWS, View};
use super::world::{LEDGER, World};

const DEFAULT_CASES: u32 = 24;
/// Its sequences find every fault that `make planted-app-bugs` plants for this test. Check that after changing the generator.
const DEFAULT_SEED: u64 = 4;
/// The artifacts whose approvals are counted.
const APPROVED: [View; 2] = [View::File, View::Amd64Copy];

/// How often each situation arose.
#[derive(Debug, Default)]
struct Coverage(BTreeMap<String, usize>);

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
    let seed = variable("QUORATE_MODEL_SEED", DEFAULT_SEED);
    let config = ProptestConfig {
        cases: variable("QUORATE_MODEL_CASES", DEFAULT_CASES),
        rng_seed: RngSeed::Fixed(seed),
        failure_persistence: None,
        max_shrink_iters: 0,
        ..ProptestConfig::default()
    };
    let coverage = RefCell::new(Coverage::default());
    let result = TestRunner::new(config).run(&(any::<bool>(), sequence()), |(is_hardened, steps)| {
        run(is_hardened, &steps, &mut coverage.borrow_mut())
            .map_err(|(_, problem)| TestCaseError::fail(problem))
    });
    match result {
        Ok(()) => {
            coverage.borrow().assert_sufficient();
            if seed == DEFAULT_SEED {
                coverage.borrow().assert_complete();
            }
        }
        Err(TestError::Fail(problem, (is_hardened, steps))) => {
            eprintln!("QUORATE_MODEL_SEED={seed} fails, and the sequence is being shrunk: {problem}");
            panic!("QUORATE_MODEL_SEED={seed}, hardened: {is_hardened}\n{}", shrink(is_hardened, steps));
        }
        Err(TestError::Abort(problem)) => panic!("{problem}"),
    }
}

/// Checks one sequence in a hardened cluster.
pub(super) fn assert_holds(steps: &[Step]) {
    if let Err((number, problem)) = run(true, steps, &mut Coverage::default()) {
        panic!("after step {number}: {problem}");
    }
}

pub(super) fn variable<T: std::str::FromStr<Err: Debug>>(name: &str, default: T) -> T {
    std::env::var(name).map_or(default, |text| text.parse().expect(name))
}

/// Removes steps while the sequence still fails, and describes what remains. Unlike the shrinking of proptest, this does not aim the
/// other steps again.
fn shrink(is_hardened: bool, mut steps: Vec<Step>) -> String {
    let failure = |steps: &[Step]| run(is_hardened, steps, &mut Coverage::default()).err();
    let Some((last, mut problem)) = failure(&steps) else { return format!("it failed only once: {steps:?}") };
    steps.truncate(last + 1);
    for removed in (0..last).rev() {
        let Some(mut shorter) = without(&steps, removed) else { continue };
        if let Some((last, found)) = failure(&shorter) {
            shorter.truncate(last + 1);
            (steps, problem) = (shorter, found);
        }
    }
    let lines =
        steps.iter().enumerate().map(|(number, Step(actor, it))| format!("{number}: {actor:?} {it:?}\n"));
    lines.chain([problem]).collect()
}

/// Returns `None` if a retraction refers to that step.
fn without(steps: &[Step], removed: usize) -> Option<Vec<Step>> {
    let mut steps = steps.to_vec();
    steps.get(removed)?;
    steps.remove(removed);
    for Step(_, operation) in &mut steps {
        if let Operation::RetractAuthor(step) | Operation::RetractTransactions(step) = operation {
            if *step == removed {
                return None;
            }
            *step -= usize::from(*step > removed);
        }
    }
    Some(steps)
}

/// The error has the number of the step that failed.
fn run(is_hardened: bool, steps: &[Step], coverage: &mut Coverage) -> Result<(), (usize, String)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let mut run = Run::new(is_hardened, coverage).await;
        for (number, step) in steps.iter().enumerate() {
            run.step(step).await.map_err(|problem| (number, problem))?;
        }
        Ok(())
    })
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

fn refusal(decision: &Decision) -> Level {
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

impl Coverage {
    fn count(&mut self, situation: &str, has_arisen: bool) {
        *self.0.entry(situation.to_owned()).or_default() += usize::from(has_arisen);
    }

    /// Otherwise the test could pass because nothing was ever refused, or because the model is never certain.
    fn assert_sufficient(&self) {
        println!("{self:#?}");
        let minimums = [
            ("admissions", 500),
            ("refusals for a withdrawal", 100),
            ("refusals for a component", 100),
            ("refusals for a lost fact", 100),
            ("lifts", 10),
            ("denied writes to a withdrawn record", 5),
            ("reports of an untrusted component", 5),
            ("approvals by several parties", 10),
        ];
        for (situation, minimum) in minimums {
            assert!(self.0[situation] >= minimum, "too few {situation}");
        }
        assert!(self.0["uncertain verdicts"] * 10 < self.0["verdicts"], "too many uncertain verdicts");
    }

    /// A few sequences cover everything only by chance, so a change of the generator may need another default seed.
    fn assert_complete(&self) {
        let missing: Vec<_> = self.0.iter().filter(|(_, count)| **count == 0).collect();
        assert!(missing.is_empty(), "never covered: {missing:?}");
    }
}
