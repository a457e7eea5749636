//! Storage for an archive in a part of a bucket.

use std::{
    collections::BTreeMap,
    env,
    ffi::OsString,
    fs,
    io::{BufWriter, Read as _, Seek as _, Write},
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc},
};

use object_store::{PutMode, path::Path};
use quorate_archive::{ArchiveError, Item, MANIFEST, Seekable, Storage, UNFINISHED};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};

use crate::{
    aws::Connection,
    large::{ObjectReader, PART_BYTES, upload_in_parts},
    lease::Lease,
    objects::Objects,
};

/// How long a lock outlasts its last renewal, in seconds.
const LEASE_SECONDS: u64 = 40;

/// Settings that do not describe a usable store.
#[derive(Debug, thiserror::Error)]
#[error("s3://{bucket}: {reason}")]
pub struct BucketError {
    bucket: String,
    reason: String,
}

impl Diagnose for BucketError {
    fn diagnose(&self) -> Diagnosis<'_> {
        Kind::Config.advise("`quorate backup create --help` shows an example")
    }
}

/// All objects of a bucket with a common prefix. Clones share the connection and the lock.
#[derive(Clone, derive_more::Debug)]
#[debug("Bucket({:?})", objects.path(""))]
pub struct Bucket {
    objects: Objects,
    /// While there is one, it fences every change.
    lease: Arc<Mutex<Option<Arc<Lease>>>>,
    lease_seconds: u64,
    notice: Arc<dyn Fn(&str) + Send + Sync>,
}

impl Bucket {
    /// The objects whose names begin with `prefix` and a slash, in the store that the environment describes.
    ///
    /// # Errors
    /// [`BucketError`]. Nothing is sent.
    pub fn from_env(bucket: &str, prefix: &str) -> Result<Self, BucketError> {
        let home = env::home_dir().map(|home| ("HOME".into(), home.into_os_string()));
        let text =
            |(name, value): (OsString, OsString)| name.into_string().ok().zip(value.into_string().ok());
        Self::from_variables(env::vars_os().chain(home).filter_map(text).collect(), bucket, prefix)
    }

    /// The same with these variables in place of the environment.
    ///
    /// # Errors
    /// As [`Bucket::from_env`].
    pub fn from_variables(
        variables: BTreeMap<String, String>,
        bucket: &str,
        prefix: &str,
    ) -> Result<Self, BucketError> {
        let failed = |reason: String| BucketError { bucket: bucket.to_owned(), reason };
        let objects = Objects::new(Connection::new(variables, bucket).map_err(failed)?, bucket, prefix)
            .map_err(|error| failed(format!("no thread can be started: {error}")))?;
        Ok(Self { objects, lease: Arc::default(), lease_seconds: LEASE_SECONDS, notice: Arc::new(|_| {}) })
    }

    /// Sets the duration of the lease, which is at least 4 s. Other runs read it from the lock.
    #[must_use]
    pub fn with_lease(self, seconds: u64) -> Self {
        Self { lease_seconds: seconds.max(4), ..self }
    }

    /// Sets a function that receives a message for the user, such as before a wait for the lock.
    #[must_use]
    pub fn with_notices(self, notice: impl Fn(&str) + Send + Sync + 'static) -> Self {
        Self { notice: Arc::new(notice), ..self }
    }

    fn slot(&self) -> MutexGuard<'_, Option<Arc<Lease>>> {
        self.lease.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lease(&self) -> Option<Arc<Lease>> {
        self.slot().clone()
    }

    fn confirm_lease(&self) -> Result<(), ArchiveError> {
        self.lease().map_or(Ok(()), |lease| lease.confirm())
    }
}

impl Storage for Bucket {
    fn path(&self, name: &str) -> PathBuf {
        self.objects.path(name)
    }

