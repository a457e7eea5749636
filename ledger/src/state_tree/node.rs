//! The nodes of a tree above the leaves of its buckets, those of all its versions together.
//!
//! A node is a number in a table, and its parent has its hash. So a write neither reads nor changes the nodes beside its path, most of
//! which are in none of the processor's caches.
//!
//! Contract: only the thread that updates the tree writes, and only to [nodes that no version has](super::builder::Spares). Others see them
//! through a version that is handed over afterwards, which orders their loads.

use std::{
    hint::black_box,
    sync::{
        Arc,
        atomic::{AtomicU32, AtomicU64, Ordering::Relaxed},
    },
};

use quorate_core::hash::Hash;

use super::{
    cache::{Cache, Shelf},
    table::Table,
};

/// A subtree: its [`Kind`] in the lowest bit, and its number among those of that kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Node(u32);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A subtree with more keys than a bucket may have.
    Branch,
    Bucket,
}

impl Node {
    pub(super) fn new(kind: Kind, number: u32) -> Self {
        Self(number.checked_mul(2).expect("a ledger has fewer than 2^31 buckets") + kind as u32)
    }

    pub(super) fn kind(self) -> Kind {
        if self.0.is_multiple_of(2) { Kind::Branch } else { Kind::Bucket }
    }

    pub(super) fn number(self) -> u32 {
        self.0 / 2
    }
}

/// A subtree, as its parent knows it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Link {
    pub(super) node: Node,
    /// Its root.
    pub(super) hash: Hash,
}

#[derive(Clone, Copy)]
pub(super) struct Branch<'n> {
    /// The first version that has it.
    pub(super) born: u64,
    /// The first bit position at which the keys below it differ.
    pub(super) d: u16,
    cell: &'n Cell,
}

impl Branch<'_> {
    /// The child on this side (`true`: right).
    #[inline(always)]
    pub(super) fn child(&self, right: bool) -> Node {
        Node(self.cell.children[usize::from(right)].load(Relaxed))
    }

    /// The same with its hash.
    #[inline(always)]
    pub(super) fn link(&self, right: bool) -> Link {
        let mut hash = [0; Hash::LEN];
        for (bytes, word) in hash.as_chunks_mut().0.iter_mut().zip(&self.cell.hashes[usize::from(right)]) {
            *bytes = word.load(Relaxed).to_ne_bytes();
        }
        Link { node: self.child(right), hash: Hash::new(hash) }
    }
}

/// The way down needs only its first 16 bytes, which lie in one cache line.
#[derive(Default)]
#[repr(C, align(16))]
struct Cell {
    /// The version has 48 bits. They last for 89 years at 100,000 blocks a second, and each start counts anew.
    born_and_d: AtomicU64,
    children: [AtomicU32; 2],
    hashes: [[AtomicU64; 4]; 2],
}

#[derive(derive_more::Debug)]
#[debug("Nodes {{ .. }}")]
pub(super) struct Nodes {
    branches: Table<Cell>,
    pub(super) buckets: Arc<Shelf>,
}

impl Nodes {
    pub(super) fn new(cache: &Arc<Cache>) -> Arc<Self> {
        Arc::new(Self { branches: Table::default(), buckets: Shelf::new(cache) })
    }

    #[inline(always)]
    fn cell(&self, node: Node) -> Option<&Cell> {
        if node.kind() == Kind::Branch { Some(&self.branches[node.number()]) } else { None }
    }

    /// `None` for a bucket.
    #[inline(always)]
    #[expect(clippy::cast_possible_truncation, reason = "`d` is the low part of the word")]
    pub(super) fn branch(&self, node: Node) -> Option<Branch<'_>> {
        let cell = self.cell(node)?;
        let born_and_d = cell.born_and_d.load(Relaxed);
        Some(Branch { born: born_and_d >> u16::BITS, d: born_and_d as u16, cell })
    }

    /// Makes `node` the branch over two subtrees whose keys differ first at bit `d`.
    #[inline(always)]
    pub(super) fn set_branch(&self, node: Node, born: u64, d: u16, children: [Link; 2]) {
        let cell = &self.branches[node.number()];
        cell.born_and_d.store(born << u16::BITS | u64::from(d), Relaxed);
        for (side, Link { node, hash }) in children.iter().enumerate() {
            cell.children[side].store(node.0, Relaxed);
            for (bytes, word) in hash.as_bytes().as_chunks().0.iter().zip(&cell.hashes[side]) {
                word.store(u64::from_ne_bytes(*bytes), Relaxed);
            }
        }
    }
}

/// Branches that are loaded into the processor's cache together. They are all looked up first: with those instructions between
/// the loads, the processor would have only a few in flight.
pub(super) struct Loads<'n> {
    nodes: &'n Nodes,
    cells: Vec<&'n Cell>,
}

impl<'n> Loads<'n> {
    pub(super) fn new(nodes: &'n Nodes, most: usize) -> Self {
        Self { nodes, cells: Vec::with_capacity(most) }
    }

    /// Nothing for a bucket.
    #[inline(always)]
    pub(super) fn add(&mut self, node: Node) {
        if let Some(cell) = self.nodes.cell(node) {
            self.cells.push(cell);
        }
    }

    /// Loads what was added since the last call, and says whether there was anything.
    pub(super) fn run(&mut self) -> bool {
        let both_ends = |cell: &Cell| cell.born_and_d.load(Relaxed) ^ cell.hashes[1][3].load(Relaxed);
        let any = !self.cells.is_empty();
        black_box(self.cells.drain(..).fold(0, |sum, cell| sum ^ both_ends(cell)));
        any
    }
}
