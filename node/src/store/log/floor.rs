//! The floor: a record of what this node has promised, kept apart from the log.
//!
//! A log whose end was damaged or cut off looks like one whose last write a crash has interrupted. A node that came back
//! like that would have forgotten entries it acknowledged, or a vote it gave. So the floor is a file of its
//! own, synced after each group of writes has reached the disk and before anybody is notified. At start the log is
//! compared with it ([`LogFault::ShorterThanPromised`] and the variants after it).
//!
//! Layout: two slots of 4,096 bytes, allocated once. A slot is `QRFLOOR1 ‖ length u32 ‖ LogFloor ‖ SHA-256 of all
//! that`, padded with zeros. Write number n goes to slot n mod 2. **If we crash** during a write, the torn slot fails
//! its hash and the other one, the previous floor, counts. That is enough, because nobody was notified of the group
//! whose floor was torn.
//!
//! Whoever has the store open holds a lock on this file.

use std::{
    fs::{File, OpenOptions, TryLockError},
    io::Read,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use prost::Message;
use quorate_proto::peer::v1 as pb;
use sha2::{Digest, Sha256};

use super::{
    fault::LogFault,
    records::RecordsState,
    types::{LogId, Vote},
};

const MAGIC: &[u8; 8] = b"QRFLOOR1";
const SLOT: usize = 4096;
const HEADER: usize = 12;
const HASH: usize = 32;

/// What was promised. It only moves forward, except that a truncation lowers `last` first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Promise {
    /// The last entry acknowledged as durable.
    pub(crate) last: Option<LogId>,
    /// The vote as last saved.
    pub(crate) vote: Option<Vote>,
    /// The durable records as last acknowledged.
    pub(crate) records: RecordsState,
}

/// The open floor file. Owned by the flush thread.
#[derive(Debug)]
pub(crate) struct Floor {
    path: PathBuf,
    file: File,
    sequence: u64,
    promise: Promise,
}

impl Floor {
    /// Creates the file with an empty promise, synced.
    pub(crate) fn create(path: &Path) -> Result<(), LogFault> {
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .open(path)
            .map_err(LogFault::io(path))?;
        file.write_all_at(&[0; SLOT * 2], 0).map_err(LogFault::io(path))?;
        let mut floor = Self { path: path.to_owned(), file, sequence: 0, promise: Promise::default() };
        floor.write(Promise::default())?;
        floor.file.sync_all().map_err(LogFault::io(path))
    }

    /// Opens and locks the file, and reads the newer readable slot.
    pub(crate) fn open(path: &Path) -> Result<Self, LogFault> {
        let file = locked(path)?;
        let mut bytes = Vec::with_capacity(SLOT * 2);
        // A failed read says nothing about what is in the file.
        (&file).read_to_end(&mut bytes).map_err(LogFault::io(path))?;
        let newest = bytes.chunks(SLOT).filter_map(read_slot).max_by_key(|(sequence, _)| *sequence);
        let (sequence, promise) =
            newest.ok_or_else(|| LogFault::FloorUnreadable { path: path.to_owned() })?;
        Ok(Self { path: path.to_owned(), file, sequence, promise })
    }

    /// The promise on disk.
    pub(crate) fn promise(&self) -> Promise {
        self.promise
    }

    /// Makes `promise` the one on disk, and returns when the disk has it. Writes nothing if it is unchanged.
    pub(crate) fn raise(&mut self, promise: Promise) -> Result<(), LogFault> {
        if promise == self.promise {
            return Ok(());
        }
        self.write(promise)
    }

    fn write(&mut self, promise: Promise) -> Result<(), LogFault> {
        let sequence = self.sequence.saturating_add(1);
        let slot = encode_slot(sequence, &promise);
        let at = if sequence.is_multiple_of(2) { 0 } else { SLOT as u64 };
        self.file.write_all_at(&slot, at).map_err(LogFault::io(&self.path))?;
        self.file.sync_data().map_err(LogFault::io(&self.path))?;
        self.sequence = sequence;
        self.promise = promise;
        Ok(())
    }
}

impl Drop for Floor {
    fn drop(&mut self) {
        // Closing would not do while a child process that is just being started shares the file.
        self.file.unlock().ok();
    }
}

fn locked(path: &Path) -> Result<File, LogFault> {
    let file = OpenOptions::new().read(true).write(true).open(path).map_err(LogFault::io(path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(LogFault::InUse { path: path.to_owned() }),
        Err(TryLockError::Error(error)) => Err(LogFault::io(path)(error)),
    }
}

pub(super) fn encode_slot(sequence: u64, promise: &Promise) -> Vec<u8> {
    let message = pb::LogFloor {
        sequence,
        last_log_id: promise.last.map(Into::into),
        vote: promise.vote.map(Into::into),
        records: Some(promise.records.into()),
    };
    let body = message.encode_to_vec();
    let length = u32::try_from(body.len()).unwrap_or(u32::MAX);
    let mut slot = Vec::with_capacity(SLOT);
    slot.extend_from_slice(MAGIC);
    slot.extend_from_slice(&length.to_be_bytes());
    slot.extend_from_slice(&body);
    let hash = Sha256::digest(&slot);
    slot.extend_from_slice(&hash);
    slot.resize(SLOT, 0);
    slot
}

/// The content of a slot; `None` if it is torn or damaged.
pub(super) fn read_slot(bytes: &[u8]) -> Option<(u64, Promise)> {
    let length = usize::try_from(u32::from_be_bytes(bytes.get(8..HEADER)?.try_into().ok()?)).ok()?;
    let end = HEADER.checked_add(length)?;
    let hashed = bytes.get(..end)?;
    let hash = bytes.get(end..end.checked_add(HASH)?)?;
    if !hashed.starts_with(MAGIC) || Sha256::digest(hashed).as_slice() != hash {
        return None;
    }
    let message = pb::LogFloor::decode(hashed.get(HEADER..)?).ok()?;
    let promise = Promise {
        last: message.last_log_id.map(Into::into),
        vote: message.vote.map(Into::into),
        records: message.records?.try_into().ok()?,
    };
    Some((message.sequence, promise))
}
