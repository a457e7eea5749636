//! Whether every withdrawal of a ledger has its alias entries.
//!
//! The oldest releases wrote a record alone, which a check under another identity cannot find. A marker in the ledger says that no
//! such record is left. Without one, a reader must find all withdrawals itself, or refuse.

use std::collections::BTreeMap;

use quorate_core::hash::Hash;
use quorate_core::mark::Authority;
use quorate_keys::registry::{INDEXED, MIGRATED_AND_SEALED};

use super::history::Write;
use super::retraction::Retractions;
use super::slot::Slot;
use super::view::View;
use crate::artifact::Artifact;
use crate::identity::Identity;

#[derive(Debug, Default)]
pub(super) struct Index {
    /// For each marker that was read, whether it is set.
    markers: BTreeMap<String, bool>,
    /// The records that each alias entry would refer to, if a reader has found all withdrawals.
    assumed: Option<BTreeMap<Slot, Vec<Identity>>>,
}

impl Index {
    pub(super) fn owns(key: &str) -> bool {
        key == INDEXED.prefix() || key == MIGRATED_AND_SEALED.prefix()
    }

    pub(super) fn insert(&mut self, key: String, history: &[Write], retractions: &Retractions) {
        let is_privileged = key == MIGRATED_AND_SEALED.prefix();
        let sets =
            |write: &&Write| write.value().is_some() && (is_privileged || write.has(Authority::Approve));
        self.markers.insert(key, retractions.remaining(history).iter().any(sets));
    }

    pub(super) fn has_read(&self, key: &str) -> bool {
        self.markers.contains_key(key)
    }

    pub(super) fn is_complete(&self) -> bool {
        self.assumed.is_some() || self.markers.values().any(|is_set| *is_set)
    }

    pub(super) fn assume(&mut self, withdrawn: &[Artifact], view: &mut View) {
        let mut assumed = BTreeMap::<_, Vec<_>>::new();
        for artifact in withdrawn {
            let (target, names) = referrals(artifact.sha256, artifact.aliases.clone());
            names
                .iter()
                .for_each(|name| assumed.entry(Slot::aliases_of(name)).or_default().push(target.clone()));
        }
        let slots: Vec<_> = assumed.keys().copied().collect();
        self.assumed = Some(assumed);
        slots.into_iter().for_each(|slot| self.complete(slot, view));
    }

    /// Adds what is assumed to an alias entry that has been read.
    pub(super) fn complete(&self, slot: Slot, view: &mut View) {
        if let Some(targets) = self.assumed.as_ref().and_then(|assumed| assumed.get(&slot))
            && let Some(entry) = view.aliases.get_mut(&slot)
        {
            entry.aliases.refers_to.extend(targets.iter().cloned());
        }
    }
}

/// The identity by which alias entries refer to the record with this key, and those of its `names` whose entries must do so.
pub(super) fn referrals(key: Hash, mut names: Vec<Identity>) -> (Identity, Vec<Identity>) {
    if let Some(package) = names.iter().find(|name| !name.is_digest() && name.key() == Some(key)) {
        return (package.clone(), [package.implied(), vec![package.clone()]].concat());
    }
    // A package URL names all files of a version, so the untrust of one file does not extend to it.
    names.retain(|name| !matches!(name, Identity::Package(_)));
    (Identity::Digest(key), names)
}
