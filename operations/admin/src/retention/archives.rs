//! Removes the values that a trail has erased from the archives of its dropped ledgers.

use quorate_archive::{ArchiveError, Removal};
use quorate_client::DroppedLedger;
use quorate_core::report::text;
use quorate_trail::{Erasures, Trail};
use serde::Serialize;

use super::error::RetentionError;
use super::on_nodes::Destruction;
use crate::backup::{Archives, BackupError, remove_erased};

/// What became of the erased values of rotated ledgers. Archives that had none of them are not listed.
#[derive(Debug, Clone, Default, Serialize)]
#[non_exhaustive]
pub struct ArchiveErasures {
    /// The archives from which values were removed.
    pub rewritten: Vec<RewrittenArchive>,
    /// The archives that may still hold erased values.
    pub unchanged: Vec<UnchangedArchive>,
    /// The ledgers of which the nodes still hold erased values, because they were erased before the cluster had signed writes.
    pub on_nodes: Vec<HeldOnNodes>,
}

/// An archive from which values were removed.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct RewrittenArchive {
    /// Its ledger.
    pub ledger: String,
    /// Where it is.
    #[serde(rename = "archive")]
    pub location: String,
    /// The number of values that were removed.
    #[serde(serialize_with = "text")]
    pub removed: u64,
}

/// An archive that could not be read or changed.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct UnchangedArchive {
    /// Its ledger.
    pub ledger: String,
    /// Where it was looked for.
    #[serde(rename = "archive")]
    pub location: String,
    /// The number of recorded erasures in that ledger.
    #[serde(serialize_with = "text")]
    pub values: usize,
    /// Whether nothing is at that location. The archive was deleted or moved, or its file system is not mounted.
    #[serde(rename = "missing")]
    pub is_missing: bool,
    /// Why it was not changed.
    pub reason: String,
}

/// A rotated ledger with erasures that the nodes have not carried out.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct HeldOnNodes {
    /// The ledger.
    pub ledger: String,
    /// The number of those erasures.
    #[serde(serialize_with = "text")]
    pub values: usize,
}

impl ArchiveErasures {
    /// Whether neither the nodes nor the archives hold an erased value of a rotated ledger.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.unchanged.is_empty() && self.on_nodes.is_empty()
    }
}

/// Rewrites the archives of these rotated ledgers without the values that their trail has erased. Only those with erasures are opened,
/// and unless something is left to do, only the transactions that they name are read. File operations block the calling thread.
///
/// # Errors
/// [`RetentionError::Client`]. A problem with one archive is reported in the result, and does not keep the others waiting.
pub async fn apply_erasures(
    trail: &Trail,
    ledgers: &[String],
    access: &Archives,
) -> Result<ArchiveErasures, RetentionError> {
    let mut result = ArchiveErasures::default();
    let Some(first) = ledgers.first() else { return Ok(result) };
    // A single ledger finds its control ledger even if it was rotated after `trail` was opened.
    let erasures = Erasures::read(&Trail::single(&trail.client().ledger(first))).await?;
    let destruction = Destruction::read(trail.client()).await?;
    let known = trail.client().list_ledgers().await?;
    for ledger in ledgers.iter().cloned() {
        let values = erasures.in_ledger(&ledger).count();
        if values == 0 {
            continue;
        }
        let Some(dropped) = trail.client().ledger(&ledger).dropped().await? else {
            let rotated = Box::pin(trail.client().rotation_of(&ledger)).await?.map(|rotation| rotation.time);
            let values = destruction.held(&erasures, &ledger, rotated);
            result.on_nodes.extend((values > 0).then_some(HeldOnNodes { ledger, values }));
            continue;
        };
        let location =
            access.locate(&dropped).map_or_else(|_| dropped.location().to_owned(), |it| it.to_string());
        let error = match Box::pin(rewrite(trail, &dropped, &erasures, access)).await {
            Ok(0) => continue,
            Ok(removed) => {
                result.rewritten.push(RewrittenArchive { ledger, location, removed });
                continue;
            }
            Err(BackupError::Client(error)) => return Err(error.into()),
            Err(error) => error,
        };
        let is_missing = matches!(error, BackupError::Archive(ArchiveError::Absent { .. }));
        if is_missing && known.iter().any(|it| it.name == ledger && it.is_expired) {
            continue;
        }
        result.unchanged.push(UnchangedArchive {
            ledger,
            location,
            values,
            reason: error.to_string(),
            is_missing,
        });
    }
    Ok(result)
}

/// Returns the number of values that were removed.
async fn rewrite(
    trail: &Trail,
    dropped: &DroppedLedger,
    erasures: &Erasures,
    access: &Archives,
) -> Result<u64, BackupError> {
    let (location, export) = access.export_of(dropped)?;
    let note = export.note(dropped.name())?;
    if (note.checkpoint().size, note.checkpoint().root) != (dropped.size(), dropped.root()) {
        return Err(BackupError::OtherArchive {
            location: location.to_string(),
            archived: dropped.name().to_string(),
            archived_size: note.checkpoint().size,
            ledger: dropped.name().to_string(),
            size: dropped.size(),
        });
    }
    match remove_erased(trail.client(), &export, dropped.name(), erasures, access.recipients.as_ref()).await?
    {
        Removal::Done { removed } => Ok(removed),
        Removal::NotWritable(error) => Err(error.into()),
    }
}
