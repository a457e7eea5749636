//! Computes the alias entries that must be written together with a record.
//!
//! A plan changes only entries that are in its view, so the view must be complete for each artifact: see [`View::judge`]. The
//! caller commits all writes in one transaction, on the condition that none of the keys has changed since it was read.

use std::collections::BTreeMap;

use super::aliases::Aliases;
use super::judge::{Judgement, Search};
use super::slot::Slot;
use super::view::{Stored, View};
use crate::artifact::{Artifact, Kind};
use crate::identity::Identity;
use crate::verdict::Outcome;

/// A reproducible image can get a new index with every build. Beyond this number, the oldest stored aliases of an artifact are
/// dropped, unless they are withdrawn.
pub(super) const MAX_STORED_ALIASES: usize = 256;

/// Pending writes, and the view as it will be after them.
#[derive(Debug)]
pub struct Plan {
    view: View,
    writes: BTreeMap<Slot, Vec<u8>>,
    bytes: usize,
}

impl Plan {
    /// Starts a plan without writes.
    pub const fn new(view: View) -> Self {
        Self { view, writes: BTreeMap::new(), bytes: 0 }
    }

    /// The values to write.
    pub const fn writes(&self) -> &BTreeMap<Slot, Vec<u8>> {
        &self.writes
    }

    /// The total length of the values to write.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Ends the plan.
    pub fn into_writes(self) -> BTreeMap<Slot, Vec<u8>> {
        self.writes
    }

    /// Predicts the judgement after the writes. It ignores keys that were not read, so use it only for warnings.
    pub fn predict(&self, artifact: &Artifact) -> Judgement {
        self.view.search(artifact).judgement
    }

    /// Replaces the record of an artifact. The identities that the previous record stated remain stored aliases.
    ///
    /// `retrust` resets unreadable alias entries. If the artifact's own record has no untrust to lift, it also drops the stored
    /// aliases that are withdrawn. One request thus never overrides two independent decisions.
    pub fn put(&mut self, artifact: &Artifact, value: Vec<u8>, retrust: bool) {
        let mut drops_withdrawn = false;
        if retrust {
            let Search { damaged, judgement, .. } = self.view.search(artifact);
            drops_withdrawn = judgement.own.outcome() != Outcome::Untrusted;
            damaged.into_iter().for_each(|slot| self.write(slot, Aliases::default().to_bytes()));
        }
        let previous = self.links(artifact);
        self.write(Slot::Record(artifact.sha256), value);
        self.store_aliases(artifact, &previous, drops_withdrawn);
        self.index(artifact);
    }

    /// Stores the aliases of an artifact whose record stays as it is.
    pub fn link(&mut self, artifact: &Artifact) {
        self.store_aliases(artifact, &[], false);
    }

    /// Adds the artifact's record to the alias entries of its other identities, so that a check under any of them finds it.
    /// Returns whether any entry lacked it.
    pub fn index(&mut self, artifact: &Artifact) -> bool {
        let is_withdrawn =
            self.view.records.get(&artifact.sha256).is_some_and(|it| it.verdict.is_withdrawn());
        // Images are indexed in advance, because a later untrust may name one of their digests and a check another.
        if !is_withdrawn && artifact.kind != Kind::Image {
            return false;
        }
        let own = Identity::Digest(artifact.sha256);
        let mut names = self.links(artifact);
        names.extend(artifact.storable_aliases().cloned());
        if let Some(Some(entry)) = self.view.aliases.get(&Slot::aliases_of(&own)) {
            names.extend(entry.known_as.iter().cloned());
        }
        let package = names.iter().find(|name| !name.is_digest() && name.key() == own.key()).cloned();
        let (target, names) = match package {
            Some(package) => (package.clone(), [package.implied(), vec![package]].concat()),
            // A package URL names all files of a version, so the untrust of one file does not extend to it.
            None => (own, names.into_iter().filter(|name| !matches!(name, Identity::Package(_))).collect()),
        };
        let before = self.bytes;
        for name in names.iter().filter(|name| is_withdrawn || name.is_digest()) {
            self.update(Slot::aliases_of(name), |entry| add(&mut entry.refers_to, &target));
        }
        self.bytes > before
    }

    fn store_aliases(&mut self, artifact: &Artifact, previous: &[Identity], drops_withdrawn: bool) {
        let slot = Slot::Digest(artifact.sha256);
        let entry = self.view.aliases.get(&slot).filter(|_| artifact.identity().is_digest());
        let Some(Some(entry)) = entry else { return };
        let mut known_as = entry.known_as.clone();
        previous.iter().for_each(|identity| add(&mut known_as, identity));
        if drops_withdrawn {
            known_as.retain(|identity| !self.is_withdrawn(artifact, identity));
        }
        artifact.storable_aliases().for_each(|identity| add(&mut known_as, identity));
        let in_record = self.links(artifact);
        known_as.retain(|identity| !in_record.contains(identity));
        let excess = known_as.len().saturating_sub(MAX_STORED_ALIASES);
        known_as
            .extract_if(.., |identity| !self.is_withdrawn(artifact, identity))
            .take(excess)
            .for_each(drop);
        self.update(slot, |entry| entry.known_as = known_as);
    }

    /// Whether this alias, taken alone, would make the artifact fail.
    fn is_withdrawn(&self, artifact: &Artifact, alias: &Identity) -> bool {
        self.view.withdrawal_under(artifact.sha256, alias).is_some()
    }

    fn links(&self, artifact: &Artifact) -> Vec<Identity> {
        self.view.records.get(&artifact.sha256).map(|record| record.links.clone()).unwrap_or_default()
    }

    /// An unreadable entry is left as it is: it already fails everything that it could point to.
    fn update(&mut self, slot: Slot, change: impl FnOnce(&mut Aliases)) {
        let Some(Some(entry)) = self.view.aliases.get(&slot) else { return };
        let mut changed = entry.clone();
        change(&mut changed);
        if changed != *entry {
            self.write(slot, changed.to_bytes());
        }
    }

    fn write(&mut self, slot: Slot, value: Vec<u8>) {
        self.view.insert(slot, Stored::Present(&value));
        self.bytes += value.len();
        self.bytes -= self.writes.insert(slot, value).map_or(0, |replaced| replaced.len());
    }
}

fn add(identities: &mut Vec<Identity>, identity: &Identity) {
    if !identities.contains(identity) {
        identities.push(identity.clone());
    }
}
