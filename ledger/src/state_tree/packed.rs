//! A bucket as the cache keeps it: one allocation, which is read and merged without being unpacked.
//!
//! Contract: a leaf gives back what was packed, whatever bytes its operation consists of. This form never leaves the process, so it
//! may change at any time, and reading it cannot fail.
//!
//! ```text
//! bucket: length of the prefix that all keys share | that prefix | leaves
//! leaf:   length of the rest of the key | length of the write u8 | depth of its joint | rest of the key | write | hash of its joint
//! write:  value digest | fields
//! ```
//!
//! Numbers are LEB128. The top bit of a write's length says whether the hash is there, and depths count from the end of the prefix.
//! No leaf depends on another, so those that a block leaves alone are copied as they are.

use std::{cmp::Ordering, hint::black_box, sync::Arc};

use quorate_core::{
    entry::{OpKind, Operation},
    hash::Hash,
    position::LogIndex,
    state_tree::{Bits, first_difference},
};

/// The numbers of a write. All but the first three are zero for the first put of a key, and zeros at the end are left out.
type Fields = [u64; 8];
const HAS_HASH: u8 = 1 << 7;

type Fixed = [u8; Operation::FIXED_LEN];

// Where the parts of an encoded operation begin (`Operation::encode`).
const REVISION: usize = 1;
const PREV_INDEX: usize = 9;
const EXPIRES_AT: usize = 17;
const VALUE_LEN: usize = 25;
const DIGEST: usize = 29;
const KEY_LEN: usize = 61;

/// A leaf among its neighbours. A *joint* is the gap between a leaf and the next one.
#[derive(Debug, Clone, Copy)]
pub(super) struct Leaf<'b> {
    prefix: &'b [u8],
    /// The rest of the key, and then the write.
    bytes: &'b [u8],
    suffix_len: usize,
    /// The first bit at which its key differs from the next one; unused in the last leaf.
    pub(super) d: u16,
    /// The hash of the branch at its joint, if that is kept.
    pub(super) joint: Option<Hash>,
    /// Whether it is of [`NewLeaves`]: no kept hash covers it yet.
    pub(super) is_new: bool,
    /// After a [merge](super::bucket::merge): the number of keys in the stored bucket that began with its key, or 0.
    pub(super) stored: u8,
}

/// What a leaf says.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Write {
    pub(super) index: LogIndex,
    /// See [`LeafOperation::position`](super::LeafOperation::position).
    pub(super) position: Option<u16>,
    /// Encoded.
    pub(super) operation: Vec<u8>,
}

impl<'b> Leaf<'b> {
    /// The key without the prefix of its bucket: all of it in a new leaf.
    pub(super) fn suffix(&self) -> &'b [u8] {
        &self.bytes[..self.suffix_len]
    }

    pub(super) fn key(&self) -> Vec<u8> {
        [self.prefix, self.suffix()].concat()
    }

    /// How its key compares with this one.
    pub(super) fn compare(&self, key: &[u8]) -> Ordering {
        key.strip_prefix(self.prefix).map_or_else(|| self.prefix.cmp(key), |rest| self.suffix().cmp(rest))
    }

    /// The first bit at which its key differs from this one.
    pub(super) fn first_difference(&self, key: &[u8]) -> Option<u16> {
        match key.strip_prefix(self.prefix) {
            Some(rest) => first_difference(self.suffix(), rest)?.checked_add(bits(self.prefix.len())),
            None => first_difference(self.prefix, key),
        }
    }

    pub(super) fn write(&self) -> Write {
        let mut operation = Vec::with_capacity(Operation::FIXED_LEN + self.prefix.len() + self.suffix_len);
        let (index, position) = self.unpack(&mut operation);
        Write { index, position, operation }
    }

    /// Appends its encoded operation, and returns the other parts of its [`Write`].
    pub(super) fn unpack(&self, operation: &mut Vec<u8>) -> (LogIndex, Option<u16>) {
        let (suffix, write) = self.bytes.split_at(self.suffix_len);
        let mut write = Reader(write);
        let digest = write.bytes(Hash::LEN);
        let mut fields = Fields::default();
        for field in &mut fields {
            if write.0.is_empty() {
                break;
            }
            *field = write.number();
        }
        let [index, position, value_len, revision, prev_index, expires_at, kind, key_len] = fields;
        let actual_len = self.prefix.len() + suffix.len();
        let mut fixed = [kind.to_le_bytes()[0] ^ OpKind::Put.to_byte(); Operation::FIXED_LEN];
        fixed[REVISION..PREV_INDEX].copy_from_slice(&revision.wrapping_add(1).to_be_bytes());
        fixed[PREV_INDEX..EXPIRES_AT].copy_from_slice(&prev_index.wrapping_sub(1).to_be_bytes());
        fixed[EXPIRES_AT..VALUE_LEN].copy_from_slice(&expires_at.to_be_bytes());
        fixed[VALUE_LEN..DIGEST].copy_from_slice(&value_len.to_be_bytes()[4..]);
        fixed[DIGEST..KEY_LEN].copy_from_slice(digest);
        fixed[KEY_LEN..].copy_from_slice(&(key_len ^ actual_len as u64).to_be_bytes()[6..]);
        operation.extend_from_slice(&fixed);
        operation.extend_from_slice(self.prefix);
        operation.extend_from_slice(suffix);
        (LogIndex::new(index), u16::try_from(position.wrapping_sub(1)).ok())
    }

    /// Appends it to a bucket whose keys have their first `shared` bytes in common.
    fn put(&self, shared: usize, bytes: &mut Vec<u8>) {
        let write_len =
            u8::try_from(self.bytes.len() - self.suffix_len).expect("a write has at most 87 bytes");
        put_number(bytes, (self.prefix.len() + self.suffix_len - shared) as u64);
        bytes.push(if self.joint.is_some() { write_len | HAS_HASH } else { write_len });
        put_number(bytes, self.d.saturating_sub(bits(shared)).into());
        if shared < self.prefix.len() {
            bytes.extend_from_slice(&self.prefix[shared..]);
        }
        bytes.extend_from_slice(&self.bytes[shared.saturating_sub(self.prefix.len())..]);
        if let Some(joint) = &self.joint {
            bytes.extend_from_slice(joint.as_bytes());
        }
    }
}

