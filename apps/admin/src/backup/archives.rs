//! Gives a client access to the archives of dropped ledgers, in directories and object stores.

use std::error::Error;
use std::fmt;
use std::fs::File;
use std::io::{self, BufWriter, Read as _, Seek as _, SeekFrom, Write as _};
use std::sync::{Mutex, PoisonError};

use prost::Message as _;
use quorate_archive::{Identities, read_entries};
use quorate_archive_s3::Location;
use quorate_client::{ArchiveSource, ArchivedLog, DroppedLedger, LogEntry, LogIndex};
use quorate_core::dropped::is_location;

/// The source for [`ClientBuilder::archives`](quorate_client::ClientBuilder::archives).
///
/// By default it follows the location that the cluster has recorded, but only to an absolute path or to a bucket in the store
/// that this process's `AWS_*` variables describe. It reads one file there, and no more entries than the ledger has. They are
/// copied, decrypted, into a temporary file without a name, so that values need no memory.
#[derive(Clone, Default)]
pub struct Archives {
    location: Option<Location>,
    identities: Identities,
}

impl fmt::Debug for Archives {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Archives").field("location", &self.location).finish_non_exhaustive()
    }
}

impl Archives {
    /// Reads from this location instead of the recorded one.
    #[must_use]
    pub fn at(self, location: Location) -> Self {
        Self { location: Some(location), ..self }
    }

    /// Sets the keys with which an encrypted archive is read.
    #[must_use]
    pub fn decrypt_with(self, identities: Identities) -> Self {
        Self { identities, ..self }
    }
}

impl ArchiveSource for Archives {
    fn location(&self, ledger: &DroppedLedger) -> String {
        self.location.as_ref().map_or_else(|| ledger.location().to_owned(), Location::to_string)
    }

    fn open(&self, ledger: &DroppedLedger) -> Result<Box<dyn ArchivedLog>, Box<dyn Error + Send + Sync>> {
        let location = match &self.location {
            Some(location) => location.clone(),
            None if is_location(ledger.location()) => ledger.location().parse()?,
            None => return Err("this release does not follow such a location".into()),
        };
        let (path, mut entries) = read_entries(&*location.open()?, ledger.name(), &self.identities)?;
        let spooling =
            |error: io::Error| format!("cannot write a temporary file (TMPDIR sets its directory): {error}");
        let (mut file, mut offsets, mut end) =
            (BufWriter::new(tempfile::tempfile().map_err(spooling)?), vec![0], 0);
        for read in 0..ledger.size().get() {
            let short = || format!("{} ends after {read} of {} leaves", path.display(), ledger.size());
            let bytes = entries.next().ok_or_else(short)??.encode_to_vec();
            file.write_all(&bytes).map_err(spooling)?;
            end += bytes.len() as u64;
            offsets.push(end);
        }
        let file = file.into_inner().map_err(|error| spooling(error.into_error()))?;
        Ok(Box::new(Spool { file: Mutex::new(file), offsets }))
    }
}

/// Encoded entries, one after the other.
struct Spool {
    file: Mutex<File>,
    /// Where each begins, and where the last one ends.
    offsets: Vec<u64>,
}

impl ArchivedLog for Spool {
    fn entry(&self, index: LogIndex) -> io::Result<LogEntry> {
        let rest = usize::try_from(index.get()).ok().and_then(|at| self.offsets.get(at..));
        let Some(&[start, end, ..]) = rest else { return Err(io::ErrorKind::UnexpectedEof.into()) };
        let mut bytes = vec![0; usize::try_from(end - start).map_err(io::Error::other)?];
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        file.seek(SeekFrom::Start(start))?;
        file.read_exact(&mut bytes)?;
        Ok(LogEntry::decode(prost::bytes::Bytes::from(bytes))?)
    }
}
