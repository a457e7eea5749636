//! A map of limited size, which forgets the entry that has been unused for longest.

use std::collections::BTreeMap;

pub(super) struct Recent<V> {
    capacity: usize,
    /// Each value with the number of its last use.
    entries: BTreeMap<String, (u64, V)>,
    keys_by_use: BTreeMap<u64, String>,
    uses: u64,
}

impl<V: Clone> Recent<V> {
    pub(super) const fn new(capacity: usize) -> Self {
        Self { capacity, entries: BTreeMap::new(), keys_by_use: BTreeMap::new(), uses: 0 }
    }

    pub(super) fn get(&mut self, key: &str) -> Option<V> {
        let (last_use, value) = self.entries.get_mut(key)?;
        let key = self.keys_by_use.remove(last_use)?;
        self.uses += 1;
        *last_use = self.uses;
        self.keys_by_use.insert(self.uses, key);
        Some(value.clone())
    }

    /// Returns the value that the key has afterwards, which is the earlier one if there is one.
    pub(super) fn get_or_insert(&mut self, key: String, value: V) -> V {
        if let Some(known) = self.get(&key) {
            return known;
        }
        if self.entries.len() >= self.capacity
            && let Some((_, oldest)) = self.keys_by_use.pop_first()
        {
            self.entries.remove(&oldest);
        }
        self.uses += 1;
        self.keys_by_use.insert(self.uses, key.clone());
        self.entries.insert(key, (self.uses, value.clone()));
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_least_recently_used_entry_is_forgotten() {
        let mut recent = Recent::new(3);
        for (key, value) in [("a", 1), ("b", 2), ("c", 3), ("a", 4), ("d", 5)] {
            recent.get_or_insert(key.to_owned(), value);
        }
        assert_eq!(["a", "b", "c", "d"].map(|key| recent.get(key)), [Some(1), None, Some(3), Some(5)]);
    }
}
