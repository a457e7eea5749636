//! The model: the facts that each operation adds and removes, and the verdicts that follow. It shares no code with the product.

use std::collections::{BTreeMap, BTreeSet};

use super::journal::{Effect, Effect::*, Journal};
use super::operation::{Before, Execution, Operation, Step, Value, Verdicts};
use super::universe::{Actor, Fact, Fact::*, Key, Level, Level::*, Name, PARTIES, Sbom, View};

/// The facts that hold, each with the last step that added it.
#[derive(Debug, Default)]
pub(super) struct State(BTreeMap<Fact, usize>);

/// Every real verdict must lie between those of the states with the `least` and the `most` reasons to refuse.
#[derive(Debug, Default)]
pub(super) struct Model {
    pub(super) least: State,
    pub(super) most: State,
    authors: Vec<Actor>,
    journal: Journal<Fact>,
}

impl State {
    pub(super) fn has(&self, fact: Fact) -> bool {
        self.0.contains_key(&fact)
    }

    fn facts(&self, selects: fn(Fact) -> bool) -> Vec<Fact> {
        self.0.keys().copied().filter(|fact| selects(*fact)).collect()
    }

    pub(super) fn status(&self, name: Name) -> Level {
        let level = [Untrusted, Unsupported].into_iter().find(|level| self.has(Withdrawn(name, *level)));
        if self.has(Damaged(Key::Record(name))) { Untrusted } else { level.unwrap_or(Trusted) }
    }

    fn aliases(&self, image: Name) -> Vec<Name> {
        Name::LISTING.into_iter().filter(|digest| self.has(Alias(image, *digest))).collect()
    }

    /// An index has the identities of its images, but its images do not have each other's.
    fn names(&self, view: View) -> BTreeSet<Name> {
        let images = [Name::Amd64, Name::Arm64].into_iter();
        let images = images.filter(|image| *image == view.own() || self.has(RefersTo(view.own(), *image)));
        images.flat_map(|image| [vec![image], self.aliases(image)].concat()).chain(view.names()).collect()
    }

    fn withdrawal(&self, name: Name) -> Level {
        if self.has(Damaged(Key::Aliases(name))) { Untrusted } else { self.status(name) }
    }

    pub(super) fn verdicts(&self, view: View) -> Verdicts {
        let names = self.names(view);
        let mut is_lost = names.iter().any(|name| self.has(Erased(*name)));
        let mut component = Trusted;
        for fact in self.0.keys() {
            let &Document(name, key) = fact else { continue };
            let Some((sbom, file)) = key.document().filter(|_| names.contains(&name)) else { continue };
            is_lost |= self.has(Damaged(key)) || self.has(Damaged(file));
            component = component.max(sbom.0.map_or(Trusted, |package| self.withdrawal(package)));
        }
        let withdrawal = names.iter().map(|name| self.withdrawal(*name)).max().unwrap();
        let resets = names.iter().map(|name| Reset(*name)).chain([Deleted(view.own())]);
        let reset = resets.filter_map(|fact| self.0.get(&fact)).max();
        let counts = |fact| self.0.get(&fact) > reset;
        let approves = |party| counts(Approved(view.own(), party)) || counts(Signed(view.own(), party));
        Verdicts {
            refusal: if is_lost { Untrusted } else { withdrawal.max(component) },
            withdrawal,
            is_lost,
            has_untrusted_component: component == Untrusted,
            approvals: PARTIES.into_iter().filter(|party| approves(*party)).count(),
        }
    }
}

impl Model {
    pub(super) fn step(&mut self, Step(actor, operation): &Step, execution: Option<&Execution>) {
        self.authors.push(*actor);
        let damaged = |sbom: &Sbom| Damaged(Key::SbomFile(*sbom));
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
        match *operation {
            Operation::Notarize(view) | Operation::Copy(view) => self.notarize(view, before),
            Operation::Retrust(view) => self.retrust(view),
            Operation::Attach(view, ref sboms) => {
                self.notarize(view, before);
                sboms.iter().for_each(|sbom| self.store(view.own(), Key::SbomFile(*sbom)));
            }
            Operation::Attest(name, sbom) => self.store(name, Key::Attestation(name, sbom)),
            Operation::Withdraw(view, level) => {
                self.record(view.own(), level, (level == Unsupported).then_some(Remove));
                self.link(view);
                self.seal(view.own(), Add);
            }
            Operation::RecordAsEarlierRelease(view, level) => {
                self.record(view.own(), level, Some(Remove));
                view.manifests().iter().take(1).for_each(|it| self.push(Add, Alias(view.own(), *it)));
            }
            Operation::Amend(key, value) => self.put(key, value, None),
            Operation::Import(name) => self.record(name, Trusted, None),
            Operation::Expire(key @ Key::Record(name), value) => {
                self.put(key, value, Some(Remove));
                self.push(MayAdd, Deleted(name));
            }
            Operation::Put(key, value) | Operation::Expire(key, value) => self.put(key, value, Some(Remove)),
            Operation::Delete(Key::Record(name)) => self.push(Add, Deleted(name)),
            Operation::Delete(Key::Aliases(_)) => {}
            Operation::Delete(key) => self.push(Add, Damaged(key)),
            Operation::Erase(key, _) => self.erase(key, before.erased.unwrap()),
            Operation::Migrate => self.migrate(Add.certain_if(self.journal.retractions.is_empty())),
            Operation::RequireRetrust(is_on) => self.push(if is_on { Add } else { Remove }, RequiresRetrust),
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
            Operation::Retention | Operation::Rotate(_) | Operation::ForgeRetraction => {}
        }
    }

