//! Runs sequences, and compares the real verdicts and listings with the model's after every step.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use quorate_gate::Gate;
use quorate_notary::{Notary, Outcome};

use super::effects::{Expectation, Treatment};
use super::generate::sequence;
use super::model::{Model, State};
use super::universe::{Key, Operation, Range, Subject};
use super::world::{Execution, Scene};
use crate::refusals::agreement;
use crate::refusals::check::refusal;
use crate::refusals::operation::Step;
use crate::refusals::runner::{Coverage, Modelled, explore};
use crate::refusals::universe::Level;
use crate::refusals::world::LEDGER;

const DEFAULT_CASES: u32 = 4;
/// A run with this many sequences must meet every situation that is counted. For shorter runs, `regressions` has the rare ones.
const COMPLETE_CASES: usize = 100;
/// With `regressions`, its sequences must find the faults of `make long NAME=planted-app-bugs`. Check that after changing the generator.
const DEFAULT_SEED: u64 = 3;

/// One sequence in progress.
struct Run<'a> {
    scene: Scene,
    is_hardened: bool,
    model: Model,
    /// It refuses only for adverse facts.
    gate: Gate,
    coverage: &'a mut Coverage,
}

#[test]
fn a_range_stays_until_an_entitled_principal_lifts_it_or_grants_an_exception() {
    let coverage = explore(sequence(), DEFAULT_SEED, DEFAULT_CASES);
    coverage.assert_at_least(&[
        ("admissions", 100),
        ("refusals of a package", 100),
        ("refusals for a component", 100),
        ("refusals of a package file", 20),
        ("refusals for a nested component", 20),
        ("admissions through an exception", 3),
        ("imports that lift", 2),
    ]);
    if coverage.of("sequences") >= COMPLETE_CASES {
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
        steps: &[Step<Self>],
        coverage: &mut Coverage,
    ) -> Result<(), (usize, String)> {
        coverage.count("sequences", true);
        let scene = Scene::new(is_hardened).await;
        let mut run = Run { gate: gate(&scene), scene, is_hardened, model: Model::default(), coverage };
        for (number, step) in steps.iter().enumerate() {
            run.step(step).await.map_err(|problem| (number, problem))?;
        }
        let known = Subject::ALL.into_iter().filter(|it| it.own() == *it).map(Subject::bare).collect();
        let listed = agreement::compare_list(&run.scene.world.client, known).await;
        listed.map(drop).map_err(|problem| (steps.len() - 1, problem))
    }
}