    fn list(&self, folder: &str) -> Result<Vec<Item>, ArchiveError> {
        let listed = self.objects.list(folder)?;
        let last = |path: &Path| path.filename().unwrap_or_default().to_owned();
        let files = listed
            .objects
            .iter()
            .map(|object| Item { name: last(&object.location), bytes: Some(object.size) });
        let folders = listed.common_prefixes.iter().map(|path| Item { name: last(path), bytes: None });
        let mut items: Vec<Item> = files.chain(folders).collect();
        items.sort();
        Ok(items)
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, ArchiveError> {
        Ok(self.objects.find(name)?.map(|found| found.bytes))
    }

    fn open_seekable(&self, name: &str) -> Result<Option<Box<dyn Seekable>>, ArchiveError> {
        Ok(ObjectReader::open(&self.objects, name)?.map(|reader| Box::new(reader) as _))
    }

    fn rewrite(
        &self,
        name: &str,
        fill: &mut dyn FnMut(&mut dyn Write) -> Result<(), ArchiveError>,
    ) -> Result<(), ArchiveError> {
        let directory = env::temp_dir();
        let failed = || ArchiveError::io("use a temporary file (TMPDIR sets its directory)", &directory);
        let mut out = BufWriter::new(tempfile::tempfile().map_err(failed())?);
        fill(&mut out)?;
        let mut file = out.into_inner().map_err(|error| failed()(error.into_error()))?;
        let size = file.stream_position().map_err(failed())?;
        file.rewind().map_err(failed())?;
        if size > PART_BYTES {
            return upload_in_parts(&self.objects, name, (file, &directory, size), || self.confirm_lease());
        }
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map_err(failed())?;
        self.replace(name, self.read(name)?.as_deref(), &bytes)
    }

    fn upload(&self, name: &str, from: &std::path::Path) -> Result<(), ArchiveError> {
        let size = fs::metadata(from).map_err(ArchiveError::io("read", from))?.len();
        if size <= PART_BYTES {
            return self.write(name, &fs::read(from).map_err(ArchiveError::io("read", from))?);
        }
        let file = fs::File::open(from).map_err(ArchiveError::io("open", from))?;
        upload_in_parts(&self.objects, name, (file, from, size), || self.confirm_lease())
    }

    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), ArchiveError> {
        self.confirm_lease()?;
        if !self.objects.put(name, bytes, PutMode::Create)? {
            self.confirm_lease()?;
            let hint = format!("; it has written {name} since this run began");
            return Err(ArchiveError::Busy { path: self.path(""), hint });
        }
        self.confirm_lease().inspect_err(|_| {
            // The object may have arrived after a successor finished. With the mark, readers ignore it.
            self.objects.put(UNFINISHED, b"", PutMode::Create).ok();
        })
    }

    fn replace(&self, name: &str, old: Option<&[u8]>, new: &[u8]) -> Result<(), ArchiveError> {
        let busy = || {
            let hint = format!("; it has replaced {name} since this run began");
            ArchiveError::Busy { path: self.path(""), hint }
        };
        let found = self.objects.find(name)?;
        // After the read, so that the condition never names a version that a successor wrote.
        self.confirm_lease()?;
        if found.as_ref().map(|found| found.bytes.as_slice()) != old {
            return Err(busy());
        }
        let present = found.map(|found| found.version);
        let replaced = match self.lease().filter(|_| name == MANIFEST) {
            Some(lease) => lease.publish(new, present)?,
            None => self.objects.put(name, new, present.map_or(PutMode::Create, PutMode::Update))?,
        };
        if replaced { Ok(()) } else { Err(busy()) }
    }

    fn remove(&self, name: &str) -> Result<(), ArchiveError> {
        match self.lease() {
            // Most names that a run clears are unused, and a fenced removal takes several requests.
            Some(_) if !self.objects.exists(name)? => Ok(()),
            Some(lease) => lease.remove(name),
            None => self.objects.delete(name),
        }
    }

    fn lock(&self, name: &str) -> Result<Box<dyn Send + Sync>, ArchiveError> {
        let lease = Arc::new(Lease::new(&self.objects, name, self.lease_seconds)?);
        match &mut *self.slot() {
            Some(_) => return Err(ArchiveError::Busy { path: self.path(""), hint: String::new() }),
            slot => *slot = Some(Arc::clone(&lease)),
        }
        let mut lock = Lock { bucket: self.clone(), renewals: None };
        lock.renewals = Some(lease.take(&*self.notice)?);
        Ok(Box::new(lock))
    }

    fn retain(&self, segments: &[String]) -> Result<(), ArchiveError> {
        self.lease().map_or(Ok(()), |lease| lease.upkeep.retain(segments, &*self.notice))
    }

    fn confirm_lock(&self) -> Result<(), ArchiveError> {
        self.confirm_lease()
    }

    fn abandon(&self) {
        if let Some(lease) = self.lease() {
            lease.release();
        }
    }
}

/// Releases the lease when it is dropped.
struct Lock {
    bucket: Bucket,
    renewals: Option<mpsc::Sender<()>>,
}

impl Drop for Lock {
    fn drop(&mut self) {
        drop(self.renewals.take());
        self.bucket.abandon();
        *self.bucket.slot() = None;
    }
}