/// Leaves that are in no bucket yet, from a block or from the store: packed alike, with whole keys and without joints.
#[derive(Debug, Default)]
pub(super) struct NewLeaves {
    bytes: Vec<u8>,
    len: usize,
}

impl NewLeaves {
    /// With room for so many leaves with keys of about this length.
    pub(super) fn with_capacity(leaves: usize, key_len: usize) -> Self {
        Self { bytes: Vec::with_capacity(leaves * (key_len + 2 * Hash::LEN)), len: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn clear(&mut self) {
        self.bytes.clear();
        self.len = 0;
    }

    pub(super) fn push(&mut self, index: LogIndex, position: Option<u16>, fixed: &Fixed, key: &[u8]) {
        let fields: Fields = [
            index.get(),
            position.map_or(0, |position| u64::from(position) + 1),
            u32::from_be_bytes(*part(fixed, VALUE_LEN)).into(),
            u64::from_be_bytes(*part(fixed, REVISION)).wrapping_sub(1),
            // "None" is all ones.
            u64::from_be_bytes(*part(fixed, PREV_INDEX)).wrapping_add(1),
            u64::from_be_bytes(*part(fixed, EXPIRES_AT)),
            (fixed[0] ^ OpKind::Put.to_byte()).into(),
            u64::from(u16::from_be_bytes(*part(fixed, KEY_LEN))) ^ key.len() as u64,
        ];
        let used = fields.iter().rposition(|field| *field != 0).map_or(0, |last| last + 1);
        let bytes = &mut self.bytes;
        put_number(bytes, key.len() as u64);
        let write_len = bytes.len();
        bytes.extend_from_slice(&[0, 0]);
        bytes.extend_from_slice(key);
        let write = bytes.len();
        bytes.extend_from_slice(&fixed[DIGEST..KEY_LEN]);
        fields[..used].iter().for_each(|field| put_number(bytes, *field));
        bytes[write_len] = u8::try_from(bytes.len() - write).expect("a write has at most 87 bytes");
        self.len += 1;
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Leaf<'_>> {
        Leaves { prefix: &[], rest: Reader(&self.bytes) }.map(|leaf| Leaf { is_new: true, ..leaf })
    }
}

/// Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct PackedBucket(Arc<[u8]>);

impl PackedBucket {
    /// Packs at least one leaf, with the depths of all joints set.
    pub(super) fn new(leaves: &[Leaf<'_>]) -> Self {
        let (first, joints) = (&leaves[0], &leaves[..leaves.len() - 1]);
        let top = joints.iter().map(|leaf| leaf.d).min().unwrap_or(0);
        let shared = usize::from(top / bits(1));
        let mut bytes = Vec::with_capacity(128 * leaves.len());
        put_number(&mut bytes, shared as u64);
        let of_prefix = shared.min(first.prefix.len());
        bytes.extend_from_slice(&first.prefix[..of_prefix]);
        bytes.extend_from_slice(&first.suffix()[..shared - of_prefix]);
        leaves.iter().for_each(|leaf| leaf.put(shared, &mut bytes));
        Self(bytes.as_slice().into())
    }

    /// Replaces the hash of the joint after the leaf with this number.
    ///
    /// # Panics
    /// If that joint was packed without one, or the bucket was cloned.
    pub(super) fn set_joint(&mut self, number: usize, hash: &Hash) {
        let mut leaves = self.leaves();
        assert!(leaves.nth(number).is_some_and(|leaf| leaf.joint.is_some()), "the joint has room for a hash");
        let end = self.0.len() - leaves.rest.0.len();
        let bytes = Arc::get_mut(&mut self.0).expect("nobody reads a bucket before it is complete");
        bytes[end - Hash::LEN..end].copy_from_slice(hash.as_bytes());
    }

    /// In key order.
    pub(super) fn leaves(&self) -> Leaves<'_> {
        let mut rest = Reader(&self.0);
        let shared = rest.length();
        Leaves { prefix: rest.bytes(shared), rest }
    }

    /// The leaves from a [position](Leaves::position) on, without reading those before it.
    pub(super) fn leaves_from(&self, position: Position) -> Leaves<'_> {
        Leaves { rest: Reader(&self.0[self.0.len() - position.bytes_left..]), ..self.leaves() }
    }

    pub(super) fn first(&self) -> Leaf<'_> {
        self.leaves().next().expect("a bucket has a leaf")
    }

