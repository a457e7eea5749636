//! Rebuilds the archives of dropped ledgers from a backup.
//!
//! The client reads each ledger from the backup as it would from an archive, so every entry is proven against the record of the drop.
//! `_system` and the erasures come from the running cluster. **If we crash**, each archive is complete or missing.

use std::path::Path;

use quorate_archive::Recipients;
use quorate_archive_s3::Location;
use quorate_client::{Client, Error};
use quorate_core::report::text;
use serde::Serialize;

use super::archives::below;
use super::error::BackupError;
use super::frozen::{write_to_directory, write_to_store};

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
