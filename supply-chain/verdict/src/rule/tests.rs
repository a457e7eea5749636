//! Random sequences of operations on files, packages, images and commits, checked against a model that knows which names belong
//! to which artifact.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};
use quorate_core::hash::{Hash, sha256};

use super::plan::MAX_STORED_ALIASES;
use super::*;
use crate::{Artifact, Identity, Kind, Outcome, Package, Record, Status, Verdict, commit, wrapper};

#[derive(Debug, Clone)]
enum Value {
    Present(Vec<u8>),
    Removed(Vec<u8>),
    Erased,
}

/// A defect that the property must find.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    LosesDigestEntries,
    LosesNameEntries,
    ForgetsRemoved,
    ForgetsErased,
}

#[derive(Default)]
struct Ledger {
    values: BTreeMap<Slot, Value>,
    fault: Option<Fault>,
}

impl Ledger {
    fn read(&self, artifact: &Artifact) -> (View, Judgement) {
        let mut view = View::default();
        loop {
            match view.judge(artifact) {
                Ok(judgement) => return (view, judgement),
                Err(slots) => slots.into_iter().for_each(|slot| view.insert(slot, self.stored(slot))),
            }
        }
    }

    fn stored(&self, slot: Slot) -> Stored<'_> {
        match (self.values.get(&slot), slot, self.fault) {
            (None, ..)
            | (_, Slot::Digest(_), Some(Fault::LosesDigestEntries))
            | (_, Slot::Name(_), Some(Fault::LosesNameEntries))
            | (Some(Value::Removed(_)), _, Some(Fault::ForgetsRemoved))
            | (Some(Value::Erased), _, Some(Fault::ForgetsErased)) => Stored::Never,
            (Some(Value::Present(value)), ..) => Stored::Present(value),
            (Some(Value::Removed(value)), ..) => Stored::Removed(value),
            (Some(Value::Erased), ..) => Stored::Erased,
        }
    }

    fn verdict(&self, artifact: &Artifact) -> Verdict {
        self.read(artifact).1.verdict()
    }

    fn write(&mut self, artifact: &Artifact, status: Status, retrust: bool) {
        let mut plan = Plan::new(self.read(artifact).0);
        plan.put(artifact, Record::new(artifact, status, "", &[]).to_bytes(), retrust);
        self.values.extend(plan.into_writes().into_iter().map(|(slot, value)| (slot, Value::Present(value))));
    }

    fn remove(&mut self, slot: Slot) {
        if let Some(Value::Present(value)) = self.values.get(&slot).cloned() {
            self.values.insert(slot, Value::Removed(value));
        }
    }
}

fn digest(name: &str) -> Hash {
    sha256(&[name.as_bytes()])
}

fn hash(name: &str) -> Artifact {
    Artifact::from_hash(digest(name))
}

fn package(url: &str) -> Artifact {
    Artifact::from_package(Package::parse(url).unwrap(), Kind::Package)
}

fn with_aliases(kind: Kind, key: &str, aliases: &[&Artifact]) -> Artifact {
    let aliases = aliases.iter().map(|alias| alias.identity()).collect();
    Artifact { aliases, ..Artifact::new(key.to_owned(), kind, digest(key)) }
}

fn image(configuration: &str, manifest: &str, index: &str) -> Artifact {
    with_aliases(Kind::Image, configuration, &[&hash(manifest), &hash(index)])
}

/// One artifact of the model.
struct Thing {
    /// Its names that give all of its identities. Recording one tells the ledger that they belong together.
    complete: Vec<Artifact>,
    /// Its names that give one identity.
    partial: Vec<Artifact>,
    /// Its names that also name other artifacts. An untrust of those others can make them fail.
    shared: Vec<Artifact>,
}

fn world() -> Vec<Thing> {
    let spellings = |urls: &[&str]| {
        let complete = urls.iter().map(|url| package(url)).collect();
        Thing { complete, partial: Vec::new(), shared: Vec::new() }
    };
    let platform = |configuration, manifest| Thing {
        complete: vec![image(configuration, manifest, "index")],
        partial: vec![
            hash(configuration),
            hash(manifest),
            package(&format!("pkg:oci/app@sha256:{}", digest(manifest))),
        ],
        shared: vec![hash("index"), with_aliases(Kind::Component, "listed", &[&hash("index")])],
    };
    let own = commit::artifact(&"1".repeat(40), b"commit");
    let described = Artifact { sha256: wrapper::commit_key("description"), ..own.clone() };
    let by_url = package(&format!("pkg:github/team/app@{}", "1".repeat(40)));
    vec![
        spellings(&["pkg:deb/debian/xz@1:5.6-1", "pkg:deb/debian/xz@5.6-1?epoch=1"]),
        spellings(&["pkg:deb/ubuntu/xz@1:5.6-1"]),
        spellings(&[
            "pkg:golang/a.org/b/c/v5@v5.2.1",
            "pkg:golang/a.org/b/c@v5.2.1#v5",
            "pkg:golang/a.org/b/c/v5@5.2.1",
        ]),
        Thing {
            complete: vec![with_aliases(Kind::File, "file", &[]), hash("file")],
            partial: vec![],
            shared: vec![],
        },
        platform("amd64", "amd64 manifest"),
        platform("arm64", "arm64 manifest"),
        Thing { complete: vec![own, described, by_url], partial: Vec::new(), shared: Vec::new() },
    ]
}

