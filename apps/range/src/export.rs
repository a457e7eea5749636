//! Reads a range from a cluster.

use std::io::Write;
use std::ops::Range;

use futures::TryStreamExt as _;
use quorate_client::{CheckpointOptions, Ledger, LogEntry};
use quorate_core::answer::{Contents, Meta};
use quorate_core::entry::{OpKind, Operation, Salt};
use quorate_core::position::{LogIndex, Micros};

use crate::erasures::{Erasures, StandIns};
use crate::error::ExportError;
use crate::row::Transaction;
use crate::rows_file::Format;
use crate::summary::Summary;
use crate::writer::{Bounds, Held, Writer};

/// Writes every operation whose commit time is in `times` to `rows`, and its proof to `proof`. Both should be buffered.
///
/// If the end of `times` cannot be shown to have passed, the range is [open](crate::End::Open). `progress` receives the
/// number of leaves that are written, and their total.
///
/// This reads one ledger, and knows nothing of the erasures that a trail records for it. [`export_trail`](crate::export_trail) does.
///
/// # Errors
/// [`ExportError`]. What was written until then does not verify.
pub async fn export(
    ledger: &Ledger,
    times: Range<Micros>,
    format: Format,
    (rows, proof): (impl Write, impl Write),
    progress: impl FnMut(u64, u64),
) -> Result<Summary, ExportError> {
    let bounds = bounds(ledger, &times).await?;
    leaves(ledger, bounds, None, |bounds| Writer::begin(format, (rows, proof), times, bounds), progress).await
}

/// Writes the leaves within the bounds, and the rows of those in the range.
pub(crate) async fn leaves<R: Write, P: Write>(
    ledger: &Ledger,
    bounds: Bounds,
    stand_ins: Option<&mut StandIns>,
    begin: impl FnOnce(Bounds) -> Result<Writer<R, P>, ExportError>,
    mut progress: impl FnMut(u64, u64),
) -> Result<Summary, ExportError> {
    let (first, end) = (bounds.first.0, LogIndex::new(bounds.last.0.get() + 1));
    let mut values = Values { own: Erasures::new(ledger, bounds.checkpoint.checkpoint().size), stand_ins };
    let mut writer = begin(bounds)?;
    let mut entries = ledger.entries(first, Some(end));
    while let Some(entry) = entries.try_next().await? {
        progress(entry.index - first.get(), end.get() - first.get());
        if let Some(time) = writer.leaf(LogIndex::new(entry.index), &entry.leaf)? {
            transaction(&mut writer, &mut values, entry, time).await?;
        }
    }
    Ok(writer.finish()?)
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
    entry: LogEntry,
    time: Micros,
) -> Result<(), ExportError> {
    let index = LogIndex::new(entry.index);
    let salt =
        Salt::try_from(&*entry.meta_salt).map_err(|_| ExportError::Withheld { index, what: "the author" })?;
    let transaction = writer.transaction(index, time, Meta { salt, bytes: entry.meta.into() })?;
    let mut contents = entry.contents.into_iter();
    for (position, operation) in (0..).zip(&entry.operations) {
        let operation = Operation::decode(operation).map_err(|_| ExportError::Unknown(index))?;
        let contents = contents.next().and_then(|sent| {
            let salt = Salt::try_from(&*sent.salt).ok()?;
            Some(Contents { salt, attributes: sent.attributes.into(), value: sent.value.into() })
        });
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
