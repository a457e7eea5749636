//! Reads untrusted text files as editors and spreadsheets save them, with bounded memory.

use std::io::{self, BufRead, BufReader, Chain, Cursor, Read};

use csv_core::ReadRecordResult;

/// The longest row, in bytes: the largest value with every byte escaped, and room for the other columns.
pub const MAX_ROW: usize = 66 << 20;
/// The most cells in a row.
const MAX_CELLS: usize = 2_048;
const BUFFER: usize = 64 << 10;

/// A row or a line cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum TextError {
    /// The operating system reported an error.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// It exceeds this limit, in bytes.
    #[error("it is longer than {} MiB", .0 >> 20)]
    TooLong(usize),
    /// A CSV row has too many cells.
    #[error("it has more than {MAX_CELLS} cells")]
    TooManyCells,
    /// The file is in a legacy encoding, or is not text.
    #[error("it is not UTF-8 text")]
    NotUtf8,
}

/// Returns the file as UTF-8 without a byte order mark. UTF-16 is recognised by its mark.
///
/// # Errors
/// If the beginning of the file cannot be read.
pub fn decode<'a>(file: impl Read + 'a) -> io::Result<Box<dyn BufRead + 'a>> {
    let mut text = quorate_base::text::decode(file);
    // Callers tell the format from the first buffer, which must not end with the bytes that were examined for a mark.
    let mut start = Vec::new();
    text.by_ref().take(BUFFER as u64).read_to_end(&mut start)?;
    Ok(Box::new(BufReader::with_capacity(BUFFER, Cursor::new(start).chain(text))))
}

/// Reads the lines that are not blank.
pub(crate) struct Lines<R> {
    input: R,
    limit: usize,
    /// The number of the line that was read last.
    pub(crate) number: u64,
}

impl<R: BufRead> Lines<R> {
    pub(crate) const fn new(input: R, limit: usize) -> Self {
        Self { input, limit, number: 0 }
    }

    pub(crate) fn read(&mut self) -> Result<Option<String>, TextError> {
        loop {
            let mut line = Vec::new();
            self.number += 1;
            match self.input.by_ref().take(self.limit as u64 + 1).read_until(b'\n', &mut line)? {
                0 => return Ok(None),
                length if length > self.limit => return Err(TextError::TooLong(self.limit)),
                _ => line.truncate(line.trim_ascii_end().len()),
            }
            if !line.is_empty() {
                return String::from_utf8(line).map(Some).map_err(|_| TextError::NotUtf8);
            }
        }
    }
}

/// Reads CSV whose header is separated by commas, semicolons or tabs.
pub struct Csv<R> {
    input: Chain<Cursor<Vec<u8>>, R>,
    parser: Box<csv_core::Reader>,
    bytes: Vec<u8>,
    ends: Vec<usize>,
    number: u64,
}

impl<R: BufRead> Csv<R> {
    /// Chooses the delimiter that is most frequent in the header, outside quotes.
    ///
    /// # Errors
    /// If the header cannot be read.
    pub fn new(mut input: R) -> io::Result<Self> {
        let mut start = Vec::new();
        input.by_ref().take(BUFFER as u64).read_until(b'\n', &mut start)?;
        let unquoted =
            || start.split(|byte| *byte == b'"').step_by(2).flatten().take_while(|it| **it != b'\r');
        let frequency = |delimiter: &u8| unquoted().filter(|byte| *byte == delimiter).count();
        let delimiter = b"\t;,".iter().copied().max_by_key(frequency).unwrap_or(b',');
        Ok(Self {
            input: Cursor::new(start).chain(input),
            parser: Box::new(csv_core::ReaderBuilder::new().delimiter(delimiter).build()),
            bytes: vec![0; BUFFER],
            ends: vec![0; MAX_CELLS],
            number: 0,
        })
    }

    /// The number of the row that was read last, from 1.
    pub const fn number(&self) -> u64 {
        self.number
    }

    /// Returns the cells of the next row that is not blank, still [escaped](crate::spreadsheet).
    ///
    /// # Errors
    /// [`TextError`].
    pub fn read(&mut self) -> Result<Option<Vec<String>>, TextError> {
        while let Some(count) = self.parse()? {
            let ends = &self.ends[..count];
            if ends.last().is_some_and(|end| !self.bytes[..*end].trim_ascii().is_empty()) {
                let spans = std::iter::once(&0).chain(ends).zip(ends);
                let cells = spans.map(|(start, end)| String::from_utf8(self.bytes[*start..*end].to_vec()));
                return cells.collect::<Result<_, _>>().map(Some).map_err(|_| TextError::NotUtf8);
            }
        }
        Ok(None)
    }

    /// Parses one row into the buffers, and returns its number of cells.
    fn parse(&mut self) -> Result<Option<usize>, TextError> {
        self.number += 1;
        let (mut length, mut count) = (0, 0);
        loop {
            let (result, read, written, ended) = self.parser.read_record(
                self.input.fill_buf()?,
                &mut self.bytes[length..],
                &mut self.ends[count..],
            );
            self.input.consume(read);
            (length, count) = (length + written, count + ended);
            match result {
                ReadRecordResult::InputEmpty => {}
                ReadRecordResult::OutputFull if length >= MAX_ROW => return Err(TextError::TooLong(MAX_ROW)),
                ReadRecordResult::OutputFull => self.bytes.resize((length * 2).min(MAX_ROW), 0),
                ReadRecordResult::OutputEndsFull => return Err(TextError::TooManyCells),
                ReadRecordResult::Record => return Ok(Some(count)),
                ReadRecordResult::End => return Ok(None),
            }
        }
    }
}
