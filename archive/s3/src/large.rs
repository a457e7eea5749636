//! Objects that are too large for memory or for one request: they are read in ranges and written in parts.

use std::{
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::Path,
};

use object_store::{Error, ObjectStoreExt as _, PutPayload, multipart::MultipartStore as _};
use quorate_archive::ArchiveError;

use crate::objects::Objects;

/// The first range after a seek. Ranges double while the object is read in order.
const FIRST_RANGE: u64 = 128 << 10;
/// The largest size of a range, and the smallest size of a part. Stores require at least 5 MiB.
pub(crate) const PART_BYTES: u64 = 8 << 20;
const MAX_PARTS: u64 = 10_000;

/// Reads an object in ranges.
pub(crate) struct ObjectReader {
    objects: Objects,
    name: String,
    size: u64,
    position: u64,
    /// The last range that was fetched, and where it begins.
    range: Vec<u8>,
    first: u64,
}

impl ObjectReader {
    /// `None` if there is no such object.
    pub(crate) fn open(objects: &Objects, name: &str) -> Result<Option<Self>, ArchiveError> {
        let size =
            match objects.wait("read", name, |store, object| async move { store.head(&object).await })? {
                Ok(found) => found.size,
                Err(Error::NotFound { .. }) => return Ok(None),
                Err(error) => return Err(objects.failed("read", name, error)),
            };
        Ok(Some(Self {
            objects: objects.clone(),
            name: name.to_owned(),
            size,
            position: 0,
            range: Vec::new(),
            first: 0,
        }))
    }

    fn fetch(&mut self) -> Result<(), ArchiveError> {
        let first = self.position;
        let held = self.range.len() as u64;
        let length =
            if first == self.first + held { (held * 2).clamp(FIRST_RANGE, PART_BYTES) } else { FIRST_RANGE };
        let end = self.size.min(first.saturating_add(length));
        let got = self.objects.wait("read", &self.name, move |store, object| async move {
            store.get_range(&object, first..end).await
        })?;
        self.range = got.map_err(|error| self.objects.failed("read", &self.name, error))?.into();
        self.first = first;
        Ok(())
    }
}

impl Read for ObjectReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() || self.position >= self.size {
            return Ok(0);
        }
        if !(self.first..self.first + self.range.len() as u64).contains(&self.position) {
            self.fetch().map_err(io::Error::other)?;
        }
        let within = usize::try_from(self.position - self.first).map_err(io::Error::other)?;
        let read = self.range.get(within..).unwrap_or_default().read(buffer)?;
        self.position += read as u64;
        Ok(read)
    }
}

impl Seek for ObjectReader {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(offset) => Some(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
            SeekFrom::End(offset) => self.size.checked_add_signed(offset),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}

/// Uploads an open file of `size` bytes, which messages call `from`. The object appears only if `confirm` succeeds after the last part.
pub(crate) fn upload_in_parts(
    objects: &Objects,
    name: &str,
    (mut file, from, size): (File, &Path, u64),
    confirm: impl Fn() -> Result<(), ArchiveError>,
) -> Result<(), ArchiveError> {
    let failed = |error| objects.failed("write", name, error);
    let id = objects
        .wait("write", name, |store, object| async move { store.create_multipart(&object).await })?
        .map_err(failed)?;
    let mut send = || {
        let (part_bytes, mut parts) = (PART_BYTES.max(size.div_ceil(MAX_PARTS)), Vec::new());
        for _ in 0..size.div_ceil(part_bytes) {
            let mut bytes = Vec::new();
            file.by_ref().take(part_bytes).read_to_end(&mut bytes).map_err(ArchiveError::io("read", from))?;
            let (id, number, payload) = (id.clone(), parts.len(), PutPayload::from(bytes));
            let part = objects.wait("write", name, move |store, object| {
                let (id, payload) = (id.clone(), payload.clone());
                async move { store.put_part(&object, &id, number, payload).await }
            });
            parts.push(part?.map_err(failed)?);
        }
        confirm()?;
        let id = id.clone();
        let completed = objects.wait("write", name, move |store, object| {
            let (id, parts) = (id.clone(), parts.clone());
            async move { store.complete_multipart(&object, &id, parts).await }
        });
        completed?.map(drop).map_err(failed)
    };
    let sent = send();
    if sent.is_err() {
        // The store charges for the parts until then. The first error is the one to report.
        let abort = objects.wait("remove", name, move |store, object| {
            let id = id.clone();
            async move { store.abort_multipart(&object, &id).await }
        });
        abort.ok();
    }
    sent
}
