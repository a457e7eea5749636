//! Contents of transactions: what the log covers only by hashes, so that it can be erased.
//!
//! A transaction's contents are its meta and, for each operation, salt, attributes and value. They are in parts, one row
//! each. A row's key has the position of the first operation in it, so one value is read without the others. The first part
//! (position 0) also has the meta. A part may begin anywhere, but is made to begin where readers look first ([`likely_part`]).
//!
//! Erasing rewrites a row: the log index of the transaction with the erase takes the place of the bytes. Contents are
//! always read as they are now, whatever the size of the view: what was erased does not come back.
//!
//! Row, all integers big-endian: `format u8 = 1 ‖ meta (position 0 only) ‖ slots to the end of the row`.
//! Meta: `1 ‖ salt 16 ‖ len u32 ‖ bytes`, or `2 ‖ index u64` erased. Slot: `0` wrote nothing (a delete),
//! `1 ‖ salt 16 ‖ len u32 ‖ attributes ‖ len u32 ‖ value`, `2 ‖ index u64` erased, or `3` [erased in its trail](super::trails).

use bytes::Bytes;
use quorate_core::{entry::Operation, position::LogIndex};
use quorate_ledger::effects::Content;

use super::{database::Scan, ledger::LedgerView, options::Table, rows};
use crate::faults::StoreFault;

const FORMAT: u8 = 1;
const NOTHING: u8 = 0;
const PRESENT: u8 = 1;
const ERASED: u8 = 2;
const ERASED_IN_TRAIL: u8 = 3;
/// Bytes after which a part is closed.
const PART_BYTES: usize = 16 << 10;
/// Short values share a part in groups of this many.
const GROUP: u16 = 16;
/// From this length on, a value begins a part.
const LONG_VALUE: u32 = 1_000;
const SALT: usize = 16;

/// What is stored of a transaction's meta.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoredMeta {
    Present {
        /// The bytes of a `TransactionMeta`.
        meta: Bytes,
        salt: Bytes,
    },
    /// By the transaction at this log index.
    Erased { by: LogIndex },
}

/// What is stored of what an operation wrote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StoredContent {
    /// It wrote no value: a delete or an erase.
    Nothing,
    Present(Content),
    /// By the transaction at this log index.
    Erased {
        by: LogIndex,
    },
    /// By the erasure of its stand-in in the control ledger of its trail.
    ErasedInTrail,
}

/// Everything stored of a transaction besides its leaf and operations.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TransactionContents {
    pub meta: StoredMeta,
    /// One for each operation, in order.
    pub operations: Vec<StoredContent>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ContentsError {
    #[error("the row is not contents of format 1")]
    Malformed,
    #[error(
        "a salt has exactly 16 bytes, a value less than 4 GiB, and a transaction at most 4,096 operations"
    )]
    Unstorable,
}

/// Where the part with a value of this length begins, unless something long comes before it in its group. To ask for that row
/// reads one block of a file; to search for the last row before a position reads two, and looks into every sorted run.
pub(super) fn likely_part(position: u16, value_len: u32) -> u16 {
    if value_len < LONG_VALUE { position - position % GROUP } else { position }
}

impl StoredContent {
    /// Bytes of its slot, at most.
    fn slot_len(&self) -> usize {
        match self {
            Self::Present(content) => 9 + SALT + content.attributes.len() + content.value.len(),
            Self::Nothing | Self::Erased { .. } | Self::ErasedInTrail => 9,
        }
    }
}

/// The rows of a transaction's contents: the position of the first operation in each, and the row. `value_lens` are those
/// that the operations state: readers go by them, also where a value is erased.
pub(crate) fn encode(
    contents: TransactionContents,
    value_lens: impl Iterator<Item = u32>,
) -> Result<Vec<(u16, Vec<u8>)>, ContentsError> {
    let TransactionContents { meta, operations } = contents;
    let count = u16::try_from(operations.len()).map_err(|_| ContentsError::Unstorable)?;
    let part = |first: u16, end: u16| {
        encode_row((first == 0).then_some(&meta), &operations[usize::from(first)..usize::from(end)])
            .map(|row| (first, row))
    };
    let (mut rows, mut first, mut bytes) = (Vec::new(), 0, 0);
    for ((position, slot), value_len) in (0..count).zip(&operations).zip(value_lens) {
        if bytes >= PART_BYTES || likely_part(position, value_len) > first {
            rows.push(part(first, position)?);
            (first, bytes) = (position, 0);
        }
        bytes += slot.slot_len();
    }
    rows.push(part(first, count)?);
    Ok(rows)
}

