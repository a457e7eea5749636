//! Reads the index of an archived ledger. Each part of the state tree is checked against the state root when it is loaded;
//! everything else is only a claim.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use quorate_core::hash::Hash;
use quorate_core::position::LogIndex;
use quorate_core::state_tree::{BitPrefix, CritTree, NodeRef, Opened, OpenedRef, Query, Tip as _, Walk};
use quorate_core::tree::NodeReader;

use super::layout::{ERASURE_BYTES, Item, Newest, PART_BYTES, Place, Trailer, erased_write, node_offset};
use super::pages::{PageReader, damaged};
use super::source::IndexFile;

const CACHED_PARTS: usize = 64;

type Part = Arc<CritTree<Item>>;

pub(super) struct Tables {
    pages: RefCell<PageReader>,
    trailer: Trailer,
    state_root: Hash,
    parts: RefCell<BTreeMap<u64, Part>>,
}

/// Reads a whole index, and checks that it is undamaged and was made for a ledger with these roots. It may still be forged, which a
/// read through it would reveal.
///
/// # Errors
/// What is wrong with it, or why it cannot be read.
pub fn check_archive_index(file: Box<dyn IndexFile>, log_root: Hash, state_root: Hash) -> io::Result<()> {
    Tables::open(file, log_root, state_root)?.pages.get_mut().check_all()
}

impl Tables {
    pub(super) fn open(file: Box<dyn IndexFile>, log_root: Hash, state_root: Hash) -> io::Result<Self> {
        let mut pages = PageReader::open(file)?;
        let trailer = Trailer::decode(&pages.trailer()?)?;
        if trailer.log_root != log_root {
            return Err(damaged("it was made for another log"));
        }
        let tables = Self { pages: RefCell::new(pages), trailer, state_root, parts: RefCell::default() };
        tables.top()?;
        Ok(tables)
    }

