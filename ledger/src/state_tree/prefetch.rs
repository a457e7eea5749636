//! Finds the buckets of some keys, and brings what they will need into the processor's caches, all at once.
//!
//! Most of a large tree is in none of them. A walk from the root then waits for memory at each node, because only that node says
//! where the next one is. But a processor can wait for many loads at a time. So a group of keys goes down together, level by level:
//! one loop loads all their next nodes and decides nothing by them, and the next loop finds them there. The loads are ordinary ones,
//! since a prefetch instruction would need unsafe code.
//!
//! Contract: nothing changes, and nothing is read from the store.

use std::hint::black_box;

use quorate_core::state_tree::first_difference;

use super::{
    node::Loads,
    version::{Place, Version, bit},
};

/// Keys that go down together: more than a processor has loads in flight, and few enough that all they need stays in its cache.
pub(super) const GROUP: usize = 32;

/// Loads the paths of these keys, which ascend, and the buckets at their ends that are in memory. Returns where each path ends; nothing
/// in an empty tree.
pub(super) fn prefetch<'v>(version: &'v Version, keys: &[&[u8]]) -> Vec<Place<'v>> {
    let (Some(root), Some(first), Some(last)) = (version.root, keys.first(), keys.last()) else {
        return Vec::new();
    };
    // The keys are in order, but lie all over their block.
    black_box(keys.iter().filter_map(|key| key.first()).fold(0, |sum, byte| sum ^ byte));
    // What the first key has in common with the last, it has with all.
    let parting = first_difference(first, last).unwrap_or(u16::MAX);
    let mut places = vec![version.toward(Place::top(root.node), first, parting); keys.len()];
    let mut level = Loads::new(&version.nodes, keys.len());
    loop {
        for (place, key) in places.iter_mut().zip(keys) {
            if let Some(branch) = version.branch(place.node) {
                *place = Place::below(branch, bit(key, branch.d));
                level.add(place.node);
            }
        }
        if !level.run() {
            break;
        }
    }
    version.nodes.buckets.touch(places.iter().map(|place| place.node.number()));
    places
}
