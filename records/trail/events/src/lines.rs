//! Cuts input into events, one for each line.
//!
//! The result depends only on the bytes, and not on how they were read, because a restart cuts the same range again to recognise its
//! file. LF and CRLF end a line, and empty lines are skipped. So are a byte order mark at the start, and the zero bytes that a program
//! leaves there when it keeps writing at its old offset after a truncation.

use std::io::BufRead as _;

use bytes::{Buf as _, Bytes};
use encoding_rs::{Encoding, UTF_8};

/// The size of the largest event from a pipe, a file or OTLP, which is the default limit of a cluster for a value.
pub const MAX_EVENT_BYTES: usize = 4 << 20;

/// The first bytes of files that would otherwise be stored as meaningless pieces.
const SIGNATURES: [(&[u8], &str); 4] = [
    (b"\x1f\x8b", "compressed with gzip"),
    (b"\x28\xb5\x2f\xfd", "compressed with zstd"),
    (b"\xfd7zXZ\0", "compressed with xz"),
    (b"BZh91AY&SY", "compressed with bzip2"),
];

/// Why input cannot be cut into events.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum LineError {
    #[error("the line at byte {0} is longer than 4 MiB, the limit for an event")]
    TooLong(u64),
    #[error("the input is {0}")]
    Encoding(&'static str),
}

#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) event: Bytes,
    /// The offset after the line and its ending.
    pub(crate) end: u64,
    /// Whether it has no line ending.
    pub(crate) is_cut: bool,
}

pub(crate) struct Lines {
    /// The start of a line whose end has not been read.
    partial: Vec<u8>,
    /// The offset of `partial`.
    offset: u64,
    is_first: bool,
    split: bool,
}

impl Lines {
    pub(crate) const fn new(offset: u64, split: bool) -> Self {
        Self { partial: Vec::new(), offset, is_first: offset == 0, split }
    }

    pub(crate) const fn has_partial(&self) -> bool {
        !self.partial.is_empty()
    }

    /// Adds the lines that `data` completes to `lines`. After an error, it contains those before the error.
    pub(crate) fn push(&mut self, mut data: Bytes, lines: &mut Vec<Line>) -> Result<(), LineError> {
        if self.is_first && self.partial.is_empty() {
            let zeros = data.iter().take_while(|byte| **byte == 0).count();
            data.advance(zeros);
            self.offset += zeros as u64;
        }
        while !data.is_empty() {
            let room = MAX_EVENT_BYTES - self.partial.len();
            let mut window = &data[..data.len().min(room + 1)];
            // Reading from a slice cannot fail.
            let length = window.skip_until(b'\n').unwrap_or_default();
            if data[..length].ends_with(b"\n") {
                self.complete(data.split_to(length), lines)?;
            } else if length <= room {
                self.partial.extend_from_slice(&data.split_to(length));
            } else if self.split {
                self.complete(data.split_to(room), lines)?;
            } else {
                return Err(LineError::TooLong(self.offset));
            }
        }
        Ok(())
    }

    /// Adds a last line that has no ending.
    pub(crate) fn finish(&mut self, lines: &mut Vec<Line>) -> Result<(), LineError> {
        self.complete(Bytes::new(), lines)
    }

    fn complete(&mut self, rest: Bytes, lines: &mut Vec<Line>) -> Result<(), LineError> {
        let mut event = rest;
        if self.has_partial() {
            self.partial.extend_from_slice(&event);
            event = std::mem::take(&mut self.partial).into();
        }
        self.offset += event.len() as u64;
        if std::mem::take(&mut self.is_first) {
            if let Some((_, what)) = SIGNATURES.iter().find(|(signature, _)| event.starts_with(signature)) {
                return Err(LineError::Encoding(what));
            }
            // An event is the bytes of its line, and a stored position counts the bytes of the file, so nothing is converted.
            match Encoding::for_bom(&event) {
                Some((encoding, length)) if encoding == UTF_8 => event.advance(length),
                Some(_) => return Err(LineError::Encoding("encoded in UTF-16")),
                None => {}
            }
        }
        let is_cut = !event.ends_with(b"\n");
        if let Some(line) = event.strip_suffix(b"\n") {
            let length = line.strip_suffix(b"\r").unwrap_or(line).len();
            event.truncate(length);
        }
        if !event.is_empty() {
            lines.push(Line { event, end: self.offset, is_cut });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(input: &[u8], step: usize, split: bool) -> Result<Vec<(Bytes, u64)>, LineError> {
        let (mut cutter, mut lines) = (Lines::new(0, split), Vec::new());
        input.chunks(step).try_for_each(|data| cutter.push(Bytes::copy_from_slice(data), &mut lines))?;
        cutter.finish(&mut lines)?;
        Ok(lines.into_iter().map(|line| (line.event, line.end)).collect())
    }

    #[test]
    fn the_size_of_reads_does_not_matter() {
        let input = b"\0\0\xef\xbb\xbfa\r\n\n\r\n \xff\0\nlast";
        let expected =
            [(&b"a"[..], 8), (b" \xff\0", 15), (b"last", 19)].map(|(event, end)| (event.into(), end));
        for step in 1..=input.len() {
            assert_eq!(cut(input, step, false).unwrap(), expected, "{step}");
        }
        assert_eq!(cut(b"\xff\xfea\0\n\0", 1, false), Err(LineError::Encoding("encoded in UTF-16")));
    }

    #[test]
    fn a_long_line_is_refused_or_split() {
        let input = |length| [b"a\n", &vec![b'x'; length][..], b"\n"].concat();
        assert_eq!(cut(&input(MAX_EVENT_BYTES), 1 << 16, false).unwrap().len(), 2);
        assert_eq!(cut(&input(MAX_EVENT_BYTES + 1), 1 << 16, false), Err(LineError::TooLong(2)));
        let pieces = cut(&input(MAX_EVENT_BYTES + 1), 1 << 16, true).unwrap();
        assert_eq!(pieces.iter().map(|(event, _)| event.len()).collect::<Vec<_>>(), [1, MAX_EVENT_BYTES, 1]);
    }
}
