//! Which nodes of a tree no version has any more, so that they can be used again.
//!
//! A node is in all versions from its birth until an update replaces it. It then goes on the list of the last of them. Once nobody
//! has that version, each node on its list passes to the newest older one that is still read, or is spare if it was born after that.
//! ZFS frees the blocks of snapshots in the same way.
//!
//! Contract: a version that is read for long keeps its own nodes, and none that came later. The work of an update is bounded by what
//! it changes, however much was let go of before.

use std::sync::Arc;

use super::{
    node::{Kind, Loads, Node, Nodes},
    version::Version,
};

/// Nodes that are looked at together: more than a processor has loads in flight, and few enough to stay in its nearest cache until
/// they are used.
const TOGETHER: usize = 32;

/// The most nodes that an update looks at after it has taken its own.
const MOST_BESIDES: usize = 1 << 14;

#[derive(Debug, Clone, Copy)]
pub(super) struct Replaced {
    pub(super) node: Node,
    /// The first version that has it.
    pub(super) born: u64,
}

#[derive(Debug)]
pub(super) struct Spares {
    nodes: Arc<Nodes>,
    /// Old versions that may have readers, the oldest first, with their lists.
    read: Vec<(Arc<Version>, Vec<Replaced>)>,
    /// The numbers of versions that have none, with what is left of their lists.
    released: Vec<(u64, Vec<Replaced>)>,
    /// For each kind, those that no version has.
    free: [Vec<Node>; 2],
    /// For each kind, how many nodes were ever needed at once.
    made: [u32; 2],
    /// How many of the last in `free` were freed for this update, and are in the processor's cache.
    fresh: usize,
}

impl Spares {
    /// Of the `nodes`, so many branches and buckets are in use: the first ones.
    pub(super) fn new(nodes: &Arc<Nodes>, made: [u32; 2]) -> Self {
        Self {
            nodes: Arc::clone(nodes),
            read: Vec::new(),
            released: Vec::new(),
            free: Default::default(),
            made,
            fresh: 0,
        }
    }

    /// A node that no version has. Old ones are freed in step with the need, so that their memory is still in the processor's cache
    /// when it is used again.
    #[inline]
    pub(super) fn take(&mut self, kind: Kind) -> Node {
        if self.fresh == 0 || self.free[kind as usize].is_empty() {
            self.free_some();
        }
        self.fresh = self.fresh.saturating_sub(1);
        self.free[kind as usize].pop().unwrap_or_else(|| {
            self.made[kind as usize] += 1;
            self.nodes.buckets.count_new_node();
            Node::new(kind, self.made[kind as usize] - 1)
        })
    }

    /// Before an update: finds the versions whose readers have let go.
    pub(super) fn release(&mut self) {
        self.fresh = 0;
        let released = self.read.extract_if(.., |(version, _)| Arc::get_mut(version).is_some());
        self.released.extend(released.map(|(version, list)| (version.number, list)));
    }

    /// After an update, which has `replaced` these nodes of the `old` version.
    pub(super) fn retire(&mut self, old: Arc<Version>, replaced: Vec<Replaced>) {
        self.read.push((old, replaced));
        self.free_rest();
    }

    /// After an update that gave no version, and would have given the one with the number `born`.
    pub(super) fn give_back(&mut self, born: u64, taken: Vec<Node>) {
        self.released.push((born, taken.into_iter().map(|node| Replaced { node, born }).collect()));
        self.free_rest();
    }

    fn free_rest(&mut self) {
        for _ in 0..MOST_BESIDES / TOGETHER {
            if self.released.is_empty() {
                return;
            }
            self.free_some();
        }
    }

    /// Takes a few nodes off the list of a released version, and frees them or passes them on.
    fn free_some(&mut self) {
        let Some((number, list)) = self.released.last_mut() else { return };
        let older = self.read.partition_point(|(version, _)| version.number < *number);
        let mut heir = self.read[..older].last_mut();
        let (mut loads, mut buckets) = (Loads::new(&self.nodes, TOGETHER), Vec::with_capacity(TOGETHER));
        for replaced @ Replaced { node, born } in list.drain(list.len().saturating_sub(TOGETHER)..) {
            if let Some((_, list)) = heir.as_mut().filter(|(version, _)| born <= version.number) {
                list.push(replaced);
                continue;
            }
            loads.add(node);
            self.fresh += 1;
            self.free[node.kind() as usize].push(node);
            buckets.extend((node.kind() == Kind::Bucket).then(|| node.number()));
        }
        self.released.pop_if(|(_, list)| list.is_empty());
        loads.run();
        self.nodes.buckets.clear(buckets);
    }
}
