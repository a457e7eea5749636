//! Archives a frozen ledger, and rebuilds the archives of dropped ledgers from a backup.
//!
//! The archive is made beside its directory, verified there from the files alone, and then renamed: so the directory is
//! complete or missing. **If we crash** before the rename, `DIR.unfinished` is left, and the next run continues with it,
//! unless the archive is to be encrypted: its values are then staged under a key that dies with the process.
//!
//! To rebuild an archive, the client reads its ledger from the backup as it would from an archive, so every entry is proven against the
//! record of the drop. `_system` and the erasures come from the running cluster. **If we crash**, each archive is complete or missing.

use std::fs;
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_archive::{
    Archive, ArchiveError, Export, Folder, FrozenLedger, Identities, NewDirectory, Recipients, STATEMENT,
    Storage, Upload, Writer, first_in, work_for,
};
use quorate_archive_s3::Location;
use quorate_client::files::FileError;
use quorate_client::{ArchiveIndexWriter, CheckpointOptions, Client, Error, LedgerInfo};
use quorate_core::name::LedgerName;
use quorate_core::report::text;
use serde::Serialize;

use super::archives::below;
use super::copy::{CHECKPOINT_WITHIN, Progress, copy_ledger, joined_policy};
use super::erased::open_without_erased;
use super::error::BackupError;

/// Exports a frozen ledger and `_system` to the directory `to`, which must be empty or missing, and verifies the result.
///
/// With `recipients`, no value is on the disk in the clear at any time. File operations and verification block the calling thread.
pub async fn archive_ledger(
    client: &Client,
    name: &str,
    to: &Path,
    recipients: Option<&Recipients>,
    progress: impl FnMut(Progress),
) -> Result<FrozenLedger, BackupError> {
    check_empty(to)?;
    refuse_dropped(client, name).await?;
    Box::pin(write_to_directory(client, name, to, recipients, progress)).await
}

/// Like [`archive_ledger`], also for a dropped ledger that the client can read.
async fn write_to_directory(
    client: &Client,
    name: &str,
    to: &Path,
    recipients: Option<&Recipients>,
    mut progress: impl FnMut(Progress),
) -> Result<FrozenLedger, BackupError> {
    check_empty(to)?;
    let work = work_for(to, "unfinished");
    let (export, frozen) = verified_export(client, name, &work, recipients, &mut progress).await?;
    Folder::new(&export).sync_all()?;
    NewDirectory::complete(to, export).finish()?;
    fs::remove_dir_all(&work).map_err(FileError::io("remove", &work))?;
    Ok(frozen)
}

/// The same for an object store. The export is made and verified in the directory `NAME.unfinished` below `work`, which needs room
/// for about twice the ledger, and is then uploaded.
pub async fn archive_ledger_to_store(
    client: &Client,
    name: &str,
    to: (Arc<dyn Storage>, &Path),
    recipients: Option<&Recipients>,
    progress: impl FnMut(Progress),
) -> Result<FrozenLedger, BackupError> {
    refuse_dropped(client, name).await?;
    Box::pin(write_to_store(client, name, to, recipients, progress)).await
}

async fn refuse_dropped(client: &Client, name: &str) -> Result<(), BackupError> {
    match client.ledger_info(name).await?.archive {
        Some(location) => Err(BackupError::Dropped { ledger: name.to_owned(), location }),
        None => Ok(()),
    }
}

/// Like [`archive_ledger_to_store`], also for a dropped ledger that the client can read.
async fn write_to_store(
    client: &Client,
    name: &str,
    (to, work): (Arc<dyn Storage>, &Path),
    recipients: Option<&Recipients>,
    mut progress: impl FnMut(Progress),
) -> Result<FrozenLedger, BackupError> {
    let work = work.join(format!("{}.unfinished", LedgerName::new(name)?));
    let upload = Upload::new(Arc::clone(&to));
    if let Some(found) = upload.obstacle()? {
        return Err(BackupError::NotEmpty {
            path: to.path(""),
            found,
            holds_archive: to.read(STATEMENT)?.is_some(),
        });
    }
    let (export, frozen) = verified_export(client, name, &work, recipients, &mut progress).await?;
    upload.run(&export)?;
    fs::remove_dir_all(&work).map_err(FileError::io("remove", &work))?;
    Ok(frozen)
}

