//! Reads one ledger's part of a range from a cluster.

use std::io::{self, Write};
use std::ops::Range;

use futures::TryStreamExt as _;
use quorate_client::{CheckpointOptions, Ledger, LogEntry};
use quorate_core::answer::{Contents, Meta};
use quorate_core::entry::{OpKind, Operation, Salt};
use quorate_core::position::{LogIndex, Micros};

use crate::erasures::{Erasures, StandIns};
use crate::error::ExportError;
use crate::header::Header;
use crate::proof_file::Record;
use crate::row::Transaction;
use crate::rows_file::Format;
use crate::streams::{Streams, prove_keys};
use crate::summary::Summary;
use crate::writer::{Bounds, Held, Writer};

/// A range, and the files that it is written to.
pub(crate) struct Output<'a, R, P, F> {
    pub(crate) times: Range<Micros>,
    pub(crate) streams: &'a Streams,
    pub(crate) format: Format,
    pub(crate) rows: R,
    pub(crate) proof: P,
    pub(crate) progress: F,
}

impl<R: Write, P: Write, F: FnMut(u64, u64)> Output<'_, R, P, F> {
    pub(crate) fn begin(&mut self, header: Header) -> io::Result<()> {
        self.format.begin(&mut self.rows, header.has_ledgers())?;
        header.write(&mut self.proof)
    }

    pub(crate) fn record(&mut self, record: &Record) -> Result<(), ExportError> {
        Ok(writeln!(self.proof, "{record}")?)
    }

    /// Writes the leaves within the bounds, and the rows of those in the range. `name` is their column `ledger`, or empty.
    pub(crate) async fn section(
        &mut self,
        ledger: &Ledger,
        name: &str,
        bounds: Bounds,
        stand_ins: Option<&mut StandIns>,
    ) -> Result<Summary, ExportError> {
        let Self { times, streams, format, rows, proof, progress } = self;
        let (first, last, window) = (bounds.first.0.get(), bounds.last.0.get(), bounds.window(times)?);
        let mut values =
            Values { own: Erasures::new(ledger, bounds.checkpoint.checkpoint().size), stand_ins };
        let mut writer =
            Writer::section(*format, (rows, &mut *proof), name, (times.clone(), streams), bounds)?;
        let mut entries = ledger.entries(LogIndex::new(first), Some(LogIndex::new(last + 1)));
        while let Some(entry) = entries.try_next().await? {
            progress(entry.index - first, last + 1 - first);
            if !streams.is_all() && ![first, last].contains(&entry.index) && !has_rows(streams, &entry)? {
                writer.hide(&entry.leaf)?;
            } else if let Some(time) = writer.leaf(LogIndex::new(entry.index), &entry.leaf)? {
                transaction(&mut writer, &mut values, streams, entry, time).await?;
            }
        }
        let summary = writer.finish()?;
        if !window.is_empty() {
            Box::pin(prove_keys(ledger, streams, &window, proof)).await?;
        }
        Ok(summary)
    }
}

fn has_rows(streams: &Streams, entry: &LogEntry) -> Result<bool, ExportError> {
    for operation in &entry.operations {
        let operation = Operation::decode(operation);
        if streams.selects(&operation.map_err(|_| ExportError::Unknown(LogIndex::new(entry.index)))?) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Finds the last leaf before the range and the first one after it, or else the ends of the log.
pub(crate) async fn bounds(ledger: &Ledger, times: &Range<Micros>) -> Result<Bounds, ExportError> {
    // This lookup makes the client catch up with the cluster, so that the checkpoint covers all that was committed.
    let mut after = ledger.first_index_since(times.end).await?;
    let checkpoint = ledger.checkpoint(CheckpointOptions::latest()).await?;
    let size = checkpoint.checkpoint().size;
    if size.contains(after) {
        // The log may have ended at `after` then, and have grown within the range since.
        after = ledger.first_index_since(times.end).await?;
    }
    let last = after.min(size.last_index().unwrap_or_default());
    let first = ledger.first_index_since(times.start).await?.previous().unwrap_or_default().min(last);
    let (first_leaf, last_leaf) = futures::try_join!(
        ledger.inclusion_proof(first, Some(size)),
        ledger.inclusion_proof(last, Some(size))
    )?;
    Ok(Bounds {
        checkpoint: (*checkpoint).clone(),
        first: (first, first_leaf.proof),
        last: (last, last_leaf.proof),
    })
}

async fn transaction(
    writer: &mut Writer<impl Write, impl Write>,
    values: &mut Values<'_>,
    streams: &Streams,
    entry: LogEntry,
    time: Micros,
) -> Result<(), ExportError> {
    let index = LogIndex::new(entry.index);
    let salt =
        Salt::try_from(&*entry.meta_salt).map_err(|_| ExportError::Withheld { index, what: "the author" })?;
    let transaction = writer.transaction(index, time, Meta { salt, bytes: entry.meta.into() })?;
    let mut contents = entry.contents.into_iter();
    for (position, encoded) in (0..).zip(&entry.operations) {
        let operation = Operation::decode(encoded).map_err(|_| ExportError::Unknown(index))?;
        let contents = contents.next().and_then(|sent| {
            let salt = Salt::try_from(&*sent.salt).ok()?;
            Some(Contents { salt, attributes: sent.attributes.into(), value: sent.value.into() })
        });
        if !streams.selects(&operation) {
            writer.hide(encoded)?;
            continue;
        }
        let held = match operation.kind {
            OpKind::Put => values.held(&transaction, position, &operation, contents).await?,
            _ => Held::Nothing,
        };
        writer.operation(&transaction, &operation, held)?;
    }
    Ok(())
}

/// Decides whether a put is exported with its value, or with the proof of its erasure.
struct Values<'a> {
    own: Erasures,
    stand_ins: Option<&'a mut StandIns>,
}

impl Values<'_> {
    async fn held(
        &mut self,
        of: &Transaction,
        position: u32,
        put: &Operation,
        contents: Option<Contents>,
    ) -> Result<Held, ExportError> {
        // This comes first, because nodes and archives can still have a value that the trail has erased.
        if let Some(stand_ins) = &mut self.stand_ins
            && let Some(held) = stand_ins.prove(&of.event(position, put)).await?
        {
            return Ok(held);
        }
        if let Some(contents) = contents {
            return Ok(Held::Value(contents));
        }
        match (Box::pin(self.own.prove(of.index, put)).await, &mut self.stand_ins) {
            (Err(error), Some(stand_ins)) => {
                // An erasure during the export may have rewritten the archive.
                stand_ins.update().await?;
                stand_ins.prove(&of.event(position, put)).await?.ok_or(error)
            }
            (erasure, _) => erasure.map(Held::Erased),
        }
    }
}
