//! Generates sequences of steps.

use std::mem::discriminant;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::universe::{Family, Id, Key, Lifetime, Operation, Report, Span, Subject, Value};
use crate::refusals::operation::{Age, Step};
use crate::refusals::universe::{Actor, Level};

const MAX_STEPS: usize = 36;
/// The first steps record the images and the bundle. They are never retracted, because the other model covers their links.
const FIXED_STEPS: usize = 3;
const IDS: [Id; 3] = [Id::First, Id::First, Id::Second];
const HOLDERS: [Subject; 9] = [
    Subject::Image,
    Subject::Image,
    Subject::Sibling,
    Subject::Index,
    Subject::Index,
    Subject::File,
    Subject::Old,
    Subject::Archive,
    Subject::Bundle,
];

/// A sequence starts with a range that covers the shared SBOM, so that exceptions can be granted.
pub(crate) fn sequence() -> impl Strategy<Value = Vec<Step<Operation>>> {
    vec((operation(), 0..100usize, prop::bool::weighted(0.7)), MAX_STEPS / 2..=MAX_STEPS).prop_map(|drafts| {
        let first = Report {
            id: Id::First,
            modified: 100,
            spans: vec![Span::Wide],
            is_named: false,
            is_complete: true,
        };
        let mut steps = vec![
            Step(Actor::Builder, Operation::Notarize(Subject::Image)),
            Step(Actor::Builder, Operation::Notarize(Subject::Sibling)),
            Step(Actor::Client, Operation::Notarize(Subject::Bundle)),
            Step(Actor::Notary, Operation::Import { reports: vec![first], retrust: false }),
        ];
        for (mut operation, choice, follows) in drafts {
            aim(&mut operation, &steps, follows);
            steps.push(Step(actor(&operation, choice), operation));
        }
        steps
    })
}

fn operation() -> impl Strategy<Value = Operation> {
    let id = || select(&IDS[..]);
    let holder = || select(&HOLDERS[..]);
    let recorded =
        select(&[Subject::File, Subject::Archive, Subject::Archive, Subject::Middle, Subject::Old][..]);
    let level = select(&[Level::Unsupported, Level::Untrusted][..]);
    let lifetime = select(&[Lifetime::Short, Lifetime::Short, Lifetime::Long][..]);
    let age = select(&[Age::Oldest, Age::Newest][..]);
    let reports = prop_oneof![
        3 => id().prop_flat_map(report).prop_map(|report| vec![report]),
        1 => (report(Id::First), report(Id::Second)).prop_map(|(first, second)| vec![first, second]),
    ];
    prop_oneof![
        6 => recorded.prop_map(Operation::Notarize),
        1 => Just(Operation::UntrustExactly),
        7 => (id(), select(&Span::ALL[..]), level).prop_map(|(id, span, level)| Operation::Type(id, span, level)),
        1 => Just(Operation::Type(Id::Generated, Span::Wide, Level::Untrusted)),
        22 => (reports, prop::bool::weighted(0.7)).prop_map(|(reports, retrust)| Operation::Import { reports, retrust }),
        7 => id().prop_map(Operation::Withdraw),
        12 => (holder(), id(), lifetime).prop_map(|(holder, id, lifetime)| Operation::Exempt(holder, id, lifetime)),
        3 => (holder(), id()).prop_map(|(holder, id)| Operation::EndException(holder, id)),
        6 => Just(Operation::Wait),
        3 => write().prop_map(|(key, value)| Operation::Put(key, value)),
        4 => write().prop_map(|(key, value)| Operation::Amend(key, value)),
        2 => write().prop_map(|(key, value)| Operation::PutExpiring(key, value)),
        5 => key().prop_map(Operation::Delete),
        5 => (key(), age).prop_map(|(key, age)| Operation::Erase(key, age)),
        1 => Just(Operation::Retention),
        4 => select(&[Family::Left, Family::Left, Family::Right][..]).prop_map(Operation::RetractErased),
        6 => (0..6usize).prop_map(Operation::RetractAuthor),
        6 => (0..3usize).prop_map(Operation::RetractTransactions),
    ]
}

/// `modified` is generated as a number of versions back from the next one.
fn report(id: Id) -> impl Strategy<Value = Report> {
    let back = select(&[0, 0, 0, 0, 1, 1, 2][..]);
    (back, subsequence(Span::ALL.to_vec(), 0..=3), prop::bool::weighted(0.2), prop::bool::weighted(0.9))
        .prop_map(move |(modified, spans, is_named, is_complete)| Report {
            id,
            modified,
            spans,
            is_named,
            is_complete,
        })
}

fn key() -> impl Strategy<Value = Key> {
    prop_oneof![
        select(&[Family::Left, Family::Right][..]).prop_map(Key::Ranges),
        select(&IDS[..]).prop_map(Key::Advisory),
        (select(&HOLDERS[..]), select(&IDS[..])).prop_map(|(holder, id)| Key::Exception(holder, id)),
    ]
}

/// Unreadable values are rare, because one of them makes every version invalid.
fn write() -> impl Strategy<Value = (Key, Value)> {
    let value =
        prop_oneof![4 => Just(Value::Permissive), 1 => Just(Value::InvalidVersions), 1 => Just(Value::Junk)];
    (key(), value)
}