    fn bytes<const N: usize>(&self, offset: u64) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.pages.borrow_mut().read(offset, &mut bytes).map(|()| bytes)
    }

    fn top(&self) -> io::Result<Part> {
        self.part(self.trailer.top, self.state_root, 0)
    }

    /// Loads a part that has this hash, and at least `fewest` items.
    fn part(&self, place: Place, hash: Hash, fewest: usize) -> io::Result<Part> {
        let mut parts = self.parts.borrow_mut();
        if let Some(part) =
            parts.get(&place.offset).filter(|part| part.root_hash() == hash && part.len() >= fewest)
        {
            return Ok(Arc::clone(part));
        }
        let wrong = || damaged("its keys do not lead to the state root");
        let length =
            usize::try_from(place.length).ok().filter(|length| *length <= PART_BYTES).ok_or_else(wrong)?;
        let mut bytes = vec![0; length];
        self.pages.borrow_mut().read(place.offset, &mut bytes)?;
        let mut rest = bytes.as_slice();
        let items = std::iter::from_fn(|| (!rest.is_empty()).then(|| Item::decode(&mut rest)));
        let part = CritTree::from_sorted(items.collect::<io::Result<Vec<_>>>()?).map_err(|_| wrong())?;
        if part.root_hash() != hash || part.len() < fewest {
            return Err(wrong());
        }
        if parts.len() >= CACHED_PARTS {
            parts.clear();
        }
        let part = Arc::new(part);
        parts.insert(place.offset, Arc::clone(&part));
        Ok(part)
    }

    /// A part below the top. It has a branch, so that no part can stand for itself.
    fn below(&self, place: Place, hash: Hash) -> io::Result<Part> {
        self.part(place, hash, 2)
    }

    /// The newest write of a key. The result is proven, also if there is none, because the path depends only on hashed data.
    pub(super) fn newest(&self, key: &[u8]) -> io::Result<Option<Newest>> {
        let mut part = self.top()?;
        loop {
            let next = match part.locate(key).map(|found| found.tip) {
                Some(Item::Part { hash, place, .. }) => self.below(*place, *hash)?,
                Some(Item::Key(newest)) if newest.tip.key() == key => return Ok(Some(newest.clone())),
                _ => return Ok(None),
            };
            part = next;
        }
    }

    /// The first or the last keys of a query. That none is left out is not proven.
    pub(super) fn keys(&self, query: &Query, reverse: bool, limit: usize) -> io::Result<Vec<Vec<u8>>> {
        let mut keys = Vec::new();
        let mut pending: Vec<_> = self.root()?.into_iter().collect();
        while keys.len() < limit
            && let Some(node) = pending.pop()
        {
            match Walk::open(self, &node)? {
                Opened::Leaf(leaf) => keys.extend(query.contains(leaf.key()).then(|| leaf.key().to_vec())),
                Opened::Branch { d, left, right } => {
                    let key = self.key_below(&node)?;
                    let mut sides = [(false, left), (true, right)];
                    if !reverse {
                        sides.reverse();
                    }
                    let may_match = |side| !query.bits().is_disjoint(&BitPrefix::side_of(&key, d, side));
                    pending.extend(
                        sides.into_iter().filter_map(|(side, child)| may_match(side).then_some(child)),
                    );
                }
            }
        }
        Ok(keys)
    }

    /// The log index of a revision before the newest.
    pub(super) fn earlier(&self, newest: &Newest, revision: u64) -> io::Result<LogIndex> {
        let offset = newest.earlier.saturating_add(revision.saturating_sub(1).saturating_mul(8));
        self.bytes(offset).map(LogIndex::from_be_bytes)
    }

    /// The first transaction that erased a write.
    pub(super) fn erased_by(&self, written: LogIndex, key: &[u8]) -> io::Result<Option<LogIndex>> {
        if self.trailer.erasure_count == 0 {
            return Ok(None);
        }
        let wanted = erased_write(written, key);
        let mut found = None;
        let mut candidates = 0..self.trailer.erasure_count;
        while !candidates.is_empty() {
            let middle = u64::midpoint(candidates.start, candidates.end);
            let offset = self.trailer.erasures.saturating_add(middle.saturating_mul(ERASURE_BYTES));
            let write: [u8; 40] = self.bytes(offset)?;
            if write[..] == wanted[..] {
                found = Some(LogIndex::from_be_bytes(self.bytes(offset + 40)?));
            }
            candidates =
                if write[..] < wanted[..] { middle + 1..candidates.end } else { candidates.start..middle };
        }
        Ok(found)
    }
}

impl NodeReader for Tables {
    type Error = io::Error;

    fn read(&self, level: u8, index: u64) -> io::Result<Hash> {
        self.bytes(node_offset(level, index).ok_or(io::ErrorKind::InvalidInput)?).map(Hash::new)
    }
}

impl Walk for Tables {
    type Node = (Part, NodeRef);
    type Error = io::Error;

    fn root(&self) -> io::Result<Option<Self::Node>> {
        let top = self.top()?;
        Ok(top.root_node().map(|node| (Arc::clone(&top), node)))
    }

    fn hash(&self, (part, node): &Self::Node) -> Hash {
        part.node_hash(*node)
    }

    fn open(&self, (part, node): &Self::Node) -> io::Result<Opened<Self::Node>> {
        match part.open_node(*node) {
            OpenedRef::Tip(Item::Key(newest)) => Ok(Opened::Leaf(newest.tip.leaf().clone())),
            OpenedRef::Tip(Item::Part { hash, place, .. }) => {
                let below = self.below(*place, *hash)?;
                let root = below.root_node().ok_or(io::ErrorKind::InvalidData)?;
                Walk::open(self, &(below, root))
            }
            OpenedRef::Branch { d, left, right } => {
                Ok(Opened::Branch { d, left: (Arc::clone(part), left), right: (Arc::clone(part), right) })
            }
        }
    }

    fn key_below(&self, (part, node): &Self::Node) -> io::Result<Vec<u8>> {
        Ok(part.key_below_node(*node).to_vec())
    }
}
