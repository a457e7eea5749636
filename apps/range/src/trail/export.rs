//! Reads the range of a trail from a cluster and its archives, one ledger at a time.

use std::fmt::Display;
use std::io::Write;
use std::ops::Range;

use quorate_client::{Checkpoint, Client, Ledger, Receipt, Signers};
use quorate_core::dropped::dropped_key;
use quorate_core::frozen::frozen_key;
use quorate_core::name::LedgerName;
use quorate_core::position::Micros;
use quorate_trail::offline::{System, log_key_receipt};
use quorate_trail::{Link, Trail};

use super::coverage::{Coverage, Status};
use super::records::Freezes;
use crate::erasures::StandIns;
use crate::error::ExportError;
use crate::export::{bounds, export, leaves};
use crate::proof_file::{Proves, Record};
use crate::rows_file::Format;
use crate::summary::{End, Summary};
use crate::writer::Writer;

/// Any writer can add a link, but none may make a line of the proof too long with it.
const MAX_LINK_BYTES: usize = 4 << 10;
/// How often a freeze record is read again because it changed meanwhile.
const FREEZE_READS: usize = 5;

/// Like [`export`], for all the ledgers of a trail that were current during `times`. Dropped ledgers are read from their archives, and
/// values that the trail has erased are left out even if a node or an archive still has them.
///
/// If the range needs nothing but one ledger's own log, the files are exactly those of [`export`]. `progress` restarts for each ledger.
///
/// # Errors
/// [`ExportError`]. What was written until then does not verify.
pub async fn export_trail(
    trail: &Trail,
    times: Range<Micros>,
    format: Format,
    (mut rows, proof): (impl Write, impl Write),
    progress: impl FnMut(u64, u64),
) -> Result<Summary, ExportError> {
    let stand_ins = Box::pin(StandIns::read(trail)).await?;
    let is_single = !trail.is_rotated();
    if is_single && !stand_ins.has_any_in(trail.name()) {
        return Box::pin(export(trail.current(), times, format, (rows, proof), progress)).await;
    }
    format.begin(&mut rows, true)?;
    let coverage = Coverage::new(trail.name(), is_single, times.clone());
    let mut exporter = Exporter {
        client: trail.client(),
        times,
        format,
        rows,
        proof,
        progress,
        stand_ins,
        is_single,
        coverage,
    };
    exporter.begin(trail).await?;
    // The rotations are read again as the export reaches them, because it can take longer than a ledger stays current.
    let mut next = Some(trail.name().to_owned());
    while let Some(ledger) = next {
        let status = Box::pin(exporter.ledger(&ledger)).await.map_err(|error| match error {
            ExportError::Withheld { .. } => unproven(&ledger, error),
            error => error,
        })?;
        next = exporter.coverage.next(status);
    }
    exporter.rows.flush()?;
    exporter.proof.flush()?;
    exporter.coverage.finish().ok_or_else(|| unproven(trail.name(), "the range ends before it begins"))
}

struct Exporter<'a, R, P, F> {
    client: &'a Client,
    times: Range<Micros>,
    format: Format,
    rows: R,
    proof: P,
    progress: F,
    stand_ins: StandIns,
    is_single: bool,
    coverage: Coverage,
}

