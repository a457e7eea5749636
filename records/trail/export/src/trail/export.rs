//! Reads the range of a trail from a cluster and its archives, one ledger at a time.

use std::io::Write;
use std::ops::Range;

use quorate_client::{Checkpoint, Client, Ledger, Receipt};
use quorate_core::name::LedgerName;
use quorate_core::position::Micros;
use quorate_core::system::dropped::dropped_key;
use quorate_trail::offline::log_key_receipt;
use quorate_trail::{Link, Trail, names};

use super::coverage::{Coverage, Status};
use super::rotations::{Rotations, name_of, system_key, unproven};
use crate::erasures::StandIns;
use crate::error::ExportError;
use crate::export::{Output, bounds};
use crate::header::{Header, Subject};
use crate::proof_file::{Proves, Record};
use crate::rows_file::Format;
use crate::streams::Streams;
use crate::summary::{End, Summary};

/// Any writer can add a link, but none may make a line of the proof too long with it.
const MAX_LINK_BYTES: usize = 4 << 10;

/// Writes every operation whose commit time is in `times` to `rows`, and its proof to `proof`. Both should be buffered.
///
/// The range covers all the ledgers of the trail that starts with `ledger`. Dropped ledgers are read from their archives, and values
/// that the trail has erased are left out even if a node or an archive still has them.
///
/// If the end of `times` cannot be shown to have passed, the range is [open](crate::End::Open). `progress` receives the
/// number of leaves that are written and their total, and restarts for each ledger.
///
/// # Errors
/// [`ExportError`]. What was written until then does not verify.
pub async fn export(
    ledger: &Ledger,
    times: Range<Micros>,
    format: Format,
    files: (impl Write, impl Write),
    progress: impl FnMut(u64, u64),
) -> Result<Summary, ExportError> {
    let trail = Box::pin(Trail::open(ledger)).await?;
    Box::pin(export_streams(&trail, &Streams::all(), times, format, files, progress)).await
}

/// Like [`export`], for an open trail or a [single](Trail::single) ledger of it, and for all keys or the puts and deletes of some streams.
/// `docs/ranges.md` lists what the proof discloses of other keys.
///
/// # Errors
/// As [`export`].
pub async fn export_streams(
    trail: &Trail,
    streams: &Streams,
    times: Range<Micros>,
    format: Format,
    (rows, proof): (impl Write, impl Write),
    progress: impl FnMut(u64, u64),
) -> Result<Summary, ExportError> {
    let mut trail = trail.clone();
    let rotations = Box::pin(Rotations::of_only_ledger(&trail)).await?;
    if rotations.as_ref().is_some_and(Rotations::is_rotated) {
        // Unless one ledger was asked for, the trail was opened before this rotation.
        Box::pin(trail.refresh()).await?;
    }
    let stand_ins = Box::pin(StandIns::read(&trail)).await?;
    let mut output = Output { times, streams, format, rows, proof, progress };
    let is_single = !trail.is_rotated();
    let summary = if is_single && !stand_ins.has_any_in(trail.name()) {
        Box::pin(export_first(&mut output, trail.current(), rotations)).await?
    } else {
        let coverage = Coverage::new(trail.name(), is_single, output.times.clone());
        let exporter =
            Exporter { client: trail.client(), output: &mut output, stand_ins, is_single, coverage };
        Box::pin(exporter.ledgers(&trail)).await?
    };
    output.rows.flush()?;
    output.proof.flush()?;
    Ok(summary)
}

struct Exporter<'a, 'o, R, P, F> {
    client: &'a Client,
    output: &'a mut Output<'o, R, P, F>,
    stand_ins: StandIns,
    is_single: bool,
    coverage: Coverage,
}

impl<R: Write, P: Write, F: FnMut(u64, u64)> Exporter<'_, '_, R, P, F> {
    async fn ledgers(mut self, trail: &Trail) -> Result<Summary, ExportError> {
        let first = name_of(trail.name())?;
        let header = Header {
            since: self.output.times.start,
            until: Some(self.output.times.end).filter(|until| until.get() < u64::MAX),
            streams: self.output.streams.clone(),
            system: Some(system_key(self.client).await?),
            subject: if self.is_single { Subject::Single(first) } else { Subject::Trail(first) },
        };
        self.output.begin(header)?;
        self.log_key(trail.control().name()).await?;
        // The rotations are read again as the export reaches them, because it can take longer than a ledger stays current.
        let mut next = Some(trail.name().to_owned());
        while let Some(ledger) = next {
            let status = Box::pin(self.ledger(&ledger)).await.map_err(|error| match error {
                ExportError::Withheld { .. } => unproven(&ledger, error),
                error => error,
            })?;
            next = self.coverage.next(status);
        }
        self.coverage.finish().ok_or_else(|| unproven(trail.name(), "the range ends before it begins"))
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

    async fn status(&mut self, ledger: &LedgerName) -> Result<Status, ExportError> {
        let Rotations { status, records } = Rotations::read(self.client, ledger).await?;
        records.iter().try_for_each(|record| self.record(record))?;
        Ok(status)
    }

    async fn section(&mut self, name: &LedgerName, status: &Status) -> Result<(), ExportError> {
        let ledger = self.client.ledger(name.as_str()).single_ledger();
        self.log_key(ledger.name()).await?;
        self.stand_ins.update().await?;
        let bounds = Box::pin(bounds(&ledger, &self.output.times)).await?;
        let stand_ins = status.has_stand_ins().then_some(&mut self.stand_ins);
        let summary = Box::pin(self.output.section(&ledger, ledger.name(), bounds, stand_ins)).await?;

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
        self.output.record(record)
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

/// Exports a range that needs neither a later ledger nor the control ledger.
///
/// `rotations` is `None` if they cannot be read, or if the ledger cannot be rotated.
async fn export_first(
    output: &mut Output<'_, impl Write, impl Write, impl FnMut(u64, u64)>,
    ledger: &Ledger,
    rotations: Option<Rotations>,
) -> Result<Summary, ExportError> {
    let bounds = Box::pin(bounds(ledger, &output.times)).await?;
    let mut claim = bounds.summary(&output.times, output.streams)?;
    match rotations.as_ref().map(|rotations| &rotations.status) {
        Some(Status::Current { until }) => _ = claim.limit_idleness(*until),
        None if names::check(ledger.name()).is_ok() => {
            claim.is_rotation_unknown = claim.limit_idleness(Micros::new(0));
        }
        // The range is of this ledger alone.
        _ => {}
    }
    // Up to its last leaf, a ledger shows by itself that it was current.
    let rotations = rotations.filter(|it| it.is_rotated() || claim.complete_until > claim.last);
    let mut header = Header {
        since: output.times.start,
        // The proof states no end time that it cannot support.
        until: (claim.end != End::Open).then_some(output.times.end),
        streams: output.streams.clone(),
        system: None,
        subject: Subject::Log,
    };
    if rotations.is_some() {
        header.system = Some(system_key(ledger.client()).await?);
        header.subject = Subject::Ledger(name_of(ledger.name())?);
    }
    output.begin(header)?;
    rotations.iter().flat_map(|it| &it.records).try_for_each(|record| output.record(record))?;
    let Summary { transactions, rows, erased, .. } =
        Box::pin(output.section(ledger, "", bounds, None)).await?;
    Ok(Summary { transactions, rows, erased, ..claim })
}
