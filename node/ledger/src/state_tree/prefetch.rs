//! Brings what some keys will need into the processor's caches, all at once.
//!
//! Most of a large tree is in none of them. A walk from the root then waits for memory at each node, because only that node says
//! where the next one is. But a processor can wait for many loads at a time. So a group of keys goes down together, level by level:
//! one loop loads all their next nodes and decides nothing by them, and the next loop finds them there. The loads are ordinary ones,
//! since a prefetch instruction would need unsafe code.
//!
//! Contract: nothing changes, and nothing is read from the store.

use std::{hint::black_box, sync::Arc};

use super::node::{Node, bit};

/// Keys that go down together: more than a processor has loads in flight, and few enough that all they need stays in its cache.
pub(super) const GROUP: usize = 32;

/// Loads the paths of these keys, the nodes beside them, and the buckets at their ends that are in memory.
pub(super) fn prefetch<'n, 'k>(root: &'n Arc<Node>, keys: impl Iterator<Item = &'k [u8]>) {
    let mut walks: Vec<(&[u8], &Node)> = keys.map(|key| (key, &**root)).collect();
    if walks.len() < 2 {
        return;
    }
    let mut level = Vec::with_capacity(2 * walks.len());
    loop {
        for (key, node) in &mut walks {
            if let Node::Branch(branch) = node {
                level.extend(branch.children());
                *node = branch.child(bit(key, branch.d));
            }
        }
        if level.is_empty() {
            break;
        }
        level.drain(..).for_each(Node::touch);
    }
    // Taking a lock waits for all loads before it, so all are taken first. None is waited for: several keys may lead to it.
    let lock = |(_, node): &(_, &'n Node)| match node {
        Node::Bucket(stub) => Some((stub, stub.try_leaves()?)),
        Node::Branch(_) => None,
    };
    let mut locked = Vec::with_capacity(walks.len());
    locked.extend(walks.iter().filter_map(lock));
    for (stub, held) in &locked {
        black_box((stub.first_key.first().copied(), held.as_ref().map(|bucket| bucket.memory_bytes())));
    }
    locked.iter().filter_map(|(_, held)| held.as_ref()).for_each(|bucket| bucket.touch());
}
