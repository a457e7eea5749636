//! Indexes of full segments, with which a start need not read the older part of the log.
//!
//! An index lists the entries that a segment held when the next one began. Everything else that the segment changed is in the head of
//! that next one. The file is `entries ‖ checksum`, and each entry is `term ‖ index ‖ weight ‖ offset`, all u64.
//!
//! Contract: an index is derived data. It is written after its segment was synced, is never synced itself, and may be lost or damaged.
//! Its checksum covers the number of the segment and the next head, which has the segment's length and last entry, so an index that
//! an older release has left behind matches no other segment. Without a matching index, the segment is read. An entry is checked
//! whenever it is read, with or without an index.

use std::{fs, io, path::PathBuf};

use prost::Message;

use super::{
    change::{Change, Head},
    checksum::{checked, checksum},
    contents::Held,
    segment::{Folder, Place},
    types::LogId,
};

const ENTRY_BYTES: usize = 4 * size_of::<u64>();

/// What is known of a segment once the next one has begun.
#[derive(Debug)]
pub(super) struct Index {
    pub(super) segment: u64,
    pub(super) entries: Vec<Held>,
    pub(super) next_head: Head,
}

/// The directory of the indexes, beside that of the segments.
#[derive(Debug)]
pub(super) struct Indexes(PathBuf);

impl Indexes {
    pub(super) fn of(folder: &Folder) -> Self {
        Self(folder.path().with_file_name("indexes"))
    }

    fn path_of(&self, segment: u64) -> PathBuf {
        self.0.join(format!("{segment:012}.index"))
    }

    /// A failure only makes the next start slower.
    pub(super) fn write(&self, Index { segment, entries, next_head }: &Index) {
        let fields = |held: &Held| [held.id.term, held.id.index, held.weight as u64, held.place.offset];
        let mut bytes: Vec<u8> = entries.iter().flat_map(fields).flat_map(u64::to_be_bytes).collect();
        bytes.extend(checksum(&binding(*segment, next_head), &bytes));
        // If this fails for another reason than that it exists, so does the write.
        fs::create_dir(&self.0).ok();
        let path = self.path_of(*segment);
        if let Err(error) = fs::write(&path, bytes) {
            tracing::warn!(path = %path.display(), %error, "an index of the log was not written");
        }
    }

    pub(super) fn exists(&self, segment: u64) -> bool {
        self.path_of(segment).exists()
    }

    /// The entries of a segment, if it has an intact index that was written for this head of the next one.
    pub(super) fn read(&self, segment: u64, next_head: &Head) -> Option<Vec<Held>> {
        let stored = fs::read(self.path_of(segment)).ok()?;
        let (entries, _) = checked(&binding(segment, next_head), &stored)?.as_chunks::<ENTRY_BYTES>();
        let held = |entry: &[u8; ENTRY_BYTES]| {
            let [term, index, weight, offset] = entry.as_chunks().0.first_chunk()?.map(u64::from_be_bytes);
            let (id, place) = (LogId { term, index }, Place { segment, offset });
            Some(Held { id, weight: weight.try_into().ok()?, place })
        };
        entries.iter().map(held).collect()
    }

    /// What stays behind is removed by a later start.
    pub(super) fn remove(&self, segment: u64) {
        let path = self.path_of(segment);
        if let Some(error) =
            fs::remove_file(&path).err().filter(|error| error.kind() != io::ErrorKind::NotFound)
        {
            tracing::warn!(path = %path.display(), %error, "an index of the log was not removed");
        }
    }

    /// Removes the indexes of all other segments. Files with other names are not ours.
    pub(super) fn retain(&self, is_kept: impl Fn(u64) -> bool) {
        let paths = fs::read_dir(&self.0).into_iter().flatten().flatten().map(|entry| entry.path());
        let numbers = paths.filter_map(|path| path.file_stem()?.to_str()?.parse().ok());
        numbers.filter(|segment| !is_kept(*segment)).for_each(|segment| self.remove(segment));
    }
}

fn binding(segment: u64, next_head: &Head) -> Vec<u8> {
    let head = Change::Head(Box::new(next_head.clone())).message();
    [b"index".as_slice(), &segment.to_be_bytes(), &head.encode_to_vec()].concat()
}
