//! Who may perform each operation, and what must be in force afterwards.

use super::model::{Content, Lifts, Model, State, Write};
use super::universe::{Family, Id, Key, Operation, Range, Report, Subject};
use crate::refusals::universe::{Actor, Level};

/// What is expected of a step. It is determined before the step's own writes are known.
pub(super) struct Expectation {
    /// Whether the step must succeed or must be denied; `None` if the manual does not say.
    pub(super) is_permitted: Option<bool>,
    /// What is in force without its writes.
    pub(super) before: State,
    /// For each report of an import, what may happen to it.
    pub(super) treatments: Vec<Vec<Treatment>>,
    is_entitled: bool,
}

/// What an import does with a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Treatment {
    SkipAsOlder,
    SkipAsWithdrawn,
    OnlyAdd,
    AddAndLift,
}

impl Expectation {
    pub(super) fn new(model: &Model, is_hardened: bool, actor: Actor, operation: &Operation) -> Self {
        let before = model.state();
        let is_entitled = actor.is_entitled(is_hardened);
        let treatments = match operation {
            Operation::Import { reports, retrust } => {
                let may_lift = is_entitled && *retrust;
                reports.iter().map(|report| treatments(model, report, may_lift)).collect()
            }
            _ => Vec::new(),
        };
        let may_replace = actor.may_replace();
        let may_add = may_replace || actor.is_builder();
        let is_permitted = match *operation {
            // A range does not prevent a record, but the manual does not say whether an unreadable one does.
            Operation::Notarize(_) if actor.may_approve() && !before.damaged.is_empty() => None,
            Operation::Notarize(_) => Some(actor.may_approve()),
            Operation::UntrustExactly => Some(may_replace && actor.may_approve()),
            Operation::Exempt(holder, id, _) if is_entitled && !before.is_covered(holder, id) => None,
            Operation::Import { .. } | Operation::Type(..) => Some(may_add),
            Operation::Amend(Key::Ranges(_), _) => Some(may_add),
            Operation::Put(key @ Key::Ranges(_), _) => {
                Some(may_replace || (may_add && model.last(key).is_none()))
            }
            Operation::PutExpiring(Key::Ranges(_), _) | Operation::Delete(Key::Ranges(_)) => {
                Some(may_replace)
            }
            Operation::Erase(..) | Operation::Retention => Some(
                matches!(actor, Actor::Administrator | Actor::Eraser)
                    || (actor == Actor::Leader && !is_hardened),
            ),
            Operation::Wait => Some(true),
            Operation::Withdraw(_)
            | Operation::Exempt(..)
            | Operation::EndException(..)
            | Operation::Put(..)
            | Operation::Amend(..)
            | Operation::PutExpiring(..)
            | Operation::Delete(_)
            | Operation::RetractErased(_)
            | Operation::RetractAuthor(_)
            | Operation::RetractTransactions(_) => Some(is_entitled),
        };
        Self { is_permitted, before, treatments, is_entitled }
    }

    /// Checks what is in force after a step that has succeeded. `model` has its writes.
    pub(super) fn check(&self, operation: &Operation, model: &Model) -> Result<(), String> {
        let after = model.state();
        let mut expected = self.before.clone();
        match *operation {
            // The model alone says what raw writes mean.
            Operation::Put(..)
            | Operation::Amend(..)
            | Operation::PutExpiring(..)
            | Operation::Delete(_)
            | Operation::Erase(..) => return Ok(()),
            Operation::Notarize(subject) => {
                expected.recorded.insert(subject.own());
                expected.has_stored_package |= subject == Subject::Archive;
            }
            Operation::UntrustExactly => drop(expected.recorded.insert(Subject::Right)),
            Operation::Type(id, span, level) => {
                expected.ranges.insert(Range { id, span, level, modified: None });
            }
            Operation::Import { ref reports, .. } => {
                for (report, treatments) in reports.iter().zip(&self.treatments) {
                    if !treatments.iter().any(|treatment| self.is_treated(report, *treatment, model)) {
                        let before = &self.before;
                        return Err(format!(
                            "{report:?} must get {treatments:?}, but turned {before:?} into {after:?}"
                        ));
                    }
                    expected.ranges.retain(|range| range.id != report.id);
                    expected.ranges.extend(after.ranges_of(report.id));
                }
            }
            Operation::Withdraw(id) => expected.ranges.retain(|range| range.id != id),
            Operation::Exempt(subject, id, _) => drop(expected.exceptions.insert((subject.own(), id))),
            Operation::EndException(subject, id) => drop(expected.exceptions.remove(&(subject.own(), id))),
            // `before` reflects a retraction already, and its repairs must change nothing more.
            Operation::RetractErased(_)
            | Operation::RetractAuthor(_)
            | Operation::RetractTransactions(_)
            | Operation::Wait
            | Operation::Retention => {}
        }
        if after == expected {
            Ok(())
        } else {
            Err(format!("its writes leave {after:?}, and not {expected:?}"))
        }
    }

