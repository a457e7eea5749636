//! Computes the alias entries that must be written together with a record.
//!
//! A plan changes only entries that are in its view, so the view must be complete for each artifact: see [`View::judge`]. The
//! caller commits all writes in one transaction, on the condition that none of the keys has changed since it was read.

use std::collections::{BTreeMap, BTreeSet};

use super::aliases::Aliases;
use super::index::referrals;
use super::judge::{Judgement, Search};
use super::record_state::RecordState;
use super::retraction::{Fact, StatedFact};
use super::slot::Slot;
use super::view::{Stored, View};
use crate::artifact::{Artifact, Kind};
use crate::identity::Identity;
use crate::record::Record;
use crate::release::Release;
use crate::verdict::{Outcome, Verdict};

/// A reproducible image can get a new index with every build. Beyond this number, the oldest stored aliases of an artifact are
/// left to the history of its entry, unless they are withdrawn.
pub(super) const MAX_STORED_ALIASES: usize = 256;
/// The same limit for an artifact that is more packages than that, as a shaded jar or a directory can be.
const MAX_STORED_PACKAGES: usize = 4096;
/// A longer entry is not copied to the next value. Otherwise, a writer could block an untrust by filling the entry that it needs.
const MAX_ENTRY_BYTES: usize = 512 << 10;

/// Pending writes, and the view as it will be after them.
#[derive(Debug)]
pub struct Plan {
    view: View,
    writes: BTreeMap<Slot, Vec<u8>>,
    bytes: usize,
    /// What the plan adds to each alias entry.
    additions: BTreeMap<Slot, Aliases>,
    resets: BTreeSet<Slot>,
    dropped: Vec<StatedFact>,
    /// Whether the view only assumes that the alias entries are empty.
    is_blind: bool,
}

impl Plan {
    /// Starts a plan without writes.
    pub const fn new(view: View) -> Self {
        Self {
            view,
            writes: BTreeMap::new(),
            bytes: 0,
            additions: BTreeMap::new(),
            resets: BTreeSet::new(),
            dropped: Vec::new(),
            is_blind: false,
        }
    }

    /// Starts the plan of an untrust for which the ledger holds too much to be read. It knows at most one earlier record of the
    /// artifact. Its writes must be amendments, and cannot be conditional.
    pub fn blind(artifact: &Artifact, record: Option<&[u8]>) -> Self {
        let mut view = View::default();
        view.insert(Slot::Record(artifact.sha256), record.map_or(Stored::Never, Stored::Present));
        while let Err(missing) = view.judge(artifact) {
            missing.into_iter().for_each(|slot| view.insert(slot, Stored::Never));
        }
        Self { is_blind: true, ..Self::new(view) }
    }

    /// The values to write.
    pub const fn writes(&self) -> &BTreeMap<Slot, Vec<u8>> {
        &self.writes
    }

    /// The total length of the values to write.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The damaged alias entries that the plan resets. These writes must not be amendments.
    pub const fn resets(&self) -> &BTreeSet<Slot> {
        &self.resets
    }

    /// The stored aliases that the plan drops. The same transaction must retract them.
    pub fn dropped_aliases(&self) -> &[StatedFact] {
        &self.dropped
    }

    /// Ends the plan.
    pub fn into_writes(self) -> BTreeMap<Slot, Vec<u8>> {
        self.writes
    }

    /// Predicts the judgement after the writes. It ignores keys that were not read, so use it only for warnings.
    pub fn predict(&self, artifact: &Artifact) -> Judgement {
        self.view.search(artifact).judgement
    }

    /// The status that was decided last for the artifact's own key, even if its record was removed since.
    pub fn status(&self, artifact: &Artifact) -> Verdict {
        self.state(artifact).map_or(Verdict::Unknown, RecordState::status)
    }

    /// Whether the value of the artifact's key is not a record, and replaced no withdrawal.
    pub fn is_free_form(&self, artifact: &Artifact) -> bool {
        self.state(artifact).is_some_and(RecordState::is_free_form)
    }

