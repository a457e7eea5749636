//! The file of a table, as UTF-8 that can be read more than once.
//!
//! Contract: the text is copied to a temporary file without a name. So pipes work, and what is written is what was checked,
//! even if the file grows or changes meanwhile. It is copied only as far as it is read, so a fault is reported without
//! waiting for the rest. No byte is replaced: what is not in the encoding is an error.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Cursor, Read, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};
use flate2::read::MultiGzDecoder;
use quorate_client::files::FileError;
use sha2::{Digest as _, Sha256};

use crate::error::Error;

const PIECE: usize = 1 << 16;

type Stream = Box<dyn Read + Send>;

pub(super) struct Input {
    pub(super) name: String,
    /// The length of the file; 0 for a pipe.
    pub(super) bytes: u64,
    /// The largest value that a row may become.
    pub(super) max_value: usize,
    received: Arc<Mutex<Received>>,
    spool: Mutex<Spool>,
}

/// The bytes as they came, before they were decompressed and decoded.
#[derive(Default)]
struct Received {
    hasher: Sha256,
    bytes: u64,
}

/// Records what is read from a stream.
struct Tap(Stream, Arc<Mutex<Received>>);

/// The copy of the text, and the source of the rest.
struct Spool {
    copy: File,
    length: u64,
    lines: usize,
    /// `None` once it has ended.
    rest: Option<BufReader<Stream>>,
    decoder: Decoder,
    /// Why the text ends early. Every reader that comes this far is told.
    failure: Option<Failure>,
}

#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
struct Failure {
    message: String,
    hint: &'static str,
}

/// A reader of the text.
pub(super) struct Text<'a> {
    input: &'a Input,
    position: u64,
}

/// A row of a table.
pub(super) struct Row {
    /// Where it begins, from 1.
    pub(super) line: usize,
    /// What it has in the columns of the key.
    pub(super) key: Vec<String>,
    /// The whole row, as a JSON object.
    pub(super) value: Vec<u8>,
}

pub(super) type RowSink<'a> = &'a mut dyn FnMut(Row) -> Result<(), Error>;

impl Input {
    pub(super) fn open(
        path: &Path,
        encoding: Option<&'static Encoding>,
        max_value: usize,
    ) -> Result<Self, Error> {
        let (name, bytes, stream): (_, _, Stream) = if path == "-" {
            ("stdin".to_owned(), 0, Box::new(io::stdin()))
        } else {
            let file = File::open(path).map_err(FileError::io("read", path))?;
            (path.display().to_string(), file.metadata().map_or(0, |file| file.len()), Box::new(file))
        };
        let received = Arc::<Mutex<Received>>::default();
        let (mut head, mut stream) = peek(Box::new(Tap(stream, Arc::clone(&received))), &name)?;
        if head.starts_with(&[0x1f, 0x8b]) {
            (head, stream) = peek(Box::new(MultiGzDecoder::new(stream)), &name)?;
        }
        refuse_binary(&name, &head, encoding)?;
        let spool = Spool {
            copy: tempfile::tempfile().map_err(|error| read_failed(io::Error::other(no_space(&error))))?,
            length: 0,
            lines: 0,
            rest: Some(BufReader::with_capacity(PIECE, stream)),
            // A byte order mark overrides this.
            decoder: encoding.unwrap_or(UTF_8).new_decoder(),
            failure: None,
        };
        Ok(Self { name, bytes, max_value, received, spool: Mutex::new(spool) })
    }

    /// The text from its beginning. Convert its errors with [`read_failed`].
    pub(super) fn reader(&self) -> BufReader<Text<'_>> {
        BufReader::with_capacity(PIECE, Text { input: self, position: 0 })
    }

    /// How many bytes of the file were read so far.
    pub(super) fn bytes_read(&self) -> u64 {
        lock(&self.received).bytes
    }

    /// The SHA-256 of those bytes.
    pub(super) fn sha256(&self) -> String {
        hex::encode(lock(&self.received).hasher.clone().finalize())
    }

    pub(super) fn refuse(&self, line: usize, problem: &str, next: &str) -> Error {
        Error::rejected(format!("{}, line {line}: {problem}", self.name), next)
    }
}

