//! Decides when a run renews [retention locks](crate::retention) and removes [old versions](crate::versions).

use std::{
    io,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

use object_store::PutMode;
use quorate_archive::{ArchiveError, MANIFEST, UNFINISHED};
use quorate_base::time::clock::Stopwatch;

use crate::{objects::Objects, retention::Protection, versions};

/// Without a retention, old versions are removed after this many writes.
const WRITES_PER_PRUNING: usize = 8;

pub(crate) struct Upkeep {
    objects: Objects,
    lock: String,
    protection: Protection,
    writes: AtomicUsize,
    /// The time since the locks of all objects were renewed.
    renewed: Mutex<Option<Stopwatch>>,
}

impl Upkeep {
    pub(crate) fn new(objects: &Objects, lock: &str) -> Result<Self, ArchiveError> {
        let protection = Protection::of(objects)?;
        let (writes, renewed) = Default::default();
        Ok(Self { objects: objects.clone(), lock: lock.to_owned(), protection, writes, renewed })
    }

    /// Writes the lock or the manifest like [`Objects::put`]. A manifest gets a brief lock only if [`Upkeep::retain`] will extend one.
    pub(crate) fn put(&self, name: &str, bytes: &[u8], mode: PutMode) -> Result<bool, ArchiveError> {
        let is_retained = self.renewed.lock().unwrap_or_else(PoisonError::into_inner).is_some();
        if let Some(retention) = self.protection.retention().filter(|_| name != MANIFEST || is_retained) {
            return retention.put_briefly(name, bytes, mode);
        }
        let is_versioned = matches!(&mode, PutMode::Update(present) if present.version.is_some());
        let is_written = self.objects.put(name, bytes, mode)?;
        if is_versioned
            && (self.writes.fetch_add(1, Ordering::Relaxed) + 1).is_multiple_of(WRITES_PER_PRUNING)
        {
            // The lease cannot be renewed meanwhile, so only the newest versions are removed. `retain` reports a failure.
            self.prune(2 * WRITES_PER_PRUNING).ok();
        }
        Ok(is_written)
    }

    /// See [`Storage::retain`](quorate_archive::Storage::retain). Old versions endanger nothing at once, so `notice` is told of them.
    pub(crate) fn retain(&self, segments: &[String], notice: &dyn Fn(&str)) -> Result<(), ArchiveError> {
        // Object Lock needs versioning.
        if self.objects.find(&self.lock)?.is_none_or(|lock| lock.version.version.is_none()) {
            return Ok(());
        }
        match &self.protection {
            Protection::None => {}
            Protection::Unknown(why) => {
                let error = io::Error::new(
                    io::ErrorKind::PermissionDenied,
                    format!("{why}; the backup itself is complete"),
                );
                return Err(ArchiveError::io("renew the retention locks of", self.objects.path(""))(error));
            }
            Protection::Retention(retention) => {
                // The lease is renewed meanwhile, so this must not stay locked.
                let renewed = || self.renewed.lock().unwrap_or_else(PoisonError::into_inner);
                retention.renew(MANIFEST)?;
                let is_due =
                    renewed().as_ref().is_none_or(|since| since.elapsed().as_secs() >= retention.interval());
                if is_due {
                    segments.iter().try_for_each(|name| retention.renew(name))?;
                    *renewed() = Some(Stopwatch::start());
                }
            }
        }
        self.prune(usize::MAX).unwrap_or_else(|error| notice(&error.to_string()));
        Ok(())
    }

    fn prune(&self, newest: usize) -> Result<(), ArchiveError> {
        [&self.lock, MANIFEST, UNFINISHED]
            .iter()
            .try_for_each(|name| versions::prune(&self.objects, name, self.protection.retention(), newest))
    }
}

#[cfg(test)]
mod tests {
    use std::{thread, time::Duration};

    use quorate_s3_server::{BUCKET, Minio};

    use super::*;
    use crate::aws::Connection;

    /// `--follow` keeps one lease, and calls `retain` for as long as it runs. No store has a period of less than a day.
    #[test]
    fn a_run_that_goes_on_renews_its_segments_again() {
        let Some(minio) = Minio::start() else { return };
        let objects =
            Objects::new(Connection::new(minio.variables(), BUCKET).unwrap(), BUCKET, "prod").unwrap();
        for name in ["lock", MANIFEST, "segment"] {
            objects.put(name, b"", PutMode::Create).unwrap();
        }
        minio.retain_for(1);
        let mut upkeep = Upkeep::new(&objects, "lock").unwrap();
        let Protection::Retention(retention) = &mut upkeep.protection else { panic!("it has a retention") };
        retention.period = 40;
        let lock_after_a_round = || {
            upkeep.retain(&["segment".to_owned()], &|notice| panic!("{notice}")).unwrap();
            minio.curl("/prod/segment?retention=", &[]).unwrap()
        };
        let first = lock_after_a_round();
        let is_extended = (0..100).any(|_| {
            thread::sleep(Duration::from_millis(300));
            lock_after_a_round() > first
        });
        assert!(is_extended, "{first}");
    }
}