impl Run<'_> {
    async fn step(&mut self, step: &Step<Operation>) -> Result<(), String> {
        let Step(actor, operation) = step;
        let earlier = self.model.state();
        self.model.authors.push(*actor);
        let situation = format!("operation {}", operation.kind());
        self.coverage.count(&situation, false);
        let Some(execution) = self.scene.step(step).await else { return Ok(()) };
        self.model.now = self.scene.world.after(Duration::ZERO).get();
        if execution.error.is_none() {
            self.retract(operation, execution.has_written);
        }
        let expectation = Expectation::new(&self.model, self.is_hardened, *actor, operation);
        check_permission(&execution, expectation.is_permitted)?;
        self.coverage.count("denials", execution.error.is_some());
        if execution.error.is_some() {
            return Ok(());
        }
        self.model.writes.extend(execution.writes);
        execution.erasures.iter().for_each(|(key, revision)| self.model.erase(*key, *revision));
        expectation.check(operation, &self.model)?;
        let state = self.model.state();
        self.count_change(operation, &expectation, &earlier, &state);
        if matches!(operation, Operation::Wait) {
            // A gate keeps its decisions for a minute of real time while nothing is written.
            self.gate = gate(&self.scene);
        } else if !execution.has_written {
            return Ok(());
        }
        self.coverage.count(&situation, true);
        if matches!(operation, Operation::Import { .. }) {
            expect("what repeating it writes", self.scene.repeat(step).await, Vec::new())?;
        }
        // The other model covers a ledger without ranges.
        if !self.model.writes.iter().any(|write| matches!(write.key, Key::Ranges(_))) {
            return Ok(());
        }
        self.check_refusals(&state).await?;
        // These read the same facts as the gate, so they take turns.
        match self.model.authors.len() % 3 {
            0 => self.check_listings(&state).await,
            _ => self.check_authentication(&state).await,
        }
    }

    /// A retraction that wrote nothing claims that its steps were retracted already, or had written nothing.
    fn retract(&mut self, operation: &Operation, has_written: bool) {
        let damaged = self.model.state().damaged;
        let Model { authors, retractions, writes, accepted_losses, .. } = &mut self.model;
        let now = authors.len() - 1;
        let mut steps: Vec<_> = match *operation {
            Operation::RetractAuthor(first) => {
                (first..now).filter(|it| authors[*it] == authors[first]).collect()
            }
            Operation::RetractTransactions(step) if step < now => vec![step],
            Operation::RetractErased(family) if has_written || damaged.contains(&family) => {
                return accepted_losses.push((now, family));
            }
            _ => return,
        };
        if !has_written {
            steps.retain(|step| !retractions.covers(*step) && writes.iter().any(|write| write.step == *step));
        }
        steps.into_iter().for_each(|step| retractions.add(step, now));
    }

    async fn check_refusals(&mut self, state: &State) -> Result<(), String> {
        let report = self.gate.check(&self.scene.artifacts(&Subject::ALL).into()).await;
        if let Some(failure) = report.failure {
            return Err(format!("the gate failed: {failure}"));
        }
        let strict = State { exceptions: BTreeSet::new(), ..state.clone() };
        for (subject, decision) in Subject::ALL.into_iter().zip(&report.decisions) {
            let verdicts = state.verdicts(subject);
            expect(&format!("the refusal of {subject:?}"), refusal(decision), verdicts.refusal())
                .map_err(|problem| format!("{problem}\n{state:?}\n{:?}", decision.refusals))?;
            let is_admitted = verdicts.refusal() == Level::Trusted;
            let is_exempted = is_admitted && strict.verdicts(subject).refusal() > Level::Trusted;
            // Neither a lift nor an exception is an approval.
            let is_recorded = self.model.writes.iter().any(|it| it.key == Key::Record(subject.own()));
            if is_admitted && !is_recorded && !decision.is_unknown {
                return Err(format!("{subject:?} was never notarized, but is not unknown"));
            }
            self.coverage.count("admissions", is_admitted);
            self.coverage.count("admissions through an exception", is_exempted);
            self.coverage.count("refusals of a package", verdicts.withdrawal > Level::Trusted);
            self.coverage.count("refusals for a component", verdicts.components > Level::Trusted);
            self.coverage.count("refusals as unsupported", verdicts.refusal() == Level::Unsupported);
            self.coverage.count("refusals of a package file", subject == Subject::Archive && !is_admitted);
            self.coverage
                .count("refusals for a nested component", subject == Subject::Bundle && !is_admitted);
            self.coverage.count("refusals for a stored alias", subject == Subject::Tarball && !is_admitted);
            self.coverage
                .count("refusals for an unreadable value", subject == Subject::Namesake && !is_admitted);
            let is_shared = state.verdicts(Subject::Copy).components > Level::Trusted;
            self.coverage.count("exceptions that another user of the SBOM lacks", is_exempted && is_shared);
        }
        Ok(())
    }

    async fn check_authentication(&self, state: &State) -> Result<(), String> {
        let subjects = [
            Subject::Old,
            Subject::Middle,
            Subject::Incomparable,
            Subject::Archive,
            Subject::Tarball,
            Subject::Image,
            Subject::Bundle,
        ];
        let subject = subjects[self.model.authors.len() % subjects.len()];
        let finding = agreement::authenticate(&self.scene.world.client, self.scene.artifact(subject)).await?;
        let verdicts = state.verdicts(subject);
        let refusal = match finding.outcome {
            Outcome::Untrusted => Level::Untrusted,
            Outcome::Unsupported => Level::Unsupported,
            // The lack of a record is reported before a lack of support.
            Outcome::Unknown => verdicts.refusal().min(Level::Unsupported),
            Outcome::Passed => Level::Trusted,
        };
        expect(&format!("the authentication of {subject:?}"), refusal, verdicts.refusal())?;
        let reports = finding.concerns.iter().any(|concern| concern.component.is_some());
        let what = format!("the report of an untrusted component of {subject:?}");
        expect(&what, reports, verdicts.components == Level::Untrusted)
    }

    async fn check_listings(&self, state: &State) -> Result<(), String> {
        let (notary, ids) = (self.notary(), &self.scene.ids);
        let mut stated = Vec::new();
        notary.ranges(|page| stated.extend(page)).await.map_err(|error| error.to_string())?;
        let in_force = stated.iter().filter(|it| it.lifted_at.is_none());
        let ranges = in_force.map(|it| ids.decode_range(&serde_json::to_value(&it.stated).unwrap()).unwrap());
        expect("the list of ranges", &ranges.collect(), &state.ranges)?;
        let exceptions = notary.exceptions().await.map_err(|error| error.to_string())?;
        let holder = |digest| Subject::ALL.into_iter().find(|it| it.bare().sha256 == digest).unwrap();
        let exceptions = exceptions.iter().map(|it| (holder(it.artifact), ids.id(&it.advisory).unwrap()));
        expect("the list of exceptions", &exceptions.collect(), &state.exceptions)
    }

    fn count_change(
        &mut self,
        operation: &Operation,
        expectation: &Expectation,
        earlier: &State,
        state: &State,
    ) {
        let adds = !state.ranges.is_subset(&earlier.ranges);
        let lifts = !earlier.ranges.is_subset(&state.ranges);
        let ends = !earlier.exceptions.is_subset(&state.exceptions);
        let kind = operation.kind();
        let is_retraction = kind.starts_with("Retract");
        let situations = [
            ("imports that lift", kind == "Import" && lifts),
            ("withdrawals by hand", kind == "Withdraw" && lifts),
            ("retracted ranges", is_retraction && lifts),
            ("retracted lifts", is_retraction && adds),
            ("retracted exceptions", is_retraction && ends),
            ("retracted damage", is_retraction && !earlier.damaged.is_subset(&state.damaged)),
            ("erased ranges", kind == "Erase" && state.damaged != earlier.damaged),
            ("expired exceptions", kind == "Wait" && ends),
            ("ended exceptions", kind == "EndException" && ends),
        ];
        situations.into_iter().for_each(|(situation, has_arisen)| self.coverage.count(situation, has_arisen));
        if let Operation::Import { reports, .. } = operation {
            for (report, treatments) in reports.iter().zip(&expectation.treatments) {
                let is_stale = |range: &Range| range.is_superseded_by(Some(report.modified), &report.spans);
                if treatments == &[Treatment::AddAndLift] && state.ranges_of(report.id).iter().any(is_stale) {
                    self.coverage.count("imports that leave a range which no decision names", true);
                }
            }
        }
        for treatment in [Treatment::SkipAsOlder, Treatment::SkipAsWithdrawn, Treatment::OnlyAdd] {
            let has_arisen = expectation.treatments.contains(&vec![treatment]);
            self.coverage.count(&format!("imports that {treatment:?}"), has_arisen);
        }
    }

    fn notary(&self) -> Notary {
        Notary::new(self.scene.world.client.ledger(LEDGER))
    }
}

fn gate(scene: &Scene) -> Gate {
    Gate::new(&scene.world.client, quorate_gate::parse_policy("unknown = 'allow'").unwrap(), LEDGER, None)
}

fn check_permission(execution: &Execution, is_permitted: Option<bool>) -> Result<(), String> {
    let Execution { error, has_written, writes, .. } = execution;
    match (error, is_permitted) {
        (None, Some(false)) if *has_written => Err(format!("it must be denied, but wrote {writes:?}")),
        (Some(error), Some(true)) => Err(format!("it must succeed, but failed: {error}")),
        (Some(error), _) if !writes.is_empty() => {
            Err(format!("it wrote {writes:?}, although it failed: {error}"))
        }
        _ => Ok(()),
    }
}

fn expect<T: PartialEq + Debug>(what: &str, found: T, expected: T) -> Result<(), String> {
    if found == expected { Ok(()) } else { Err(format!("{what} is {found:?}, but must be {expected:?}")) }
}
