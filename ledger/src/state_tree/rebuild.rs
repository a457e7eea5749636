//! Rebuilds the upper part of a tree from its stored buckets, in one pass and without reading leaves.
//!
//! Neighbouring stored buckets are joined into one bucket in memory as far as the [limit](super::budget) allows.

use std::sync::Arc;

use quorate_core::{
    hash::Hash,
    state_tree::{SortedBuilder, branch_hash},
};

use super::{
    bucket::MAX_BUCKET_KEYS,
    budget::Share,
    cache::{Contents, Stub},
    node::{Kind, Link, Node, Nodes},
};
use crate::{effects::BucketSummary, error::StateTreeError, view::LedgerId};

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
