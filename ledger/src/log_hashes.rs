//! The hashes of what a block adds to a log. All of one kind are computed together, so that they can share [lanes](crate::lanes).
//!
//! Contract: the results are those of [`quorate_core::entry`] and of [`Frontier::push`], with lanes and without.

use prost::bytes::Bytes;
use quorate_core::{
    entry::{Operation, TransactionLeaf},
    hash::{Hash, LEAF_PREFIX, META_PREFIX, NODE_PREFIX, VALUE_PREFIX},
    position::{Micros, TreeSize},
    tree::Frontier,
};

use crate::{
    block::Request,
    effects::{Content, TransactionRecord},
    lanes::{FEWEST, Lanes, hash_all},
};

/// A committed transaction of which nothing is hashed yet.
pub(crate) struct Unhashed<'b> {
    /// Its form was checked.
    pub(crate) request: &'b Request,
    pub(crate) request_id: Hash,
    /// One for each write, without the digest of a value.
    pub(crate) operations: Vec<Operation>,
    /// As [`TransactionRecord::contents`].
    pub(crate) contents: Vec<Option<Content>>,
}

/// Completes the transactions of a block, whose leaves have this time.
pub(crate) fn records(
    lanes: Option<Lanes>,
    mut transactions: Vec<Unhashed<'_>>,
    time: Micros,
) -> Vec<TransactionRecord> {
    digest_values(lanes, &mut transactions);
    let metas =
        hash_all(lanes, &transactions, |one| [&[META_PREFIX], &one.request.meta_salt, &one.request.meta]);
    let encoded: Vec<_> = transactions.iter().map(|one| encode_all(&one.operations)).collect();
    let hashes = leaf_hashes(lanes, encoded.iter().flatten());
    let mut hashes = hashes.as_slice();
    let record = |((transaction, operations), meta_digest): ((Unhashed<'_>, Vec<Bytes>), Hash)| {
        let Unhashed { request, request_id, contents, .. } = transaction;
        let leaf = TransactionLeaf {
            time,
            not_after: Micros::new(request.not_after),
            op_count: u32::try_from(operations.len()).expect("the form was checked"),
            ops_root: root(lanes, hashes.split_off(..operations.len()).expect("each operation has a hash")),
            request_id,
            meta_digest,
        };
        let (meta, meta_salt) = (request.meta.clone(), request.meta_salt.clone());
        TransactionRecord { leaf: leaf.encode().to_vec(), operations, meta, meta_salt, contents }
    };
    transactions.into_iter().zip(encoded).zip(metas).map(record).collect()
}

/// Takes the values from the requests: contents that the block has erased again are gone.
fn digest_values(lanes: Option<Lanes>, transactions: &mut [Unhashed<'_>]) {
    let writes = transactions.iter_mut().flat_map(|one| one.request.writes.iter().zip(&mut one.operations));
    let puts = writes.filter_map(|(write, operation)| {
        let put = write.put.as_ref()?;
        let attr_len = u32::try_from(put.attributes.len()).expect("the form was checked");
        Some((put, attr_len.to_be_bytes(), operation))
    });
    let puts: Vec<_> = puts.collect();
    let digests = hash_all(lanes, &puts, |(put, attr_len, _)| {
        [&[VALUE_PREFIX], &put.salt, attr_len, &put.attributes, &put.value]
    });
    for ((_, _, operation), digest) in puts.into_iter().zip(digests) {
        operation.value_digest = digest;
    }
}

/// The [`value_digest`](quorate_core::entry::value_digest) of each.
#[must_use]
pub fn value_digests<'c>(lanes: Option<Lanes>, contents: impl Iterator<Item = &'c Content>) -> Vec<Hash> {
    let attr_len =
        |content: &Content| u32::try_from(content.attributes.len()).unwrap_or(u32::MAX).to_be_bytes();
    let contents: Vec<_> = contents.map(|content| (content, attr_len(content))).collect();
    hash_all(lanes, &contents, |(content, attr_len)| {
        [&[VALUE_PREFIX], &content.salt, attr_len, &content.attributes, &content.value]
    })
}

/// The [`ops_root`](quorate_core::entry::ops_root) of these encoded operations.
#[must_use]
pub fn operations_root(lanes: Option<Lanes>, operations: &[impl AsRef<[u8]>]) -> Hash {
    root(lanes, &leaf_hashes(lanes, operations.iter()))
}

/// Encodes operations into one allocation, which they share.
fn encode_all(operations: &[Operation]) -> Vec<Bytes> {
    let keys: usize = operations.iter().map(|operation| operation.key.len()).sum();
    let mut bytes = Vec::with_capacity(operations.len() * Operation::FIXED_LEN + keys);
    let mut encode = |operation: &Operation| {
        operation.encode_to(&mut bytes);
        bytes.len()
    };
    let ends: Vec<usize> = operations.iter().map(&mut encode).collect();
    let mut rest = Bytes::from(bytes);
    let mut start = 0;
    let split = |end| {
        let operation = rest.split_to(end - start);
        start = end;
        operation
    };
    ends.into_iter().map(split).collect()
}

/// The hashes of leaves of an RFC 6962 tree.
pub(crate) fn leaf_hashes(lanes: Option<Lanes>, leaves: impl Iterator<Item = impl AsRef<[u8]>>) -> Vec<Hash> {
    hash_all(lanes, &leaves.collect::<Vec<_>>(), |leaf| [&[LEAF_PREFIX], leaf.as_ref()])
}

fn root(lanes: Option<Lanes>, leaf_hashes: &[Hash]) -> Hash {
    if let [only] = leaf_hashes {
        return *only;
    }
    let mut tree = Frontier::new();
    if lanes.is_some() && leaf_hashes.len() >= 2 * FEWEST {
        extend(lanes, &mut tree, leaf_hashes);
    } else {
        tree.extend(leaf_hashes.iter().copied());
    }
    tree.root()
}

/// Appends leaves to a tree, level by level, since the nodes of one do not depend on each other. Returns the nodes that they
/// complete, as [`LedgerEffects::node_hashes`](crate::effects::LedgerEffects::node_hashes).
pub(crate) fn extend(lanes: Option<Lanes>, tree: &mut Frontier, leaf_hashes: &[Hash]) -> Vec<Hash> {
    let (before, size) = (tree.size().get(), tree.size().get() + leaf_hashes.len() as u64);
    let (mut peaks, mut new_peaks, mut levels) = (tree.peaks().to_vec(), Vec::new(), Vec::new());
    // The complete nodes of a level: the number of the old ones, and the new ones.
    let (mut old, mut nodes) = (before, leaf_hashes.to_vec());
    while !nodes.is_empty() {
        if old % 2 == 1 {
            nodes.insert(0, peaks.pop().expect("a node without a sibling is a peak"));
        }
        let (pairs, odd) = nodes.as_chunks();
        new_peaks.extend_from_slice(odd);
        nodes = hash_all(lanes, pairs, |[left, right]| [&[NODE_PREFIX], left.as_ref(), right.as_ref()]);
        levels.push(nodes.clone().into_iter());
        old /= 2;
    }
    peaks.extend(new_peaks.iter().rev());
    *tree =
        Frontier::from_parts(TreeSize::new(size), peaks).expect("a tree has a peak for each bit of its size");
    // As in adding 1 to its index, a leaf carries over as many levels as that has trailing ones.
    let carries = (before..size).flat_map(|index| 0..index.trailing_ones() as usize);
    carries.map(|level| levels[level].next().expect("each level has its complete nodes")).collect()
}

/// The tests against the definition see only the way that their processor takes. These take both.
#[cfg(test)]
mod tests {
    use proptest::{collection::vec, option, prelude::*, test_runner::RngSeed};
    use quorate_core::{
        entry::{OpKind, Salt, meta_digest, ops_root, value_digest},
        hash::leaf_hash,
        position::Revision,
    };

    use super::*;
    use crate::block::{Put, Write};

    #[test]
    fn a_tree_grows_level_by_level_as_it_does_leaf_by_leaf() {
        let leaves: Vec<_> = (0..140_u8).map(|leaf| leaf_hash(&[leaf])).collect();
        let tree_of = |leaves: &[Hash]| Frontier::from_iter(leaves.iter().copied());
        for (old, new) in (0..70).flat_map(|old| (old..old + 70).map(move |new| (old, new))) {
            let ending_with =
                |leaf: usize| (1..=leaf.trailing_ones()).map(move |level| leaf + 1 - (1 << level)..=leaf);
            let nodes: Vec<_> =
                (old..new).flat_map(ending_with).map(|below| tree_of(&leaves[below]).root()).collect();
            for lanes in [None, Some(Lanes::new())] {
                let mut tree = tree_of(&leaves[..old]);
                assert_eq!(extend(lanes, &mut tree, &leaves[old..new]), nodes, "from {old} leaves to {new}");
                assert_eq!(tree, tree_of(&leaves[..new]), "from {old} leaves to {new}");
            }
        }
    }

    fn bytes(most: usize) -> impl Strategy<Value = Bytes> + Clone {
        vec(any::<u8>(), 0..most).prop_map(Bytes::from)
    }

    fn request() -> impl Strategy<Value = Request> {
        let salt = || any::<Salt>().prop_map(|salt| Bytes::copy_from_slice(&salt));
        let put = (salt(), bytes(20), bytes(300)).prop_map(|(salt, attributes, value)| Put {
            salt,
            attributes,
            value,
            ..Put::default()
        });
        let write = (bytes(80), option::weighted(0.8, put)).prop_map(|(key, put)| Write {
            key,
            put,
            ..Write::default()
        });
        (prop_oneof![vec(write.clone(), 1..3), vec(write, 1..20)], salt(), bytes(70))
            .prop_map(|(writes, meta_salt, meta)| Request { writes, meta_salt, meta, ..Request::default() })
    }

    fn operation(write: &Write, value_digest: Hash) -> Operation {
        Operation {
            kind: if write.put.is_some() { OpKind::Put } else { OpKind::Delete },
            revision: Revision::FIRST,
            prev_index: None,
            expires_at: None,
            value_len: 0,
            value_digest,
            key: write.key.to_vec(),
        }
    }

    fn unhashed(request: &Request) -> Unhashed<'_> {
        let operations = request.writes.iter().map(|write| operation(write, Hash::ZERO)).collect();
        Unhashed { request, request_id: Hash::ZERO, operations, contents: Vec::new() }
    }

    /// Its leaf and its operations, by the definitions.
    fn defined(request: &Request) -> (Vec<u8>, Vec<Bytes>) {
        let digest = |put: &Put| value_digest(put.salt[..].try_into().unwrap(), &put.attributes, &put.value);
        let encoded =
            |write: &Write| operation(write, write.put.as_ref().map_or(Hash::ZERO, digest)).encode().into();
        let operations: Vec<Bytes> = request.writes.iter().map(encoded).collect();
        let leaf = TransactionLeaf {
            time: Micros::new(7),
            not_after: Micros::new(request.not_after),
            op_count: operations.len().try_into().unwrap(),
            ops_root: ops_root(&operations),
            request_id: Hash::ZERO,
            meta_digest: meta_digest(request.meta_salt[..].try_into().unwrap(), &request.meta),
        };
        (leaf.encode().to_vec(), operations)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn transactions_have_the_hashes_that_the_format_defines(requests in vec(request(), 0..20)) {
            let expected: Vec<_> = requests.iter().map(defined).collect();
            for lanes in [None, Some(Lanes::new())] {
                let records = records(lanes, requests.iter().map(unhashed).collect(), Micros::new(7));
                let found: Vec<_> = records.into_iter().map(|record| (record.leaf, record.operations)).collect();
                prop_assert_eq!(&found, &expected);
            }
        }
    }
}