    /// The leaf with this key.
    pub(super) fn find(&self, key: &[u8]) -> Option<Write> {
        let mut leaves = self.leaves();
        let suffix = key.strip_prefix(leaves.prefix)?;
        // The last bytes of neighbours differ most, and are compared without a call.
        let is_it = |leaf: &Leaf<'_>| leaf.suffix().last() == suffix.last() && leaf.suffix() == suffix;
        leaves.find(is_it).map(|leaf| leaf.write())
    }

    /// What the allocator hands out for it and its counts of references: it has four sizes between two powers of two.
    pub(super) fn memory_bytes(&self) -> usize {
        let len = self.0.len() + 2 * size_of::<usize>();
        len.next_multiple_of((len.next_power_of_two() / 8).max(16))
    }

    #[inline]
    pub(super) fn references(&self) -> usize {
        Arc::strong_count(&self.0)
    }

    /// Loads all of it into the processor's cache.
    pub(super) fn touch(&self) {
        const LINE: usize = 64;
        black_box(self.0.iter().step_by(LINE).chain(self.0.last()).fold(0, |sum, byte| sum ^ byte));
    }
}

/// The leaves of a bucket that were not read yet.
pub(super) struct Leaves<'b> {
    prefix: &'b [u8],
    rest: Reader<'b>,
}

/// Where a leaf begins in its bucket.
#[derive(Debug, Clone, Copy)]
pub(super) struct Position {
    bytes_left: usize,
}

impl Leaves<'_> {
    /// That of the next leaf.
    pub(super) fn position(&self) -> Position {
        Position { bytes_left: self.rest.0.len() }
    }
}

impl<'b> Iterator for Leaves<'b> {
    type Item = Leaf<'b>;

    #[inline(always)]
    fn next(&mut self) -> Option<Leaf<'b>> {
        let (prefix, rest) = (self.prefix, &mut self.rest);
        if rest.0.is_empty() {
            return None;
        }
        let (suffix_len, write_len, d) = (rest.length(), rest.bytes(1)[0], rest.number());
        Some(Leaf {
            prefix,
            bytes: rest.bytes(suffix_len + usize::from(write_len & !HAS_HASH)),
            suffix_len,
            d: u16::try_from(d).expect("it was a depth when it was packed") + bits(prefix.len()),
            joint: (write_len & HAS_HASH != 0).then(|| Hash::new(*part(rest.bytes(Hash::LEN), 0))),
            is_new: false,
            stored: 0,
        })
    }
}

/// The bytes that were not read yet.
struct Reader<'b>(&'b [u8]);

impl<'b> Reader<'b> {
    #[inline(always)]
    fn bytes(&mut self, len: usize) -> &'b [u8] {
        self.0.split_off(..len).expect("what was packed is whole")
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

