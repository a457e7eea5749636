//! What a node remembers about credentials that are near their end. Nothing of it survives a restart.

use std::{collections::BTreeMap, sync::Mutex};

use quorate_base::time::expiry::{Reminders, Validity, is_within_a_day};
use quorate_core::{hash::Hash, position::Micros};

use crate::sync::lock;

/// The most credentials whose last use is remembered. One is enough to raise the alert.
const MAX_USES: usize = 1_000;

#[derive(Debug, Default)]
pub(in crate::api) struct ExpiryWatch {
    /// The validity of registered keys, whose start has to be read from the log.
    keys: Mutex<BTreeMap<Hash, Validity>>,
    /// The kind and last use of each credential that was presented while it was due.
    uses: Mutex<BTreeMap<Hash, (&'static str, Micros)>>,
    logged: Reminders<Hash>,
}

impl ExpiryWatch {
    pub(super) fn validity_of(&self, key: &Hash) -> Option<Validity> {
        lock(&self.keys).get(key).copied()
    }

    pub(super) fn set_validity(&self, key: Hash, validity: Validity) {
        lock(&self.keys).insert(key, validity);
    }

    /// Records a use, and returns whether to log it.
    pub(super) fn note_use(&self, key: Hash, kind: &'static str, now: Micros) -> bool {
        let mut uses = lock(&self.uses);
        if !uses.contains_key(&key) {
            uses.retain(|_, (_, last)| is_within_a_day(*last, now));
            if uses.len() >= MAX_USES {
                return false;
            }
        }
        uses.insert(key, (kind, now));
        self.logged.take(key, now)
    }

    /// The kind of each credential that was used within the last day.
    pub(super) fn recent_uses(&self, now: Micros) -> BTreeMap<Hash, &'static str> {
        let uses = lock(&self.uses);
        let recent = uses.iter().filter(|(_, (_, last))| is_within_a_day(*last, now));
        recent.map(|(key, (kind, _))| (*key, *kind)).collect()
    }
}
