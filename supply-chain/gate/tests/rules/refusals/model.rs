//! The model: the facts that each operation adds and removes. It shares no code with the product.

use super::journal::{Effect, Effect::*, Journal};
use super::operation::{Before, Execution, Marking, Operation, Step, Value};
use super::state::State;
use super::universe::{Actor, Fact, Fact::*, Key, Level, Level::*, Name, Sbom, View};

/// What a put can do, as `docs/reference/formats.md` defines it under "Marks".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Power {
    /// It can only withdraw.
    Ordinary,
    /// It can approve, but it is an amendment.
    Add,
    /// It can also replace junk.
    Replace,
    Lift,
}

/// Every real verdict must lie between those of the states with the `least` and the `most` reasons to refuse.
#[derive(Debug)]
pub(super) struct Model {
    pub(super) least: State,
    pub(super) most: State,
    authors: Vec<Actor>,
    journal: Journal<Fact>,
}

impl Model {
    pub(super) fn new() -> Self {
        let mut journal = Journal::default();
        journal.insert(0, None, Add, Unindexed);
        let state = || State([(Unindexed, 0)].into());
        Self { least: state(), most: state(), authors: Vec::new(), journal }
    }

    pub(super) fn step(&mut self, Step(actor, operation): &Step, execution: Option<&Execution>) {
        self.authors.push(*actor);
        let damaged = |sbom: &Sbom| Damaged(Key::SbomFile(*sbom));
        if let Some(execution) = execution.filter(|_| operation.indexes()) {
            self.index(execution.result.is_ok());
        }
        match (execution, operation) {
            (Some(Execution { result: Ok(()), before, .. }), _) => self.apply(operation, *before),
            // These two can be denied after their first transaction.
            (Some(_), Operation::Attach(_, sboms)) => self.push_all(MayRemove, sboms.iter().map(damaged)),
            (Some(_), Operation::Migrate) => self.migrate(MayAdd),
            _ => {}
        }
        (self.least, self.most) = (self.replay(MayRemove), self.replay(MayAdd));
    }

    fn apply(&mut self, operation: &Operation, before: Before) {
        let unmarked = self.power(Marking::Unmarked);
        match *operation {
            Operation::Notarize(view) => self.notarize(view, before),
            Operation::Retrust(view) if self.authors[self.now()].may_lift() => self.retrust(view),
            Operation::Retrust(view) => self.notarize(view, before),
            Operation::Attach(view, ref sboms) => {
                self.notarize(view, before);
                sboms.iter().for_each(|sbom| self.store(view.own(), Key::SbomFile(*sbom)));
            }
            Operation::Attest(name, sbom) => self.store(name, Key::Attestation(name, sbom)),
            Operation::Withdraw(view, level) => self.withdraw(view, level),
            Operation::PutRecord(view, level, marking) => {
                self.record(view.own(), level, self.power(marking));
                view.manifests().iter().take(1).for_each(|it| self.push(Add, Alias(view.own(), *it)));
            }
            Operation::Put(key, value, marking) => self.put(key, value, self.power(marking)),
            Operation::Amend(key, value, marking) => {
                self.put(key, value, self.power(marking).min(Power::Add))
            }
            Operation::Import(name) => self.record(name, Trusted, unmarked.min(Power::Add)),
            Operation::Expire(key, value) => {
                self.put(key, value, unmarked);
                if let Key::Record(name) = key {
                    self.push(MayAdd, Deleted(name));
                }
            }
            // Deleting an ordinary value ends nothing.
            Operation::Delete(Key::Record(name)) => {
                self.push(Add.certain_if(self.least.has(Recorded(name))), Deleted(name));
            }
            Operation::Delete(Key::Aliases(_)) => {}
            Operation::Delete(key) => self.push(Add, Damaged(key)),
            Operation::Erase(key, _) => self.erase(key, before.erased.unwrap()),
            Operation::Migrate => {
                self.migrate(Add.certain_if(self.journal.retractions.is_empty()));
                self.push(Remove, Unindexed);
            }
            Operation::Seal(name) => self.push(Add, Sealed(name)),
            Operation::Unseal(name) => self.push(Remove, Sealed(name)),
            Operation::RetractDocument(view, key) => self.remove(view, |name| Document(name, key)),
            Operation::RetractErased(view) => self.remove(view, Erased),
            Operation::RetractAuthor(first) => {
                let steps = (first..self.now()).filter(|step| self.authors[*step] == self.authors[first]);
                self.retract(steps.collect());
            }
            Operation::RetractTransactions(step) => self.retract(vec![step]),
            Operation::Sign(party, name) => self.push(Add, Signed(name, party)),
            Operation::Restore => self.push(Add, AwaitsAcceptance),
            Operation::AcceptRestore => self.push(Remove, AwaitsAcceptance),
            Operation::Retention | Operation::Rotate(_) | Operation::ForgeRetraction => {}
        }
    }