/// Makes the complete export in a subdirectory of `work`.
async fn verified_export(
    client: &Client,
    name: &str,
    work: &Path,
    recipients: Option<&Recipients>,
    progress: &mut impl FnMut(Progress),
) -> Result<(PathBuf, FrozenLedger), BackupError> {
    let before = frozen_ledger(client, name).await?;
    // The result is verified before it is encrypted to the recipients, whose secret keys are not here.
    let identities = recipients.map(|_| Identities::ephemeral()).unwrap_or_default();
    let staging = identities.recipients().ok();
    let export = export(client, &before, work, (&identities, staging.as_ref()), progress).await?;
    let opened = Box::pin(open_without_erased(client, &export, name, (identities, staging.as_ref()))).await?;
    let opened = opened.spill_to(work);
    let frozen = verify_and_index(&opened, &LedgerName::new(name)?, work)?;
    opened.state(&frozen)?;
    // Nobody thawed it while it was copied, so nothing is missing.
    let after = frozen_ledger(client, name).await?;
    if after.freeze != before.freeze {
        return Err(BackupError::Thawed(name.to_owned()));
    }
    if let Some(recipients) = recipients {
        opened.encrypt(recipients)?;
    }
    Ok((export, frozen))
}

/// Verifies an export, and writes the index of its ledger in the same pass.
fn verify_and_index(export: &Export, name: &LedgerName, work: &Path) -> Result<FrozenLedger, ArchiveError> {
    let failed = || ArchiveError::io("write the index", work);
    let temporary = tempfile::tempfile_in(work).map_err(failed())?;
    let mut index = ArchiveIndexWriter::new(BufWriter::new(export.begin_index(name)?), Box::new(temporary));
    let mut written: io::Result<()> = Ok(());
    let frozen = export.frozen(export.policy(), |ledger, block| {
        if ledger == name && written.is_ok() {
            let transactions = block.transactions().iter().map(|it| (it.leaf_bytes(), it.operation_bytes()));
            let mut leaves = transactions.chain([(block.commit_bytes(), &[][..])]);
            written = leaves.try_for_each(|(leaf, operations)| index.push(leaf, operations));
        }
    })?;
    written.and_then(|()| index.finish()).map_err(failed())?;
    Ok(frozen)
}

/// The ledger, which must be frozen.
pub(super) async fn frozen_ledger(client: &Client, name: &str) -> Result<LedgerInfo, BackupError> {
    let ledger = client.ledger_info(name).await?;
    if ledger.is_frozen() {
        return Ok(ledger);
    }
    Err(BackupError::NotFrozen(name.to_owned()))
}

/// Exports the ledger and `_system` into the work folder.
async fn export(
    client: &Client,
    ledger: &LedgerInfo,
    work: &Path,
    (identities, staging): (&Identities, Option<&Recipients>),
    progress: &mut impl FnMut(Progress),
) -> Result<PathBuf, BackupError> {
    let (segments, export) = (work.join("segments"), work.join("export"));
    let was_encrypted = Archive::open(&segments).is_ok_and(|earlier| earlier.is_encrypted());
    let leftover = if staging.is_some() || was_encrypted { work } else { &export };
    if leftover.exists() {
        fs::remove_dir_all(leftover).map_err(FileError::io("remove", leftover))?;
    }
    let name = LedgerName::new(&ledger.name)?;
    let mut writer = Writer::open_for(Arc::new(Folder::new(&segments)), client.cluster(), staging.cloned())?;
    if let Ok(epochs) = client.membership_file().await?.to_bytes() {
        writer.keep_epochs(epochs);
    }
    let system = copy_ledger(client, &mut writer, &LedgerName::system(), None, progress).await?;
    let whole = CheckpointOptions::at_size(ledger.size.unwrap_or_default()).wait(CHECKPOINT_WITHIN);
    let own = copy_ledger(client, &mut writer, &name, Some(whole), progress).await?;
    writer.publish(&joined_policy(&[system.policy, own.policy])?)?;
    Archive::open(&segments)?.decrypt_with(identities.clone())?.export_for(&export, staging, |_| {})?;
    Ok(export)
}