#[derive(Debug, Clone, Copy)]
enum Action {
    Record(Status),
    Remove,
    Erase,
    RemoveAliasEntry,
}

/// The last decision about each key, and the artifacts whose identities the ledger has been told.
#[derive(Default)]
struct Model {
    untrusted: BTreeSet<Hash>,
    trusted: BTreeSet<Hash>,
    linked: BTreeSet<usize>,
    erased: BTreeSet<Hash>,
}

fn run(steps: &[(usize, usize, Action)], fault: Option<Fault>) -> Result<(), TestCaseError> {
    let (world, mut model) = (world(), Model::default());
    let mut ledger = Ledger { fault, ..Ledger::default() };
    for &(number, name, action) in steps {
        let thing = &world[number % world.len()];
        let names: Vec<_> = thing.complete.iter().chain(&thing.partial).chain(thing.shared.first()).collect();
        let (artifact, is_complete) = (names[name % names.len()], name % names.len() < thing.complete.len());
        let key = artifact.sha256;
        model.trusted.remove(&key);
        match action {
            Action::Record(status) => {
                ledger.write(artifact, status, false);
                model.linked.extend(is_complete.then_some(number % world.len()));
                model.erased.remove(&key);
                model.untrusted.remove(&key);
                if status == Status::Trusted { &mut model.trusted } else { &mut model.untrusted }.insert(key);
            }
            Action::Erase if ledger.values.contains_key(&Slot::Record(key)) => {
                ledger.values.insert(Slot::Record(key), Value::Erased);
                model.erased.insert(key);
            }
            Action::Remove | Action::Erase => ledger.remove(Slot::Record(key)),
            Action::RemoveAliasEntry => {
                ledger.remove(Slot::Record(key));
                ledger.remove(Slot::aliases_of(&artifact.identity()));
            }
        }
        for (number, thing) in world.iter().enumerate() {
            check(&ledger, &model, thing, model.linked.contains(&number))?;
        }
    }
    Ok(())
}

fn check(ledger: &Ledger, model: &Model, thing: &Thing, is_linked: bool) -> Result<(), TestCaseError> {
    let names = || thing.complete.iter().chain(&thing.partial).chain(&thing.shared);
    let is_untrusted = names().any(|name| model.untrusted.contains(&name.sha256));
    let is_clean = !is_untrusted && !names().any(|name| model.erased.contains(&name.sha256));
    for (position, name) in names().enumerate() {
        let verdict = ledger.verdict(name);
        let knows_all = is_linked || position < thing.complete.len();
        if (is_untrusted && knows_all) || model.untrusted.contains(&name.sha256) {
            prop_assert_eq!(verdict.outcome(), Outcome::Untrusted, "an untrust is missed by {:?}", name);
        }
        let is_trusted = model.trusted.contains(&name.sha256);
        prop_assert!(verdict != Verdict::Trusted || is_trusted, "an alias confers trust on {:?}", name);
        if is_clean && position < thing.complete.len() + thing.partial.len() {
            let expected = if is_trusted { Verdict::Trusted } else { Verdict::Unknown };
            prop_assert_eq!(verdict, expected, "an untrust spreads to {:?}", name);
        }
    }
    Ok(())
}

fn property_holds(fault: Option<Fault>) -> Result<(), String> {
    let action = prop_oneof![
        5 => Just(Action::Record(Status::Trusted)),
        3 => Just(Action::Record(Status::Untrusted)),
        1 => Just(Action::Remove),
        1 => Just(Action::Erase),
        1 => Just(Action::RemoveAliasEntry),
    ];
    let config = ProptestConfig {
        cases: 96,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        max_shrink_iters: if fault.is_some() { 0 } else { 1_000 },
        ..ProptestConfig::default()
    };
    let steps = vec((0..7usize, 0..60usize, action), 1..30);
    TestRunner::new(config).run(&steps, |steps| run(&steps, fault)).map_err(|error| error.to_string())
}

#[test]
fn an_artifact_fails_exactly_if_one_of_its_identities_is_untrusted() {
    property_holds(None).unwrap();
}

