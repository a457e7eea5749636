//! Writes the index of an archived ledger, in one pass over its log and in bounded memory.
//!
//! It sorts more records than fit into memory: sorted runs go into a temporary file, and are merged in one pass.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::io::{self, BufWriter, Read as _, SeekFrom, Write};
use std::ops::Range;

use quorate_core::entry::{OpKind, Operation};
use quorate_core::hash::{Hash, leaf_hash, node_hash};
use quorate_core::position::LogIndex;
use quorate_core::state_tree::{SortedBuilder, StateLeaf, StateTip, Tip as _, branch_hash};
use quorate_core::tree::Frontier;

use super::layout::{Item, Newest, PART_ITEMS, Place, Trailer, erased_write};
use super::pages::{PageWriter, damaged};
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

/// A key and a value, each of less than 64 KiB. Records are ordered by both.
pub(super) type Record = (Vec<u8>, Vec<u8>);

/// The memory that a record takes besides its bytes.
const OVERHEAD: usize = 80;

pub(super) struct Sorter {
    file: Box<dyn TemporaryFile>,
    /// The memory for one run, and for the buffers of all runs together.
    memory: usize,
    records: Vec<Record>,
    used: usize,
    runs: Vec<Range<u64>>,
}

/// What is left of a run.
struct Run {
    unread: Range<u64>,
    buffer: VecDeque<u8>,
}

/// The records in order.
pub(super) struct Sorted {
    file: Box<dyn TemporaryFile>,
    runs: Vec<Run>,
    buffer_bytes: usize,
    /// The next record of each run.
    heads: BinaryHeap<Reverse<(Record, usize)>>,
}

impl Sorter {
    pub(super) fn new(file: Box<dyn TemporaryFile>, memory: usize) -> Self {
        Self { file, memory, records: Vec::new(), used: 0, runs: Vec::new() }
    }

    pub(super) fn push(&mut self, record: Record) -> io::Result<()> {
        self.used += record.0.len() + record.1.len() + OVERHEAD;
        self.records.push(record);
        if self.used >= self.memory { self.end_run() } else { Ok(()) }
    }

    fn end_run(&mut self) -> io::Result<()> {
        self.records.sort_unstable();
        let start = self.runs.last().map_or(0, |run| run.end);
        let mut end = start;
        let mut out = BufWriter::new(&mut self.file);
        for field in self.records.drain(..).flat_map(<[Vec<u8>; 2]>::from) {
            out.write_all(&u16::try_from(field.len()).map_err(io::Error::other)?.to_be_bytes())?;
            out.write_all(&field)?;
            end += 2 + field.len() as u64;
        }
        out.flush()?;
        self.runs.push(start..end);
        self.used = 0;
        Ok(())
    }

    pub(super) fn finish(mut self) -> io::Result<Sorted> {
        self.end_run()?;
        let count = self.runs.len();
        let mut sorted = Sorted {
            file: self.file,
            runs: self.runs.into_iter().map(|unread| Run { unread, buffer: VecDeque::new() }).collect(),
            buffer_bytes: (self.memory / count).clamp(2 << 10, 16 << 10),
            heads: BinaryHeap::new(),
        };
        (0..count).try_for_each(|run| sorted.advance(run))?;
        Ok(sorted)
    }
}

impl Sorted {
    /// Returns the next record if `is_wanted` accepts its key.
    pub(super) fn next_if(&mut self, is_wanted: impl Fn(&[u8]) -> bool) -> io::Result<Option<Record>> {
        if !self.heads.peek().is_some_and(|Reverse(((key, _), _))| is_wanted(key)) {
            return Ok(None);
        }
        let Some(Reverse((record, run))) = self.heads.pop() else { return Ok(None) };
        self.advance(run)?;
        Ok(Some(record))
    }

    fn advance(&mut self, run: usize) -> io::Result<()> {
        if !self.runs[run].unread.is_empty() || !self.runs[run].buffer.is_empty() {
            let record = (self.field(run)?, self.field(run)?);
            self.heads.push(Reverse((record, run)));
        }
        Ok(())
    }

    fn field(&mut self, run: usize) -> io::Result<Vec<u8>> {
        let mut length = [0; 2];
        self.read(run, &mut length)?;
        let mut field = vec![0; usize::from(u16::from_be_bytes(length))];
        self.read(run, &mut field)?;
        Ok(field)
    }

    fn read(&mut self, run: usize, into: &mut [u8]) -> io::Result<()> {
        let Run { unread, buffer } = &mut self.runs[run];
        if buffer.len() < into.len() {
            let left = usize::try_from(unread.end - unread.start).unwrap_or(usize::MAX);
            let mut more = vec![0; self.buffer_bytes.max(into.len()).min(left)];
            self.file.seek(SeekFrom::Start(unread.start))?;
            self.file.read_exact(&mut more)?;
            unread.start += more.len() as u64;
            buffer.reserve_exact(more.len());
            buffer.extend(&more);
        }
        buffer.read_exact(into)
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::sha256;

    use super::*;

    #[test]
    fn records_come_back_in_order_from_any_number_of_runs() {
        let record = |number: usize| {
            let key = sha256(&[&number.to_be_bytes()]).as_bytes()[..number % 3].to_vec();
            (key, vec![1; number * 37 % 3_000])
        };
        for (count, memory) in [(0, 1), (1, 1), (500, 1), (500, 20_000), (500, usize::MAX)] {
            let mut expected: Vec<Record> = (0..count).map(record).collect();
            let mut sorter = Sorter::new(Box::new(io::Cursor::new(Vec::new())), memory);
            expected.iter().for_each(|record| sorter.push(record.clone()).unwrap());
            let mut sorted = sorter.finish().unwrap();
            expected.sort();
            assert!(
                std::iter::from_fn(|| sorted.next_if(|_| true).unwrap()).eq(expected),
                "{count}, {memory}"
            );
        }
    }
}
