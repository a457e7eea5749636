//! The file of a table, as UTF-8 that can be read more than once.
//!
//! Contract: the text is copied to a temporary file without a name. So pipes work, and what is written is what was checked,
//! even if the file grows or changes meanwhile. No byte is replaced: what is not in the encoding is an error.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Seek as _, Write as _};
use std::path::Path;

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE};
use quorate_client::files::FileError;
use sha2::{Digest as _, Sha256};

use crate::error::Error;

const PIECE: usize = 1 << 16;

pub(super) struct Input {
    pub(super) name: String,
    /// Of the bytes as they came.
    pub(super) sha256: String,
    pub(super) lines: usize,
    text: File,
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
    pub(super) fn open(path: &Path, encoding: Option<&'static Encoding>) -> Result<Self, Error> {
        if path == "-" {
            return Self::copy("stdin".to_owned(), &mut io::stdin().lock(), encoding);
        }
        Self::copy(
            path.display().to_string(),
            &mut File::open(path).map_err(FileError::io("read", path))?,
            encoding,
        )
    }

    fn copy(name: String, from: &mut dyn Read, encoding: Option<&'static Encoding>) -> Result<Self, Error> {
        let mut head = Vec::new();
        from.take(4).read_to_end(&mut head).map_err(FileError::io("read", &name))?;
        // A byte order mark overrides this.
        let mut decoder = encoding.unwrap_or(guess(&name, &head)?).new_decoder();
        let mut input =
            Self { name, sha256: String::new(), lines: 0, text: tempfile::tempfile().map_err(copy_failed)? };
        let mut from = BufReader::with_capacity(PIECE, head.as_slice().chain(from));
        let (mut hasher, mut text) = (Sha256::new(), vec![0; PIECE]);
        loop {
            let bytes = from.fill_buf().map_err(FileError::io("read", &input.name))?;
            let (result, read, written) =
                decoder.decode_to_utf8_without_replacement(bytes, &mut text, bytes.is_empty());
            input.lines += line_feeds(&text[..written]);
            if matches!(result, DecoderResult::Malformed(..)) {
                return Err(input.refuse(
                    input.lines + 1,
                    &format!("this is not text in {}", decoder.encoding().name()),
                    "name the encoding, such as --encoding windows-1252 for what Excel saves in Western Europe and America",
                ));
            }
            input.text.write_all(&text[..written]).map_err(copy_failed)?;
            if bytes.is_empty() {
                input.sha256 = hex::encode(hasher.finalize());
                return Ok(input);
            }
            hasher.update(&bytes[..read]);
            from.consume(read);
        }
    }

    /// The text from its beginning. There is one reader at a time.
    pub(super) fn reader(&self) -> Result<BufReader<&File>, Error> {
        (&self.text).rewind().map_err(copy_failed)?;
        Ok(BufReader::with_capacity(PIECE, &self.text))
    }

    pub(super) fn refuse(&self, line: usize, problem: &str, next: &str) -> Error {
        Error::rejected(format!("{}, line {line}: {problem}", self.name), next)
    }
}

fn guess(name: &str, head: &[u8]) -> Result<&'static Encoding, Error> {
    match head {
        [0x1f, 0x8b, ..] | [0x28, 0xb5, 0x2f, 0xfd] | [0xfd, b'7', b'z', b'X'] => Err(Error::rejected(
            format!("{name} is compressed"),
            "unpack it into a pipe, such as with zcat, and give - as the file",
        )),
        [b'P', b'K', 3, 4] | [0xd0, 0xcf, 0x11, 0xe0] => Err(Error::rejected(
            format!("{name} is a spreadsheet or a ZIP archive"),
            "save it as CSV, or unpack it",
        )),
        [1..=0xff, 0, ..] => Ok(UTF_16LE),
        [0, 1..=0xff, ..] => Ok(UTF_16BE),
        _ => Ok(UTF_8),
    }
}

pub(super) fn line_feeds(text: &[u8]) -> usize {
    text.iter().filter(|byte| **byte == b'\n').count()
}

pub(super) fn copy_failed(error: io::Error) -> Error {
    let message = format!("cannot keep a copy of the file in {}: {error}", std::env::temp_dir().display());
    Error::rejected(message, "set TMPDIR to a directory with enough free space")
}
