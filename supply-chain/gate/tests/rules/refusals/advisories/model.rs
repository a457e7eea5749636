//! The model: what is in force after a history of writes, and the verdicts that follow. It shares no code with the product.

use std::collections::BTreeSet;

use super::universe::{Family, Id, Key, Range, Span, Subject};
use crate::refusals::journal::Retractions;
use crate::refusals::universe::{Actor, Level};

/// A put or a delete.
#[derive(Debug, Clone)]
pub(super) struct Write {
    pub(super) step: usize,
    pub(super) transaction: u64,
    pub(super) key: Key,
    pub(super) revision: u64,
    pub(super) content: Content,
    pub(super) expires: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Content {
    Ranges(Vec<Range>),
    Decision {
        lifts: Lifts,
        modified: Option<u64>,
        spans: Vec<Span>,
    },
    /// An exception, a record or a stored alias.
    Present,
    /// It cannot be parsed, or was erased. This has the step that caused that.
    Unreadable(usize),
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifts {
    Nothing,
    Imported,
    /// A withdrawal by hand, of all ranges below this log index.
    Before(u64),
}

#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) authors: Vec<Actor>,
    pub(super) writes: Vec<Write>,
    pub(super) retractions: Retractions,
    /// The steps that accepted the loss of unreadable ranges.
    pub(super) accepted_losses: Vec<(usize, Family)>,
    /// Block time, in microseconds.
    pub(super) now: u64,
}

/// What is in force.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct State {
    pub(super) ranges: BTreeSet<Range>,
    pub(super) damaged: BTreeSet<Family>,
    pub(super) exceptions: BTreeSet<(Subject, Id)>,
    /// The artifacts whose SBOMs and aliases count. For `Subject::Right`, a record is an untrust.
    pub(super) recorded: BTreeSet<Subject>,
    /// Whether the ledger knows which package the archive is. Like any stored alias, that belongs to the write that added it.
    pub(super) has_stored_package: bool,
}

/// How firmly an artifact is refused.
#[derive(Debug, Clone, Copy)]
pub(super) struct Verdicts {
    /// For its own identities.
    pub(super) withdrawal: Level,
    /// For its components at every depth.
    pub(super) components: Level,
}

impl Model {
    pub(super) fn state(&self) -> State {
        let mut state = State::default();
        for write in self.remaining() {
            match (write.key, &write.content) {
                (_, Content::Ranges(ranges)) => {
                    state.ranges.extend(ranges.iter().filter(|range| self.lift(range, write).is_none()));
                }
                (Key::Ranges(family), Content::Unreadable(since)) if !self.is_accepted(family, *since) => {
                    state.damaged.insert(family);
                }
                (Key::Exception(holder, id), Content::Present)
                    if self.last(write.key).is_some_and(|last| last.revision == write.revision)
                        && write.expires > Some(self.now) =>
                {
                    state.exceptions.insert((holder, id));
                }
                (Key::Record(subject), Content::Present) => drop(state.recorded.insert(subject)),
                (Key::StoredPackage, Content::Present) => state.has_stored_package = true,
                _ => {}
            }
        }
        state
    }

    /// The writes that are not retracted.
    pub(super) fn remaining(&self) -> impl Iterator<Item = &Write> {
        self.writes.iter().filter(|write| !self.retractions.covers(write.step))
    }

    /// The last write of a key, even if it is retracted.
    pub(super) fn last(&self, key: Key) -> Option<&Write> {
        self.writes.iter().rfind(|write| write.key == key)
    }

    pub(super) fn erase(&mut self, key: Key, revision: u64) {
        let write = self.writes.iter_mut().find(|write| (write.key, write.revision) == (key, revision));
        write.unwrap().content = Content::Unreadable(self.authors.len() - 1);
    }

    fn is_accepted(&self, family: Family, since: usize) -> bool {
        self.accepted_losses
            .iter()
            .any(|(step, of)| *of == family && *step > since && !self.retractions.covers(*step))
    }