    /// Whether the artifact's own key has a write that is not retracted.
    pub fn was_recorded(&self, artifact: &Artifact) -> bool {
        self.state(artifact).is_some_and(|state| state.written.is_some())
    }

    /// The artifact's record, unless it was removed.
    pub fn record(&self, artifact: &Artifact) -> Option<&Record> {
        self.state(artifact).filter(|state| state.removal.is_none())?.record()
    }

    /// Replaces the record of an artifact. The identities that earlier records stated remain stored aliases.
    ///
    /// `retrust` resets unreadable alias entries. If the artifact's own record has no untrust to lift, it also drops the stored
    /// aliases that are withdrawn. One request thus never overrides two independent decisions.
    pub fn put(&mut self, artifact: &Artifact, value: Vec<u8>, retrust: bool) {
        let mut drops_withdrawn = false;
        if retrust {
            let Search { damaged, judgement, .. } = self.view.search(artifact);
            drops_withdrawn = judgement.own.outcome() != Outcome::Untrusted;
            damaged.into_iter().for_each(|slot| self.reset(slot));
        }
        let previous = self.links(artifact);
        self.view.insert(Slot::Record(artifact.sha256), Stored::Present(&value));
        let carried =
            Record::read(artifact.key().as_bytes(), &value).map(|it| it.identities()).unwrap_or_default();
        self.write(Slot::Record(artifact.sha256), value);
        // An identity that the record inherits must stay the claim of its first writer, so the alias entry must not repeat it.
        let is_stored =
            |it: &&Identity| !carried.contains(it) || (drops_withdrawn && self.is_withdrawn(artifact, it));
        let stored: Vec<_> = previous.iter().filter(is_stored).cloned().collect();
        self.store_aliases(artifact, &stored, drops_withdrawn);
        self.add_to_entries(artifact, Some(&previous));
        // The view has lost the earlier records, whose claims a prediction needs.
        if let Some(state) = self.view.records.get_mut(&artifact.sha256) {
            for identity in previous.iter().filter(|identity| !stored.contains(identity)) {
                add(&mut state.links, identity);
            }
        }
    }

    /// Stores the aliases of an artifact whose record stays as it is.
    pub fn link(&mut self, artifact: &Artifact) {
        self.store_aliases(artifact, &[], false);
    }

    /// Adds the artifact's record to the alias entries of its other identities, so that a check under any of them finds it.
    /// Returns whether any entry lacked it.
    pub fn index(&mut self, artifact: &Artifact) -> bool {
        self.add_to_entries(artifact, None)
    }

    /// For a new record, `previous` has the identities that earlier records stated.
    fn add_to_entries(&mut self, artifact: &Artifact, previous: Option<&[Identity]>) -> bool {
        let is_withdrawn = self.status(artifact).is_withdrawn();
        // Images are indexed in advance, because a later untrust may name one of their digests and a check another.
        if !is_withdrawn && artifact.kind != Kind::Image {
            return false;
        }
        let own = Identity::Digest(artifact.sha256);
        let mut names = self.links(artifact);
        names.extend(artifact.storable_aliases().map(Identity::stored));
        // The artifact's own entry lacks them if it is damaged.
        names.extend(previous.filter(|_| is_withdrawn).into_iter().flatten().cloned());
        if let Some(entry) = self.view.aliases.get(&Slot::aliases_of(&own)) {
            names.extend(entry.aliases.known_as.iter().cloned());
        }
        let (target, names) = referrals(artifact.sha256, names);
        let mut was_lacking = false;
        for name in names.iter().filter(|name| is_withdrawn || name.is_digest()) {
            was_lacking |= self.refer(Slot::aliases_of(name), &target, is_withdrawn && previous.is_some());
        }
        was_lacking
    }

    /// Makes an entry refer to a record. Returns whether it did not yet.
    ///
    /// Earlier releases take any valid value for the repair of a damaged entry, so only a new withdrawal writes to one.
    fn refer(&mut self, slot: Slot, target: &Identity, restates: bool) -> bool {
        let Some(entry) = self.view.aliases.get_mut(&slot).filter(|entry| restates || !entry.is_damaged)
        else {
            return false;
        };
        let is_new = add(&mut entry.aliases.refers_to, target);
        if is_new || restates {
            let additions = self.additions.entry(slot).or_default();
            // An entry that was not read may have the target from a write that will be retracted.
            if add(&mut additions.refers_to, target) && (!is_new || self.is_blind) {
                additions.restated.push(target.clone());
            }
            self.write_entry(slot);
        }
        is_new
    }

