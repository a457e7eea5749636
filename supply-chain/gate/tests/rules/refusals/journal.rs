//! A list of events that add or remove facts. It knows nothing about what the facts mean.
//!
//! Where the manual leaves a result open, an event is uncertain. A journal therefore has two readings: one that applies only the
//! uncertain removals, and one that applies only the uncertain additions.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Add,
    MayAdd,
    Remove,
    MayRemove,
}

#[derive(Debug, Clone, Copy)]
struct Event<F> {
    step: usize,
    /// The step whose retraction cancels the event.
    owner: Option<usize>,
    effect: Effect,
    fact: F,
}

#[derive(Debug)]
pub(super) struct Journal<F> {
    /// In the order of their steps.
    events: Vec<Event<F>>,
    /// A retraction cancels the events that a step owns.
    pub(super) retractions: Retractions,
}

/// Pairs of a retracted step and the step that retracted it.
#[derive(Debug, Default)]
pub(super) struct Retractions(Vec<(usize, usize)>);

impl Retractions {
    /// Retracts a step, until `by` is retracted in turn.
    pub(super) fn add(&mut self, step: usize, by: usize) {
        self.0.push((step, by));
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn covers(&self, step: usize) -> bool {
        self.0.iter().any(|(retracted, by)| *retracted == step && !self.covers(*by))
    }
}

impl Effect {
    /// The same effect, or its uncertain form.
    pub(super) const fn certain_if(self, is_certain: bool) -> Self {
        match self {
            Self::Add if !is_certain => Self::MayAdd,
            Self::Remove if !is_certain => Self::MayRemove,
            _ => self,
        }
    }
}

impl<F> Default for Journal<F> {
    fn default() -> Self {
        Self { events: Vec::new(), retractions: Retractions::default() }
    }
}

impl<F: Copy> Journal<F> {
    /// Adds an event at the end of a step, which may be an earlier one.
    pub(super) fn insert(&mut self, step: usize, owner: Option<usize>, effect: Effect, fact: F) {
        let position = self.events.partition_point(|event| event.step <= step);
        self.events.insert(position, Event { step, owner, effect, fact });
    }

    /// The selected facts on which a step had this effect, even if it is retracted.
    pub(super) fn facts_of(&self, step: usize, effect: Effect, selects: fn(F) -> bool) -> Vec<F> {
        let events = self.events.iter().filter(|event| event.step == step && event.effect == effect);
        events.map(|event| event.fact).filter(|fact| selects(*fact)).collect()
    }

    /// The certain events, and the uncertain ones with this effect: their step, their fact, and whether they add it.
    pub(super) fn read(&self, uncertain: Effect) -> impl Iterator<Item = (usize, F, bool)> {
        self.events
            .iter()
            .filter(|event| !event.owner.is_some_and(|owner| self.retractions.covers(owner)))
            .filter(move |event| [Effect::Add, Effect::Remove, uncertain].contains(&event.effect))
            .map(|event| (event.step, event.fact, matches!(event.effect, Effect::Add | Effect::MayAdd)))
    }
}
