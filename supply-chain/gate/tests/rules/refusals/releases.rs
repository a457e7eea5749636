//! A model test of releases: their labels, approvals, withdrawals and the exceptions of products, with a stolen build key.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::select;
use quorate_client::Micros;
use quorate_gate::{Enforcement, Gate, GatePolicy};
use quorate_notary::{
    Artifact, Artifacts, Claim, Error, NotarizeOptions, Notary, Package, ProductScope, Record, Release,
    ReleaseError, Retractable,
};

use super::operation::Step;
use super::runner::{Coverage, Modelled, assert_holds, explore};
use super::universe::Actor;
use super::world::{LEDGER, World};
use crate::support::{artifact, sbom};

const ADVISORY: &str = "DEMO-1";
/// The advisory covers both packages, and the exception of the product names only this one.
const EXEMPT: &str = "pkg:npm/left@1.0.0";
const OTHER: &str = "pkg:npm/right@1.0.0";
/// Each file, and the component in its SBOM.
const FILES: [(&str, &str); 3] = [("clean", "pkg:npm/left@2.0.0"), ("left", EXEMPT), ("right", OTHER)];
const RELEASES: [&str; 3] = ["shop@1", "shop@2", "tool@1"];

type Name = &'static str;

#[derive(Debug, Clone)]
pub(super) enum Operation {
    Add(Name, Name),
    /// A release, one file, and whether that replaces an earlier approval.
    Approve(Name, Name, bool),
    Withdraw(Name, Option<Name>),
    Lift(Name),
    /// Exempts what `Actor::Builder` adds to `shop`.
    Exempt,
    EndException,
    RetractThief,
}

#[derive(Default)]
struct Model {
    /// Who has added which file to which release.
    labels: BTreeSet<(Name, Name, Actor)>,
    approved: BTreeMap<Name, Name>,
    withdrawn: BTreeSet<Name>,
    reasons: BTreeMap<Name, Name>,
    is_exempt: bool,
}

pub(super) fn sequence() -> impl Strategy<Value = Vec<Step<Operation>>> {
    let (file, release) = (|| select(FILES.map(|(name, _)| name).to_vec()), || select(RELEASES.to_vec()));
    let decision = prop_oneof![
        6 => (release(), file(), any::<bool>()).prop_map(|(release, file, replaces)| Operation::Approve(release, file, replaces)),
        2 => (release(), select(vec![None, Some("upgrade")])).prop_map(|(release, reason)| Operation::Withdraw(release, reason)),
        3 => release().prop_map(Operation::Lift),
        3 => Just(Operation::Exempt),
        1 => Just(Operation::EndException),
        2 => Just(Operation::RetractThief),
    ];
    let step = prop_oneof![
        (select(vec![Actor::Builder, Actor::Thief]), file(), release())
            .prop_map(|(actor, file, release)| Step(actor, Operation::Add(file, release))),
        (prop_oneof![4 => Just(Actor::Notary), 1 => Just(Actor::Thief)], decision)
            .prop_map(|(actor, it)| Step(actor, it)),
    ];
    prop::collection::vec(step, 20..30)
}

fn files() -> Vec<Artifact> {
    FILES.iter().map(|(name, _)| artifact(name).all()[0].clone()).collect()
}

async fn prepare(is_hardened: bool) -> World {
    let world = World::new(is_hardened).await;
    let notary = Notary::new(world.clients[&Actor::Administrator].ledger(LEDGER));
    for (name, component) in FILES {
        let path = world.files.0.path().join("listing.json");
        std::fs::write(&path, sbom(component).to_string()).unwrap();
        notary
            .notarize(&artifact(name), &NotarizeOptions { sboms: vec![path], ..NotarizeOptions::default() })
            .await
            .unwrap();
    }
    let claim =
        Claim { attributes: vec![(Record::ADVISORY.to_owned(), ADVISORY.to_owned())], ..Claim::default() };
    let packages = [EXEMPT, OTHER].map(|url| Artifact::from_url(url).unwrap()).to_vec();
    notary.untrust(&packages.into(), &claim).await.unwrap();
    world
}