impl<R: Write, P: Write, F: FnMut(u64, u64)> Exporter<'_, R, P, F> {
    async fn begin(&mut self, trail: &Trail) -> Result<(), ExportError> {
        let until = Some(self.times.end).filter(|until| until.get() < u64::MAX);
        let first = name_of(trail.name())?;
        self.record(&Record::TrailFormat)?;
        self.record(&Record::Range { since: self.times.start, until })?;
        self.record(&if self.is_single { Record::Single(first) } else { Record::Trail(first) })?;
        self.log_key(trail.control().name()).await
    }

    /// Writes the lines from `ledger` to `end`.
    async fn ledger(&mut self, ledger: &str) -> Result<Status, ExportError> {
        let name = name_of(ledger)?;
        self.record(&Record::Ledger(name.clone()))?;
        let status = if self.is_single { Status::Single } else { Box::pin(self.status(&name)).await? };
        if self.coverage.needs_section(&status) {
            Box::pin(self.section(&name, &status)).await?;
        }
        self.record(&Record::End)?;
        Ok(status)
    }

    /// Proves whether a ledger was rotated. The receipts are read as the verifier reads them.
    async fn status(&mut self, ledger: &LedgerName) -> Result<Status, ExportError> {
        let registry = self.client.ledger(LedgerName::SYSTEM);
        let refused = |error| unproven(ledger, error);
        let mut freezes = Freezes::new(ledger);
        let mut written = 0;
        for _ in 0..FREEZE_READS {
            for change in self.client.freeze_history(ledger.as_str()).await?.into_iter().skip(written) {
                let receipt = registry.receipt_for(change.index).await?;
                let signers = Signers::new(&*registry.policy().await?);
                let rotated = System::new(&signers)
                    .and_then(|system| freezes.add(&system, &receipt))
                    .map_err(refused)?;
                self.record(&Proves::Freeze.by(receipt))?;
                written += 1;
                if let Some(status) = rotated {
                    return Ok(status);
                }
            }
            let receipt = registry.state_receipt(frozen_key(ledger)).await?;
            let signers = Signers::new(&*registry.policy().await?);
            if let Some(status) =
                System::new(&signers).and_then(|system| freezes.close(&system, &receipt)).map_err(refused)?
            {
                self.record(&Proves::Current.by(receipt))?;
                return Ok(status);
            }
        }
        Err(unproven(ledger, "its freeze record keeps changing"))
    }

    async fn section(&mut self, name: &LedgerName, status: &Status) -> Result<(), ExportError> {
        let ledger = self.client.ledger(name.as_str());
        self.log_key(ledger.name()).await?;
        self.stand_ins.update().await?;
        let bounds = Box::pin(bounds(&ledger, &self.times)).await?;
        let Self { format, rows, proof, times, stand_ins, progress, .. } = self;
        let begin = |bounds| Writer::section(*format, (rows, proof), ledger.name(), times.clone(), bounds);
        let summary = Box::pin(leaves(&ledger, bounds, Some(stand_ins), begin, progress)).await?;

        let mut is_dropped = false;
        let mut is_linked = false;
        if let Status::Rotated { successor, .. } = status
            && summary.end != End::Leaf
        {
            let checkpoint = summary.checkpoint.checkpoint();
            is_dropped = ledger.dropped().await?.is_some_and(|dropped| dropped.size() == checkpoint.size);
            if is_dropped {
                let receipt = self.client.ledger(LedgerName::SYSTEM).state_receipt(dropped_key(name)).await?;
                self.record(&Proves::Dropped.by(receipt))?;
            } else if let Some(link) = Box::pin(link_to(&ledger, successor, checkpoint)).await? {
                self.log_key(successor).await?;
                self.record(&Proves::Link.by(link))?;
                is_linked = true;
            }
        }
        let is_proven = self.coverage.add(ledger.name(), status, is_dropped, summary);
        if matches!(status, Status::Rotated { .. }) && !is_proven && !is_linked {
            return Err(ExportError::Rotating(name.to_string()));
        }
        Ok(())
    }

    async fn log_key(&mut self, ledger: &str) -> Result<(), ExportError> {
        let receipt = log_key_receipt(self.client, ledger).await?;
        self.record(&Proves::Log.by(receipt))
    }

    fn record(&mut self, record: &Record) -> Result<(), ExportError> {
        Ok(writeln!(self.proof, "{record}")?)
    }
}

/// A receipt of a link to this checkpoint of the ledger, if its successor has one.
async fn link_to(
    ledger: &Ledger,
    successor: &str,
    checkpoint: &Checkpoint,
) -> Result<Option<Receipt>, ExportError> {
    let successor = ledger.client().ledger(successor);
    let wanted = Link::to(ledger.name(), checkpoint);
    for (index, _) in Link::read_all(&successor).await?.into_iter().filter(|(_, link)| *link == wanted) {
        let receipt = successor.receipt_for(index).await?;
        // Other operations could show values that are outside the range, or that the trail has erased.
        if receipt.extra().operations.len() == 1
            && prost::Message::encoded_len(receipt.extra()) <= MAX_LINK_BYTES
        {
            return Ok(Some(receipt));
        }
    }
    Ok(None)
}

fn name_of(ledger: &str) -> Result<LedgerName, ExportError> {
    LedgerName::new(ledger).map_err(|error| unproven(ledger, error))
}

fn unproven(ledger: impl Display, problem: impl Display) -> ExportError {
    ExportError::Unproven { ledger: ledger.to_string(), problem: problem.to_string() }
}
