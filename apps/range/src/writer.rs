//! Writes leaves that are already verified to the rows file and the proof file.

use std::io::{self, Write};
use std::ops::Range;
use std::sync::Arc;

use quorate_core::answer::{Contents, LeafProof, Meta};
use quorate_core::entry::{Leaf, OpKind, Operation};
use quorate_core::hash::Hash;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::{LogIndex, Micros, Revision};

use crate::error::ExportError;
use crate::proof_file::{Eraser, Record};
use crate::row::{Transaction, set_value};
use crate::rows_file::Format;
use crate::summary::{End, Summary, end};

/// The proof that a value was erased.
pub(crate) struct Erasure {
    pub(crate) eraser: Arc<Eraser>,
    pub(crate) position: u64,
    pub(crate) path: Vec<Hash>,
}

/// What the ledger holds for an operation.
pub(crate) enum Held {
    Nothing,
    Value(Contents),
    Erased(Erasure),
    /// The erasure, in the control ledger, of the stand-in with this log index and revision.
    StandIn(Erasure, (LogIndex, Revision)),
}

/// The leaves at which a proof begins and ends.
pub(crate) struct Bounds {
    pub(crate) checkpoint: CertifiedCheckpoint,
    pub(crate) first: (LogIndex, LeafProof),
    pub(crate) last: (LogIndex, LeafProof),
}

pub(crate) struct Writer<R, P> {
    format: Format,
    rows: R,
    proof: P,
    /// Empty unless the range is of a trail.
    ledger: String,
    times: Range<Micros>,
    last_path: Vec<Hash>,
    /// The transaction that the proof file last named as an eraser, and whether it is in the control ledger.
    eraser: Option<(LogIndex, bool)>,
    summary: Summary,
}

impl<R: Write, P: Write> Writer<R, P> {
    /// Begins the files of one ledger.
    pub(crate) fn begin(
        format: Format,
        (mut rows, mut proof): (R, P),
        times: Range<Micros>,
        bounds: Bounds,
    ) -> Result<Self, ExportError> {
        let last_time = time_of(bounds.last.0, &bounds.last.1.leaf)?;
        // The proof states no end time that it cannot support.
        let until =
            Some(times.end).filter(|until| end(Some(*until), last_time, &bounds.checkpoint).0 != End::Open);
        format.begin(&mut rows, false)?;
        for record in [Record::Format, Record::Range { since: times.start, until }] {
            writeln!(proof, "{record}")?;
        }
        Self::section(format, (rows, proof), "", times, bounds)
    }

    /// Continues files that have their headers.
    pub(crate) fn section(
        format: Format,
        (rows, mut proof): (R, P),
        ledger: &str,
        times: Range<Micros>,
        Bounds { checkpoint, first, last }: Bounds,
    ) -> Result<Self, ExportError> {
        for record in [
            Record::Checkpoint(checkpoint.note().to_string()),
            Record::First { index: first.0, path: first.1.path },
        ] {
            writeln!(proof, "{record}")?;
        }
        let mut summary = Summary::new(times.start, checkpoint);
        summary.close(Some(times.end), time_of(last.0, &last.1.leaf)?);
        let ledger = ledger.to_owned();
        Ok(Self { format, rows, proof, ledger, times, last_path: last.1.path, eraser: None, summary })
    }

    /// Adds the next leaf. Returns its time if it is a transaction of the range, whose details must follow.
    pub(crate) fn leaf(&mut self, index: LogIndex, leaf: &[u8]) -> Result<Option<Micros>, ExportError> {
        self.record(&Record::Leaf(leaf.to_vec()))?;
        match Leaf::decode(leaf) {
            Ok(Leaf::Transaction(leaf)) => Ok(Some(leaf.time).filter(|time| self.times.contains(time))),
            Ok(Leaf::Commit(_)) => Ok(None),
            _ => Err(ExportError::Unknown(index)),
        }
    }

    pub(crate) fn transaction(
        &mut self,
        index: LogIndex,
        time: Micros,
        meta: Meta,
    ) -> io::Result<Transaction> {
        let transaction = Transaction::new(&self.ledger, index, time, &meta.bytes);
        self.record(&Record::Meta { salt: meta.salt, meta: meta.bytes })?;
        self.summary.transactions += 1;
        Ok(transaction)
    }

    pub(crate) fn operation(
        &mut self,
        of: &Transaction,
        operation: &Operation,
        held: Held,
    ) -> io::Result<()> {
        debug_assert_eq!(operation.kind == OpKind::Put, !matches!(held, Held::Nothing));
        let (row, record) = match held {
            Held::Nothing => (of.row(operation, &[], None), Record::Operation(operation.encode())),
            Held::Value(Contents { salt, attributes, value }) => {
                let mut row = of.row(operation, &attributes, None);
                set_value(&mut row, &value);
                (row, Record::Value { operation: operation.encode(), salt, attributes })
            }
            Held::Erased(Erasure { eraser, position, path }) => {
                self.erased_by(&eraser, false)?;
                let record = Record::Erased { operation: operation.encode(), position, path };
                (of.row(operation, &[], Some(eraser.index.to_string())), record)
            }
            Held::StandIn(Erasure { eraser, position, path }, written) => {
                self.erased_by(&eraser, true)?;
                let record = Record::StandIn { operation: operation.encode(), written, position, path };
                (of.row(operation, &[], Some(of.in_control(eraser.index))), record)
            }
        };
        self.summary.rows += 1;
        self.record(&record)?;
        self.format.write(&mut self.rows, &row)
    }

    pub(crate) fn finish(mut self) -> io::Result<Summary> {
        writeln!(self.proof, "{}", Record::Last { path: self.last_path })?;
        self.rows.flush()?;
        self.proof.flush()?;
        Ok(self.summary)
    }

    fn erased_by(&mut self, eraser: &Eraser, is_in_control: bool) -> io::Result<()> {
        self.summary.erased += 1;
        let named = (eraser.index, is_in_control);
        if self.eraser.replace(named) != Some(named) {
            self.record(&Record::Eraser(eraser.clone()))?;
        }
        Ok(())
    }

    fn record(&mut self, record: &Record) -> io::Result<()> {
        writeln!(self.proof, "{record}")
    }
}

fn time_of(index: LogIndex, leaf: &[u8]) -> Result<Micros, ExportError> {
    match Leaf::decode(leaf) {
        Ok(Leaf::Transaction(leaf)) => Ok(leaf.time),
        Ok(Leaf::Commit(leaf)) => Ok(leaf.time),
        _ => Err(ExportError::Unknown(index)),
    }
}