    #[inline(always)]
    fn length(&mut self) -> usize {
        usize::try_from(self.number()).expect("it was a length when it was packed")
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

/// The bits that so many bytes of a key take.
#[inline]
fn bits(bytes: usize) -> u16 {
    u16::try_from(bytes * Bits::of_prefix(&[0]).len()).expect("a prefix ends above a joint")
}

fn part<const N: usize>(bytes: &[u8], start: usize) -> &[u8; N] {
    bytes[start..].first_chunk().expect("the part lies within the bytes")
}

#[cfg(test)]
mod tests {
    use proptest::{collection, option, prelude::*, sample::select, test_runner::RngSeed};

    use super::*;

    /// Mostly the same few bytes, so that some fields are zero and neighbours have a prefix in common.
    fn bytes(len: impl Into<collection::SizeRange>) -> impl Strategy<Value = Vec<u8>> {
        let byte = |common| prop_oneof![12 => Just(common), 1 => select(&[0, 1, 0x7f, 0x80, 0xff]), 1 => any::<u8>()];
        let len = len.into();
        select(&[0, 0xff]).prop_flat_map(move |common| collection::vec(byte(common), len.clone()))
    }

    /// All that packing must keep.
    fn contents(leaves: &[Leaf<'_>]) -> (Vec<(Write, Option<Hash>)>, Vec<u16>) {
        let depths = leaves[..leaves.len() - 1].iter().map(|leaf| leaf.d).collect();
        (leaves.iter().map(|leaf| (leaf.write(), leaf.joint)).collect(), depths)
    }

    #[test]
    fn the_first_put_of_a_key_has_three_fields() {
        let key = b"key".to_vec();
        let put = Operation {
            kind: OpKind::Put,
            revision: quorate_core::position::Revision::FIRST,
            prev_index: None,
            expires_at: None,
            value_len: 100,
            value_digest: Hash::ZERO,
            key: key.clone(),
        };
        let mut new = NewLeaves::default();
        new.push(LogIndex::new(7), Some(0), part(&put.encode(), 0), &key);
        assert_eq!(new.bytes, [[3, 35, 0].as_slice(), &key, Hash::ZERO.as_bytes(), &[7, 1, 100]].concat());
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_leaves_come_back_and_only_their_keys_are_found(
            prefix in bytes(0..200),
            writes in collection::btree_map(
                prop_oneof![4 => bytes(1..4), 1 => bytes(1..300)],
                (bytes(8), option::of(select(&[0, 126, 127, u16::MAX])), bytes(Operation::FIXED_LEN), option::of(any::<[u8; 32]>())),
                1..=16,
            ),
        ) {
            let keys: Vec<_> = writes.keys().map(|suffix| [&prefix[..], suffix].concat()).collect();
            let (mut new, mut expected) = (NewLeaves::default(), Vec::new());
            for (key, (index, position, fixed, joint)) in keys.iter().zip(writes.values()) {
                let index = LogIndex::from_be_bytes(*part(index, 0));
                new.push(index, *position, part(fixed, 0), key);
                let write = Write { index, position: *position, operation: [&fixed[..], key].concat() };
                expected.push((write, joint.map(Hash::new)));
            }
            let mut leaves: Vec<_> = new.iter().collect();
            for (at, leaf) in leaves.iter_mut().enumerate() {
                leaf.d = keys.get(at + 1).and_then(|next| first_difference(&keys[at], next)).unwrap_or(0);
                leaf.joint = expected[at].1;
            }
            prop_assert_eq!(&contents(&leaves).0, &expected);
            let packed = PackedBucket::new(&leaves);
            let whole: Vec<_> = packed.leaves().collect();
            prop_assert_eq!(contents(&whole), contents(&leaves));

            // A part may have a longer prefix, which gets shorter again when it is put together with the rest.
            let front = PackedBucket::new(&whole[..whole.len().div_ceil(2)]);
            let mut again: Vec<_> = front.leaves().chain(whole[whole.len().div_ceil(2)..].iter().copied()).collect();
            again[(whole.len() - 1) / 2].d = whole[(whole.len() - 1) / 2].d;
            let together = PackedBucket::new(&again);
            prop_assert_eq!(contents(&together.leaves().collect::<Vec<_>>()), contents(&leaves));

            for key in &keys {
                let other_prefix = [&[!key[0]], &key[1..]].concat();
                for asked in [key, &key[..key.len() - 1], &key[..key.len() / 2], &[key, &[0][..]].concat(), &other_prefix] {
                    let at = keys.iter().position(|key| key == asked);
                    let found = packed.find(asked);
                    prop_assert_eq!(found.as_ref(), at.map(|at| &expected[at].0));
                    for (leaf, key) in whole.iter().zip(&keys) {
                        prop_assert_eq!(leaf.compare(asked), key[..].cmp(asked));
                        prop_assert_eq!(leaf.first_difference(asked), first_difference(key, asked));
                    }
                }
            }
        }
    }
}