pub(crate) fn encode_part(part: &Part) -> Result<Vec<u8>, ContentsError> {
    encode_row(part.meta.as_ref(), &part.slots)
}

fn encode_row(meta: Option<&StoredMeta>, slots: &[StoredContent]) -> Result<Vec<u8>, ContentsError> {
    let head = match meta {
        Some(StoredMeta::Present { meta, .. }) => 64 + meta.len(),
        Some(StoredMeta::Erased { .. }) | None => 64,
    };
    let mut row = Vec::with_capacity(head + slots.iter().map(StoredContent::slot_len).sum::<usize>());
    row.push(FORMAT);
    match meta {
        None => {}
        Some(StoredMeta::Present { meta, salt }) => {
            row.push(PRESENT);
            put_salt(&mut row, salt)?;
            put_bytes(&mut row, meta)?;
        }
        Some(StoredMeta::Erased { by }) => put_erased(&mut row, *by),
    }
    slots.iter().try_for_each(|slot| put_slot(&mut row, slot))?;
    Ok(row)
}

fn put_slot(row: &mut Vec<u8>, slot: &StoredContent) -> Result<(), ContentsError> {
    match slot {
        StoredContent::Nothing => row.push(NOTHING),
        StoredContent::Erased { by } => put_erased(row, *by),
        StoredContent::ErasedInTrail => row.push(ERASED_IN_TRAIL),
        StoredContent::Present(content) => {
            row.push(PRESENT);
            put_salt(row, &content.salt)?;
            put_bytes(row, &content.attributes)?;
            put_bytes(row, &content.value)?;
        }
    }
    Ok(())
}

fn put_erased(row: &mut Vec<u8>, by: LogIndex) {
    row.push(ERASED);
    row.extend_from_slice(&by.to_be_bytes());
}

fn put_salt(row: &mut Vec<u8>, salt: &[u8]) -> Result<(), ContentsError> {
    if salt.len() != SALT {
        return Err(ContentsError::Unstorable);
    }
    row.extend_from_slice(salt);
    Ok(())
}

fn put_bytes(row: &mut Vec<u8>, bytes: &[u8]) -> Result<(), ContentsError> {
    let len = u32::try_from(bytes.len()).map_err(|_| ContentsError::Unstorable)?;
    row.extend_from_slice(&len.to_be_bytes());
    row.extend_from_slice(bytes);
    Ok(())
}

/// A part of a transaction's contents: one row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Part {
    /// Only in the part at position 0.
    pub(crate) meta: Option<StoredMeta>,
    /// What the operations from the part's position on wrote.
    pub(crate) slots: Vec<StoredContent>,
}

/// Reads the part at `position`. Values share the memory of `row`.
pub(crate) fn decode(position: u16, row: Vec<u8>) -> Result<Part, ContentsError> {
    let row = Bytes::from(row);
    let (mut reader, share) = (Reader(&row), |bytes: &[u8]| row.slice_ref(bytes));
    let meta = reader.head(position, share)?;
    let mut slots = Vec::new();
    while !reader.0.is_empty() {
        slots.push(reader.slot(share)?);
    }
    Ok(Part { meta, slots })
}

/// Reads one slot of the part at `position`, and copies nothing else.
pub(super) fn decode_slot(position: u16, row: &[u8], slot: usize) -> Result<StoredContent, ContentsError> {
    let (mut reader, skip) = (Reader(row), |_: &[u8]| Bytes::new());
    reader.head(position, skip)?;
    for _ in 0..slot {
        reader.slot(skip)?;
    }
    reader.slot(Bytes::copy_from_slice)
}

/// The position of a part, from the key of its row.
fn position_of(key: &[u8]) -> u16 {
    u16::from_be_bytes(key.last_chunk().copied().unwrap_or_default())
}

/// The rest of a row. Callers say how the bytes that it finds are to be kept.
struct Reader<'r>(&'r [u8]);

