//! Computes what appending entries writes. The sequencer commits these writes, and the auditor expects exactly these.

use std::collections::BTreeMap;

use quorate_client::{Hash, LogIndex};
use quorate_core::hash::node_hash;
use quorate_core::tree::tile::HEIGHT;
use quorate_core::tree::{Frontier, NodeReader, inclusion_path};
use quorate_keys::Key;

use super::layout;
use crate::format::entry::Entry;
use crate::signer::credential::Credential;

pub(crate) struct Batch {
    /// The tree after the batch.
    pub(crate) tree: Frontier,
    pub(crate) writes: BTreeMap<Key, Vec<u8>>,
    /// The old frontier and every subtree that the batch completes, by height and index. Proofs of new entries need no others.
    nodes: BTreeMap<(u8, u64), Hash>,
}

impl Batch {
    pub(crate) fn new<'a>(before: &Frontier, entries: impl IntoIterator<Item = &'a Entry>) -> Self {
        let size = before.size().get();
        let peaks = (0..64_u8)
            .rev()
            .filter(|height| (size >> height) & 1 == 1)
            .map(|height| (height, (size >> height) - 1));
        let nodes = peaks.zip(before.peaks().iter().copied()).collect();
        let mut batch = Self { tree: before.clone(), writes: BTreeMap::new(), nodes };
        entries.into_iter().for_each(|entry| batch.append(entry));
        batch.writes.insert(layout::HEAD, layout::encode_head(&batch.tree));
        batch
    }

    fn append(&mut self, entry: &Entry) {
        let mut hash = entry.leaf_hash();
        let index = self.tree.push(hash).get();
        self.writes.insert(layout::entry(index), entry.body().into());
        let by_signer =
            entry.credentials().iter().flat_map(Credential::ids).map(|id| layout::by_signer(&id, index));
        self.writes
            .extend(by_signer.chain([layout::by_digest(entry)]).map(|key| (key, index.to_string().into())));

        let (mut height, mut position) = (0, index);
        self.nodes.insert((height, position), hash);
        while position % 2 == 1 {
            hash = node_hash(&self.nodes[&(height, position - 1)], &hash);
            (height, position) = (height + 1, position / 2);
            self.nodes.insert((height, position), hash);
            if height % HEIGHT == 0 {
                self.writes.insert(layout::subtree(height / HEIGHT, position), hash.as_bytes().into());
            }
        }
    }

    /// The inclusion proof of an entry of this batch.
    pub(crate) fn prove(&self, index: u64) -> Vec<Hash> {
        inclusion_path(self, LogIndex::new(index), self.tree.size())
            .expect("the batch has all siblings of its entries")
    }
}

impl NodeReader for Batch {
    type Error = ();

    fn read(&self, level: u8, index: u64) -> Result<Hash, ()> {
        self.nodes.get(&(level, index)).copied().ok_or(())
    }
}
