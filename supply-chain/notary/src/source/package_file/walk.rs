//! Visits the files of a tar archive without unpacking more than a limit.
//!
//! Contract: the tar library keeps long names and extended headers in memory, so each gets at most [`MAX_HEADER_BYTES`].

use std::cell::Cell;
use std::io::{self, Read};

use crate::source::compression::unpack;

const MAX_HEADER_BYTES: u64 = 1 << 20;

/// What follows the visit of a file.
pub(super) enum Next {
    Stop,
    /// Continue with the entries that begin within this many unpacked bytes.
    Within(u64),
}

/// Why a walk ended.
#[derive(PartialEq, Eq)]
pub(super) enum End {
    /// The archive ended, and the checksum of its compression is right.
    Complete,
    Early,
}

/// Calls `visit` with the components of the path and the contents of each entry but directories. `limit` applies until it gives one.
pub(super) fn walk(
    archive: impl Read,
    mut limit: u64,
    mut visit: impl FnMut(&[&str], &mut dyn Read) -> io::Result<Next>,
) -> io::Result<End> {
    let end = Cell::new(0);
    let mut archive = tar::Archive::new(Bounded { from: unpack(archive)?, position: 0, end: &end });
    for entry in archive.entries()? {
        let mut entry = entry?;
        let kind = entry.header().entry_type();
        // Its size does not show where the next header is. No packaging tool writes one.
        if kind.is_gnu_sparse() {
            return Ok(End::Early);
        }
        let next = entry.raw_file_position().saturating_add(entry.size());
        end.set(next);
        if !kind.is_dir() && !kind.is_pax_global_extensions() {
            let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
            let path: Vec<_> = path.split('/').filter(|name| !matches!(*name, "" | ".")).collect();
            match visit(&path, &mut entry)? {
                Next::Stop => return Ok(End::Early),
                Next::Within(bytes) => limit = bytes,
            }
        }
        if next > limit {
            return Ok(End::Early);
        }
    }
    // The checksum follows the padding.
    io::copy(&mut archive.into_inner().from.take(MAX_HEADER_BYTES), &mut io::sink())?;
    Ok(End::Complete)
}

/// Fails if the archive ends before `end`, which the tar library would take for a shorter file, or if the next header ends too late.
struct Bounded<'a, R> {
    from: R,
    position: u64,
    /// Where the contents of the current entry end.
    end: &'a Cell<u64>,
}

impl<R: Read> Read for Bounded<'_, R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let allowed = self.end.get().saturating_add(MAX_HEADER_BYTES).saturating_sub(self.position);
        if allowed == 0 {
            return Err(io::Error::other(format!("a tar header is longer than {MAX_HEADER_BYTES} bytes")));
        }
        let read = self.from.by_ref().take(allowed).read(into)?;
        if read == 0 && !into.is_empty() && self.position < self.end.get() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.position += read as u64;
        Ok(read)
    }
}
