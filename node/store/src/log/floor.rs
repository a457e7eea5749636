//! The floor: a record of what this node has promised, kept apart from the log.
//!
//! A log whose end was damaged or cut off looks like one whose last write a crash has interrupted. A node that came back
//! like that would have forgotten entries it acknowledged, or a vote it gave. So the floor is a file of its
//! own, synced for each group of writes before anybody is notified. At start the log is
//! compared with it ([`LogFault::ShorterThanPromised`] and the variants after it).
//!
//! **A small group takes one sync.** The floor then *carries* the frames that their segment has not synced, and a start puts
//! back what a power cut took of them. It is written twice in that case, since nothing else would tell of its loss.
//!
//! Layout: four slots of 4,096 bytes. A slot is `QRFLOOR1 ‖ length u32 ‖ LogFloor ‖ SHA-256 of all that`, padded with zeros.
//! Write number n goes to slot n mod 2, and its second copy two slots further: these are a *pair*. **If we crash** during a
//! write, a torn slot fails its hash and the newest whole one counts. That is enough, because nobody was notified of the group
//! whose floor was torn. A crash tears only one pair, so a file with broken slots in both is damaged, and refused. That finds any
//! stretch of damage that takes both copies, for a slot of the other pair lies between them.
//!
//! Release 0.1.0 makes, reads and writes only the first two slots.
//!
//! Whoever has the store open holds a lock on this file.

use std::{
    fs::{File, OpenOptions, TryLockError},
    io::Read,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use prost::Message;
use quorate_core::hash::sha256;
use quorate_proto::peer::v1 as pb;

use super::{
    fault::LogFault,
    records::RecordsState,
    segment::{Frames, Place},
    types::{LogId, Vote},
};

const MAGIC: &[u8; 8] = b"QRFLOOR1";
pub(super) const SLOT: usize = 4096;
const SLOTS: usize = 4;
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

/// One write of the floor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Slot {
    pub(super) sequence: u64,
    pub(super) promise: Promise,
    pub(super) carried: Option<Frames>,
}

/// What is in the place of a slot, in the order in which it is [cleared](Floor::clear): so a crash meanwhile leaves no
/// second pair broken, and no hole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Broken,
    Absent,
    Carrying,
    Plain,
}

/// The open floor file. Owned by the flush thread.
#[derive(Debug)]
pub(crate) struct Floor {
    path: PathBuf,
    file: File,
    newest: Slot,
    slots: [Condition; SLOTS],
}

impl Floor {
    /// Creates the file with an empty promise, synced.
    pub(crate) fn create(path: &Path) -> Result<(), LogFault> {
        let file = File::create(path).map_err(LogFault::io(path))?;
        let empty = Slot::default().encode();
        // Slot by slot: the kernel would keep one write as one large page, and count all of it as written each time.
        (0..SLOTS).try_for_each(|at| file.write_all_at(&empty, offset(at))).map_err(LogFault::io(path))?;
        file.sync_all().map_err(LogFault::io(path))
    }

    /// Opens and locks the file, and reads the newest whole slot.
    pub(crate) fn open(path: &Path) -> Result<Self, LogFault> {
        let file = locked(path)?;
        let mut bytes = Vec::with_capacity(SLOT * SLOTS);
        // A killed process may not have synced its last write, and a failed read says nothing about what is in the file.
        file.sync_data().and_then(|()| (&file).read_to_end(&mut bytes)).map_err(LogFault::io(path))?;
        let found: Vec<_> = bytes.chunks(SLOT).take(SLOTS).map(Slot::decode).collect();
        let slots = std::array::from_fn(|at| match found.get(at) {
            Some(Some(slot)) => slot.condition(),
            Some(None) => Condition::Broken,
            None => Condition::Absent,
        });
        let is_broken = |pair: usize| [slots[pair], slots[pair + 2]].contains(&Condition::Broken);
        let is_damaged = bytes.len() < 2 * SLOT || (is_broken(0) && is_broken(1));
        let newest = found.into_iter().flatten().max_by_key(|slot| slot.sequence).filter(|_| !is_damaged);
        let newest = newest.ok_or_else(|| LogFault::FloorUnreadable { path: path.to_owned() })?;
        Ok(Self { path: path.to_owned(), file, newest, slots })
    }

    /// The promise on disk.
    pub(crate) fn promise(&self) -> Promise {
        self.newest.promise
    }

    /// The frames that may be durable only here.
    pub(super) fn carried(&self) -> Option<&Frames> {
        self.newest.carried.as_ref()
    }

