//! Sorts more records than fit into memory: sorted runs go into a temporary file, and are merged in one pass.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::io::{self, BufWriter, Read as _, SeekFrom, Write as _};
use std::ops::Range;

use super::source::TemporaryFile;

/// A key and a value, each of less than 64 KiB. Records are ordered by both.
pub(super) type Record = (Vec<u8>, Vec<u8>);

/// The memory that a record takes besides its bytes.
const OVERHEAD: usize = 80;

pub(super) struct Sorter {
    file: Box<dyn TemporaryFile>,
    /// The memory for one run, and for the buffers of all runs together.
    memory: usize,
    records: Vec<Record>,
    used: usize,
    runs: Vec<Range<u64>>,
}

/// What is left of a run.
struct Run {
    unread: Range<u64>,
    buffer: VecDeque<u8>,
}

/// The records in order.
pub(super) struct Sorted {
    file: Box<dyn TemporaryFile>,
    runs: Vec<Run>,
    buffer_bytes: usize,
    /// The next record of each run.
    heads: BinaryHeap<Reverse<(Record, usize)>>,
}

impl Sorter {
    pub(super) fn new(file: Box<dyn TemporaryFile>, memory: usize) -> Self {
        Self { file, memory, records: Vec::new(), used: 0, runs: Vec::new() }
    }

    pub(super) fn push(&mut self, record: Record) -> io::Result<()> {
        self.used += record.0.len() + record.1.len() + OVERHEAD;
        self.records.push(record);
        if self.used >= self.memory { self.end_run() } else { Ok(()) }
    }

    fn end_run(&mut self) -> io::Result<()> {
        self.records.sort_unstable();
        let start = self.runs.last().map_or(0, |run| run.end);
        let mut end = start;
        let mut out = BufWriter::new(&mut self.file);
        for field in self.records.drain(..).flat_map(<[Vec<u8>; 2]>::from) {
            out.write_all(&u16::try_from(field.len()).map_err(io::Error::other)?.to_be_bytes())?;
            out.write_all(&field)?;
            end += 2 + field.len() as u64;
        }
        out.flush()?;
        self.runs.push(start..end);
        self.used = 0;
        Ok(())
    }

    pub(super) fn finish(mut self) -> io::Result<Sorted> {
        self.end_run()?;
        let count = self.runs.len();
        let mut sorted = Sorted {
            file: self.file,
            runs: self.runs.into_iter().map(|unread| Run { unread, buffer: VecDeque::new() }).collect(),
            buffer_bytes: (self.memory / count).clamp(2 << 10, 16 << 10),
            heads: BinaryHeap::new(),
        };
        (0..count).try_for_each(|run| sorted.advance(run))?;
        Ok(sorted)
    }
}

impl Sorted {
    /// Returns the next record if `is_wanted` accepts its key.
    pub(super) fn next_if(&mut self, is_wanted: impl Fn(&[u8]) -> bool) -> io::Result<Option<Record>> {
        if !self.heads.peek().is_some_and(|Reverse(((key, _), _))| is_wanted(key)) {
            return Ok(None);
        }
        let Some(Reverse((record, run))) = self.heads.pop() else { return Ok(None) };
        self.advance(run)?;
        Ok(Some(record))
    }

    fn advance(&mut self, run: usize) -> io::Result<()> {
        if !self.runs[run].unread.is_empty() || !self.runs[run].buffer.is_empty() {
            let record = (self.field(run)?, self.field(run)?);
            self.heads.push(Reverse((record, run)));
        }
        Ok(())
    }

    fn field(&mut self, run: usize) -> io::Result<Vec<u8>> {
        let mut length = [0; 2];
        self.read(run, &mut length)?;
        let mut field = vec![0; usize::from(u16::from_be_bytes(length))];
        self.read(run, &mut field)?;
        Ok(field)
    }

    fn read(&mut self, run: usize, into: &mut [u8]) -> io::Result<()> {
        let Run { unread, buffer } = &mut self.runs[run];
        if buffer.len() < into.len() {
            let left = usize::try_from(unread.end - unread.start).unwrap_or(usize::MAX);
            let mut more = vec![0; self.buffer_bytes.max(into.len()).min(left)];
            self.file.seek(SeekFrom::Start(unread.start))?;
            self.file.read_exact(&mut more)?;
            unread.start += more.len() as u64;
            buffer.reserve_exact(more.len());
            buffer.extend(&more);
        }
        buffer.read_exact(into)
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::sha256;

    use super::*;

    #[test]
    fn records_come_back_in_order_from_any_number_of_runs() {
        let record = |number: usize| {
            let key = sha256(&[&number.to_be_bytes()]).as_bytes()[..number % 3].to_vec();
            (key, vec![1; number * 37 % 3_000])
        };
        for (count, memory) in [(0, 1), (1, 1), (500, 1), (500, 20_000), (500, usize::MAX)] {
            let mut expected: Vec<Record> = (0..count).map(record).collect();
            let mut sorter = Sorter::new(Box::new(io::Cursor::new(Vec::new())), memory);
            expected.iter().for_each(|record| sorter.push(record.clone()).unwrap());
            let mut sorted = sorter.finish().unwrap();
            expected.sort();
            assert!(
                std::iter::from_fn(|| sorted.next_if(|_| true).unwrap()).eq(expected),
                "{count}, {memory}"
            );
        }
    }
}
