//! Destroys the values that a trail has erased in its rotated ledgers: by archiving and dropping a ledger, or by rewriting its archive.
//!
//! Nodes destroy a value when its stand-in is erased, but only after the ledger's rotation, and only in a cluster with signed writes.
//! They hold the value of any earlier erasure until that is repeated, or the ledger is dropped.
//!
//! **If we crash** while a ledger is retired, the archive is complete or missing, and the ledger is whole or dropped. The same call completes the work.

use std::path::Path;
use std::{fs, io};

use futures::TryStreamExt as _;
use prost::Message as _;
use quorate_archive::{ArchiveError, Removal};
use quorate_archive_s3::Location;
use quorate_client::files::FileError;
use quorate_client::{Client, DroppedLedger, Error, Micros, ReadOptions};
use quorate_core::name::LedgerName;
use quorate_core::report::text;
use quorate_core::system::hardening::{HARDENING_KEY, HardeningRecord};
use quorate_trail::{Erasures, EventRef, Trail};
use serde::Serialize;

use super::error::RetentionError;
use crate::backup::{
    Archives, BackupError, Progress, archive_ledger, archive_ledger_to_store, remove_erased, verify_for_drop,
};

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

/// Since when the nodes destroy the values of rotated ledgers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Destruction {
    since: Option<Micros>,
}

impl Destruction {
    pub(crate) async fn read(client: &Client) -> Result<Self, Error> {
        let history = client.ledger(LedgerName::SYSTEM).history(HARDENING_KEY);
        let mut writes = history.options(ReadOptions::new().linearizable()).oldest_first().stream();
        while let Some(write) = writes.try_next().await? {
            if write
                .value
                .is_some_and(|it| HardeningRecord::decode(it.value).is_ok_and(|it| it.signed_writes))
            {
                return Ok(Self { since: write.time });
            }
        }
        Ok(Self { since: None })
    }

    /// Whether an erasure that is recorded now destroys its value.
    pub(crate) const fn is_enabled(self) -> bool {
        self.since.is_some()
    }

    /// Whether the nodes have destroyed the value of a put in a ledger that was rotated at this time.
    pub(crate) fn has_destroyed(self, erasures: &Erasures, rotated: Micros, event: &EventRef) -> bool {
        self.since.zip(erasures.last_erased(event)).is_some_and(|(since, erased)| erased > since.max(rotated))
    }

    /// How many erased values the nodes hold of a ledger that was not dropped.
    pub(crate) fn held(self, erasures: &Erasures, ledger: &str, rotated: Option<Micros>) -> usize {
        let events = erasures.in_ledger(ledger);
        events
            .filter(|(event, _)| !rotated.is_some_and(|rotated| self.has_destroyed(erasures, rotated, event)))
            .count()
    }
}

/// Archives a rotated ledger to `to`, without the values that its trail has erased, and drops it. An archive for an object store is
/// prepared below `work`. File operations and verification block the calling thread. Returns the recorded location of the archive, or
/// `None` if the ledger was dropped before.
///
/// A complete archive at `to` is verified and used. It may hold values that were erased after it was made, so call
/// [`apply_erasures`](super::apply_erasures) afterwards.
///
/// # Errors
/// [`BackupError`].
pub async fn retire(
    client: &Client,
    ledger: &str,
    (to, work): (&Location, &Path),
    access: &Archives,
    mut progress: impl FnMut(Progress),
) -> Result<Option<String>, BackupError> {
    if client.ledger(ledger).dropped().await?.is_some() {
        return Ok(None);
    }
    let recipients = access.recipients.as_ref();
    let (archived, leftover) = match to {
        Location::Directory(to) => {
            let archiving = archive_ledger(client, ledger, to, recipients, &mut progress);
            (Box::pin(archiving).await, to.with_added_extension("unfinished"))
        }
        Location::S3 { .. } => {
            let archiving =
                archive_ledger_to_store(client, ledger, (to.open()?, work), recipients, &mut progress);
            (Box::pin(archiving).await, work.join(format!("{ledger}.unfinished")))
        }
    };
    match archived {
        Ok(_) | Err(BackupError::NotEmpty { holds_archive: true, .. }) => {}
        Err(error) => return Err(error),
    }
    // A run that was killed after it completed the archive has left its working copy, which no erasure would ever reach.
    match fs::remove_dir_all(&leftover) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return Err(FileError::io("remove", &leftover)(error).into());
        }
        _ => {}
    }
    let plan = Box::pin(verify_for_drop(client, ledger, (to, access.identities.clone()), progress)).await?;
    Ok(Some(plan.execute(client).await?))
}
