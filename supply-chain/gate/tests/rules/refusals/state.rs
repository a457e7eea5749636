//! The facts that hold in the model, and the verdicts that follow from them.

use std::collections::{BTreeMap, BTreeSet};

use super::operation::Verdicts;
use super::universe::{Fact, Fact::*, Key, Level, Level::*, Name, PARTIES, View};

/// The facts that hold, each with the last step that added it.
#[derive(Debug, Default)]
pub(super) struct State(pub(super) BTreeMap<Fact, usize>);

impl State {
    pub(super) fn has(&self, fact: Fact) -> bool {
        self.0.contains_key(&fact)
    }

    pub(super) fn facts(&self, selects: fn(Fact) -> bool) -> Vec<Fact> {
        self.0.keys().copied().filter(|fact| selects(*fact)).collect()
    }

    pub(super) fn status(&self, name: Name) -> Level {
        if self.has(Junk(name)) { Untrusted } else { self.standing(name) }
    }

    /// The status that only a lift can weaken. Junk alone is no decision, but junk over a withdrawal is as firm as an untrust.
    pub(super) fn standing(&self, name: Name) -> Level {
        match [Untrusted, Unsupported].into_iter().find(|level| self.has(Withdrawn(name, *level))) {
            _ if self.has(Damaged(Key::Record(name))) => Untrusted,
            Some(_) if self.has(Junk(name)) => Untrusted,
            level => level.unwrap_or(Trusted),
        }
    }

    pub(super) fn aliases(&self, image: Name) -> Vec<Name> {
        Name::LISTING.into_iter().filter(|digest| self.has(Alias(image, *digest))).collect()
    }

    /// In a ledger that is not indexed, a reader finds the withdrawals that lack their alias entries.
    pub(super) fn refers_to(&self, digest: Name, image: Name) -> bool {
        self.has(RefersTo(digest, image))
            || (self.has(Unindexed) && self.standing(image) > Trusted && self.has(Alias(image, digest)))
    }

    /// An index has the identities of its images, but its images do not have each other's.
    pub(super) fn names(&self, view: View) -> BTreeSet<Name> {
        let images = Name::IMAGES.into_iter();
        let images = images.filter(|image| *image == view.own() || self.refers_to(view.own(), *image));
        let stored = (view.own() == Name::File && self.has(OtherDigests)).then_some(Name::FileSha512);
        let linked = images.flat_map(|image| [vec![image], self.aliases(image)].concat());
        linked.chain(view.names()).chain(stored).collect()
    }

    pub(super) fn has_damaged_aliases(&self, view: View) -> bool {
        self.names(view).into_iter().any(|name| self.has(Damaged(Key::Aliases(name))))
    }

    fn withdrawal(&self, view: View) -> Level {
        let by_records = self.names(view).into_iter().map(|name| self.status(name)).max().unwrap();
        if self.has_damaged_aliases(view) { Untrusted } else { by_records }
    }

    /// What the artifact's own SBOMs list, and whether one of its documents is lost.
    fn contents(&self, view: View) -> (Vec<Name>, bool) {
        let names = self.names(view);
        let mut is_lost = names.iter().any(|name| self.has(Erased(*name)));
        let mut listed = Vec::new();
        for fact in self.0.keys() {
            let &Document(name, key) = fact else { continue };
            let Some((sbom, file)) = key.document().filter(|_| names.contains(&name)) else { continue };
            is_lost |= self.has(Damaged(key)) || self.has(Damaged(file));
            listed.extend(sbom.0);
        }
        (listed, is_lost)
    }

    /// The components at every depth with the length of their shortest path, and whether any document on the way is lost.
    fn components(&self, view: View) -> (BTreeMap<Name, usize>, bool) {
        let (mut components, mut is_lost) = (BTreeMap::new(), false);
        let mut queue = vec![(view, 0)];
        while !queue.is_empty() {
            let (container, depth) = queue.remove(0);
            let (listed, has_lost) = self.contents(container);
            is_lost |= has_lost;
            for name in listed {
                components.entry(name).or_insert_with(|| {
                    queue.push((View::Bare(name), depth + 1));
                    depth + 1
                });
            }
        }
        (components, is_lost)
    }

    /// Whether this approval is newer than whatever has ended the artifact's approvals.
    pub(super) fn counts(&self, view: View, approval: Fact) -> bool {
        let resets = self.names(view).into_iter().map(Reset).chain([Deleted(view.own())]);
        self.0.get(&approval) > resets.filter_map(|fact| self.0.get(&fact)).max()
    }

    pub(super) fn verdicts(&self, view: View) -> Verdicts {
        let (components, is_lost) = self.components(view);
        let level = |name: &Name| self.withdrawal(View::Bare(*name));
        let component = components.keys().map(level).max().unwrap_or(Trusted);
        let withdrawal = self.withdrawal(view);
        // Break-glass overrides a pending restore, as it does a lack of support.
        let restore = if self.has(AwaitsAcceptance) { Unsupported } else { Trusted };
        let own = view.own();
        let approves =
            |party| self.counts(view, Approved(own, party)) || self.counts(view, Signed(own, party));
        Verdicts {
            refusal: if is_lost { Untrusted } else { withdrawal.max(component).max(restore) },
            withdrawal,
            is_lost,
            has_untrusted_component: component == Untrusted,
            depth: components.iter().filter(|(name, _)| level(name) > Trusted).map(|(_, depth)| *depth).min(),
            contains_itself: components.contains_key(&own),
            approvals: PARTIES.into_iter().filter(|party| approves(*party)).count(),
        }
    }
}
