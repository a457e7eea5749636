//! A tree in two layers, as a node stores it: the split does not change the root.

use std::sync::Arc;

use quorate_core::hash::Hash;
use quorate_core::state_tree::{CritTree, StateLeaf, StateTip, Tip};

use super::naive::Naive;

/// A bucket as a store would keep it: any one of its keys, its hash, and its leaves.
#[derive(Debug, Clone)]
pub(crate) struct Bucket {
    key: Vec<u8>,
    pub(crate) leaves: Arc<CritTree<StateTip>>,
}

impl Bucket {
    fn new(tips: Vec<StateTip>) -> Self {
        // Not the first key: any key of the bucket must do.
        let key = tips.last().unwrap().key().to_vec();
        Self { key, leaves: Arc::new(CritTree::from_sorted(tips).unwrap()) }
    }
}

impl Tip for Bucket {
    fn key(&self) -> &[u8] {
        &self.key
    }

    fn hash(&self) -> Hash {
        self.leaves.root_hash()
    }
}

/// Writes a leaf the way a node does: into the bucket whose region holds the key, split where it grows too large.
pub(crate) fn write_to_bucket(upper: &mut CritTree<Bucket>, leaf: StateLeaf, max: usize) {
    let tip = StateTip::new(leaf);
    let key = tip.key().to_vec();
    let mut edit = upper.edit();
    let inside = edit.locate(&key).filter(|place| place.is_inside()).map(|place| place.tip.clone());
    let Some(bucket) = inside else {
        edit.insert(Bucket::new(vec![tip])).unwrap();
        return;
    };
    let mut leaves = CritTree::clone(&bucket.leaves);
    leaves.edit().insert(tip).unwrap();
    let parts = leaves.into_parts(max).into_iter().map(Bucket::new).collect();
    edit.replace(&key, parts).unwrap();
}

#[test]
fn a_deep_tree_in_buckets_has_the_same_root() {
    let tree = Naive::of_keys((1..=1024).map(|len| vec![b'a'; len]));
    let mut upper = CritTree::new();
    for (_, leaf) in tree.leaves() {
        write_to_bucket(&mut upper, leaf.to_state_leaf(), 64);
    }
    assert_eq!(upper.root_hash(), tree.root());
}
