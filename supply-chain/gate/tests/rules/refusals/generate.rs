//! Generates sequences of steps.

use std::mem::discriminant;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::operation::{Age, Marking, Operation, Step, Value};
use super::universe::{Actor, Key, Level, Name, SIGNERS, Sbom, VIEWS, View};

const MAX_STEPS: usize = 24;
/// A restore is accepted after this many steps, because nothing passes until then.
const STEPS_UNTIL_ACCEPTANCE: usize = 2;
const SBOMS: [Sbom; 9] = [
    Sbom(Some(Name::Left)),
    Sbom(Some(Name::Left)),
    Sbom(Some(Name::Left)),
    Sbom(Some(Name::Right)),
    Sbom(Some(Name::File)),
    Sbom(Some(Name::Amd64)),
    Sbom(Some(Name::Index)),
    Sbom(Some(Name::Bundle)),
    Sbom(None),
];
const MARKINGS: [Marking; 7] = [
    Marking::Unmarked,
    Marking::Unmarked,
    Marking::Unmarked,
    Marking::Approval,
    Marking::Lift,
    Marking::Lift,
    Marking::BeforeUpgrade,
];
const LEVELS: [Level; 5] =
    [Level::Trusted, Level::Trusted, Level::Unsupported, Level::Untrusted, Level::Untrusted];
const SUBJECTS: [Name; 7] = [
    Name::File,
    Name::FileSha512,
    Name::Amd64,
    Name::Amd64Manifest,
    Name::CopiedManifest,
    Name::Arm64Manifest,
    Name::Index,
];

/// A sequence starts with records from before the upgrade. An untrusted package follows, so that one SBOM suffices for a refusal,
/// and an artifact that contains another, so that the same SBOM starts a chain.
pub(super) fn sequence() -> impl Strategy<Value = Vec<Step>> {
    let inherited = (select(&VIEWS[..5]), select(&LEVELS[..])).prop_map(|(view, level)| {
        Step(Actor::Writer, Operation::PutRecord(view, level, Marking::BeforeUpgrade))
    });
    let contained = select(&[Name::File, Name::Amd64, Name::Index][..]);
    let drafts = vec((operation(), 0..100usize, any::<bool>()), MAX_STEPS / 3..=MAX_STEPS);
    (vec(inherited, 0..=1), contained, drafts).prop_map(|(mut steps, contained, drafts)| {
        steps.extend([
            Step(Actor::Administrator, Operation::Withdraw(View::Bare(Name::Left), Level::Untrusted)),
            Step(Actor::Builder, Operation::Notarize(View::Amd64InIndex)),
            Step(Actor::Client, Operation::Attach(View::Bare(Name::Bundle), vec![Sbom(Some(contained))])),
        ]);
        for (mut operation, choice, follows) in drafts {
            aim(&mut operation, &steps, follows);
            steps.push(Step(actor(&operation, choice), operation));
            if matches!(steps[steps.len() - 1 - STEPS_UNTIL_ACCEPTANCE].1, Operation::Restore) {
                steps.push(Step(Actor::Administrator, Operation::AcceptRestore));
            }
        }
        steps
    })
}