    fn store_aliases(&mut self, artifact: &Artifact, previous: &[Identity], drops_withdrawn: bool) {
        let slot = Slot::Digest(artifact.sha256);
        let entry =
            self.view.aliases.get(&slot).filter(|entry| !entry.is_damaged && artifact.identity().is_digest());
        let Some(stored) = entry.map(|entry| entry.aliases.known_as.clone()) else { return };
        let mut known_as = stored.clone();
        for identity in previous {
            add(&mut known_as, identity);
        }
        if drops_withdrawn {
            let is_dropped = |alias: &mut Identity| {
                self.is_withdrawn(artifact, alias)
                    && !artifact.storable_aliases().any(|own| own.stored() == *alias)
            };
            let withdrawn: Vec<_> = known_as.extract_if(.., is_dropped).collect();
            for key in [Slot::Record(artifact.sha256), slot] {
                let stated =
                    |alias: &Identity| StatedFact { key: key.to_string(), fact: Fact::Alias(alias.clone()) };
                self.dropped.extend(withdrawn.iter().map(stated));
            }
        }
        for identity in artifact.storable_aliases() {
            add(&mut known_as, &identity.stored());
        }
        let in_record = self.links(artifact);
        // Gates of 0.3.0 and the Go client find a release only here.
        known_as.retain(|identity| !in_record.contains(identity) || Release::of(identity).is_some());
        let packages = artifact.storable_aliases().filter(|alias| matches!(alias, Identity::Package(_)));
        let limit = packages.count().clamp(MAX_STORED_ALIASES, MAX_STORED_PACKAGES);
        let excess = known_as.len().saturating_sub(limit);
        known_as
            .extract_if(.., |identity| !self.is_withdrawn(artifact, identity))
            .take(excess)
            .for_each(drop);
        if known_as != stored {
            let new = known_as.iter().filter(|identity| !stored.contains(identity));
            self.additions.entry(slot).or_default().known_as.extend(new.cloned());
            self.view.aliases.entry(slot).or_default().aliases.known_as = known_as;
            self.write_entry(slot);
        }
    }

    /// Whether this alias, taken alone, would make the artifact fail.
    fn is_withdrawn(&self, artifact: &Artifact, alias: &Identity) -> bool {
        self.view.withdrawal_under(artifact.sha256, alias).is_some()
    }

    fn state(&self, artifact: &Artifact) -> Option<&RecordState> {
        self.view.records.get(&artifact.sha256)
    }

    fn links(&self, artifact: &Artifact) -> Vec<Identity> {
        self.state(artifact).map(|state| state.links.clone()).unwrap_or_default()
    }

    fn reset(&mut self, slot: Slot) {
        self.view.aliases.entry(slot).or_default().is_damaged = false;
        self.resets.insert(slot);
        self.write_entry(slot);
    }

    fn write_entry(&mut self, slot: Slot) {
        let additions = self.additions.get(&slot).cloned().unwrap_or_default();
        let all = self.view.aliases.get(&slot).map(|entry| entry.aliases.clone()).unwrap_or_default();
        let value = Aliases { restated: additions.restated.clone(), ..all }.to_bytes();
        self.write(slot, if value.len() <= MAX_ENTRY_BYTES { value } else { additions.to_bytes() });
    }

    fn write(&mut self, slot: Slot, value: Vec<u8>) {
        self.bytes += value.len();
        self.bytes -= self.writes.insert(slot, value).map_or(0, |replaced| replaced.len());
    }
}

/// Returns whether the identity is new.
fn add(identities: &mut Vec<Identity>, identity: &Identity) -> bool {
    let is_new = !identities.contains(identity);
    identities.extend(is_new.then(|| identity.clone()));
    is_new
}
