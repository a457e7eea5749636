//! Finds the buckets of some keys, and brings what they will need into the processor's caches, all at once.
//!
//! Most of a large tree is in none of them. A walk from the root then waits for memory at each node, because only that node says
//! where the next one is. But a processor can wait for many loads at a time. So a group of keys goes down together, level by level:
//! one loop loads all their next nodes and decides nothing by them, and the next loop finds them there. The loads are ordinary ones,
//! since a prefetch instruction would need unsafe code.
//!
//! Contract: nothing changes, and nothing is read from the store.

use std::{hint::black_box, sync::Arc};

use quorate_core::state_tree::first_difference;

use super::node::{Node, Place};

/// Keys that go down together: more than a processor has loads in flight, and few enough that all they need stays in its cache.
pub(super) const GROUP: usize = 32;

/// What is done with the keys next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Lookup,
    /// Needs the nodes beside the paths too.
    Update,
}

/// Loads the paths of these keys, which ascend, and the buckets at their ends that are in memory. Returns where each path ends.
pub(super) fn prefetch<'n>(root: &'n Arc<Node>, keys: &[&[u8]], purpose: Purpose) -> Vec<Place<'n>> {
    let (Some(first), Some(last)) = (keys.first(), keys.last()) else { return Vec::new() };
    // What the first key has in common with the last, it has with all.
    let parting = first_difference(first, last).unwrap_or(u16::MAX);
    let mut places = vec![Place::top(root).toward(first, parting); keys.len()];
    let mut level = Vec::with_capacity(2 * keys.len());
    loop {
        for (place, key) in places.iter_mut().zip(keys) {
            if let Node::Branch(branch) = &**place.node {
                *place = Place::below(branch, key);
                match purpose {
                    Purpose::Lookup => level.push(place.node),
                    Purpose::Update => level.extend(branch.children()),
                }
            }
        }
        if level.is_empty() {
            break;
        }
        level.drain(..).for_each(Node::touch);
    }
    // Taking a lock waits for all loads before it, so all are taken first. None is waited for: several keys may lead to it.
    let lock = |place: &Place<'n>| Some((place.node.stub(), place.node.stub().try_leaves()?));
    let mut locked = Vec::with_capacity(keys.len());
    locked.extend(places.iter().filter_map(lock));
    for (stub, held) in &locked {
        black_box((stub.first_key.first().copied(), held.as_ref().map(|bucket| bucket.memory_bytes())));
    }
    locked.iter().filter_map(|(_, held)| held.as_ref()).for_each(|bucket| bucket.touch());
    places
}