/// Refuses a directory that holds anything but what the system puts there.
fn check_empty(to: &Path) -> Result<(), BackupError> {
    let Some(found) = first_in(to)? else { return Ok(()) };
    Err(BackupError::NotEmpty { path: to.to_owned(), found, holds_archive: to.join(STATEMENT).exists() })
}

/// The archive of one dropped ledger.
#[derive(Debug, Serialize)]
pub struct RestoredArchive {
    /// The ledger.
    pub ledger: String,
    /// Where its archive belongs.
    #[serde(rename = "archive", serialize_with = "text")]
    pub location: Location,
    /// Whether `_system` records that location, so that readers find it without being told.
    #[serde(rename = "recorded")]
    pub is_recorded: bool,
    /// `written` and verified now, `present` already and left alone, or `failed`.
    pub state: &'static str,
    /// Why it failed.
    pub reason: Option<String>,
}

/// Writes the missing archive of every dropped ledger that has not expired. `client` must [read dropped ledgers](super::Archives::location)
/// from a backup. `on_ledger` is told of each ledger first. File operations block the calling thread.
///
/// An archive goes to its recorded location if that is within `out`, and to `out/<ledger>` otherwise. No other place is written, because
/// whoever dropped a ledger chose its location. An archive for an object store is prepared below `work`.
pub async fn restore_archives(
    client: &Client,
    (out, work): (&Location, &Path),
    recipients: Option<&Recipients>,
    mut on_ledger: impl FnMut(&str),
) -> Result<Vec<RestoredArchive>, BackupError> {
    if client.restore().await?.is_some_and(|restore| !restore.accepted) {
        return Err(BackupError::RestorePending);
    }
    let mut archives = Vec::new();
    for ledger in client.list_ledgers().await?.into_iter().filter(|ledger| !ledger.is_expired) {
        let Some(recorded) = &ledger.archive else { continue };
        on_ledger(&ledger.name);
        let recorded = within(recorded, out);
        let is_recorded = recorded.is_some();
        let location = recorded.unwrap_or_else(|| below(out, &ledger.name));
        let written = match &location {
            Location::Directory(to) => {
                Box::pin(write_to_directory(client, &ledger.name, to, recipients, |_| {})).await
            }
            Location::S3 { .. } => {
                Box::pin(write_to_store(client, &ledger.name, (location.open()?, work), recipients, |_| {}))
                    .await
            }
        };
        let (state, reason) = match written {
            Ok(_) => ("written", None),
            Err(BackupError::NotEmpty { holds_archive: true, .. }) => ("present", None),
            Err(error @ BackupError::Client(Error::Unavailable { .. })) => return Err(error),
            Err(error) => ("failed", Some(error.to_string())),
        };
        archives.push(RestoredArchive { ledger: ledger.name, location, is_recorded, state, reason });
    }
    Ok(archives)
}

/// The recorded location, if it is `out` or below it.
fn within(recorded: &str, out: &Location) -> Option<Location> {
    let out = match out {
        // Locations are recorded without symbolic links, but the directory may be gone.
        Location::Directory(path) => {
            path.canonicalize().or_else(|_| std::path::absolute(path)).ok()?.to_str()?.to_owned()
        }
        Location::S3 { .. } => out.to_string(),
    };
    let rest = recorded.strip_prefix(out.trim_end_matches('/'))?;
    let is_below = (rest.is_empty() || rest.starts_with('/')) && !rest.split('/').any(|part| part == "..");
    is_below.then(|| recorded.parse().ok())?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recorded_location_is_written_only_within_the_destination() {
        let is_within = |recorded, out: &str| within(recorded, &out.parse().unwrap()).is_some();
        assert!(is_within("/missing/archive/0a1b/audit", "/missing/archive/"));
        assert!(is_within("s3://bucket/archive/audit", "s3://bucket/archive"));
        assert!(!is_within("/missing/archive-2/audit", "/missing/archive"));
        assert!(!is_within("/missing/archive/../audit", "/missing/archive"));
        assert!(!is_within("s3://stranger/archive/audit", "s3://bucket/archive"));
    }
}
