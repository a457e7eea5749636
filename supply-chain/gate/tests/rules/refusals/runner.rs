//! Checks random sequences of steps against a model, and shortens one that fails.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Debug;

use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestError, TestRunner};

use super::operation::Step;

const SEED: &str = "QUORATE_MODEL_SEED";

/// A set of operations that has a model.
pub(super) trait Modelled: Clone + Debug {
    /// The number of the step that a retraction refers to.
    fn retracted_step(&mut self) -> Option<&mut usize>;

    /// Performs the steps in a new cluster, and compares it with the model. The error has the number of the step that failed.
    async fn check(
        is_hardened: bool,
        steps: &[Step<Self>],
        coverage: &mut Coverage,
    ) -> Result<(), (usize, String)>;

    /// The name of its variant.
    fn kind(&self) -> String {
        format!("{self:?}").chars().take_while(char::is_ascii_alphabetic).collect()
    }
}

/// How often each situation arose.
#[derive(Debug, Default)]
pub(super) struct Coverage(BTreeMap<String, usize>);

/// The environment can override both arguments.
pub(super) fn runner(default_seed: u64, cases: u32) -> TestRunner {
    TestRunner::new(ProptestConfig {
        cases: variable("QUORATE_MODEL_CASES", cases),
        rng_seed: RngSeed::Fixed(seed(default_seed)),
        failure_persistence: None,
        max_shrink_iters: 0,
        ..ProptestConfig::default()
    })
}

/// Checks sequences in clusters that are hardened or not.
pub(super) fn explore<O: Modelled>(
    sequences: impl Strategy<Value = Vec<Step<O>>>,
    default_seed: u64,
    cases: u32,
) -> Coverage {
    let seed = seed(default_seed);
    let coverage = RefCell::new(Coverage::default());
    let result = runner(default_seed, cases).run(&(any::<bool>(), sequences), |(is_hardened, steps)| {
        run(is_hardened, &steps, &mut coverage.borrow_mut())
            .map_err(|(_, problem)| TestCaseError::fail(problem))
    });
    match result {
        Ok(()) => println!("{:#?}", coverage.borrow()),
        Err(TestError::Fail(problem, (is_hardened, steps))) => {
            eprintln!("{SEED}={seed} fails, and the sequence is being shrunk: {problem}");
            panic!("{SEED}={seed}, hardened: {is_hardened}\n{}", shrink(is_hardened, steps));
        }
        Err(TestError::Abort(problem)) => panic!("{problem}"),
    }
    coverage.into_inner()
}

/// Checks one sequence in a hardened cluster.
pub(super) fn assert_holds<O: Modelled>(steps: &[Step<O>]) {
    assert_holds_in(true, steps);
}

pub(super) fn assert_holds_in<O: Modelled>(is_hardened: bool, steps: &[Step<O>]) {
    if let Err((number, problem)) = run(is_hardened, steps, &mut Coverage::default()) {
        panic!("after step {number}: {problem}");
    }
}

pub(super) fn seed(default: u64) -> u64 {
    variable(SEED, default)
}

fn variable<T: std::str::FromStr<Err: Debug>>(name: &str, default: T) -> T {
    std::env::var(name).map_or(default, |text| text.parse().expect(name))
}

fn run<O: Modelled>(
    is_hardened: bool,
    steps: &[Step<O>],
    coverage: &mut Coverage,
) -> Result<(), (usize, String)> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(O::check(is_hardened, steps, coverage))
}

/// Removes steps while the sequence still fails, and describes what remains. Unlike the shrinking of proptest, this does not aim the
/// other steps again.
fn shrink<O: Modelled>(is_hardened: bool, mut steps: Vec<Step<O>>) -> String {
    let failure = |steps: &[Step<O>]| run(is_hardened, steps, &mut Coverage::default()).err();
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
fn without<O: Modelled>(steps: &[Step<O>], removed: usize) -> Option<Vec<Step<O>>> {
    let mut steps = steps.to_vec();
    steps.get(removed)?;
    steps.remove(removed);
    for step in steps.iter_mut().filter_map(|Step(_, operation)| operation.retracted_step()) {
        if *step == removed {
            return None;
        }
        *step -= usize::from(*step > removed);
    }
    Some(steps)
}

impl Coverage {
    pub(super) fn count(&mut self, situation: &str, has_arisen: bool) {
        *self.0.entry(situation.to_owned()).or_default() += usize::from(has_arisen);
    }

    pub(super) fn of(&self, situation: &str) -> usize {
        self.0[situation]
    }

    /// Otherwise a test could pass because nothing was ever refused.
    pub(super) fn assert_at_least(&self, minimums: &[(&str, usize)]) {
        for (situation, minimum) in minimums {
            assert!(self.of(situation) >= *minimum, "too few {situation}");
        }
    }

    pub(super) fn assert_complete(&self) {
        let missing: Vec<_> = self.0.iter().filter(|(_, count)| **count == 0).collect();
        assert!(missing.is_empty(), "never covered: {missing:?}");
    }
}