pub(super) async fn perform(steps: &[Step<Operation>]) -> (World, Vec<Artifact>) {
    let world = prepare(false).await;
    for step in steps {
        execute(&world, step).await.ok();
    }
    (world, files())
}

async fn execute(world: &World, Step(actor, operation): &Step<Operation>) -> Result<(), Error> {
    let (notary, claim) = (Notary::new(world.clients[actor].ledger(LEDGER)), Claim::default());
    let parse = |name: Name| Release::parse(name).unwrap();
    match *operation {
        Operation::Add(file, release) => {
            let options = NotarizeOptions { release: Some(parse(release)), ..NotarizeOptions::default() };
            notary.notarize(&artifact(file), &options).await.map(drop)
        }
        Operation::Approve(release, file, replaces) => {
            notary.approve_release(&parse(release), &artifact(file), &claim, replaces).await.map(drop)
        }
        Operation::Withdraw(release, reason) => {
            notary.withdraw_release(&parse(release), &claim, reason).await.map(drop)
        }
        Operation::Lift(release) => {
            let options = NotarizeOptions { retrust: true, ..NotarizeOptions::default() };
            notary.notarize(&vec![parse(release).artifact()].into(), &options).await.map(drop)
        }
        Operation::Exempt => {
            let (components, authors) = ([Package::parse(EXEMPT).unwrap()], [Actor::Builder.principal()]);
            let scope = ProductScope { product: "shop", components: &components, authors: &authors };
            notary
                .exempt_product(scope, ADVISORY, world.after(Duration::from_secs(3_600)), "harmless")
                .await
                .map(drop)
        }
        Operation::EndException => notary.end_product_exception("shop", ADVISORY).await.map(drop),
        Operation::RetractThief => {
            let plan = notary
                .plan_retraction(&Retractable::Author(Actor::Thief.principal(), Micros::new(0)))
                .await?;
            notary.retract(&plan, "a stolen key").await.map(drop)
        }
    }
}

impl Model {
    fn releases_of(&self, file: Name) -> impl Iterator<Item = Name> {
        self.labels.iter().filter(move |it| it.0 == file).map(|it| it.1)
    }

    fn is_withdrawn(&self, file: Name) -> bool {
        self.releases_of(file).any(|release| self.withdrawn.contains(release))
    }

    fn passes(&self, file: Name) -> bool {
        let is_built = self.labels.iter().any(|it| (it.0, it.2) == (file, Actor::Builder));
        let is_exempt = self.is_exempt
            && file == "left"
            && is_built
            && self.releases_of(file).all(|it| it.starts_with("shop@"));
        !self.is_withdrawn(file) && (file == "clean" || is_exempt)
    }

    /// Whether the step must succeed, must fail, or may do either because it changes nothing.
    fn expects(&self, Step(actor, operation): &Step<Operation>) -> Option<bool> {
        let is_open = |file, release| !self.withdrawn.contains(release) && !self.is_withdrawn(file);
        match *operation {
            Operation::Add(file, release) => Some(is_open(file, release)),
            Operation::Approve(release, file, replaces) => {
                let earlier = self.approved.get(release);
                let is_entitled =
                    *actor == Actor::Notary && (replaces || earlier.is_none_or(|it| *it == file));
                let is_possible =
                    is_entitled && is_open(file, release) && self.releases_of(file).any(|it| it == release);
                // A lifted withdrawal has ended the earlier records.
                let may_be_reset = self.releases_of(file).any(|it| self.reasons.contains_key(it));
                (!(is_possible && may_be_reset)).then_some(is_possible)
            }
            Operation::Withdraw(..) => Some(*actor == Actor::Notary),
            _ => (*actor == Actor::Notary).then_some(true),
        }
    }