#[test]
fn the_property_finds_planted_faults() {
    for fault in
        [Fault::LosesDigestEntries, Fault::LosesNameEntries, Fault::ForgetsRemoved, Fault::ForgetsErased]
    {
        let error = property_holds(Some(fault)).expect_err(&format!("{fault:?} was not found"));
        assert!(error.contains("an untrust is missed"), "{fault:?}: {error}");
    }
}

#[test]
fn a_package_url_withdraws_its_files_but_a_file_does_not_withdraw_the_others() {
    let (url, other_spelling) = (package("pkg:pypi/a@1.0"), package("pkg:pypi/a@1.0.0"));
    let mut ledger = Ledger::default();
    for file in ["wheel", "sdist"] {
        ledger.write(&with_aliases(Kind::Component, file, &[&url]), Status::Trusted, false);
    }
    ledger.write(&hash("sdist"), Status::Untrusted, false);
    assert_eq!([ledger.verdict(&hash("wheel")), ledger.verdict(&url)], [Verdict::Trusted, Verdict::Unknown]);
    ledger.write(&other_spelling, Status::Untrusted, false);
    // A record that does not mention the package replaces the one that did.
    ledger.write(&hash("wheel"), Status::Trusted, false);
    assert_eq!(ledger.verdict(&hash("wheel")), Verdict::Untrusted);
    ledger.write(&hash("wheel"), Status::Trusted, true);
    assert_eq!(
        [ledger.verdict(&hash("wheel")), ledger.verdict(&url)],
        [Verdict::Trusted, Verdict::Untrusted]
    );
}

#[test]
fn an_unreadable_alias_entry_fails_until_it_is_reset_explicitly() {
    let (untrusted, checked) = (package("pkg:npm/A@1"), package("pkg:npm/a@1"));
    for damage in [Value::Erased, Value::Present(b"{}".to_vec()), Value::Removed(Vec::new())] {
        let mut ledger = Ledger::default();
        ledger.write(&untrusted, Status::Untrusted, false);
        ledger.values.insert(Slot::aliases_of(&untrusted.identity()), damage);
        ledger.write(&checked, Status::Trusted, false);
        assert_eq!(ledger.verdict(&checked), Verdict::Invalid);
        ledger.write(&checked, Status::Trusted, true);
        assert_eq!(
            [ledger.verdict(&checked), ledger.verdict(&untrusted)],
            [Verdict::Trusted, Verdict::Untrusted]
        );
    }
}

#[test]
fn stored_aliases_are_bounded_and_keep_those_that_are_withdrawn() {
    let mut ledger = Ledger::default();
    let indexes: Vec<_> = (0..MAX_STORED_ALIASES + 9).map(|build| hash(&format!("index {build}"))).collect();
    ledger.write(&indexes[0], Status::Untrusted, false);
    for builds in indexes.chunks(100) {
        ledger.write(&with_aliases(Kind::Image, "app", &Vec::from_iter(builds)), Status::Trusted, false);
    }
    let known_as = ledger.read(&hash("app")).0.aliases[&Slot::Digest(digest("app"))].aliases.known_as.clone();
    assert_eq!(known_as.len(), MAX_STORED_ALIASES);
    assert_eq!(known_as[..2], [indexes[0].identity(), indexes[10].identity()]);
    assert_eq!(ledger.verdict(&hash("app")), Verdict::Untrusted);
}

#[test]
fn removing_the_wrappers_record_of_a_commit_ends_the_trust_in_it() {
    let (own, other) = (commit::artifact(&"1".repeat(40), b"commit"), hash("description"));
    let mut ledger = Ledger::default();
    let linking = wrapper::linking_record(&own, other.sha256, "").to_bytes();
    ledger.values.insert(Slot::Record(own.sha256), Value::Present(linking));
    assert_eq!(ledger.verdict(&own), Verdict::Trusted);
    ledger.write(&other, Status::Trusted, false);
    ledger.remove(Slot::Record(other.sha256));
    assert_eq!(ledger.verdict(&own), Verdict::Unknown);
}

#[test]
fn the_keys_and_values_of_alias_entries_are_frozen() {
    let mut ledger = Ledger::default();
    ledger.write(&package("pkg:npm/Left@1.0.0"), Status::Untrusted, false);
    let key = format!("notary/name/{}", digest("quorate name v1\nnpm/left"));
    let entry = br#"{"refers_to":["pkg:npm/Left@1.0.0"],"known_as":[]}"#;
    assert_eq!(ledger.stored(Slot::parse(&key).unwrap()), Stored::Present(entry));
    let identity = Identity::commit(&"A".repeat(40)).unwrap();
    assert_eq!(
        Slot::aliases_of(&identity),
        Slot::Name(digest(&format!("quorate name v1\ngit:{}", "a".repeat(40))))
    );
    assert_eq!(Slot::Digest(Hash::ZERO).to_string(), format!("notary/digest/{}", "0".repeat(64)));
}