impl<'r> Reader<'r> {
    fn take(&mut self, len: usize) -> Result<&'r [u8], ContentsError> {
        self.0.split_off(..len).ok_or(ContentsError::Malformed)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], ContentsError> {
        self.take(N)?.try_into().map_err(|_| ContentsError::Malformed)
    }

    fn bytes(&mut self) -> Result<&'r [u8], ContentsError> {
        let len = u32::from_be_bytes(self.array()?);
        self.take(usize::try_from(len).map_err(|_| ContentsError::Malformed)?)
    }

    fn index(&mut self) -> Result<LogIndex, ContentsError> {
        self.array().map(LogIndex::from_be_bytes)
    }

    /// What is before the slots.
    fn head(
        &mut self,
        position: u16,
        keep: impl Fn(&[u8]) -> Bytes,
    ) -> Result<Option<StoredMeta>, ContentsError> {
        if self.array()? != [FORMAT] {
            return Err(ContentsError::Malformed);
        }
        (position == 0).then(|| self.meta(keep)).transpose()
    }

    fn meta(&mut self, keep: impl Fn(&[u8]) -> Bytes) -> Result<StoredMeta, ContentsError> {
        match self.array()? {
            [PRESENT] => Ok(StoredMeta::Present { salt: keep(self.take(SALT)?), meta: keep(self.bytes()?) }),
            [ERASED] => Ok(StoredMeta::Erased { by: self.index()? }),
            _ => Err(ContentsError::Malformed),
        }
    }

    fn slot(&mut self, keep: impl Fn(&[u8]) -> Bytes) -> Result<StoredContent, ContentsError> {
        match self.array()? {
            [NOTHING] => Ok(StoredContent::Nothing),
            [PRESENT] => Ok(StoredContent::Present(Content {
                salt: keep(self.take(SALT)?),
                attributes: keep(self.bytes()?),
                value: keep(self.bytes()?),
            })),
            [ERASED] => Ok(StoredContent::Erased { by: self.index()? }),
            [ERASED_IN_TRAIL] => Ok(StoredContent::ErasedInTrail),
            _ => Err(ContentsError::Malformed),
        }
    }
}

impl LedgerView {
    /// The stored contents of the transaction at `index`; `None` if there is no transaction.
    pub fn contents(&self, index: LogIndex) -> Result<Option<TransactionContents>, StoreFault> {
        let Some(record) = self.record(index)? else {
            return Ok(None);
        };
        if record.operations.is_empty() {
            return Ok(None);
        }
        self.contents_of(index, record.operations.len()).map(Some)
    }

    fn contents_of(&self, index: LogIndex, operations: usize) -> Result<TransactionContents, StoreFault> {
        let prefix = rows::contents(self.id(), index);
        let rows = self.database.scan_prefix(Table::Contents, &prefix)?;
        ContentsScan { view: self, rows, ahead: None }.take(index, operations)
    }

