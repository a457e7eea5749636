//! A file of pages with checksums, which is written in order and read at any offset. Offsets do not count the checksums.
//!
//! The checksums only tell damage, after which the index is rebuilt, from forgery, which the proofs reveal.

use std::collections::BTreeMap;
use std::io::{self, SeekFrom, Write};

use quorate_core::hash::{Hash, sha256};

use super::source::IndexFile;

const PAGE_BYTES: usize = 8_192;
const DATA_BYTES: usize = PAGE_BYTES - 32;
const CACHED_PAGES: usize = 256;

pub(super) fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

fn checksum(number: u64, data: &[u8]) -> Hash {
    sha256(&[&number.to_be_bytes(), data])
}

pub(super) struct PageWriter<W> {
    out: W,
    written: u64,
    page: Vec<u8>,
}

impl<W: Write> PageWriter<W> {
    pub(super) const fn new(out: W) -> Self {
        Self { out, written: 0, page: Vec::new() }
    }

    pub(super) const fn offset(&self) -> u64 {
        self.written * DATA_BYTES as u64 + self.page.len() as u64
    }

    pub(super) fn write(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let (now, later) = bytes.split_at(bytes.len().min(DATA_BYTES - self.page.len()));
            self.page.extend_from_slice(now);
            bytes = later;
            if self.page.len() == DATA_BYTES {
                self.end_page()?;
            }
        }
        Ok(())
    }

    fn end_page(&mut self) -> io::Result<()> {
        self.page.resize(DATA_BYTES, 0);
        let checksum = checksum(self.written, &self.page);
        self.page.extend_from_slice(checksum.as_bytes());
        self.out.write_all(&self.page)?;
        self.page.clear();
        self.written += 1;
        Ok(())
    }

    /// Ends the file with a page that holds only `trailer`.
    pub(super) fn finish(mut self, trailer: &[u8]) -> io::Result<W> {
        self.end_page()?;
        self.write(trailer)?;
        self.end_page()?;
        self.out.flush()?;
        Ok(self.out)
    }
}

pub(super) struct PageReader {
    file: Box<dyn IndexFile>,
    pages: u64,
    cached: BTreeMap<u64, Vec<u8>>,
}

impl PageReader {
    pub(super) fn open(mut file: Box<dyn IndexFile>) -> io::Result<Self> {
        let length = file.seek(SeekFrom::End(0))?;
        if length == 0 || !length.is_multiple_of(PAGE_BYTES as u64) {
            return Err(damaged("it is truncated"));
        }
        Ok(Self { file, pages: length / PAGE_BYTES as u64, cached: BTreeMap::new() })
    }

    pub(super) fn trailer(&mut self) -> io::Result<Vec<u8>> {
        self.page(self.pages - 1).map(<[u8]>::to_vec)
    }

    pub(super) fn check_all(&mut self) -> io::Result<()> {
        (0..self.pages).try_for_each(|number| self.page(number).map(drop))
    }

    pub(super) fn read(&mut self, mut offset: u64, mut into: &mut [u8]) -> io::Result<()> {
        while !into.is_empty() {
            let within = usize::try_from(offset % DATA_BYTES as u64).map_err(io::Error::other)?;
            let copied = into.write(&self.page(offset / DATA_BYTES as u64)?[within..])?;
            offset += copied as u64;
        }
        Ok(())
    }

    fn page(&mut self, number: u64) -> io::Result<&[u8]> {
        if number >= self.pages {
            return Err(damaged("it refers to a page beyond its end"));
        }
        if !self.cached.contains_key(&number) {
            let mut page = vec![0; PAGE_BYTES];
            self.file.seek(SeekFrom::Start(number * PAGE_BYTES as u64))?;
            self.file.read_exact(&mut page)?;
            if page.split_off(DATA_BYTES) != checksum(number, &page).as_bytes() {
                return Err(damaged("a page has the wrong checksum"));
            }
            if self.cached.len() >= CACHED_PAGES {
                self.cached.clear();
            }
            self.cached.insert(number, page);
        }
        Ok(self.cached.entry(number).or_default())
    }
}
