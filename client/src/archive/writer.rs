//! Writes the index of an archived ledger, in one pass over its log and in bounded memory.

use std::cell::RefCell;
use std::io::{self, Write};

use quorate_core::entry::{OpKind, Operation};
use quorate_core::hash::{Hash, leaf_hash, node_hash};
use quorate_core::position::LogIndex;
use quorate_core::state_tree::{SortedBuilder, StateLeaf, StateTip, Tip as _, branch_hash};
use quorate_core::tree::Frontier;

use super::layout::{Item, Newest, PART_ITEMS, Place, Trailer, erased_write};
use super::pages::{PageWriter, damaged};
use super::sorter::{Sorted, Sorter};
use super::source::TemporaryFile;

const SORT_MEMORY: usize = 16 << 20;

/// The first byte of a sorted key. Writes come first.
const WRITE: u8 = 0;
const ERASURE: u8 = 1;

/// Writes what [`ArchivedLog::index`](super::ArchivedLog::index) opens. The index holds keys, but no values.
#[derive(derive_more::Debug)]
#[debug("ArchiveIndexWriter {{ size: {:?}, .. }}", log.size())]
pub struct ArchiveIndexWriter<W> {
    pages: PageWriter<W>,
    log: Frontier,
    sorter: Sorter,
}

impl<W: Write> ArchiveIndexWriter<W> {
    /// Begins an index. The empty file `temporary` will grow to about the size of the index.
    pub fn new(out: W, temporary: Box<dyn TemporaryFile>) -> Self {
        Self {
            pages: PageWriter::new(out),
            log: Frontier::new(),
            sorter: Sorter::new(temporary, SORT_MEMORY),
        }
    }

    /// Adds the next leaf of the log, with its encoded operations.
    ///
    /// # Errors
    /// An operation is malformed, or a file cannot be written.
    pub fn push(&mut self, leaf: &[u8], operations: &[impl AsRef<[u8]>]) -> io::Result<()> {
        let hash = leaf_hash(leaf);
        let mut node = hash;
        self.pages.write(node.as_bytes())?;
        for left in self.log.peaks().iter().rev().take(self.log.size().get().trailing_ones() as usize) {
            node = node_hash(left, &node);
            self.pages.write(node.as_bytes())?;
        }
        let index = self.log.push(hash).to_be_bytes();
        for bytes in operations.iter().map(AsRef::as_ref) {
            let operation = Operation::decode(bytes).map_err(|error| damaged(&error.to_string()))?;
            self.sorter.push(match (operation.kind, operation.prev_index) {
                (OpKind::Erase, Some(written)) => {
                    ([vec![ERASURE], erased_write(written, &operation.key)].concat(), index.to_vec())
                }
                _ => (
                    [vec![WRITE], operation.key].concat(),
                    [&index[..], &bytes[..Operation::FIXED_LEN]].concat(),
                ),
            })?;
        }
        Ok(())
    }

    /// Completes the index.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn finish(self) -> io::Result<W> {
        let mut sorted = self.sorter.finish()?;
        let pages = RefCell::new(self.pages);
        let top = write_state(&mut sorted, &pages)?;
        let mut pages = pages.into_inner();
        let mut trailer =
            Trailer { log_root: self.log.root(), top, erasures: pages.offset(), erasure_count: 0 };
        while let Some((write, by)) = sorted.next_if(|_| true)? {
            pages.write(&[&write[1..], &by[..]].concat())?;
            trailer.erasure_count += 1;
        }
        pages.finish(&trailer.encode())
    }
}

/// A complete subtree of the state tree whose top is not written yet.
struct Subtree {
    items: Vec<Item>,
    hash: Hash,
}

/// Writes the state tree and the earlier revisions of its keys, and returns the place of its top.
fn write_state<W: Write>(sorted: &mut Sorted, pages: &RefCell<PageWriter<W>>) -> io::Result<Place> {
    let mut tree = SortedBuilder::new(|d, left: io::Result<Subtree>, right: io::Result<Subtree>| {
        join(d, left?, right?, &mut pages.borrow_mut())
    });
    while let Some((key, mut write)) = sorted.next_if(|key| key.first() == Some(&WRITE))? {
        let earlier = pages.borrow().offset();
        while let Some((_, later)) = sorted.next_if(|next| next == key)? {
            pages.borrow_mut().write(&write[..8])?;
            write = later;
        }
        let (index, fixed) = write.split_first_chunk().ok_or(io::ErrorKind::InvalidData)?;
        let leaf = StateLeaf::new(LogIndex::from_be_bytes(*index), [fixed, &key[1..]].concat());
        let tip = StateTip::new(leaf.map_err(io::Error::other)?);
        let subtree = Subtree { hash: tip.hash(), items: vec![Item::Key(Newest { tip, earlier })] };
        tree.push(&key[1..], Ok(subtree)).map_err(io::Error::other)?;
    }
    let items = tree.finish().transpose()?.map(|top| top.items).unwrap_or_default();
    write_part(&items, &mut pages.borrow_mut())
}

fn join<W: Write>(
    d: u16,
    mut left: Subtree,
    mut right: Subtree,
    pages: &mut PageWriter<W>,
) -> io::Result<Subtree> {
    while left.items.len() + right.items.len() > PART_ITEMS {
        let larger = if left.items.len() >= right.items.len() { &mut left } else { &mut right };
        let place = write_part(&larger.items, pages)?;
        larger.items = vec![Item::Part { key: larger.items[0].key().to_vec(), hash: larger.hash, place }];
    }
    left.items.append(&mut right.items);
    Ok(Subtree { items: left.items, hash: branch_hash(d, &left.hash, &right.hash) })
}

fn write_part<W: Write>(items: &[Item], pages: &mut PageWriter<W>) -> io::Result<Place> {
    let mut bytes = Vec::new();
    items.iter().try_for_each(|item| item.encode(&mut bytes))?;
    let place = Place { offset: pages.offset(), length: bytes.len() as u64 };
    pages.write(&bytes).map(|()| place)
}
