//! Detects and removes compression. The first bytes decide, as in Docker and Podman, and not a media type or a file name.
//!
//! Contract: memory is bounded, and every concatenated stream is read, so nothing that another tool would unpack is missed.

use std::io::{self, BufRead, BufReader, Read};

use bzip2::bufread::MultiBzDecoder;
use flate2::bufread::MultiGzDecoder;
use lzma_rust2::XzReader;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

const BUFFER: usize = 256 << 10;
/// The memory limit of the xz decoder. `xz -9` needs 65 MiB.
const MAX_XZ_KIB: u32 = 256 << 10;

enum Format {
    Gzip,
    Zstd,
    Xz,
    Bzip2,
}

fn format(head: &[u8]) -> Option<Format> {
    match head {
        [0x1f, 0x8b, 0x08, ..] => Some(Format::Gzip),
        // pzstd begins with a skippable frame.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Format::Zstd),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Format::Xz),
        // A tar file begins with a file name, which may begin with "BZh". So the magic number of a block or of the end must follow.
        [b'B', b'Z', b'h', b'1'..=b'9', rest @ ..]
            if rest.starts_with(b"1AY&SY") || rest.starts_with(b"\x17\x72\x45\x38\x50\x90") =>
        {
            Some(Format::Bzip2)
        }
        _ => None,
    }
}

pub(super) fn is_compressed(head: &[u8]) -> bool {
    format(head).is_some()
}

pub(super) fn unpack<'a>(mut from: impl Read + 'a) -> io::Result<Box<dyn Read + 'a>> {
    let mut head = Vec::new();
    from.by_ref().take(10).read_to_end(&mut head)?;
    let format = format(&head);
    let whole = BufReader::with_capacity(BUFFER, io::Cursor::new(head).chain(from));
    Ok(match format {
        Some(Format::Gzip) => Box::new(MultiGzDecoder::new(whole)),
        Some(Format::Zstd) => Box::new(Frames::new(whole)),
        Some(Format::Xz) => Box::new(XzReader::new_mem_limit(whole, true, MAX_XZ_KIB)),
        Some(Format::Bzip2) => Box::new(MultiBzDecoder::new(whole)),
        None => Box::new(whole),
    })
}

/// All frames of a Zstandard stream as one reader. A layer in `zstd:chunked` has a frame for each file, and some to skip.
struct Frames<R> {
    from: R,
    frame: FrameDecoder,
}

impl<R> Frames<R> {
    fn new(from: R) -> Self {
        Self { from, frame: FrameDecoder::new() }
    }
}

impl<R: BufRead> Read for Frames<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.frame.can_collect() == 0 {
            if !self.frame.is_finished() {
                let one = BlockDecodingStrategy::UptoBlocks(1);
                self.frame.decode_blocks(&mut self.from, one).map_err(io::Error::other)?;
                continue;
            }
            if self.from.fill_buf()?.is_empty() {
                return Ok(0);
            }
            match self.frame.reset(&mut self.from) {
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    io::copy(&mut self.from.by_ref().take(length.into()), &mut io::sink())?;
                }
                begun => begun.map_err(io::Error::other)?,
            }
        }
        self.frame.read(into)
    }
}