    /// `lift` is `None` for a write that must not lift anything. A lift removes only the withdrawals that its author could see.
    fn record(&mut self, name: Name, level: Level, lift: Option<Effect>) {
        let actor = self.authors[self.now()];
        if let Some(effect) = lift.filter(|_| !actor.is_builder()) {
            let seen = self.most.status(name);
            let lifted = [Unsupported, Untrusted].into_iter().filter(|it| level < *it && *it <= seen);
            self.push_all(effect, lifted.map(|it| Withdrawn(name, it)));
            self.repair(effect, Key::Record(name));
        }
        self.push(Add, if level == Trusted { Approved(name, actor) } else { Withdrawn(name, level) });
        if level == Untrusted {
            self.push(Add, Reset(name));
        }
    }

    /// If the newest record is already a trusted one, only `--retrust` is certain to lift the withdrawal beneath it.
    fn notarize(&mut self, view: View, before: Before) {
        let effect = Remove.certain_if(!before.holds_trusted_record);
        self.record(view.own(), Trusted, Some(effect));
        self.link(view);
        if self.most.status(view.own()) > Trusted && !self.authors[self.now()].is_builder() {
            self.push(effect.certain_if(self.least.status(view.own()) > Trusted), Sealed(view.own()));
        }
    }

    /// It also resets damaged alias entries, and drops withdrawn aliases unless it lifts an untrust of the artifact's own record.
    fn retrust(&mut self, view: View) {
        let own = view.own();
        self.record(own, Trusted, Some(Remove));
        self.link(view);
        if self.authors[self.now()].is_builder() {
            return;
        }
        self.push(Remove, Sealed(own));
        self.remove(view, |name| Damaged(Key::Aliases(name)));
        for alias in self.most.aliases(own).into_iter().filter(|alias| !view.names().contains(alias)) {
            if self.least.status(own) < Untrusted && self.most.status(alias) > Trusted {
                let is_certain = self.most.status(own) < Untrusted && self.least.status(alias) > Trusted;
                self.push(Remove.certain_if(is_certain), Alias(own, alias));
            }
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
            let (Withdrawn(name, _) | Damaged(Key::Record(name))) = fact else { continue };
            let damage = self.most.facts(|it| matches!(it, Damaged(Key::Record(_) | Key::Aliases(_))));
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

    fn put(&mut self, key: Key, value: Value, lift: Option<Effect>) {
        match (key, value) {
            (Key::Record(name), Value::Record(level)) => self.record(name, level, lift),
            (Key::Aliases(_), Value::EmptyAliases) => lift.into_iter().for_each(|it| self.repair(it, key)),
            (Key::Record(name), _) => self.push_all(Add, [Damaged(key), Reset(name)]),
            (Key::Attestation(name, _), _) => self.push_all(Add, [Damaged(key), Document(name, key)]),
            _ => self.push(Add, Damaged(key)),
        }
    }

    /// An erasure belongs to the step that wrote the value: it does not matter once that step is retracted.
    fn erase(&mut self, key: Key, (writer, is_last): (usize, bool)) {
        let (now, owner) = (self.now(), Some(writer).filter(|_| !key.is_file()));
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
                Withdrawn(name, _) | Damaged(Key::Record(name)) => {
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
        let owner = Some(self.now()).filter(|_| !matches!(fact, Sealed(_) | Signed(..)));
        self.journal.insert(self.now(), owner, effect, fact);
    }

    fn now(&self) -> usize {
        self.authors.len() - 1
    }

    fn replay(&self, uncertain: Effect) -> State {
        let mut state = State::default();
        for (step, fact, is_added) in self.journal.read(uncertain) {
            // A record that does not lift a withdrawal is no approval, unless that withdrawal was hidden from its author.
            let is_strict = uncertain == MayAdd || self.authors[step].is_builder();
            match fact {
                Approved(name, _) if is_strict && state.status(name) > Trusted => None,
                _ if is_added => state.0.insert(fact, step),
                _ => state.0.remove(&fact),
            };
        }
        state
    }
}
