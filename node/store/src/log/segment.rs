//! Segments: numbered files to which changes are appended, each in a frame.
//!
//! A frame is `length u32 ‖ change ‖ checksum`. The checksum covers the number of the segment and the frame's offset in
//! it too. Only the newest segment is appended to, and a segment is removed only as a whole.

use std::{
    fs::{self, File},
    io::{self, BufReader, Read, Seek, SeekFrom},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use prost::Message;

use super::{
    change::Change,
    checksum::{CHECKSUM, checked, checksum, count_checked},
    fault::LogFault,
    identity::sync_directory,
};
use crate::{removal, uncached};

const LENGTH: usize = size_of::<u32>();
const READ_AHEAD: usize = 256 << 10;
/// [`Reader::read_many`] takes no further frame once it has so many, or so many bytes.
pub(super) const MANY_FRAMES: usize = 1_024;
const MANY_BYTES: u64 = 16 << 20;

/// Where a frame begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) segment: u64,
    pub(super) offset: u64,
}

impl Place {
    fn key(self) -> Vec<u8> {
        [self.segment.to_be_bytes(), self.offset.to_be_bytes()].concat()
    }
}

/// A copy of a few consecutive frames.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Frames {
    pub(super) start: Place,
    pub(super) bytes: Bytes,
}

impl Frames {
    /// What a slot of the floor has room for.
    pub(super) const MOST_BYTES: usize = 3_900;

    /// The bytes from `place` on, if it is among them.
    pub(super) fn rest(&self, place: Place) -> Option<&[u8]> {
        let skipped = usize::try_from(place.offset.checked_sub(self.start.offset)?).ok()?;
        self.bytes.get(skipped..).filter(|rest| place.segment == self.start.segment && !rest.is_empty())
    }
}

/// Appends to `out` the frame of a change that will be at `place`.
pub(super) fn frame(change: &Change, place: Place, out: &mut Vec<u8>) {
    let message = change.message();
    let (start, length) = (out.len(), message.encoded_len());
    out.reserve(LENGTH + length + CHECKSUM);
    out.extend_from_slice(&u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes());
    message.encode_raw(out);
    let sum = checksum(&place.key(), &out[start + LENGTH..]);
    out.extend_from_slice(&sum);
}

/// The folder of the segments.
#[derive(Clone, Debug)]
pub(super) struct Folder(PathBuf);

