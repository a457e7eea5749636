//! Gives a client access to the archives of dropped ledgers, in directories and object stores.

use std::error::Error;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_archive::{
    Archive, Entries, Export, Identities, MANIFEST, Recipients, SegmentEntries, Storage, open_index,
};
use quorate_archive_s3::{BucketError, Location};
use quorate_client::{
    ArchiveSource, ArchivedLog, DroppedLedger, IndexFile, LogEntry, LogIndex, TemporaryFile,
};
use quorate_core::name::LedgerName;
use quorate_core::system::dropped::is_location;

use super::error::BackupError;

/// The source for [`ClientBuilder::archives`](quorate_client::ClientBuilder::archives).
///
/// By default it follows the location that the cluster has recorded, but only to an absolute path or to a bucket in the store
/// that this process's `AWS_*` variables describe. It reads only the parts of the entries and of the index that a call needs. If
/// the archive has no index, one is built in a temporary file without a name.
#[derive(Debug, Clone, Default)]
pub struct Archives {
    /// Read from here instead of the recorded location, or from `LOCATION/<ledger>` if that holds an archive. It may also be a backup.
    pub location: Option<Location>,
    /// The keys with which encrypted archives are read.
    pub identities: Identities,
    /// The keys to which archives are encrypted. Rewriting an encrypted archive needs all that it was encrypted to.
    pub recipients: Option<Recipients>,
}

impl Archives {
    /// Opens the archive of a ledger as a client with this [`location`](Self::location) would.
    pub fn export(&self, location: &Location, ledger: &LedgerName) -> Result<Export, BackupError> {
        Ok(Export::open_in(location_in(location, ledger)?.open()?)?.decrypt_with(self.identities.clone()))
    }

    /// Opens the archive of a dropped ledger, without verifying it.
    pub(crate) fn export_of(&self, dropped: &DroppedLedger) -> Result<(Location, Export), BackupError> {
        let location = self.locate(dropped)?;
        let export = Export::open_in(location.open()?)?.decrypt_with(self.identities.clone());
        Ok((location, export))
    }

    /// Where the archive of a ledger is looked for.
    pub(crate) fn locate(&self, ledger: &DroppedLedger) -> Result<Location, BackupError> {
        if let Some(location) = &self.location {
            return Ok(location_in(location, ledger.name())?);
        }
        let recorded = Some(ledger.location()).filter(|recorded| is_location(recorded));
        recorded
            .and_then(|recorded| recorded.parse().ok())
            .ok_or_else(|| BackupError::Location(ledger.location().to_owned()))
    }
}

impl ArchiveSource for Archives {
    fn location(&self, ledger: &DroppedLedger) -> String {
        self.location.as_ref().map_or_else(|| ledger.location().to_owned(), Location::to_string)
    }

    fn open(&self, ledger: &DroppedLedger) -> Result<Box<dyn ArchivedLog>, Box<dyn Error + Send + Sync>> {
        let storage = match self.locate(ledger) {
            Err(BackupError::Location(_)) => {
                return Err("this release does not follow such a location".into());
            }
            location => location?.open()?,
        };
        if self.location.is_some() && storage.read(MANIFEST)?.is_some() {
            let backup = Archive::open_in(storage)?.decrypt_with(self.identities.clone())?;
            return Ok(Box::new(InBackup(Mutex::new(SegmentEntries::open(backup, ledger.name())?))));
        }
        let entries = Mutex::new(Entries::open(Arc::clone(&storage), ledger.name(), &self.identities)?);
        Ok(Box::new(Stored {
            storage,
            ledger: ledger.name().clone(),
            identities: self.identities.clone(),
            entries,
        }))
    }
}

/// The archives of a trail are side by side, each under the name of its ledger.
fn location_in(location: &Location, ledger: &LedgerName) -> Result<Location, BucketError> {
    let storage = location.open()?;
    if !matches!(storage.read(&format!("{ledger}/export.json")), Ok(Some(_))) {
        return Ok(location.clone());
    }
    Ok(below(location, ledger.as_str()))
}

/// A subdirectory, or a longer prefix in the same bucket.
pub(crate) fn below(location: &Location, name: &str) -> Location {
    match location {
        Location::Directory(path) => Location::Directory(path.join(name)),
        Location::S3 { bucket, prefix } => {
            Location::S3 { bucket: bucket.clone(), prefix: format!("{prefix}/{name}") }
        }
    }
}

struct Stored {
    storage: Arc<dyn Storage>,
    ledger: LedgerName,
    identities: Identities,
    entries: Mutex<Entries>,
}

impl ArchivedLog for Stored {
    fn entry(&self, index: LogIndex) -> io::Result<LogEntry> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner).get(index).map_err(io::Error::other)
    }

    fn index(&self) -> io::Result<Option<Box<dyn IndexFile>>> {
        let file = open_index(&*self.storage, &self.ledger, &self.identities).map_err(io::Error::other)?;
        Ok(file.map(|file| Box::new(file) as _))
    }

    fn temporary_file(&self) -> io::Result<Box<dyn TemporaryFile>> {
        Ok(Box::new(tempfile::tempfile()?))
    }
}

/// A backup has no index, so the client builds one.
struct InBackup(Mutex<SegmentEntries>);

impl ArchivedLog for InBackup {
    fn entry(&self, index: LogIndex) -> io::Result<LogEntry> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(index).map_err(io::Error::other)
    }

    fn temporary_file(&self) -> io::Result<Box<dyn TemporaryFile>> {
        Ok(Box::new(tempfile::tempfile()?))
    }
}
