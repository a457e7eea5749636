//! Exports a range that needs neither a later ledger nor the control ledger.

use std::io::Write;

use quorate_client::Ledger;
use quorate_core::position::Micros;
use quorate_trail::names;

use super::coverage::Status;
use super::rotations::{Rotations, name_of, system_key};
use crate::error::ExportError;
use crate::export::{Output, bounds};
use crate::header::{Header, Subject};
use crate::summary::{End, Summary};

/// `rotations` is `None` if they cannot be read, or if the ledger cannot be rotated.
pub(super) async fn export_first(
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