    /// Makes `promise` the one on disk, and returns when the disk has it. All that the segments hold has to be synced. Writes
    /// nothing if it is unchanged.
    pub(crate) fn raise(&mut self, promise: Promise) -> Result<(), LogFault> {
        if promise == self.promise() {
            return Ok(());
        }
        self.advance(promise, None)
    }

    /// The same if these frames, and no others, are not synced.
    pub(super) fn carry(&mut self, promise: Promise, frames: Frames) -> Result<(), LogFault> {
        self.advance(promise, Some(frames))
    }

    /// Leaves four whole slots without frames, which may hold values that are to be destroyed. The segments have to be synced.
    pub(super) fn clear(&mut self) -> Result<(), LogFault> {
        self.newest.carried = None;
        while let Some((condition, at)) = self.slots.into_iter().zip(0..).min()
            && condition != Condition::Plain
        {
            self.write(&[at])?;
        }
        Ok(())
    }

    fn advance(&mut self, promise: Promise, carried: Option<Frames>) -> Result<(), LogFault> {
        let (sequence, copies) = (self.newest.sequence.saturating_add(1), 1 + usize::from(carried.is_some()));
        let pair = if sequence.is_multiple_of(2) { [0, 2] } else { [1, 3] };
        self.newest = Slot { sequence, promise, carried };
        self.write(&pair[..copies])
    }

    /// Writes the newest floor to these slots, synced. After an error, nothing more may be written.
    fn write(&mut self, slots: &[usize]) -> Result<(), LogFault> {
        let bytes = self.newest.encode();
        for at in slots {
            self.file.write_all_at(&bytes, offset(*at)).map_err(LogFault::io(&self.path))?;
            self.slots[*at] = self.newest.condition();
        }
        self.file.sync_data().map_err(LogFault::io(&self.path))
    }
}

fn offset(slot: usize) -> u64 {
    (slot * SLOT) as u64
}

impl Drop for Floor {
    fn drop(&mut self) {
        // Closing would not do while a child process that is just being started shares the file.
        self.file.unlock().ok();
    }
}

fn locked(path: &Path) -> Result<File, LogFault> {
    let file = OpenOptions::new().read(true).write(true).open(path).map_err(LogFault::of_needed(path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(LogFault::InUse { path: path.to_owned() }),
        Err(TryLockError::Error(error)) => Err(LogFault::io(path)(error)),
    }
}

impl Slot {
    fn condition(&self) -> Condition {
        if self.carried.is_some() { Condition::Carrying } else { Condition::Plain }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let unsynced = self.carried.clone().map(|Frames { start, bytes }| pb::LogFrames {
            segment: start.segment,
            offset: start.offset,
            bytes,
        });
        let message = pb::LogFloor {
            sequence: self.sequence,
            last_log_id: self.promise.last.map(Into::into),
            vote: self.promise.vote.map(Into::into),
            records: Some(self.promise.records.into()),
            unsynced,
        };
        let length = u32::try_from(message.encoded_len()).unwrap_or(u32::MAX);
        let mut slot = Vec::with_capacity(SLOT);
        slot.extend_from_slice(MAGIC);
        slot.extend_from_slice(&length.to_be_bytes());
        message.encode_raw(&mut slot);
        let hash = sha256(&[&slot]);
        slot.extend_from_slice(hash.as_bytes());
        assert!(slot.len() <= SLOT, "a slot has room for any promise and the most frames");
        slot.resize(SLOT, 0);
        slot
    }

    /// `None` if it is torn or damaged.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let length = usize::try_from(u32::from_be_bytes(bytes.get(8..HEADER)?.try_into().ok()?)).ok()?;
        let end = HEADER.checked_add(length)?;
        let hashed = bytes.get(..end)?;
        let hash = bytes.get(end..end.checked_add(HASH)?)?;
        if !hashed.starts_with(MAGIC) || sha256(&[hashed]).as_bytes() != hash {
            return None;
        }
        let message = pb::LogFloor::decode(hashed.get(HEADER..)?).ok()?;
        let promise = Promise {
            last: message.last_log_id.map(Into::into),
            vote: message.vote.map(Into::into),
            records: message.records?.try_into().ok()?,
        };
        let carried = match message.unsynced {
            Some(frames) if frames.bytes.len() > Frames::MOST_BYTES => return None,
            Some(pb::LogFrames { segment, offset, bytes }) => {
                Some(Frames { start: Place { segment, offset }, bytes })
            }
            None => None,
        };
        Some(Self { sequence: message.sequence, promise, carried })
    }
}