fn operation() -> impl Strategy<Value = Operation> {
    let view = || select(&VIEWS[..]);
    let artifact = || select(&VIEWS[..6]);
    let name = || view().prop_map(View::own);
    let sbom = || select(&SBOMS[..]);
    let marking = || select(&MARKINGS[..]);
    let withdrawal = select(&[Level::Unsupported, Level::Untrusted, Level::Untrusted][..]);
    let document = prop_oneof![sbom().prop_map(Key::SbomFile), attestation(Key::Attestation)];
    let age = select(&[Age::Oldest, Age::Newest][..]);
    let signed = select(&[Name::File, Name::Amd64][..]);
    prop_oneof![
        6 => view().prop_map(Operation::Notarize),
        4 => view().prop_map(Operation::Retrust),
        2 => select(&[View::Amd64Platform, View::Amd64Copy][..]).prop_map(Operation::Notarize),
        8 => (artifact(), vec(sbom(), 1..3)).prop_map(|(view, sboms)| Operation::Attach(view, sboms)),
        8 => (select(&SUBJECTS[..]), sbom()).prop_map(|(name, sbom)| Operation::Attest(name, sbom)),
        6 => (view(), withdrawal).prop_map(|(view, level)| Operation::Withdraw(view, level)),
        6 => (view(), select(&LEVELS[..]), marking())
            .prop_map(|(view, level, marking)| Operation::PutRecord(view, level, marking)),
        6 => (write(), marking()).prop_map(|((key, value), marking)| Operation::Put(key, value, marking)),
        6 => (write(), marking()).prop_map(|((key, value), marking)| Operation::Amend(key, value, marking)),
        3 => write().prop_map(|(key, value)| Operation::Expire(key, value)),
        6 => key().prop_map(Operation::Delete),
        9 => (key(), age).prop_map(|(key, age)| Operation::Erase(key, age)),
        3 => Just(Operation::Retention),
        2 => Just(Operation::Migrate),
        2 => name().prop_map(Operation::Import),
        3 => Just(Operation::Restore),
        2 => name().prop_map(Operation::Seal),
        2 => name().prop_map(Operation::Unseal),
        4 => (artifact(), document).prop_map(|(view, key)| Operation::RetractDocument(view, key)),
        4 => artifact().prop_map(Operation::RetractErased),
        5 => (0..6usize).prop_map(Operation::RetractAuthor),
        3 => (0..4usize).prop_map(Operation::RetractTransactions),
        1 => Just(Operation::ForgeRetraction),
        2 => select(&SIGNERS[..]).prop_map(Operation::Rotate),
        3 => (select(&SIGNERS[..]), signed).prop_map(|(party, name)| Operation::Sign(party, name)),
    ]
}

fn attestation(key: fn(Name, Sbom) -> Key) -> impl Strategy<Value = Key> {
    (select(&SUBJECTS[..]), select(&SBOMS[..])).prop_map(move |(name, sbom)| key(name, sbom))
}

fn key() -> impl Strategy<Value = Key> {
    let name = || select(&VIEWS[..]).prop_map(View::own);
    prop_oneof![
        5 => name().prop_map(Key::Record),
        2 => name().prop_map(Key::Aliases),
        4 => attestation(Key::Attestation),
        1 => attestation(Key::AttestationFile),
        1 => select(&SBOMS[..]).prop_map(Key::SbomFile),
    ]
}

/// Most values are those with which a thief would try to lift a refusal.
fn write() -> impl Strategy<Value = (Key, Value)> {
    (key(), 0..8).prop_map(|(key, choice)| match (key, choice) {
        (Key::Record(_), 0..6) => (key, Value::Record(Level::Trusted)),
        (Key::Record(_), 6) => (key, Value::Record(Level::Untrusted)),
        (Key::Aliases(_), 0..5) => (key, Value::EmptyAliases),
        _ => (key, Value::Junk),
    })
}

/// Points an operation at what earlier steps wrote, because a random key is rarely in use.
fn aim(operation: &mut Operation, earlier: &[Step], follows: bool) {
    let mut keys = earlier.iter().rev().flat_map(|Step(_, operation)| written_keys(operation));
    match operation {
        Operation::Erase(key, Age::Oldest) if follows => *key = rewritten_record(earlier).unwrap_or(*key),
        Operation::Put(key, ..)
        | Operation::Amend(key, ..)
        | Operation::Expire(key, _)
        | Operation::Delete(key)
        | Operation::Erase(key, _)
            if follows || !keys.clone().any(|used| used == *key) =>
        {
            *key = keys.find(|used| discriminant(used) == discriminant(key)).unwrap_or(*key);
        }
        Operation::RetractDocument(view, key) => {
            (*view, *key) = earlier.iter().rev().find_map(stored_document).unwrap_or((*view, *key));
        }
        Operation::RetractErased(view) => *view = earlier.iter().rev().find_map(erased).unwrap_or(*view),
        Operation::Notarize(view)
        | Operation::Retrust(view)
        | Operation::Withdraw(view, Level::Unsupported)
        | Operation::PutRecord(view, Level::Trusted | Level::Unsupported, _)
            if follows =>
        {
            *view = last_withdrawn(earlier).unwrap_or(*view);
        }
        Operation::Import(name) | Operation::Unseal(name) => {
            *name = last_withdrawn(earlier).map_or(*name, View::own);
        }
        // These are generated as a number of steps back.
        Operation::RetractAuthor(step) | Operation::RetractTransactions(step) => {
            *step = earlier.len().saturating_sub(*step + 1);
        }
        _ => {}
    }
}

