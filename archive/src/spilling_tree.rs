//! A crit-bit tree that moves subtrees into a temporary file when it grows too large, and loads them again on demand.
//!
//! A stored subtree may itself contain stored subtrees, so memory does not depend on the number of keys. Ascending keys, such as
//! those of events, rarely load anything. Random keys load a few parts each.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    mem,
    path::PathBuf,
};

use quorate_core::{
    hash::Hash,
    state_tree::{CritTree, Edit, Tip, root_of_sorted},
};

/// How many tips are held in memory, at about 200 bytes each.
pub(crate) const HELD_TIPS: usize = 1 << 16;
/// How many tips are stored together. Small parts keep the cost of a random key low.
const PART_TIPS: usize = 32;

/// What the tree holds for a key.
pub(crate) type Value = [u8; 17];

#[derive(Clone)]
struct Item {
    key: Vec<u8>,
    hash: Hash,
    body: Body,
}

#[derive(Clone, Copy)]
enum Body {
    Leaf(Value),
    Stored(Slot),
}

#[derive(Clone, Copy)]
struct Slot {
    offset: u64,
    length: u64,
}

impl Tip for Item {
    fn key(&self) -> &[u8] {
        &self.key
    }

    fn hash(&self) -> Hash {
        self.hash
    }
}

/// The default stays entirely in memory.
#[derive(Default)]
pub(crate) struct SpillingTree {
    tree: CritTree<Item>,
    parts: Parts,
    /// The largest number of tips between edits.
    limit: Option<usize>,
    keys: u64,
}

/// A change in progress. Branches are hashed when it is dropped.
pub(crate) struct TreeEdit<'a> {
    edit: Edit<'a, Item>,
    parts: &'a mut Parts,
    keys: &'a mut u64,
    /// How many more tips fit into memory.
    room: usize,
}

impl SpillingTree {
    /// A tree that holds about `limit` tips in memory, and the rest in an unnamed file in `directory`.
    pub(crate) fn new(directory: PathBuf, limit: usize) -> Self {
        Self { parts: Parts { directory, ..Parts::default() }, limit: Some(limit), ..Self::default() }
    }

    pub(crate) fn root(&self) -> Hash {
        self.tree.root_hash()
    }

    pub(crate) const fn keys(&self) -> u64 {
        self.keys
    }

    /// Makes room if necessary, and begins a change.
    pub(crate) fn edit(&mut self) -> io::Result<TreeEdit<'_>> {
        let limit = self.limit.unwrap_or(usize::MAX);
        if self.tree.len() >= limit {
            while self.tree.len() > (limit / 2).max(1) {
                let parts = mem::take(&mut self.tree).into_parts(PART_TIPS);
                let tips = parts.into_iter().map(|part| self.parts.store(&part));
                let tips = tips.collect::<io::Result<Vec<_>>>()?;
                self.tree = CritTree::from_sorted(tips).map_err(io::Error::other)?;
            }
        }
        let room = limit.saturating_sub(self.tree.len());
        Ok(TreeEdit { edit: self.tree.edit(), parts: &mut self.parts, keys: &mut self.keys, room })
    }

    /// Passes all keys to `each`, in order.
    pub(crate) fn for_each(&mut self, mut each: impl FnMut(&[u8], &Value)) -> io::Result<()> {
        for top in self.tree.iter() {
            let mut pending = vec![top.clone()];
            while let Some(item) = pending.pop() {
                match item.body {
                    Body::Leaf(value) => each(&item.key, &value),
                    Body::Stored(slot) => pending.extend(self.parts.read(slot)?.into_iter().rev()),
                }
            }
        }
        Ok(())
    }
}