    /// All contents of the ledger, in log order.
    pub(super) fn all_contents(&self) -> Result<ContentsScan<'_>, StoreFault> {
        let rows = self.database.scan_prefix(Table::Contents, &rows::ledger(self.id()))?;
        Ok(ContentsScan { view: self, rows, ahead: None })
    }

    /// What the operation at `position` of the transaction at `index` wrote. The operation must exist.
    pub fn content(&self, index: LogIndex, position: u16) -> Result<StoredContent, StoreFault> {
        self.with_row(index, position, |key, row, slot| decode_slot(position_of(key), row, slot))
    }

    /// The same, and mostly quicker, for a write whose value has this length.
    pub fn value(&self, index: LogIndex, position: u16, len: u32) -> Result<StoredContent, StoreFault> {
        let first = likely_part(position, len);
        let row = self.database.get(Table::Contents, &rows::contents_part(self.id(), index, first))?;
        // The part may end before the slot. If it is damaged instead, the search comes to it too, and says so.
        let found = row.and_then(|row| decode_slot(first, &row, (position - first).into()).ok());
        found.map_or_else(|| self.content(index, position), Ok)
    }

    /// The meta of the transaction at `index`, which must exist.
    pub fn meta(&self, index: LogIndex) -> Result<StoredMeta, StoreFault> {
        let (key, _, part) = self.part_at(index, 0)?;
        part.meta.ok_or_else(|| self.database.damaged(Table::Contents, &key, "the meta is missing"))
    }

    /// What the write of `key` at `index` wrote. The write must exist.
    pub fn written(&self, index: LogIndex, key: &[u8]) -> Result<StoredContent, StoreFault> {
        // The position of a key's newest write is stored.
        if let Some((leaf, position)) = self.stored(key)?
            && leaf.index() == index
        {
            let operation = Operation::decode(leaf.op()).map_err(|error| self.damaged_leaf(index, error))?;
            return self.value(index, position, operation.value_len);
        }
        let (_, at, mut part) = self.part_of_write(index, key)?;
        Ok(part.slots.swap_remove(at))
    }

    /// The part with what the write of `key` at `index` wrote: its row's key, the write's slot, and the part.
    pub(super) fn part_of_write(
        &self,
        index: LogIndex,
        key: &[u8],
    ) -> Result<(Vec<u8>, usize, Part), StoreFault> {
        let unwritten =
            || self.damaged_leaf(index, format!("key {} has to be written here", hex::encode(key)));
        if !self.size().contains(index) {
            return Err(unwritten());
        }
        let (position, _) = self.find_write(index, key)?.ok_or_else(unwritten)?;
        let position = u16::try_from(position).map_err(|error| self.damaged_leaf(index, error))?;
        self.part_at(index, position)
    }

    /// The part with what an operation wrote: its row's key, the operation's slot, and the part.
    pub(super) fn part_at(
        &self,
        index: LogIndex,
        position: u16,
    ) -> Result<(Vec<u8>, usize, Part), StoreFault> {
        self.with_row(index, position, |key, row, slot| {
            let part = decode(position_of(key), row.to_vec())?;
            (slot < part.slots.len()).then(|| (key.to_vec(), slot, part)).ok_or(ContentsError::Malformed)
        })
    }

    /// Calls `read` with the key and the row that have what an operation wrote, and the number of its slot.
    fn with_row<T>(
        &self,
        index: LogIndex,
        position: u16,
        read: impl FnOnce(&[u8], &[u8], usize) -> Result<T, ContentsError>,
    ) -> Result<T, StoreFault> {
        let wanted = rows::contents_part(self.id(), index, position);
        let missing = || self.database.damaged(Table::Contents, &wanted, "these contents are missing");
        let read = |key: &[u8], row: &[u8]| {
            let slot = position.checked_sub(position_of(key)).ok_or_else(missing)?;
            read(key, row, slot.into()).map_err(|error| self.database.damaged(Table::Contents, key, error))
        };
        let found = if position == 0 {
            self.database.get(Table::Contents, &wanted)?.map(|row| read(&wanted, &row)).transpose()?
        } else {
            self.database.last_up_to(Table::Contents, &rows::contents(self.id(), index), &wanted, read)?
        };
        found.ok_or_else(missing)
    }

    fn part(&self, key: &[u8], row: Vec<u8>) -> Result<(u16, Part), StoreFault> {
        let first = position_of(key);
        let part = decode(first, row);
        Ok((first, part.map_err(|error| self.database.damaged(Table::Contents, key, error))?))
    }
}

pub(super) struct ContentsScan<'v> {
    view: &'v LedgerView,
    rows: Scan<'v>,
    /// The next part, if it was read already: its log index, its position, and itself.
    ahead: Option<(LogIndex, u16, Part)>,
}

impl ContentsScan<'_> {
    /// The contents of the transaction at `index`, which must be the next one.
    pub(super) fn take(
        &mut self,
        index: LogIndex,
        operations: usize,
    ) -> Result<TransactionContents, StoreFault> {
        let view = self.view;
        let prefix = rows::contents(view.id(), index);
        let damaged = |problem: &str| view.database.damaged(Table::Contents, &prefix, problem);
        let (mut meta, mut slots) = (None, Vec::with_capacity(operations));
        while let Some((of, first, part)) = self.next()? {
            if of != index {
                self.ahead = Some((of, first, part));
                break;
            }
            if usize::from(first) != slots.len() {
                return Err(damaged("its rows do not follow each other"));
            }
            meta = meta.or(part.meta);
            slots.extend(part.slots);
        }
        if slots.len() != operations {
            let place = view.database.place(Table::Contents, &prefix);
            let found = format!("contents of {}", slots.len());
            return Err(StoreFault::mismatch(place, format!("contents of {operations} operations"), found));
        }
        let meta = meta.ok_or_else(|| damaged("the meta is missing"))?;
        Ok(TransactionContents { meta, operations: slots })
    }

    /// The log index of the next contents, `None` after the last.
    pub(super) fn peek(&mut self) -> Result<Option<LogIndex>, StoreFault> {
        self.ahead = self.next()?;
        Ok(self.ahead.as_ref().map(|(index, _, _)| *index))
    }

    fn next(&mut self) -> Result<Option<(LogIndex, u16, Part)>, StoreFault> {
        if let Some(ahead) = self.ahead.take() {
            return Ok(Some(ahead));
        }
        let view = self.view;
        self.rows.next(|key, row| {
            let index = key.get(4..).and_then(|rest| rest.first_chunk::<8>()).copied().unwrap_or_default();
            let (first, part) = view.part(key, row.to_vec())?;
            Ok((LogIndex::from_be_bytes(index), first, part))
        })
    }
}
