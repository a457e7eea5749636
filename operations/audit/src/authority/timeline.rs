//! The values that the keys of a map have had over time.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use crate::signing_keys::LEEWAY;

/// A cluster can have many keys and principals, so they are not copied into each of its states.
#[derive(Debug)]
pub(super) struct Timeline<K, V>(BTreeMap<K, Vec<Span<V>>>);

#[derive(Debug)]
struct Span<V> {
    value: V,
    from: u64,
    /// `None` while it is in force.
    until: Option<u64>,
}

impl<K, V> Default for Timeline<K, V> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord, V: PartialEq> Timeline<K, V> {
    /// Records the value that a key has from `time` on.
    pub(super) fn set(&mut self, key: K, value: Option<V>, time: u64) {
        let spans = self.0.entry(key).or_default();
        if let Some(current) = spans.last_mut().filter(|span| span.until.is_none()) {
            if value.as_ref() == Some(&current.value) {
                return;
            }
            current.until = Some(time);
        }
        spans.extend(value.map(|value| Span { value, from: time, until: None }));
    }

    /// The values of a key in the states near `time`.
    pub(super) fn near<Q: Ord + ?Sized>(&self, key: &Q, time: u64) -> impl Iterator<Item = &V>
    where
        K: Borrow<Q>,
    {
        let is_near = move |span: &&Span<V>| {
            span.from <= time.saturating_add(LEEWAY)
                && span.until.is_none_or(|until| time <= until.saturating_add(LEEWAY))
        };
        self.0.get(key).into_iter().flatten().filter(is_near).map(|span| &span.value)
    }
}