impl Folder {
    pub(super) fn of_store(dir: &Path) -> Self {
        Self(dir.join("segments"))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn path_of(&self, segment: u64) -> PathBuf {
        self.0.join(format!("{segment:012}.log"))
    }

    /// Ascending. Files with other names are not ours.
    pub(super) fn numbers(&self) -> Result<Vec<u64>, LogFault> {
        let mut numbers = Vec::new();
        for entry in fs::read_dir(&self.0).map_err(LogFault::of_needed(&self.0))? {
            let path = entry.map_err(LogFault::io(&self.0))?.path();
            let number = path.file_stem().and_then(|stem| stem.to_str()?.parse().ok());
            numbers.extend(number.filter(|number| self.path_of(*number) == path));
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Has the kernel drop its copy of a synced segment, if that is still there.
    pub(super) fn evict(&self, segment: u64) {
        if let Ok(file) = File::open(self.path_of(segment)) {
            uncached::evict(&file);
        }
    }

    /// Removes a segment for good.
    pub(super) fn remove(&self, segment: u64) -> Result<(), LogFault> {
        let path = self.path_of(segment);
        match removal::remove_file(&path) {
            // A segment that came back shorter after a crash would look damaged.
            Ok(removed) => sync_directory(&self.0).map(|()| removed.free()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(LogFault::io(path)(error)),
        }
    }
}

/// The segment that is appended to. Clones sync the same file, and know its end as it was.
#[derive(Clone, Debug)]
pub(super) struct Appender {
    path: Arc<Path>,
    file: Arc<File>,
    end: Place,
    /// What was appended since the last sync began; `None` if that is more than [`Frames`] hold, or includes the head.
    unsynced: Option<Vec<u8>>,
}

impl Appender {
    /// An empty segment, whose name is durable.
    pub(super) fn create(folder: &Folder, segment: u64) -> Result<Self, LogFault> {
        let path = folder.path_of(segment);
        let file = File::create_new(&path).map_err(LogFault::io(&path))?;
        sync_directory(folder.path())?;
        Ok(Self {
            path: path.into(),
            file: Arc::new(file),
            end: Place { segment, offset: 0 },
            unsynced: None,
        })
    }

    /// Goes on at `end`, which is behind the frames `restored`. What lies behind it is cut off, durably: new frames might otherwise
    /// end just where an old one begins.
    pub(super) fn resume(folder: &Folder, end: Place, restored: &[u8]) -> Result<Self, LogFault> {
        let path = folder.path_of(end.segment);
        let file = File::options().write(true).open(&path).map_err(LogFault::io(&path))?;
        file.set_len(end.offset).map_err(LogFault::io(&path))?;
        file.write_all_at(restored, end.offset - restored.len() as u64).map_err(LogFault::io(&path))?;
        let appender = Self { path: path.into(), file: Arc::new(file), end, unsynced: Some(Vec::new()) };
        appender.sync().map(|()| appender)
    }

    pub(super) fn end(&self) -> Place {
        self.end
    }

    /// Writes without a sync, and says where each change is.
    pub(super) fn append(&mut self, changes: &[Change]) -> Result<Vec<Place>, LogFault> {
        let (mut bytes, mut places, mut end) = (Vec::new(), Vec::with_capacity(changes.len()), self.end);
        for change in changes {
            places.push(end);
            frame(change, end, &mut bytes);
            end.offset = self.end.offset + bytes.len() as u64;
        }
        self.file.write_all_at(&bytes, self.end.offset).map_err(LogFault::io(&*self.path))?;
        self.end = end;
        match &mut self.unsynced {
            Some(unsynced) if unsynced.len() + bytes.len() <= Frames::MOST_BYTES => unsynced.extend(bytes),
            unsynced => *unsynced = None,
        }
        Ok(places)
    }

    /// The frames that no sync covers, if there are some, and few enough.
    pub(super) fn unsynced(&self) -> Option<Frames> {
        let bytes = self.unsynced.as_deref().filter(|bytes| !bytes.is_empty())?;
        let start = Place { offset: self.end.offset - bytes.len() as u64, ..self.end };
        Some(Frames { start, bytes: Bytes::copy_from_slice(bytes) })
    }

    /// A clone, which the caller has to sync.
    pub(super) fn begin_sync(&mut self) -> Self {
        self.unsynced = Some(Vec::new());
        self.clone()
    }

    pub(super) fn sync(&self) -> Result<(), LogFault> {
        self.file.sync_data().map_err(LogFault::io(&*self.path))?;
        #[cfg(test)]
        synced::note(&self.path, self.end.offset);
        Ok(())
    }
}

/// Reads the frames of one segment, as far as it went when it was opened.
#[derive(Debug)]
pub(super) struct Reader {
    path: PathBuf,
    file: BufReader<File>,
    length: u64,
    next: Place,
}

impl Reader {
    pub(super) fn open(folder: &Folder, segment: u64) -> Result<Self, LogFault> {
        let path = folder.path_of(segment);
        let file = File::open(&path).map_err(LogFault::of_needed(&path))?;
        let length = file.metadata().map_err(LogFault::io(&path))?.len();
        let (file, next) = (BufReader::with_capacity(READ_AHEAD, file), Place { segment, offset: 0 });
        Ok(Self { path, file, length, next })
    }

    /// Syncs the segment, which a killed process may not have done.
    pub(super) fn sync(&self) -> Result<(), LogFault> {
        self.file.get_ref().sync_data().map_err(LogFault::io(&self.path))
    }

    /// Reads what the disk has, not the kernel's copy: that hides damage, and keeps what a failed sync has lost.
    pub(super) fn bypass_cache(&self) {
        uncached::evict(self.file.get_ref());
    }

    /// Where the next frame begins.
    pub(super) fn place(&self) -> Place {
        self.next
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.next.offset >= self.length
    }

    pub(super) fn length(&self) -> u64 {
        self.length
    }

    /// The changes at these offsets, where there have to be some. Their checksums are computed together. Nothing more may be read.
    pub(super) fn expect_at(&mut self, offsets: impl Iterator<Item = u64>) -> Result<Vec<Change>, LogFault> {
        let (offsets, mut frames): (Vec<_>, _) = (offsets.collect(), Vec::new());
        for &offset in &offsets {
            let distance = offset.cast_signed() - self.next.offset.cast_signed();
            self.file.seek_relative(distance).map_err(LogFault::io(&self.path))?;
            let stored = unchecked_frame(&mut self.file, self.length.saturating_sub(offset));
            let Some(stored) = stored.map_err(LogFault::io(&self.path))? else { break };
            self.next.offset = offset + (LENGTH + stored.len()) as u64;
            frames.push((Place { offset, ..self.next }.key(), stored));
        }
        if let Some(broken) = offsets.get(count_checked(&frames)) {
            return Err(LogFault::Checksum { row: self.name_of(*broken) });
        }
        let change = |(offset, (_, stored)): (u64, (_, Vec<u8>))| {
            self.next.offset = offset;
            self.take(&stored[..stored.len() - CHECKSUM])
        };
        offsets.into_iter().zip(frames).map(change).collect()
    }

    /// The next change. `None` if there is no whole frame with its checksum: nothing more may be read then.
    pub(super) fn read(&mut self) -> Result<Option<Change>, LogFault> {
        let left = self.length.saturating_sub(self.next.offset);
        let found = unframe(&mut self.file, left, self.next).map_err(LogFault::io(&self.path))?;
        found.map(|bytes| self.take(&bytes)).transpose()
    }

    /// The next changes, each with the place where its frame ends; none if [`Reader::read`] would find none. Their checksums
    /// are computed together, which is quicker on a processor that hashes in lanes.
    pub(super) fn read_many(&mut self) -> Result<Vec<(Change, Place)>, LogFault> {
        let mut frames = self.unchecked_frames().map_err(LogFault::io(&self.path))?;
        frames.truncate(count_checked(&frames));
        let change =
            |(_, stored): (_, Vec<u8>)| Ok((self.take(&stored[..stored.len() - CHECKSUM])?, self.next));
        let changes = frames.into_iter().map(change).collect::<Result<_, LogFault>>()?;
        // The file may have been read beyond a broken frame.
        self.file.seek(SeekFrom::Start(self.next.offset)).map_err(LogFault::io(&self.path))?;
        Ok(changes)
    }

    /// What look like the next frames: the keys of their places, and their contents with the checksums.
    fn unchecked_frames(&mut self) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let (mut frames, mut place) = (Vec::new(), self.next);
        while frames.len() < MANY_FRAMES
            && place.offset - self.next.offset < MANY_BYTES
            && let Some(stored) = unchecked_frame(&mut self.file, self.length.saturating_sub(place.offset))?
        {
            let key = place.key();
            place.offset += (LENGTH + stored.len()) as u64;
            frames.push((key, stored));
        }
        Ok(frames)
    }

    /// The next change from a copy, where the segment has none.
    pub(super) fn read_copy(&mut self, copy: &Frames) -> Result<Option<Change>, LogFault> {
        let mut rest = copy.rest(self.next).unwrap_or_default();
        let left = rest.len() as u64;
        let found = unframe(&mut rest, left, self.next).map_err(LogFault::io(&self.path))?;
        found.map(|bytes| self.take(&bytes)).transpose()
    }

    /// Goes on behind the next frame, which has these contents.
    fn take(&mut self, bytes: &[u8]) -> Result<Change, LogFault> {
        let change = Change::decode(bytes).map_err(|why| LogFault::undecodable(&self.name(), why))?;
        self.next.offset += (LENGTH + bytes.len() + CHECKSUM) as u64;
        Ok(change)
    }

    /// The next change, where there has to be one.
    pub(super) fn expect(&mut self) -> Result<Change, LogFault> {
        self.read()?.ok_or_else(|| LogFault::Checksum { row: self.name() })
    }

    /// Of the next frame, for messages.
    pub(super) fn name(&self) -> String {
        self.name_of(self.next.offset)
    }

    pub(super) fn name_of(&self, offset: u64) -> String {
        format!("{} at byte {offset}", self.path.display())
    }
}

/// The contents of the frame at `place`, if it lies within the `left` bytes that follow and matches its checksum.
pub(super) fn unframe(from: &mut impl Read, left: u64, place: Place) -> io::Result<Option<Vec<u8>>> {
    Ok(unchecked_frame(from, left)?.and_then(|mut stored| {
        stored.truncate(checked(&place.key(), &stored)?.len());
        Some(stored)
    }))
}

/// The contents and the checksum of the next frame, if it lies within the `left` bytes that follow.
fn unchecked_frame(from: &mut impl Read, left: u64) -> io::Result<Option<Vec<u8>>> {
    let Some(room) = left.checked_sub((LENGTH + CHECKSUM) as u64) else { return Ok(None) };
    let mut length = [0; LENGTH];
    from.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length);
    if u64::from(length) > room {
        return Ok(None);
    }
    let mut bytes = vec![0; length as usize + CHECKSUM];
    from.read_exact(&mut bytes)?;
    Ok(Some(bytes))
}

/// How much of each segment a power cut would leave.
#[cfg(test)]
pub(super) mod synced {
    use std::{
        collections::BTreeMap,
        path::{Path, PathBuf},
        sync::Mutex,
    };

    static LENGTHS: Mutex<BTreeMap<PathBuf, u64>> = Mutex::new(BTreeMap::new());

    pub(super) fn note(path: &Path, length: u64) {
        LENGTHS.lock().unwrap().insert(path.to_owned(), length);
    }

    pub(in super::super) fn length(path: &Path) -> u64 {
        LENGTHS.lock().unwrap().get(path).copied().unwrap_or(0)
    }
}
