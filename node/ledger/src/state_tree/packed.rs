//! A bucket as the cache keeps it: one allocation, less than half the size of a [`Bucket`].
//!
//! Contract: unpacking gives the leaves and the kept hashes that were packed, whatever bytes the operations consist of. This form
//! never leaves the process, so it may change at any time, and reading it cannot fail.
//!
//! ```text
//! bucket: number of leaves | length of the prefix that all keys share | that prefix | leaves
//! leaf:   flags u8 | the fields that differ from those of the leaf before | position | rest of the key | value digest | hash of its joint
//! ```
//!
//! Numbers are LEB128. A flag for each of the [`Fields`] says whether it is there, and the last one whether the hash is.
//! The position in the transaction counts from 1, and 0 stands for none.

use std::hint::black_box;

use quorate_core::{entry::Operation, hash::Hash, position::LogIndex};

use super::bucket::Bucket;

/// The numbers of a leaf, of which neighbours have most in common.
type Fields = [u64; 7];
const HAS_HASH: u8 = 1 << 7;

type Fixed = [u8; Operation::FIXED_LEN];

// Where the parts of an encoded operation begin (`Operation::encode`).
const REVISION: usize = 1;
const PREV_INDEX: usize = 9;
const EXPIRES_AT: usize = 17;
const VALUE_LEN: usize = 25;
const DIGEST: usize = 29;
const KEY_LEN: usize = 61;

#[derive(Debug)]
pub(super) struct PackedBucket(Box<[u8]>);

impl PackedBucket {
    /// Packs a bucket, which has at least one leaf.
    pub(super) fn new(bucket: &Bucket) -> Self {
        let (first, last) = (bucket.key(0), bucket.key(bucket.len() - 1));
        let shared = first.iter().zip(last).take_while(|(a, b)| a == b).count();
        let mut bytes = Vec::with_capacity(2_048);
        put_number(&mut bytes, bucket.len() as u64);
        put_number(&mut bytes, shared as u64);
        bytes.extend_from_slice(&first[..shared]);
        let mut before = Fields::default();
        for at in 0..bucket.len() {
            let leaf = Leaf::of(bucket, at, shared);
            leaf.put(&before, &mut bytes);
            before = leaf.fields;
        }
        Self(bytes.as_slice().into())
    }

    pub(super) fn unpack(&self) -> Bucket {
        let (count, prefix, leaves) = self.open();
        // With room for the leaf that most writes add. No key is longer than its share of all bytes, on average.
        let mut bucket = Bucket::with_capacity(count + 1, prefix.len() + self.0.len() / count);
        for leaf in leaves {
            bucket.append(
                leaf.index(),
                leaf.position,
                [&leaf.fixed(), prefix, leaf.suffix],
                leaf.joint.copied().map(Hash::new),
            );
        }
        bucket
    }

    /// Log index, position in the transaction and encoded operation of the leaf with this key.
    pub(super) fn find(&self, key: &[u8]) -> Option<(LogIndex, Option<u16>, Vec<u8>)> {
        let (_, prefix, mut leaves) = self.open();
        let suffix = key.strip_prefix(prefix)?;
        let leaf = leaves.find(|leaf| leaf.suffix >= suffix).filter(|leaf| leaf.suffix == suffix)?;
        Some((leaf.index(), leaf.position, [&leaf.fixed(), key].concat()))
    }

    /// What the allocator hands out for it: it has four sizes between two powers of two.
    pub(super) fn memory_bytes(&self) -> usize {
        self.0.len().next_multiple_of((self.0.len().next_power_of_two() / 8).max(16))
    }

    /// Loads all of it into the processor's cache.
    pub(super) fn touch(&self) {
        const LINE: usize = 64;
        black_box(self.0.iter().step_by(LINE).chain(self.0.last()).fold(0, |sum, byte| sum ^ byte));
    }

    /// The number of leaves, the prefix of their keys, and the leaves.
    fn open(&self) -> (usize, &[u8], Leaves<'_>) {
        let mut leaves = Leaves { rest: &self.0, fields: Fields::default() };
        let (count, shared) = (length(leaves.number()), leaves.number());
        (count, leaves.bytes(shared), leaves)
    }
}

struct Leaf<'b> {
    fields: Fields,
    position: Option<u16>,
    /// The key without the bucket's prefix.
    suffix: &'b [u8],
    digest: &'b [u8; Hash::LEN],
    joint: Option<&'b [u8; Hash::LEN]>,
}

impl<'b> Leaf<'b> {
    /// The keys of the bucket have their first `shared` bytes in common.
    fn of(bucket: &'b Bucket, at: usize, shared: usize) -> Self {
        let (fixed, key): (&Fixed, _) = bucket.op(at).split_first_chunk().expect("a leaf has an operation");
        let (position, suffix) = (bucket.position_in_transaction(at), &key[shared..]);
        let fields = [
            bucket.index(at).get(),
            u64::from_be_bytes(*part(fixed, REVISION)),
            // "None" is all ones, and becomes the shortest number.
            u64::from_be_bytes(*part(fixed, PREV_INDEX)).wrapping_add(1),
            u64::from_be_bytes(*part(fixed, EXPIRES_AT)),
            u32::from_be_bytes(*part(fixed, VALUE_LEN)).into(),
            u32::from_be_bytes([0, fixed[KEY_LEN], fixed[KEY_LEN + 1], fixed[0]]).into(),
            suffix.len() as u64,
        ];
        let joint = bucket.joint_hash(at).map(Hash::as_bytes);
        Self { fields, position, suffix, digest: part(fixed, DIGEST), joint }
    }

