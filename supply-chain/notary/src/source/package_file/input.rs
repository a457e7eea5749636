//! Bounded access to the bytes of a file.

use std::io::{self, Read};

use rawzip::{RangeReader, ReaderAt};

/// A file that can be read at any position.
#[derive(Clone, Copy)]
pub(super) struct Input<'a> {
    pub(super) bytes: &'a dyn ReaderAt,
    pub(super) len: u64,
    /// Whether its name has the extension of a package. That only decides whether a damaged archive is an error.
    pub(super) has_package_name: bool,
}

impl<'a> Input<'a> {
    /// Up to `len` bytes from `start`.
    pub(super) fn part(self, start: u64, len: u64) -> impl Read + 'a {
        RangeReader::new(self.bytes, start.min(self.len)..start.saturating_add(len).min(self.len))
    }

    pub(super) fn rest(self, start: u64) -> impl Read + 'a {
        self.part(start, u64::MAX)
    }
}

pub(super) fn array<const N: usize>(mut from: impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Reads a text of at most `limit` bytes. Old packages have descriptions in other encodings than UTF-8.
pub(super) fn text(from: impl Read, limit: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    from.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        return Err(io::Error::other(format!("it is longer than {limit} bytes")));
    }
    Ok(String::from_utf8_lossy(bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&bytes)).into_owned())
}

/// Returns a function for `map_err` that names the part of the file that could not be read.
pub(super) fn within(part: &str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| {
        let cause = match error.kind() {
            io::ErrorKind::UnexpectedEof => "it is truncated".to_owned(),
            _ => error.to_string(),
        };
        // Both can quote the file.
        io::Error::other(format!("{part}: {cause}").replace(char::is_control, " "))
    }
}
