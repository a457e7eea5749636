//! Records which keys a computation has read, so that its result can be kept until one of them is written.

use std::collections::BTreeSet;
use std::ops::Bound::{Included, Unbounded};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_core::state_tree::Query;

/// The keys and ranges that were asked for through [`Ledger::recording`](crate::Ledger::recording), whether or not they exist.
/// Clones share one set.
///
/// Reading a transaction by its log index adds nothing, because only an erasure can change it.
#[derive(Debug, Clone, Default)]
pub struct ReadSet(Arc<Mutex<Reads>>);

#[derive(Debug, Default)]
struct Reads {
    keys: BTreeSet<Vec<u8>>,
    /// No prefix here begins with another one, so only the last that sorts at or before a key can match it.
    prefixes: BTreeSet<Vec<u8>>,
    ranges: Vec<Query>,
}

impl ReadSet {
    /// Whether a write to this key could change the result of a recorded read.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        let reads = self.reads();
        reads.keys.contains(key)
            || reads.has_prefix_of(key)
            || reads.ranges.iter().any(|range| range.contains(key))
    }

    pub(crate) fn add(&self, query: Query) {
        let mut reads = self.reads();
        match query {
            Query::Key(key) => {
                reads.keys.insert(key);
            }
            Query::Prefix(prefix) if reads.has_prefix_of(&prefix) => {}
            Query::Prefix(prefix) => {
                let longer = reads.prefixes.range(prefix.clone()..).take_while(|it| it.starts_with(&prefix));
                for covered in longer.cloned().collect::<Vec<_>>() {
                    reads.prefixes.remove(&covered);
                }
                reads.prefixes.insert(prefix);
            }
            range @ Query::Range { .. } => reads.ranges.push(range),
        }
    }

    fn reads(&self) -> MutexGuard<'_, Reads> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reads {
    fn has_prefix_of(&self, key: &[u8]) -> bool {
        let mut at_or_before = self.prefixes.range::<[u8], _>((Unbounded, Included(key)));
        at_or_before.next_back().is_some_and(|prefix| key.starts_with(prefix))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_contains_exactly_the_keys_that_one_of_its_queries_asks_for() {
        let words = ["", "a", "aa", "ab", "aba", "b", "ba"].map(|word| word.as_bytes().to_vec());
        let mut queries = vec![Query::Range { first: b"ab".to_vec(), end: Some(b"b".to_vec()) }];
        queries.extend(words.iter().flat_map(|word| [Query::Key(word.clone()), Query::Prefix(word.clone())]));
        for first in &queries {
            for second in &queries {
                for third in &queries {
                    let asked = [first, second, third];
                    let set = ReadSet::default();
                    asked.iter().for_each(|query| set.add((*query).clone()));
                    for key in &words {
                        assert_eq!(
                            set.contains(key),
                            asked.iter().any(|it| it.contains(key)),
                            "{asked:?}, {key:?}"
                        );
                    }
                }
            }
        }
    }
}
