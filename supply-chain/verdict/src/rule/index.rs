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
use crate::verdict::Verdict;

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

/// The ranges that hold the keys of records. They leave out `attestation/` and `events/`, which can be large.
pub const RECORD_RANGES: [(&str, &str); 7] =
    [("0", ":"), ("a0", "ag"), ("b0", "bg"), ("c0", "cg"), ("d0", "dg"), ("e0", "eg"), ("f0", "fg")];

/// Selects the keys whose history can hold a withdrawal, for a reader of a ledger that is not
/// [indexed](super::Facts::is_indexed). The caller scans each range, including the keys that are deleted or have expired.
///
/// The scan of one of the [`RECORD_RANGES`].
#[derive(Debug)]
pub struct RecordScan {
    /// The lowest key of the range, and the lowest key above it.
    pub range: (&'static str, &'static str),
    /// How many more keys may be read; `None` once there were too many.
    left: Option<usize>,
    found: Vec<Hash>,
}

impl RecordScan {
    /// A verdict reads at most this many records, and is otherwise a refusal that names the migration.
    pub const LIMIT_FOR_VERDICTS: usize = 20_000;

    /// The scans that cover all records. They share a limit on the number of keys.
    pub fn all(limit: usize) -> [Self; RECORD_RANGES.len()] {
        RECORD_RANGES.map(|range| {
            // The first range has ten of the sixteen digits. Digests are spread evenly, and the slack covers their variation.
            let share = (limit / 16).saturating_mul(if range.0 == "0" { 11 } else { 2 });
            Self { range, left: Some(share), found: Vec::new() }
        })
    }

    /// Adds a key with its current value. `is_only_write` says that the key was written exactly once.
    pub fn add(&mut self, key: &[u8], value: Option<&[u8]>, is_only_write: bool) {
        self.left = self.left.and_then(|left| left.checked_sub(1));
        let Some(Slot::Record(digest)) = str::from_utf8(key).ok().and_then(Slot::parse) else { return };
        if !(is_only_write && matches!(Verdict::of(key, value), Verdict::Trusted | Verdict::Invalid)) {
            self.found.push(digest);
        }
    }

    /// Whether the range has more than its share of the limit, so that reading on is useless.
    pub const fn is_abandoned(&self) -> bool {
        self.left.is_none()
    }

    /// The keys for [`Facts::withdrawn`](super::Facts::withdrawn); `None` if the scan was abandoned.
    pub fn finish(self) -> Option<Vec<Hash>> {
        self.left.map(|_| self.found)
    }
}