    fn index(&self) -> LogIndex {
        LogIndex::new(self.fields[0])
    }

    fn fixed(&self) -> Fixed {
        let [_, revision, prev_index, expires_at, value_len, key_len_and_kind, _] = self.fields;
        let [.., key_len_high, key_len_low, kind] = key_len_and_kind.to_be_bytes();
        let mut fixed = [kind; Operation::FIXED_LEN];
        fixed[REVISION..PREV_INDEX].copy_from_slice(&revision.to_be_bytes());
        fixed[PREV_INDEX..EXPIRES_AT].copy_from_slice(&prev_index.wrapping_sub(1).to_be_bytes());
        fixed[EXPIRES_AT..VALUE_LEN].copy_from_slice(&expires_at.to_be_bytes());
        fixed[VALUE_LEN..DIGEST].copy_from_slice(&value_len.to_be_bytes()[4..]);
        fixed[DIGEST..KEY_LEN].copy_from_slice(self.digest);
        fixed[KEY_LEN..].copy_from_slice(&[key_len_high, key_len_low]);
        fixed
    }

    fn put(&self, before: &Fields, bytes: &mut Vec<u8>) {
        let differ =
            (0..before.len()).fold(0, |flags, at| flags | u8::from(self.fields[at] != before[at]) << at);
        bytes.push(if self.joint.is_some() { differ | HAS_HASH } else { differ });
        ones(differ).for_each(|at| put_number(bytes, self.fields[at]));
        put_number(bytes, self.position.map_or(0, |position| u64::from(position) + 1));
        bytes.extend_from_slice(self.suffix);
        bytes.extend_from_slice(self.digest);
        if let Some(joint) = self.joint {
            bytes.extend_from_slice(joint);
        }
    }
}

/// The leaves that were not read yet, and the fields of the one before them.
struct Leaves<'b> {
    rest: &'b [u8],
    fields: Fields,
}

impl<'b> Iterator for Leaves<'b> {
    type Item = Leaf<'b>;

    #[inline(always)]
    fn next(&mut self) -> Option<Leaf<'b>> {
        let flags = *self.rest.split_off_first()?;
        ones(flags & !HAS_HASH).for_each(|at| self.fields[at] = self.number());
        let position = u16::try_from(self.number().wrapping_sub(1)).ok();
        let [.., suffix_len] = self.fields;
        let (suffix, digest) = (self.bytes(suffix_len), self.hash());
        Some(Leaf {
            fields: self.fields,
            position,
            suffix,
            digest,
            joint: (flags & HAS_HASH != 0).then(|| self.hash()),
        })
    }
}

impl<'b> Leaves<'b> {
    fn bytes(&mut self, len: u64) -> &'b [u8] {
        self.rest.split_off(..length(len)).expect("what was packed is whole")
    }

    fn hash(&mut self) -> &'b [u8; Hash::LEN] {
        part(self.bytes(Hash::LEN as u64), 0)
    }

    #[inline(always)]
    fn number(&mut self) -> u64 {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = self.bytes(1)[0];
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return number;
            }
            shift += 7;
        }
    }
}

#[inline]
fn put_number(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
}

/// The positions of the bits that are set, from the lowest.
fn ones(mut bits: u8) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let lowest = bits.trailing_zeros() as usize;
        bits &= bits.checked_sub(1)?;
        Some(lowest)
    })
}

fn part<const N: usize>(bytes: &[u8], start: usize) -> &[u8; N] {
    bytes[start..].first_chunk().expect("the part lies within the bytes")
}

fn length(number: u64) -> usize {
    usize::try_from(number).expect("it was a length when it was packed")
}

#[cfg(test)]
mod tests {
    use proptest::{collection, option, prelude::*, sample::select, test_runner::RngSeed};

    use super::*;

    /// Mostly the same few bytes, so that neighbours have some fields and a prefix in common.
    fn bytes(len: impl Into<collection::SizeRange>) -> impl Strategy<Value = Vec<u8>> {
        let byte =
            |common| prop_oneof![12 => Just(common), 1 => select(&[0, 0x7f, 0x80, 0xff]), 1 => any::<u8>()];
        let len = len.into();
        select(&[0, 0xff]).prop_flat_map(move |common| collection::vec(byte(common), len.clone()))
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_leaves_come_back_and_only_their_keys_are_found(
            prefix in bytes(0..200),
            leaves in collection::btree_map(
                prop_oneof![4 => bytes(1..4), 1 => bytes(1..300)],
                (bytes(8), option::of(select(&[0, 126, 127, u16::MAX])), bytes(Operation::FIXED_LEN), option::of(any::<[u8; 32]>())),
                1..=16,
            ),
        ) {
            let mut bucket = Bucket::default();
            for (suffix, (index, position, fixed, joint)) in &leaves {
                bucket.append(LogIndex::from_be_bytes(*part(index, 0)), *position, [fixed, &prefix, suffix], joint.map(Hash::new));
            }
            let packed = PackedBucket::new(&bucket);
            prop_assert_eq!(&packed.unpack(), &bucket);
            for key in (0..bucket.len()).map(|at| bucket.key(at)) {
                let other_prefix = [&[!key[0]], &key[1..]].concat();
                for asked in [key, &key[..key.len() - 1], &[key, &[0]].concat(), &other_prefix] {
                    let at = (0..bucket.len()).find(|at| bucket.key(*at) == asked);
                    let leaf = |at| (bucket.index(at), bucket.position_in_transaction(at), bucket.op(at).to_vec());
                    prop_assert_eq!(packed.find(asked), at.map(leaf));
                }
            }
        }
    }
}
