//! Archives a rotated ledger and drops it.
//!
//! **If we crash**, the archive is complete or missing, and the ledger is whole or dropped. The same call completes the work.

use std::path::Path;
use std::{fs, io};

use quorate_archive_s3::Location;
use quorate_client::Client;
use quorate_client::files::FileError;

use crate::backup::{
    Archives, BackupError, Progress, archive_ledger, archive_ledger_to_store, verify_for_drop,
};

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