    fn is_treated(&self, report: &Report, treatment: Treatment, model: &Model) -> bool {
        let Report { id, modified, ref spans, .. } = *report;
        let (mut kept, after) = (self.before.ranges_of(id), model.state().ranges_of(id));
        match treatment {
            Treatment::SkipAsOlder | Treatment::SkipAsWithdrawn => return after == kept,
            Treatment::OnlyAdd => {}
            Treatment::AddAndLift => kept.retain(|range| {
                // An import reads only the packages that the report or a decision names, and can miss a builder's other ranges.
                let is_missed = after.contains(range) && !is_named(model, report, range.span.family());
                is_missed || !range.is_superseded_by(Some(modified), spans)
            }),
        }
        let is_reported = |range: &Range| range.level == Level::Untrusted && spans.contains(&range.span);
        let is_covered = |span| after.iter().any(|range| is_reported(range) && range.span == span);
        // Unless the ledger remembers this version, an older one could lift its ranges.
        let is_remembered = spans.is_empty() || !self.is_entitled || newest(model, id) == Some(modified);
        kept.is_subset(&after)
            && after.difference(&kept).all(|range| is_reported(range) && range.modified == Some(modified))
            && spans.iter().copied().all(is_covered)
            && is_remembered
    }
}

/// Whether a report, or a decision on its advisory, has a range of these packages.
fn is_named(model: &Model, report: &Report, family: Family) -> bool {
    let decided =
        model.remaining().filter(|write| write.key == Key::Advisory(report.id)).flat_map(
            |write| match &write.content {
                Content::Decision { spans, .. } => &spans[..],
                _ => &[],
            },
        );
    decided.chain(&report.spans).any(|span| span.family() == family)
}

/// The newest version of an advisory that a decision names.
fn newest(model: &Model, id: Id) -> Option<u64> {
    model
        .remaining()
        .filter(|write| write.key == Key::Advisory(id))
        .flat_map(|write| versions(write, id))
        .max()
}

/// The versions of an advisory that a write shows to have been imported.
fn versions(write: &Write, id: Id) -> Vec<u64> {
    match &write.content {
        Content::Ranges(ranges) => {
            ranges.iter().filter(|it| it.id == id).filter_map(|it| it.modified).collect()
        }
        Content::Decision { lifts: Lifts::Nothing | Lifts::Imported, modified, .. }
            if write.key == Key::Advisory(id) =>
        {
            Vec::from_iter(*modified)
        }
        _ => Vec::new(),
    }
}

fn treatments(model: &Model, report: &Report, may_lift: bool) -> Vec<Treatment> {
    if newest(model, report.id) > Some(report.modified) {
        return vec![Treatment::SkipAsOlder];
    }
    let applied = if may_lift && report.is_complete { Treatment::AddAndLift } else { Treatment::OnlyAdd };
    let is_by_hand = |write: &&Write| {
        write.key == Key::Advisory(report.id)
            && matches!(write.content, Content::Decision { lifts: Lifts::Before(_), .. })
    };
    let Some(withdrawal) = model.remaining().filter(is_by_hand).last().filter(|_| !report.is_named) else {
        return vec![applied];
    };
    let mut earlier = model.remaining().filter(|write| write.transaction < withdrawal.transaction);
    if !earlier.any(|write| versions(write, report.id).iter().any(|version| *version >= report.modified)) {
        return vec![applied];
    }
    let mut lifts = Vec::new();
    for write in model.remaining() {
        let Content::Ranges(ranges) = &write.content else { continue };
        let same = ranges.iter().filter(|it| (it.id, it.modified) == (report.id, Some(report.modified)));
        lifts.extend(same.map(|range| (range.span, model.lift(range, write))));
    }
    let is_withdrawn = lifts.iter().all(|(_, lift)| matches!(lift, Some(Lifts::Before(_))));
    if is_withdrawn && lifts.iter().any(|(span, _)| report.spans.contains(span)) {
        vec![Treatment::SkipAsWithdrawn]
    } else {
        // The manual does not say whether a withdrawal covers a version that was left out, or that was imported again by name.
        vec![Treatment::SkipAsWithdrawn, applied]
    }
}