fn last_withdrawn(earlier: &[Step]) -> Option<View> {
    earlier.iter().rev().find_map(|Step(_, operation)| match operation {
        Operation::Withdraw(view, _)
        | Operation::PutRecord(view, Level::Unsupported | Level::Untrusted, _) => Some(*view),
        _ => None,
    })
}

fn rewritten_record(earlier: &[Step]) -> Option<Key> {
    let keys = earlier.iter().rev().filter_map(|Step(_, operation)| operation.key());
    let mut records = keys.clone().filter(|key| matches!(key, Key::Record(_)));
    records.find(|record| keys.clone().filter(|key| key == record).count() > 1)
}

fn stored_document(Step(_, operation): &Step) -> Option<(View, Key)> {
    match *operation {
        Operation::Attach(view, ref sboms) => Some((view, Key::SbomFile(sboms[0]))),
        Operation::Attest(name, sbom) => Some((view_with(name)?, Key::Attestation(name, sbom))),
        _ => None,
    }
}

fn erased(Step(_, operation): &Step) -> Option<View> {
    let Operation::Erase(Key::Record(name) | Key::Aliases(name), _) = operation else { return None };
    view_with(*name)
}

fn view_with(name: Name) -> Option<View> {
    VIEWS.into_iter().find(|view| view.names().contains(&name))
}

fn written_keys(operation: &Operation) -> Vec<Key> {
    let mut keys = Vec::from_iter(operation.key());
    match operation {
        Operation::Attach(_, sboms) => keys.extend(sboms.iter().copied().map(Key::SbomFile)),
        Operation::Attest(name, sbom) => keys.push(Key::AttestationFile(*name, *sbom)),
        Operation::Notarize(view) | Operation::Withdraw(view, _) => {
            keys.extend(view.names().into_iter().filter(|it| *it != Name::FileSha512).map(Key::Aliases));
        }
        _ => {}
    }
    keys
}

/// Any principal may try any operation, but most attempts are by one that is likely to succeed, or by one that must not lift.
fn actor(operation: &Operation, choice: usize) -> Actor {
    let entitled = [Actor::Administrator, Actor::Notary, Actor::Security];
    let likely: &[Actor] = match operation {
        Operation::ForgeRetraction => {
            return [Actor::Thief, Actor::Eraser, Actor::Writer, Actor::Client][choice % 4];
        }
        _ if choice >= 87 => &Actor::ALL,
        _ if choice >= 67 => &[Actor::Thief, Actor::Leader, Actor::Writer, Actor::Client],
        Operation::Erase(..) | Operation::Retention => &[Actor::Eraser, Actor::Administrator],
        Operation::Amend(.., Marking::Lift) => &[Actor::Notary, Actor::Leader],
        Operation::Amend(..) => &[Actor::Thief, Actor::Thief, Actor::Leader, Actor::Writer],
        Operation::Put(..) | Operation::PutRecord(..) | Operation::Expire(..) | Operation::Import(_) => {
            &[Actor::Writer, Actor::Client, Actor::Notary]
        }
        Operation::Notarize(_) | Operation::Attach(..) | Operation::Attest(..) => {
            &[Actor::Builder, Actor::Thief, Actor::Notary, Actor::Client]
        }
        _ => &entitled,
    };
    likely[choice % likely.len()]
}