impl TreeEdit<'_> {
    /// Whether the caller should end this edit and begin another, which makes room.
    pub(crate) const fn is_full(&self) -> bool {
        self.room == 0
    }

    pub(crate) fn get(&mut self, key: &[u8]) -> io::Result<Option<Value>> {
        loop {
            let Some(found) = self.edit.locate(key).filter(|found| found.is_inside()) else {
                return Ok(None);
            };
            let slot = match found.tip.body {
                Body::Leaf(value) => return Ok(found.difference.is_none().then_some(value)),
                Body::Stored(slot) => slot,
            };
            let tips = self.parts.take(slot)?;
            self.room = self.room.saturating_sub(tips.len());
            self.edit.replace(key, tips).map_err(io::Error::other)?;
        }
    }

    /// Sets the leaf of a key, and returns its previous value.
    pub(crate) fn insert(&mut self, key: &[u8], hash: Hash, value: Value) -> io::Result<Option<Value>> {
        if self.parts.file.is_some() {
            // Loads the subtree into which the key belongs.
            self.get(key)?;
        }
        let item = Item { key: key.to_vec(), hash, body: Body::Leaf(value) };
        if let Some(Item { body: Body::Leaf(before), .. }) =
            self.edit.insert(item).map_err(io::Error::other)?
        {
            return Ok(Some(before));
        }
        *self.keys += 1;
        self.room = self.room.saturating_sub(1);
        Ok(None)
    }
}

/// The stored subtrees. Each takes a power of two of bytes, so that the space of one that was loaded can be used again.
#[derive(Default)]
struct Parts {
    directory: PathBuf,
    file: Option<File>,
    end: u64,
    /// The offsets of the free slots of each size.
    free: BTreeMap<u64, Vec<u64>>,
}

impl Parts {
    /// Returns the tip that stands for a complete subtree.
    fn store(&mut self, part: &[Item]) -> io::Result<Item> {
        let first = match part {
            [only] => return Ok(only.clone()),
            part => part.first().ok_or(io::ErrorKind::InvalidInput)?,
        };
        let hash =
            root_of_sorted(part.iter().map(|item| (&item.key, item.hash))).map_err(io::Error::other)?;
        let mut bytes = Vec::new();
        part.iter().try_for_each(|item| encode(item, &mut bytes))?;
        let length = bytes.len() as u64;
        let size = length.next_power_of_two();
        let offset = self.free.get_mut(&size).and_then(Vec::pop).unwrap_or(self.end);
        self.end = self.end.max(offset + size);
        self.at(offset)?.write_all(&bytes)?;
        Ok(Item { key: first.key.clone(), hash, body: Body::Stored(Slot { offset, length }) })
    }

    fn take(&mut self, slot: Slot) -> io::Result<Vec<Item>> {
        self.free.entry(slot.length.next_power_of_two()).or_default().push(slot.offset);
        self.read(slot)
    }

    fn read(&mut self, slot: Slot) -> io::Result<Vec<Item>> {
        let mut bytes = vec![0; usize::try_from(slot.length).map_err(io::Error::other)?];
        self.at(slot.offset)?.read_exact(&mut bytes)?;
        let mut rest = bytes.as_slice();
        std::iter::from_fn(|| (!rest.is_empty()).then(|| decode(&mut rest))).collect()
    }

    fn at(&mut self, offset: u64) -> io::Result<&mut File> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile_in(&self.directory)?),
        };
        file.seek(SeekFrom::Start(offset))?;
        Ok(file)
    }
}

fn encode(item: &Item, out: &mut Vec<u8>) -> io::Result<()> {
    out.extend_from_slice(&u16::try_from(item.key.len()).map_err(io::Error::other)?.to_be_bytes());
    out.extend_from_slice(&item.key);
    out.extend_from_slice(item.hash.as_bytes());
    match item.body {
        Body::Leaf(value) => {
            out.push(0);
            out.extend_from_slice(&value);
        }
        Body::Stored(Slot { offset, length }) => {
            out.push(1);
            out.extend_from_slice(&offset.to_be_bytes());
            out.extend_from_slice(&length.to_be_bytes());
        }
    }
    Ok(())
}

fn decode(rest: &mut &[u8]) -> io::Result<Item> {
    fn array<const N: usize>(rest: &mut &[u8]) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        rest.read_exact(&mut bytes).map(|()| bytes)
    }
    let mut key = vec![0; usize::from(u16::from_be_bytes(array(rest)?))];
    rest.read_exact(&mut key)?;
    let hash = Hash::from(array::<32>(rest)?);
    let body = match array(rest)? {
        [0] => Body::Leaf(array(rest)?),
        _ => Body::Stored(Slot {
            offset: u64::from_be_bytes(array(rest)?),
            length: u64::from_be_bytes(array(rest)?),
        }),
    };
    Ok(Item { key, hash, body })
}