    /// The power of a put of the current step that is not an amendment.
    fn power(&self, marking: Marking) -> Power {
        match marking {
            Marking::Lift | Marking::BeforeUpgrade => Power::Lift,
            Marking::Unmarked if !self.authors[self.now()].may_approve() => Power::Ordinary,
            Marking::Unmarked | Marking::Approval => Power::Replace,
        }
    }

    /// A lift removes only the withdrawals that its author could see.
    fn record(&mut self, name: Name, level: Level, power: Power) {
        if level == Trusted && power == Power::Ordinary {
            return;
        }
        if power == Power::Lift {
            let seen = self.most.status(name);
            let lifted = [Unsupported, Untrusted].into_iter().filter(|it| level < *it && *it <= seen);
            self.push_all(Remove, lifted.map(|it| Withdrawn(name, it)));
            self.repair(Remove, Key::Record(name));
            self.push(Remove, Junk(name));
        } else if power == Power::Replace {
            self.push(Remove, HarmlessJunk(name));
        }
        // `unsupported` is weaker than junk, so it is ignored unless it replaces that.
        let may_be_ignored = level == Unsupported && power < Power::Replace && self.most.has(Junk(name));
        let fact =
            if level == Trusted { Approved(name, self.authors[self.now()]) } else { Withdrawn(name, level) };
        self.push_all(Add.certain_if(!may_be_ignored), [fact, Recorded(name)]);
        if level == Untrusted {
            self.push(Add, Reset(name));
        }
    }

    /// It lifts nothing, whoever does it. A build does not look for junk beneath a trusted record.
    fn notarize(&mut self, view: View, before: Before) {
        self.push(
            Remove.certain_if(self.most.has(Junk(view.own())) && !before.holds_trusted_record),
            HarmlessJunk(view.own()),
        );
        self.record(view.own(), Trusted, Power::Add);
        self.describe(view);
    }

    /// It also resets damaged alias entries, and drops withdrawn aliases unless it lifts an untrust of the artifact's own record.
    fn retrust(&mut self, view: View) {
        let own = view.own();
        self.record(own, Trusted, Power::Lift);
        self.describe(view);
        self.push(Remove, Sealed(own));
        self.remove(view, |name| Damaged(Key::Aliases(name)));
        for alias in self.most.aliases(own).into_iter().filter(|alias| !view.names().contains(alias)) {
            if self.least.status(own) < Untrusted && self.most.status(alias) > Trusted {
                let is_certain = self.most.status(own) < Untrusted && self.least.status(alias) > Trusted;
                self.push(Remove.certain_if(is_certain), Alias(own, alias));
            }
        }
    }

    /// What an approval states besides its status.
    fn describe(&mut self, view: View) {
        self.link(view);
        if view == View::File {
            self.push(Add, OtherDigests);
        }
    }

    /// It lifts nothing, and keeps what the record that it follows has stated.
    fn withdraw(&mut self, view: View, level: Level) {
        self.record(view.own(), level, Power::Add);
        if view == View::File && self.most.has(OtherDigests) {
            self.push(MayAdd, OtherDigests);
        }
        self.link(view);
        self.seal(view.own(), Add);
    }

    /// The first record that a current client writes is preceded by the missing alias entries, which stay if the record is refused.
    fn index(&mut self, has_succeeded: bool) {
        if self.most.has(Unindexed) {
            for image in Name::IMAGES {
                for alias in self
                    .most
                    .aliases(image)
                    .into_iter()
                    .filter(|it| self.most.refers_to(*it, image))
                    .collect::<Vec<_>>()
                {
                    let is_certain = has_succeeded
                        && self.least.refers_to(alias, image)
                        && !self.most.has(RefersTo(alias, image))
                        && !self.most.has(Damaged(Key::Aliases(alias)));
                    self.push(Add.certain_if(is_certain), RefersTo(alias, image));
                }
            }
        }
        if has_succeeded {
            self.push(Remove, Unindexed);
        }
    }

    /// A writer may repeat the links that it finds, which then outlast their first author. It may skip a damaged alias entry.
    fn link(&mut self, view: View) {
        self.push_all(MayAdd, self.most.facts(Fact::is_link));
        self.push_all(MayAdd, self.most.aliases(view.own()).iter().map(|it| RefersTo(*it, view.own())));
        let effect = Add.certain_if(view.names().iter().all(|it| !self.most.has(Damaged(Key::Aliases(*it)))));
        for fact in view.links() {
            self.push(effect.certain_if(self.least.has(fact) || !self.most.has(fact)), fact);
        }
    }

    /// A sealed withdrawal counts under every stored alias.
    fn seal(&mut self, name: Name, effect: Effect) {
        self.push(effect, Sealed(name));
        for alias in self.most.aliases(name) {
            self.push(effect.certain_if(self.least.has(Alias(name, alias))), RefersTo(alias, name));
        }
    }

    fn migrate(&mut self, effect: Effect) {
        self.push_all(MayAdd, self.most.facts(Fact::is_link));
        for fact in self.most.facts(|_| true) {
            let (Withdrawn(name, _) | Damaged(Key::Record(name)) | Junk(name)) = fact else { continue };
            let damage =
                self.most.facts(|it| matches!(it, Damaged(Key::Record(_) | Key::Aliases(_)) | Junk(_)));
            self.seal(name, effect.certain_if(self.least.has(fact) && damage.is_empty()));
        }
    }

