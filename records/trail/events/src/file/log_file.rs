//! One open file, plain or compressed with gzip.
//!
//! A truncated file can grow past the old offset before the next read, so its size proves nothing. Each read therefore checks that the
//! first bytes and those before the offset are unchanged. These bytes are only ever kept in memory.

use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind, Read as _, Seek as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use flate2::read::MultiGzDecoder;

use crate::position::Stamp;

/// The number of bytes that are compared at the start and before the offset.
const WINDOW: usize = 4_096;
/// The modulus of the length in a gzip file.
pub(super) const SHORT: u64 = 1 << 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Identity {
    pub(super) inode: u64,
    /// Zero if the file system does not record it.
    pub(super) created_ns: u64,
}

pub(super) enum Progress {
    Data(usize),
    End,
    Truncated,
}

pub(super) struct LogFile {
    pub(super) path: PathBuf,
    pub(super) identity: Identity,
    /// The number of bytes read, after decompression.
    pub(super) offset: u64,
    /// The modification time when it was opened, and at the last read.
    pub(super) first_modified_ns: u64,
    pub(super) modified_ns: u64,
    pub(super) head: Vec<u8>,
    tail: Vec<u8>,
    file: File,
    gzip: Option<MultiGzDecoder<File>>,
}

impl Identity {
    pub(super) fn of(metadata: &Metadata) -> Self {
        Self { inode: metadata.ino(), created_ns: nanoseconds(metadata.created()) }
    }

    pub(super) const fn of_stamp(stamp: &Stamp) -> Self {
        Self { inode: stamp.inode, created_ns: stamp.created_ns }
    }
}

pub(super) fn modified_ns(metadata: &Metadata) -> u64 {
    nanoseconds(metadata.modified())
}

fn nanoseconds(time: io::Result<SystemTime>) -> u64 {
    let since = time.ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    since.and_then(|since| since.as_nanos().try_into().ok()).unwrap_or_default()
}

impl LogFile {
    /// Returns `None` if there is no such file.
    pub(super) fn open(path: &Path) -> io::Result<Option<Self>> {
        let mut file = match File::open(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        let metadata = file.metadata()?;
        let (mut head, mut gzip) = (read_at(&file, 0, WINDOW)?, None);
        if head.starts_with(b"\x1f\x8b") {
            head.clear();
            MultiGzDecoder::new(&file).take(WINDOW as u64).read_to_end(&mut head)?;
            file.rewind()?;
            gzip = Some(MultiGzDecoder::new(file.try_clone()?));
        }
        Ok(Some(Self {
            path: path.to_owned(),
            identity: Identity::of(&metadata),
            offset: 0,
            first_modified_ns: modified_ns(&metadata),
            modified_ns: modified_ns(&metadata),
            head,
            tail: Vec::new(),
            file,
            gzip,
        }))
    }

    pub(super) fn is_removed(&self) -> io::Result<bool> {
        Ok(self.file.metadata()?.nlink() == 0)
    }

    /// The present length of the content modulo 2³², which is all that gzip stores.
    pub(super) fn short_length(&self) -> io::Result<u64> {
        let size = self.file.metadata()?.len();
        if self.gzip.is_none() {
            return Ok(size % SHORT);
        }
        let trailer = read_at(&self.file, size.saturating_sub(4), 4)?;
        Ok(trailer.try_into().map_or(0, u32::from_le_bytes).into())
    }

    pub(super) fn has_grown(&self) -> io::Result<bool> {
        Ok(self.file.metadata()?.len() > self.offset)
    }

    pub(super) const fn is_compressed(&self) -> bool {
        self.gzip.is_some()
    }

    /// Only Linux tells, and only about the processes that the caller may inspect.
    pub(super) fn is_open_for_writing(&self) -> bool {
        let entries = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
        let name = self.path.canonicalize().ok();
        let mut links = entries("/proc".into()).flat_map(|process| entries(process.path().join("fd")));
        // The name is compared first, because following a link to another file can block on a network file system.
        links.any(|link| {
            link.metadata().is_ok_and(|metadata| metadata.mode() & 0o200 != 0)
                && fs::read_link(link.path())
                    .is_ok_and(|target| target.file_name() == name.as_deref().and_then(Path::file_name))
                && fs::metadata(link.path()).is_ok_and(|metadata| Identity::of(&metadata) == self.identity)
        })
    }

    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<Progress> {
        let length = if let Some(gzip) = &mut self.gzip {
            gzip.read(buffer)?
        } else {
            // The comparison comes last, so that it notices a truncation at any time before or during the read.
            let length = self.file.read_at(buffer, self.offset)?;
            let modified = modified_ns(&self.file.metadata()?);
            let head = read_at(&self.file, 0, WINDOW)?;
            let tail = read_at(&self.file, self.offset - self.tail.len() as u64, self.tail.len())?;
            let is_in_head = self.offset > 0 || head.starts_with(&buffer[..length.min(WINDOW)]);
            if !head.starts_with(&self.head) || tail != self.tail || !is_in_head {
                return Ok(Progress::Truncated);
            }
            (self.head, self.modified_ns) = (head, modified);
            length
        };
        self.offset += length as u64;
        self.tail.extend_from_slice(&buffer[length.saturating_sub(WINDOW)..length]);
        self.tail.drain(..self.tail.len().saturating_sub(WINDOW));
        Ok(if length == 0 { Progress::End } else { Progress::Data(length) })
    }

    /// Passes the data up to `offset` to `each`. Returns false if the file ends before it, or as soon as `each` does.
    pub(super) fn read_to(&mut self, offset: u64, mut each: impl FnMut(&[u8]) -> bool) -> io::Result<bool> {
        let mut buffer = vec![0; 16 * WINDOW];
        while self.offset < offset {
            let wanted =
                usize::try_from(offset - self.offset).map_or(buffer.len(), |left| left.min(buffer.len()));
            match self.read(&mut buffer[..wanted])? {
                Progress::Data(length) if each(&buffer[..length]) => {}
                _ => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Moves a newly opened file to `offset`. Returns false if it is shorter.
    pub(super) fn skip_to(&mut self, offset: u64) -> io::Result<bool> {
        if self.gzip.is_none() {
            self.offset = offset.saturating_sub(WINDOW as u64);
        }
        self.read_to(offset, |_| true)
    }

    /// Moves a newly opened file to the offset of `other`, and returns whether it has the content that was read from `other`.
    pub(super) fn continues(&mut self, other: &Self) -> io::Result<bool> {
        Ok(self.starts_like(other) && self.skip_to(other.offset)? && self.tail == other.tail)
    }

    /// Whether all of this newly opened file is the start of `other`, which is newly opened too.
    pub(super) fn is_start_of(&mut self, other: &mut Self) -> io::Result<bool> {
        if self.head.is_empty() || !other.head.starts_with(&self.head) {
            return Ok(self.head.is_empty());
        }
        let end = if self.gzip.is_some() { u64::MAX } else { self.file.metadata()?.len() };
        self.skip_to(end)?;
        other.continues(self)
    }

    pub(super) fn starts_like(&self, other: &Self) -> bool {
        let common = self.head.len().min(other.head.len());
        common > 0 && self.head[..common] == other.head[..common]
    }
}

/// Reads `length` bytes, or fewer at the end of the file.
fn read_at(file: &File, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    let (mut bytes, mut filled) = (vec![0; length], 0);
    while filled < length
        && let read @ 1.. = file.read_at(&mut bytes[filled..], offset + filled as u64)?
    {
        filled += read;
    }
    bytes.truncate(filled);
    Ok(bytes)
}