    fn apply(&mut self, &Step(actor, ref operation): &Step<Operation>, result: &Result<(), Error>) {
        // The records come before the approval itself.
        let is_recorded = matches!(result, Ok(()) | Err(Error::Release(ReleaseError::Denied(_))));
        if let Operation::Add(file, release) | Operation::Approve(release, file, _) = *operation {
            self.labels.extend(is_recorded.then_some((file, release, actor)));
        }
        if let (Operation::Withdraw(release, _), Err(Error::Release(ReleaseError::NotAnnounced(_)))) =
            (operation, result)
        {
            self.withdrawn.insert(release);
        }
        if result.is_err() || actor != Actor::Notary {
            return;
        }
        match *operation {
            Operation::Add(..) => {}
            Operation::Approve(release, file, _) => self.approved.extend([(release, file)]),
            Operation::Withdraw(release, reason) => {
                let earlier = self.reasons.get(release).copied().filter(|_| self.withdrawn.contains(release));
                self.withdrawn.insert(release);
                self.reasons.insert(release, reason.or(earlier).unwrap_or_default());
            }
            Operation::Lift(release) => self.withdrawn.retain(|it| *it != release),
            Operation::Exempt | Operation::EndException => {
                self.is_exempt = matches!(operation, Operation::Exempt)
            }
            Operation::RetractThief => self.labels.retain(|it| it.2 != Actor::Thief),
        }
    }

    async fn compare(&self, world: &World, coverage: &mut Coverage) -> Result<(), String> {
        let report = Gate::new(&world.client, GatePolicy::default(), LEDGER, None)
            .check(&Artifacts::from(files()))
            .await;
        for ((file, _), decision) in FILES.into_iter().zip(&report.decisions) {
            if decision.passes(Enforcement::Enforce) != self.passes(file) {
                return Err(format!("{file}: {decision:?}"));
            }
        }
        let approved = Notary::new(world.client.ledger(LEDGER)).approved_releases(None).await.unwrap();
        let found: Vec<_> = approved
            .iter()
            .map(|it| (it.release.to_string(), it.digests.clone(), it.public_reason.as_deref()))
            .collect();
        let expected = |(release, file): (&Name, &Name)| {
            ((*release).to_owned(), vec![artifact(file).all()[0].sha256], self.reasons.get(release).copied())
        };
        coverage.count("approved", !found.is_empty());
        coverage.count("withdrawn", self.is_withdrawn("clean"));
        coverage.count("exempt", self.passes("left"));
        if found == Vec::from_iter(self.approved.iter().map(expected)) {
            Ok(())
        } else {
            Err(format!("{approved:?}"))
        }
    }
}

impl Modelled for Operation {
    fn retracted_step(&mut self) -> Option<&mut usize> {
        None
    }

    async fn check(
        is_hardened: bool,
        steps: &[Step<Self>],
        coverage: &mut Coverage,
    ) -> Result<(), (usize, String)> {
        let (world, mut model) = (prepare(is_hardened).await, Model::default());
        for (number, step) in steps.iter().enumerate() {
            let result = execute(&world, step).await;
            if model.expects(step).is_some_and(|succeeds| succeeds != result.is_ok()) {
                return Err((number, format!("the result is {result:?}")));
            }
            model.apply(step, &result);
            coverage.count(&step.1.kind(), result.is_ok());
            model.compare(&world, coverage).await.map_err(|problem| (number, problem))?;
        }
        Ok(())
    }
}

#[test]
fn releases_follow_the_model() {
    explore(sequence(), 1, 6).assert_complete();
}

#[test]
fn a_label_alone_gains_nothing() {
    use Actor::{Builder, Notary, Thief};
    use Operation::{Add, Approve, Exempt, RetractThief, Withdraw};
    assert_holds(&[
        Step(Notary, Exempt),
        // Neither another author nor another component is exempt.
        Step(Thief, Add("left", "shop@1")),
        Step(Builder, Add("right", "shop@1")),
        Step(Builder, Add("left", "shop@2")),
        // Nor is a file of two products, until the thief's label is retracted.
        Step(Thief, Add("left", "tool@1")),
        Step(Thief, Add("clean", "shop@1")),
        Step(Thief, Approve("shop@1", "clean", true)),
        Step(Notary, Approve("shop@1", "clean", false)),
        Step(Notary, RetractThief),
        // The approval keeps the file in its release.
        Step(Notary, Withdraw("shop@1", Some("upgrade"))),
        Step(Builder, Add("left", "shop@1")),
        // A build key can stop a release, but cannot tell customers anything.
        Step(Builder, Withdraw("shop@2", Some("upgrade"))),
    ]);
}
