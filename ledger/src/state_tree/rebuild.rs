//! Rebuilds the upper part of a tree from its stored buckets, in one pass and without reading leaves.
//!
//! Neighbouring stored buckets are joined into one bucket in memory as far as the [limit](super::cache::Budget) allows.
//!
//! The check of a tree covers everything that is stored of it: its leaves and its stored buckets, each read once and in key order.

use std::sync::Arc;

use quorate_core::{
    hash::Hash,
    state_tree::{SortedBuilder, branch_hash},
};

use super::{
    bucket::{self, MAX_BUCKET_KEYS, each_stored},
    cache::{Contents, Share, Stub},
    node::{Kind, Link, Node, Nodes},
    snapshot::{LeafReader, StateTreeSnapshot},
};
use crate::{
    effects::BucketSummary,
    error::StateTreeError,
    view::{LeafSource, LedgerId},
};

/// Takes the first nodes of each kind.
pub(super) struct Rebuild<'t> {
    nodes: &'t Nodes,
    share: &'t mut Share,
    /// Buckets may have this many keys even while the budget has room.
    least_limit: usize,
    buckets: u32,
    branches: u32,
    /// The number of a stored bucket that fits into one with its sibling.
    divided: Option<usize>,
}

pub(super) struct Rebuilt {
    pub(super) root: Option<Link>,
    pub(super) keys: u64,
    pub(super) buckets: u32,
}

/// A complete subtree whose parent is not known yet.
enum Piece {
    /// Stored buckets that fit one bucket, from the one with this `number` on.
    Inside {
        number: usize,
        first_key: Vec<u8>,
        bucket: BucketSummary,
    },
    Upper(Link),
}

impl<'t> Rebuild<'t> {
    pub(super) fn new(nodes: &'t Nodes, share: &'t mut Share, least_limit: usize) -> Self {
        Self { nodes, share, least_limit, buckets: 0, branches: 0, divided: None }
    }

    /// `stored` is in key order, and must lead to the `expected` root.
    pub(super) fn run<E>(
        mut self,
        ledger: LedgerId,
        expected: Hash,
        stored: impl IntoIterator<Item = Result<(Vec<u8>, BucketSummary), E>>,
    ) -> Result<Rebuilt, StateTreeError<E>> {
        let damaged = |number, problem| StateTreeError::DamagedBucket { ledger, number, problem };
        let (mut keys, mut key) = (0, Vec::new());
        let mut builder = SortedBuilder::new(|d, left, right| self.combine(d, left, right));
        for (number, row) in stored.into_iter().enumerate() {
            let (first_key, bucket @ BucketSummary { count, .. }) = row.map_err(StateTreeError::Source)?;
            if !(1..=MAX_BUCKET_KEYS).contains(&(count as usize)) {
                return Err(damaged(number, format!("it has {count} keys, not 1 to {MAX_BUCKET_KEYS}")));
            }
            key.clone_from(&first_key);
            let pushed = builder.push(&key, Piece::Inside { number, first_key, bucket });
            pushed.map_err(|error| damaged(number, error.to_string()))?;
            keys += u64::from(count);
        }
        let root = builder.finish().map(|piece| self.seal(piece));
        let found = root.map_or(Hash::ZERO, |root| root.hash);
        if found != expected {
            return Err(StateTreeError::WrongRoot { ledger, expected, found });
        }
        // An update derives the stored buckets from the leaves, so it would leave such a row behind.
        if let Some(number) = self.divided {
            return Err(damaged(number, "it fits into one with the bucket before it".to_owned()));
        }
        Ok(Rebuilt { root, keys, buckets: self.buckets })
    }

    /// The branch over two pieces whose keys differ first at bit `d`.
    fn combine(&mut self, d: u16, left: Piece, right: Piece) -> Piece {
        let limit = self.share.limit().max(self.least_limit);
        match (left, right) {
            (
                Piece::Inside { number, first_key, bucket: left },
                Piece::Inside { number: second, bucket: right, .. },
            ) if (left.count + right.count) as usize <= limit => {
                let (hash, count) = (branch_hash(d, &left.hash, &right.hash), left.count + right.count);
                if count as usize <= MAX_BUCKET_KEYS {
                    self.divided.get_or_insert(second);
                }
                Piece::Inside { number, first_key, bucket: BucketSummary { hash, count } }
            }
            (left, right) => {
                let (left, right) = (self.seal(left), self.seal(right));
                let node = Node::new(Kind::Branch, self.branches);
                self.branches += 1;
                self.nodes.buckets.count_new_node();
                self.nodes.set_branch(node, 0, d, [left, right]);
                Piece::Upper(Link { node, hash: branch_hash(d, &left.hash, &right.hash) })
            }
        }
    }

    fn seal(&mut self, piece: Piece) -> Link {
        let (first_key, BucketSummary { hash, count }) = match piece {
            Piece::Upper(link) => return link,
            Piece::Inside { first_key, bucket, .. } => (Arc::from(first_key), bucket),
        };
        let node = Node::new(Kind::Bucket, self.buckets);
        self.buckets += 1;
        self.share.set(self.buckets.into());
        self.nodes.buckets.count_new_node();
        self.nodes
            .buckets
            .put(node.number(), Stub { born: 0, count, contents: Contents::FirstKey(first_key) });
        Link { node, hash }
    }
}

impl StateTreeSnapshot {
    /// Checks that the store has every leaf of this version, whatever the cache holds, and that `stored` are exactly the stored buckets
    /// of those leaves. The caller checks that the store has no more leaves than [`StateTreeSnapshot::keys`]. What is read stays in
    /// the cache as far as that has room.
    ///
    /// # Errors
    /// The first difference, or the error of the store.
    pub fn check<S: LeafSource>(
        &self,
        reader: &LeafReader<'_, S>,
        stored: impl IntoIterator<Item = Result<(Vec<u8>, BucketSummary), S::Error>>,
    ) -> Result<(), StateTreeError<S::Error>> {
        let (mut stored, mut number) = (stored.into_iter(), 0);
        let mut expect = |expected: Option<(Vec<u8>, BucketSummary)>| {
            if stored.next().transpose().map_err(StateTreeError::Source)? != expected {
                let problem = "it does not follow from the state leaves".to_owned();
                return Err(StateTreeError::DamagedBucket { ledger: self.ledger, number, problem });
            }
            number += 1;
            Ok(())
        };
        let (version, mut ranges) = (&*self.version, Vec::new());
        let mut ahead: Vec<_> = version.root.into_iter().collect();
        while let Some(link) = ahead.pop() {
            if let Some(branch) = version.branch(link.node) {
                ahead.extend([branch.link(true), branch.link(false)]);
                continue;
            }
            let stub = version.stub(link.node);
            let packed = self.read(reader, &stub.first_key(), stub.count, link.hash)?;
            let mut leaves: Vec<_> = packed.leaves().collect();
            each_stored(&mut leaves, &mut |first, part| ranges.push(first..first + part.len()));
            for range in ranges.drain(..) {
                let is_whole = range.len() == leaves.len();
                let part = &mut leaves[range];
                let hash = if is_whole { link.hash } else { bucket::root(part) };
                expect(Some((part[0].key(), BucketSummary { hash, count: bucket::count(part) })))?;
            }
            if matches!(stub.contents, Contents::FirstKey(_)) {
                self.cache().count(false);
                if self.cache().has_room() {
                    version
                        .nodes
                        .buckets
                        .put(link.node.number(), Stub { contents: Contents::Leaves(packed), ..stub });
                }
            }
        }
        expect(None)
    }
}