    /// How the first decision that lifts a range does so.
    pub(super) fn lift(&self, range: &Range, stated: &Write) -> Option<Lifts> {
        let is_later = |it: &&Write| it.key == Key::Advisory(range.id) && it.transaction > stated.transaction;
        self.remaining().filter(is_later).find_map(|decision| {
            let Content::Decision { lifts, modified, spans } = &decision.content else { return None };
            let is_lifted = match *lifts {
                Lifts::Nothing => false,
                Lifts::Imported => range.is_superseded_by(*modified, spans),
                Lifts::Before(end) => stated.transaction < end,
            };
            is_lifted.then_some(*lifts)
        })
    }
}

impl Range {
    /// Whether a version of its advisory with these spans lifts it.
    pub(super) fn is_superseded_by(&self, modified: Option<u64>, spans: &[Span]) -> bool {
        self.modified.is_some() && self.modified <= modified && !spans.contains(&self.span)
    }
}

impl State {
    pub(super) fn verdicts(&self, subject: Subject) -> Verdicts {
        let digests = subject.digests();
        // A component has the exceptions of the artifact and of the component that lists it, but not its own.
        let levels = self
            .components(subject)
            .into_iter()
            .map(|(container, component)| self.level(component, &[&digests[..], &[container]].concat()));
        Verdicts {
            withdrawal: self.level(self.package(subject), &digests),
            components: levels.max().unwrap_or(Level::Trusted),
        }
    }

    /// Whether an advisory covers an artifact or one of its components, even if there is an exception.
    pub(super) fn is_covered(&self, subject: Subject, id: Id) -> bool {
        let components = self.components(subject).into_iter().map(|(_, component)| component);
        let packages: Vec<_> = components.chain([self.package(subject)]).collect();
        self.ranges_of(id).iter().any(|range| packages.iter().any(|it| range.span.covered().contains(it)))
    }

    pub(super) fn ranges_of(&self, id: Id) -> BTreeSet<Range> {
        self.ranges.iter().filter(|range| range.id == id).copied().collect()
    }

    /// The package that the subject names in its metadata or has as a stored alias, or else the subject itself.
    fn package(&self, subject: Subject) -> Subject {
        let is_package =
            subject == Subject::Archive || (subject == Subject::Tarball && self.has_stored_package);
        if is_package { Subject::Middle } else { subject }
    }

    /// The components at every depth, each after the artifact that lists it.
    fn components(&self, subject: Subject) -> BTreeSet<(Subject, Subject)> {
        let mut found = BTreeSet::new();
        let mut containers = vec![subject.own()];
        while let Some(container) = containers.pop() {
            containers.extend(self.listed(container).into_iter().filter(|it| found.insert((container, *it))));
        }
        found
    }

    fn listed(&self, subject: Subject) -> Vec<Subject> {
        let owners = if subject == Subject::Index {
            vec![Subject::Image, Subject::Sibling]
        } else {
            vec![subject.own()]
        };
        owners
            .iter()
            .filter(|it| self.recorded.contains(it))
            .flat_map(|it| it.components())
            .copied()
            .collect()
    }

    /// How firmly a package is refused, given the digests whose exceptions apply.
    fn level(&self, package: Subject, holders: &[Subject]) -> Level {
        let is_untrusted = package == Subject::Right && self.recorded.contains(&package);
        if is_untrusted || package.family().is_some_and(|family| self.damaged.contains(&family)) {
            return Level::Untrusted;
        }
        let is_exempted = |id| holders.iter().any(|holder| self.exceptions.contains(&(*holder, id)));
        let ranges =
            self.ranges.iter().filter(|it| it.span.covered().contains(&package) && !is_exempted(it.id));
        ranges.map(|range| range.level).max().unwrap_or(Level::Trusted)
    }
}

impl Verdicts {
    /// How a gate refuses it.
    pub(super) fn refusal(self) -> Level {
        self.withdrawal.max(self.components)
    }
}