    fn store(&mut self, name: Name, key: Key) {
        self.push(Add, Document(name, key));
        self.repair(Remove, key);
        self.repair(Remove, key.document().unwrap().1);
    }

    fn repair(&mut self, effect: Effect, key: Key) {
        self.push(effect.certain_if(self.most.has(Damaged(key))), Damaged(key));
    }

    fn put(&mut self, key: Key, value: Value, power: Power) {
        match (key, value) {
            (Key::Record(name), Value::Record(level)) => self.record(name, level, power),
            (Key::Aliases(_), Value::EmptyAliases) if power == Power::Lift => self.repair(Remove, key),
            (Key::Aliases(_), Value::EmptyAliases) => {}
            (Key::Record(_), _) if power == Power::Ordinary => {}
            (Key::Record(name), _) => self.push_all(Add, [Junk(name), Reset(name), Recorded(name)]),
            (Key::Attestation(name, _), _) => self.push_all(Add, [Damaged(key), Document(name, key)]),
            _ => self.push(Add, Damaged(key)),
        }
    }

    /// An erasure belongs to the step that wrote the value: it does not matter once that step is retracted.
    fn erase(&mut self, key: Key, (writer, is_last): (usize, bool)) {
        let (now, owner) = (self.now(), (!key.is_file()).then_some(writer));
        let effect = Add.certain_if(is_last || matches!(key, Key::Record(_) | Key::Attestation(..)));
        self.journal.insert(if is_last { now } else { writer }, owner, effect, Damaged(key));
        if let Key::Record(name) = key {
            self.journal.insert(writer, owner, Add, Reset(name));
        }
        if let (Key::Record(name) | Key::Aliases(name), false) = (key, is_last) {
            self.journal.insert(
                now,
                owner,
                Add.certain_if(self.journal.retractions.is_empty()),
                Erased(name),
            );
        }
        for fact in self.journal.facts_of(writer, Add, Fact::is_stated_by_notarizing) {
            self.journal.insert(now, owner, MayRemove, fact);
        }
    }

    fn retract(&mut self, steps: Vec<usize>) {
        for step in steps {
            self.journal.retractions.add(step, self.now());
            // What an earlier retraction has restored may outlast that retraction.
            self.push_all(MayAdd, self.journal.facts_of(step, MayAdd, |fact| !fact.is_link()));
            self.push_all(MayAdd, self.journal.facts_of(step, Remove, Fact::is_written_once));
            for effect in [Add, Remove, MayRemove] {
                self.push_all(MayRemove, self.journal.facts_of(step, effect, Fact::is_written_once));
            }
        }
        // The retraction then restores current values and seals, in the name of its own author.
        (self.least, self.most) = (self.replay(MayRemove), self.replay(MayAdd));
        self.push_all(MayRemove, self.most.facts(|fact| matches!(fact, Erased(_) | Deleted(_))));
        for fact in self.most.facts(|_| true) {
            match fact {
                Withdrawn(name, _) | Damaged(Key::Record(name)) | Junk(name) => {
                    self.push_all(MayAdd, [fact, Sealed(name), Reset(name)])
                }
                Sealed(name) if self.least.status(name) == Trusted => self.push(MayRemove, fact),
                _ if fact.is_written_once() || matches!(fact, Deleted(_)) => self.push(MayAdd, fact),
                _ => {}
            }
        }
    }

    /// Removes a fact under every identity of an artifact.
    fn remove(&mut self, view: View, fact: impl Fn(Name) -> Fact) {
        let certain = self.least.names(view);
        for name in self.most.names(view) {
            self.push(Remove.certain_if(certain.contains(&name)), fact(name));
        }
    }

    fn push_all(&mut self, effect: Effect, facts: impl IntoIterator<Item = Fact>) {
        facts.into_iter().for_each(|fact| self.push(effect, fact));
    }

    fn push(&mut self, effect: Effect, fact: Fact) {
        let owner = (!matches!(fact, Sealed(_) | Signed(..) | AwaitsAcceptance)).then_some(self.now());
        self.journal.insert(self.now(), owner, effect, fact);
    }

    fn now(&self) -> usize {
        self.authors.len() - 1
    }

    fn replay(&self, uncertain: Effect) -> State {
        let mut state = State::default();
        for (step, fact, is_added) in self.journal.read(uncertain) {
            // A record that does not lift a withdrawal is no approval, unless that withdrawal was hidden from its author.
            let is_strict = uncertain == MayAdd || !self.authors[step].may_lift();
            match fact {
                Approved(name, _) if is_strict && state.status(name) > Trusted => None,
                HarmlessJunk(name) if state.standing(name) > Trusted => None,
                HarmlessJunk(name) => state.0.remove(&Junk(name)),
                _ if is_added => state.0.insert(fact, step),
                _ => state.0.remove(&fact),
            };
        }
        state
    }
}
