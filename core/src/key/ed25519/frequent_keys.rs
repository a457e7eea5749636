//! Decides which public keys get a table.
//!
//! Anybody can present keys, and each of a thousand ledgers has a log key. Memory and work are therefore bounded by use: a key must
//! earn its table, and loses it when it becomes rare.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::table::KeyTable;

/// The number of verifications after which the counts start again.
pub(super) const PERIOD: u32 = 4096;

/// The uses in one period for which a key gets or keeps a table. Building one costs about six verifications, so wasted tables add at
/// most a tenth. At most `2 * PERIOD / FREQUENT` tables exist, which take 27 MiB.
pub(super) const FREQUENT: u32 = 64;

pub(super) struct FrequentKeys {
    keys: BTreeMap<[u8; 32], Usage>,
    verifications: u32,
}

#[derive(Default)]
struct Usage {
    count: u32,
    table: Option<Arc<KeyTable>>,
}

impl FrequentKeys {
    pub(super) const fn new() -> Self {
        Self { keys: BTreeMap::new(), verifications: 0 }
    }

    fn count_use(&mut self, key: &[u8; 32]) -> &Usage {
        if self.verifications == PERIOD {
            self.verifications = 0;
            self.keys.retain(|_, usage| std::mem::take(&mut usage.count) >= FREQUENT);
        }
        self.verifications = self.verifications.saturating_add(1);
        let usage = self.keys.entry(*key).or_default();
        usage.count = usage.count.saturating_add(1);
        usage
    }

    /// The number of keys, and the number of those that have a table.
    #[cfg(test)]
    pub(super) fn sizes(&self) -> (usize, usize) {
        (self.keys.len(), self.keys.values().filter(|usage| usage.table.is_some()).count())
    }
}

/// Counts a use of `key`, and returns its table if it has earned one.
///
/// It never waits for the lock: a table is optional, and a forked process may have inherited the lock from another thread.
pub(super) fn table_for(keys: &Mutex<FrequentKeys>, key: &[u8; 32]) -> Option<Arc<KeyTable>> {
    let other = {
        let mut keys = keys.try_lock().ok()?;
        let usage = keys.count_use(key);
        if usage.table.is_some() || !usage.count.is_multiple_of(FREQUENT) {
            return usage.table.clone();
        }
        keys.keys.values().find_map(|usage| usage.table.clone())
    };
    let table = Arc::new(KeyTable::new(key, other.as_deref())?);
    if let Ok(mut keys) = keys.try_lock()
        && let Some(usage) = keys.keys.get_mut(key)
    {
        usage.table = Some(Arc::clone(&table));
    }
    Some(table)
}
