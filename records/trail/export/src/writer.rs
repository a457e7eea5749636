//! Writes leaves that are already verified to the rows file and the proof file.

use std::io::{self, Write};
use std::ops::Range;
use std::sync::Arc;

use quorate_core::answer::{Contents, LeafProof, Meta};
use quorate_core::entry::{Leaf, OpKind, Operation};
use quorate_core::hash::{Hash, leaf_hash};
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::{LogIndex, Micros, Revision};

use crate::error::ExportError;
use crate::proof_file::{Eraser, Record};
use crate::row::{Transaction, set_value};
use crate::rows_file::Format;
use crate::streams::{Streams, window};
use crate::summary::Summary;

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

impl Bounds {
    /// What these leaves prove about a range that has no rows yet.
    pub(crate) fn summary(&self, times: &Range<Micros>, streams: &Streams) -> Result<Summary, ExportError> {
        let mut summary = Summary::new(times.start, self.checkpoint.clone(), streams.clone());
        summary.close(Some(times.end), timed(&self.last)?.1);
        Ok(summary)
    }

    /// The log indexes of the range.
    pub(crate) fn window(&self, times: &Range<Micros>) -> Result<Range<u64>, ExportError> {
        Ok(window(times, timed(&self.first)?, timed(&self.last)?))
    }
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
    /// Continues files that have their headers.
    pub(crate) fn section(
        format: Format,
        (rows, mut proof): (R, P),
        ledger: &str,
        (times, streams): (Range<Micros>, &Streams),
        bounds: Bounds,
    ) -> Result<Self, ExportError> {
        let summary = bounds.summary(&times, streams)?;
        let Bounds { checkpoint, first, last } = bounds;
        for record in [
            Record::Checkpoint(checkpoint.note().to_string()),
            Record::First { index: first.0, path: first.1.path },
        ] {
            writeln!(proof, "{record}")?;
        }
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

    /// Adds the next leaf or operation without showing it.
    pub(crate) fn hide(&mut self, encoded: &[u8]) -> io::Result<()> {
        self.record(&Record::Hidden(leaf_hash(encoded)))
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

fn timed((index, proof): &(LogIndex, LeafProof)) -> Result<(LogIndex, Micros), ExportError> {
    match Leaf::decode(&proof.leaf) {
        Ok(Leaf::Transaction(leaf)) => Ok((*index, leaf.time)),
        Ok(Leaf::Commit(leaf)) => Ok((*index, leaf.time)),
        _ => Err(ExportError::Unknown(*index)),
    }
}
