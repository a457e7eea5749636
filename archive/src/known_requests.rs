//! The request ids that a ledger must not execute again, in bounded memory.
//!
//! A busy ledger knows millions of requests at a time, so they are kept in a hash table that moves into a temporary file when it
//! outgrows its memory. Expired requests are overwritten, and the size therefore depends on the busiest 15 minutes and not on the
//! length of the log. The hash is keyed, so the author of a backup cannot choose ids that fill one bucket.

use std::{
    hash::{BuildHasher as _, RandomState},
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    path::Path,
};

use quorate_core::{hash::Hash, position::Micros};
use tempfile::SpooledTempFile;

/// `request_id` (32) ‖ `not_after` u64 ‖ 1 if the slot is in use.
type Slot = [u8; SLOT_BYTES];
type Bucket = [Slot; BUCKET_SLOTS];

const SLOT_BYTES: usize = 41;
/// The table doubles when one bucket is full, which with this many slots is at a load of about a third.
const BUCKET_SLOTS: usize = 32;

pub(crate) struct KnownRequests {
    table: SpooledTempFile,
    /// A power of two.
    buckets: u64,
    hasher: RandomState,
    /// Whether the first bucket has yet to be written.
    is_empty: bool,
}

impl Default for KnownRequests {
    /// Holds about 500,000 requests in memory, and uses the system's temporary directory for more.
    fn default() -> Self {
        Self::new(&std::env::temp_dir(), 64 << 20)
    }
}

impl KnownRequests {
    /// A table that moves into an unnamed file in `directory` when it exceeds `held_bytes`.
    pub(crate) fn new(directory: &Path, held_bytes: usize) -> Self {
        Self {
            table: SpooledTempFile::new_in(held_bytes, directory),
            buckets: 1,
            hasher: RandomState::new(),
            is_empty: true,
        }
    }

    /// The latest `not_after` of a request, unless it has expired and was overwritten.
    pub(crate) fn not_after(&mut self, request: &Hash) -> io::Result<Option<Micros>> {
        let bucket = self.read(self.bucket_of(request))?;
        Ok(bucket.iter().filter_map(decode).filter(|(id, _)| id == request).map(|(_, until)| until).max())
    }

    /// Adds a request of a block with this time.
    pub(crate) fn insert(&mut self, request: &Hash, not_after: Micros, time: Micros) -> io::Result<()> {
        loop {
            let number = self.bucket_of(request);
            let mut bucket = self.read(number)?;
            let is_free = |slot: &Slot| {
                decode(slot).is_none_or(|(id, until)| until < time || self.bucket_of(&id) != number)
            };
            if let Some(slot) = bucket.iter_mut().find(|slot| is_free(slot)) {
                slot[..32].copy_from_slice(request.as_bytes());
                slot[32..40].copy_from_slice(&not_after.to_be_bytes());
                slot[40] = 1;
                return self.write(number, &bucket);
            }
            self.double()?;
        }
    }

    /// Appends a copy of the table. Each request then belongs in one of its two buckets, and its slot in the other counts as free.
    fn double(&mut self) -> io::Result<()> {
        for number in 0..self.buckets {
            let bucket = self.read(number)?;
            self.write(self.buckets + number, &bucket)?;
        }
        self.buckets *= 2;
        Ok(())
    }

    fn bucket_of(&self, request: &Hash) -> u64 {
        self.hasher.hash_one(request) % self.buckets
    }

    fn read(&mut self, number: u64) -> io::Result<Bucket> {
        let mut bucket = [[0; SLOT_BYTES]; BUCKET_SLOTS];
        if !self.is_empty {
            self.table.seek(start_of(number))?;
            self.table.read_exact(bucket.as_flattened_mut())?;
        }
        Ok(bucket)
    }

    fn write(&mut self, number: u64, bucket: &Bucket) -> io::Result<()> {
        self.is_empty = false;
        self.table.seek(start_of(number))?;
        self.table.write_all(bucket.as_flattened())
    }
}

const fn start_of(bucket: u64) -> SeekFrom {
    SeekFrom::Start(bucket * size_of::<Bucket>() as u64)
}

fn decode(slot: &Slot) -> Option<(Hash, Micros)> {
    let (request, rest) = slot.strip_suffix(&[1])?.split_first_chunk()?;
    Some((Hash::new(*request), Micros::from_be_bytes(*rest.first_chunk()?)))
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::sha256;

    use super::*;

    fn id(number: u64) -> Hash {
        sha256(&[&number.to_be_bytes()])
    }

    #[test]
    fn no_request_is_lost_when_the_table_grows_and_moves_into_a_file() {
        let mut known = KnownRequests::new(&std::env::temp_dir(), 16 << 10);
        for number in 0..3_000 {
            known.insert(&id(number), Micros::new(number), Micros::new(0)).unwrap();
        }
        assert!(known.table.is_rolled());
        for number in 0..3_000 {
            assert_eq!(known.not_after(&id(number)).unwrap(), Some(Micros::new(number)));
        }
        assert_eq!(known.not_after(&id(3_000)).unwrap(), None);
    }

    #[test]
    fn expired_requests_make_room_and_a_renewed_one_has_its_latest_time() {
        let mut known = KnownRequests::new(&std::env::temp_dir(), 16 << 10);
        for time in 0..3_000 {
            known.insert(&id(time % 40), Micros::new(time + 10), Micros::new(time)).unwrap();
            let oldest = time.saturating_sub(10);
            assert_eq!(known.not_after(&id(oldest % 40)).unwrap(), Some(Micros::new(oldest + 10)));
        }
        assert_eq!(known.buckets, 1);
    }
}