impl Spool {
    /// Copies the next piece of the text.
    fn extend(&mut self, name: &str) -> Result<(), Failure> {
        let Some(rest) = &mut self.rest else { return Ok(()) };
        let bytes = rest.fill_buf().map_err(|error| Failure {
            message: format!("cannot read {name} after line {}: {error}", self.lines),
            hint: "if the file is damaged or was cut off, copy or export it again",
        })?;
        let (mut text, is_last) = (vec![0; PIECE], bytes.is_empty());
        let (result, read, written) =
            self.decoder.decode_to_utf8_without_replacement(bytes, &mut text, is_last);
        self.lines += line_feeds(&text[..written]);
        if matches!(result, DecoderResult::Malformed(..)) {
            let encoding = self.decoder.encoding().name();
            return Err(Failure {
                message: format!("{name}, line {}: this is not text in {encoding}", self.lines + 1),
                hint: "name the encoding, such as --encoding windows-1252 for what Excel saves in Western Europe and America",
            });
        }
        rest.consume(read);
        self.copy.write_all(&text[..written]).map_err(|error| no_space(&error))?;
        self.length += written as u64;
        if is_last {
            self.rest = None;
        }
        Ok(())
    }
}

impl Read for Text<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut spool = lock(&self.input.spool);
        while self.position >= spool.length {
            match (&spool.failure, &spool.rest) {
                (Some(failure), _) => return Err(io::Error::other(failure.clone())),
                (None, None) => return Ok(0),
                (None, Some(_)) => spool.failure = spool.extend(&self.input.name).err(),
            }
        }
        let read = spool.copy.read_at(buffer, self.position)?;
        self.position += read as u64;
        Ok(read)
    }
}

impl Read for Tap {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.0.read(buffer)?;
        let mut received = lock(&self.1);
        received.hasher.update(&buffer[..read]);
        received.bytes += read as u64;
        Ok(read)
    }
}

/// The first bytes of a stream, and the whole stream.
fn peek(mut stream: Stream, name: &str) -> Result<(Vec<u8>, Stream), Error> {
    let mut head = Vec::new();
    stream.by_ref().take(4).read_to_end(&mut head).map_err(FileError::io("read", name))?;
    Ok((head.clone(), Box::new(Cursor::new(head).chain(stream))))
}

/// Names what a file is, if it would otherwise be read as meaningless text.
fn refuse_binary(name: &str, head: &[u8], encoding: Option<&Encoding>) -> Result<(), Error> {
    match head {
        [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd] | [0xfd, b'7', b'z', b'X'] => Err(Error::rejected(
            format!("{name} is compressed with zstd or xz, or twice"),
            "unpack it into a pipe, such as with zstdcat or xzcat, and give - as the file",
        )),
        [b'P', b'K', 3, 4] | [0xd0, 0xcf, 0x11, 0xe0] => Err(Error::rejected(
            format!("{name} is a spreadsheet or a ZIP archive"),
            "save it as CSV, or unpack it",
        )),
        [0, ..] | [_, 0, ..] if encoding.is_none() => Err(Error::rejected(
            format!("{name} is binary data, or UTF-16 without a byte order mark"),
            "name the encoding, such as --encoding utf-16le",
        )),
        _ => Ok(()),
    }
}

pub(super) fn line_feeds(text: &[u8]) -> usize {
    text.iter().filter(|byte| **byte == b'\n').count()
}

fn no_space(error: &io::Error) -> Failure {
    Failure {
        message: format!("cannot keep a copy of the file in {}: {error}", std::env::temp_dir().display()),
        hint: "set TMPDIR to a directory with enough free space",
    }
}

/// Converts an error of [`Input::reader`].
pub(super) fn read_failed(error: io::Error) -> Error {
    let failure = error.downcast::<Failure>().unwrap_or_else(|error| no_space(&error));
    Error::rejected(failure.message, failure.hint)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
