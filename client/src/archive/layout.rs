//! The records of an archive's index (`docs/reference/formats.md`, "Index of an archived ledger").

use std::io::{self, Read as _};

use quorate_core::hash::{Hash, sha256};
use quorate_core::position::LogIndex;
use quorate_core::state_tree::{StateLeaf, StateTip, Tip};

use super::pages::damaged;

const FORMAT: &[u8; 24] = b"quorate-archive-index/1\n";

/// The largest number of items in a part of the state tree.
pub(super) const PART_ITEMS: usize = 128;
/// A bound for the bytes of a part, whose items have keys of at most 1,024 bytes.
pub(super) const PART_BYTES: usize = PART_ITEMS * 1_200;
/// The erased write, and the log index of the transaction that erased it.
pub(super) const ERASURE_BYTES: u64 = 40 + 8;

/// Where a part of the state tree is.
#[derive(Clone, Copy)]
pub(super) struct Place {
    pub(super) offset: u64,
    pub(super) length: u64,
}

/// A key's newest write.
#[derive(Clone)]
pub(super) struct Newest {
    pub(super) tip: StateTip,
    /// The offset of the log indexes of its earlier revisions.
    pub(super) earlier: u64,
}

/// A tip of a part of the state tree.
pub(super) enum Item {
    Key(Newest),
    /// A complete subtree, with its first key.
    Part {
        key: Vec<u8>,
        hash: Hash,
        place: Place,
    },
}

pub(super) struct Trailer {
    pub(super) log_root: Hash,
    pub(super) top: Place,
    /// The offset of the erasures.
    pub(super) erasures: u64,
    pub(super) erasure_count: u64,
}

/// The offset of a node of the log tree. Nodes are stored in the order in which they become complete.
pub(super) fn node_offset(level: u8, index: u64) -> Option<u64> {
    let last_leaf = index.checked_add(1)?.checked_mul(1_u64.checked_shl(level.into())?)? - 1;
    (last_leaf.checked_mul(2)? - u64::from(last_leaf.count_ones()) + u64::from(level)).checked_mul(32)
}

/// The name of a write in the list of erasures.
pub(super) fn erased_write(written: LogIndex, key: &[u8]) -> Vec<u8> {
    [&written.to_be_bytes()[..], &sha256(&[key]).as_bytes()[..]].concat()
}

impl Tip for Item {
    fn key(&self) -> &[u8] {
        match self {
            Self::Key(newest) => newest.tip.key(),
            Self::Part { key, .. } => key,
        }
    }

    fn hash(&self) -> Hash {
        match self {
            Self::Key(newest) => newest.tip.hash(),
            Self::Part { hash, .. } => *hash,
        }
    }
}

impl Item {
    pub(super) fn encode(&self, out: &mut Vec<u8>) -> io::Result<()> {
        let (kind, numbers, hash, bytes): (u8, _, &[u8], &[u8]) = match self {
            Self::Key(Newest { tip, earlier }) => {
                (0, [tip.leaf().index().get(), *earlier], &[], tip.leaf().op())
            }
            Self::Part { key, hash, place } => (1, [place.offset, place.length], hash.as_bytes(), key),
        };
        out.push(kind);
        out.extend(numbers.into_iter().flat_map(u64::to_be_bytes));
        out.extend(u16::try_from(bytes.len()).map_err(io::Error::other)?.to_be_bytes());
        out.extend_from_slice(bytes);
        out.extend_from_slice(hash);
        Ok(())
    }

    pub(super) fn decode(rest: &mut &[u8]) -> io::Result<Self> {
        let [kind] = array(rest)?;
        let [first, second] = [number(rest)?, number(rest)?];
        let mut bytes = vec![0; usize::from(u16::from_be_bytes(array(rest)?))];
        rest.read_exact(&mut bytes)?;
        if kind == 0 {
            let leaf = StateLeaf::new(LogIndex::new(first), bytes)
                .map_err(|_| damaged("an operation is malformed"))?;
            return Ok(Self::Key(Newest { tip: StateTip::new(leaf), earlier: second }));
        }
        Ok(Self::Part {
            key: bytes,
            hash: Hash::new(array(rest)?),
            place: Place { offset: first, length: second },
        })
    }
}

impl Trailer {
    pub(super) fn encode(&self) -> Vec<u8> {
        let numbers =
            [self.top.offset, self.top.length, self.erasures, self.erasure_count].map(u64::to_be_bytes);
        [&FORMAT[..], &self.log_root.as_bytes()[..], numbers.as_flattened()].concat()
    }

    pub(super) fn decode(bytes: &[u8]) -> io::Result<Self> {
        let rest = &mut bytes.strip_prefix(FORMAT).ok_or_else(|| damaged("it has an unknown format"))?;
        Ok(Self {
            log_root: Hash::new(array(rest)?),
            top: Place { offset: number(rest)?, length: number(rest)? },
            erasures: number(rest)?,
            erasure_count: number(rest)?,
        })
    }
}

fn array<const N: usize>(rest: &mut &[u8]) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    rest.read_exact(&mut bytes).map(|()| bytes)
}

fn number(rest: &mut &[u8]) -> io::Result<u64> {
    array(rest).map(u64::from_be_bytes)
}