/// Points an operation at what earlier steps wrote.
fn aim(operation: &mut Operation, earlier: &[Step<Operation>], follows: bool) {
    let keys = || earlier.iter().rev().flat_map(|Step(_, operation)| written_keys(operation));
    let last_id = keys().find_map(|key| if let Key::Advisory(id) = key { Some(id) } else { None });
    match operation {
        Operation::Import { reports, .. } => {
            reports.iter_mut().for_each(|it| aim_report(it, earlier, follows))
        }
        Operation::Withdraw(id) | Operation::Exempt(_, id, _) if follows => *id = last_id.unwrap_or(*id),
        Operation::EndException(holder, id) => {
            if let Some(Key::Exception(granted, from)) = keys().find(|key| matches!(key, Key::Exception(..)))
            {
                (*holder, *id) = (granted, from);
            }
        }
        Operation::RetractErased(family) => {
            let damaged = earlier.iter().rev().find_map(|Step(_, operation)| damaged_family(operation));
            *family = damaged.unwrap_or(*family);
        }
        Operation::Put(key, _)
        | Operation::Amend(key, _)
        | Operation::PutExpiring(key, _)
        | Operation::Delete(key)
        | Operation::Erase(key, _)
            if follows =>
        {
            *key = keys().find(|used| discriminant(used) == discriminant(key)).unwrap_or(*key);
        }
        // These are generated as a number of steps back.
        Operation::RetractAuthor(step) | Operation::RetractTransactions(step) => {
            let back = earlier.len().saturating_sub(*step + 1).max(FIXED_STEPS);
            *step = last_damaging(earlier).filter(|_| follows).unwrap_or(back);
        }
        _ => {}
    }
}

/// A version that was imported before usually has the same ranges again.
fn aim_report(report: &mut Report, earlier: &[Step<Operation>], follows: bool) {
    let imported = earlier.iter().flat_map(|Step(_, operation)| match operation {
        Operation::Import { reports, .. } => &reports[..],
        _ => &[],
    });
    let known: Vec<_> = imported.filter(|it| it.id == report.id).collect();
    report.modified = known.iter().map(|it| it.modified).max().unwrap_or(100) + 1 - report.modified;
    if let Some(same) = known.iter().find(|it| it.modified == report.modified && follows) {
        report.spans.clone_from(&same.spans);
    }
}

/// The step since the last retraction that has probably left an unreadable value under a key of ranges.
fn last_damaging(earlier: &[Step<Operation>]) -> Option<usize> {
    for (number, Step(_, operation)) in earlier.iter().enumerate().rev() {
        match operation {
            Operation::RetractAuthor(_) | Operation::RetractTransactions(_) => return None,
            Operation::Erase(key @ Key::Ranges(_), age) => {
                let mut writers = (0..number).filter(|step| written_keys(&earlier[*step].1).contains(key));
                return if matches!(age, Age::Oldest) { writers.next() } else { writers.next_back() };
            }
            _ if damaged_family(operation).is_some() => return Some(number),
            _ => {}
        }
    }
    None
}

fn damaged_family(operation: &Operation) -> Option<Family> {
    match *operation {
        Operation::Put(_, Value::Permissive)
        | Operation::Amend(_, Value::Permissive)
        | Operation::PutExpiring(_, Value::Permissive) => None,
        Operation::Put(Key::Ranges(family), _)
        | Operation::Amend(Key::Ranges(family), _)
        | Operation::PutExpiring(Key::Ranges(family), _)
        | Operation::Erase(Key::Ranges(family), _) => Some(family),
        _ => None,
    }
}

fn written_keys(operation: &Operation) -> Vec<Key> {
    let keys = |id, spans: &[Span]| -> Vec<_> {
        spans.iter().map(|span| Key::Ranges(span.family())).chain([Key::Advisory(id)]).collect()
    };
    match *operation {
        Operation::Type(id, span, _) => keys(id, &[span]),
        Operation::Import { ref reports, .. } => {
            reports.iter().flat_map(|it| keys(it.id, &it.spans)).collect()
        }
        Operation::Exempt(holder, id, _) => vec![Key::Exception(holder, id)],
        _ => Vec::new(),
    }
}

/// Any principal may try any operation, but most attempts are by one that is likely to succeed, or by one that must not lift.
fn actor(operation: &Operation, choice: usize) -> Actor {
    let likely: &[Actor] = match operation {
        _ if choice >= 92 => &Actor::ALL,
        _ if choice >= 72 => &[Actor::Thief, Actor::Leader, Actor::Writer, Actor::Client],
        Operation::Erase(..) | Operation::Retention => &[Actor::Eraser, Actor::Administrator],
        Operation::Amend(..) => &[Actor::Thief, Actor::Thief, Actor::Leader, Actor::Writer],
        Operation::Notarize(_) => &[Actor::Builder, Actor::Notary],
        _ => &[Actor::Administrator, Actor::Notary, Actor::Security],
    };
    likely[choice % likely.len()]
}
