//! Decides when a run renews [retention locks](crate::retention) and removes old versions.
//!
//! The old versions are those of the objects that every run replaces. A version that is not current never becomes so again, so a removal
//! needs no fence.

use std::{
    io,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

use chrono::DateTime;
use object_store::{PutMode, signer::Method};
use quorate_archive::{ArchiveError, MANIFEST, UNFINISHED};
use quorate_base::time::clock::Stopwatch;
use serde::Deserialize;

use crate::{
    objects::{Objects, seconds},
    retention::{BRIEF, Protection, Retention},
    signed::Request,
};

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
            .try_for_each(|name| prune(&self.objects, name, self.protection.retention(), newest))
    }
}

/// How many versions of each object remain, with the current one.
const KEPT: usize = 3;
/// A listing does not show which versions are locked. After this many refusals, only those that are older than a period are tried.
const REFUSALS: usize = 4;
/// The most removals in one call, so that a long history does not hold up a backup.
const REMOVALS: usize = 1_000;
/// The most versions that a store lists in one response.
const PAGE: usize = 1_000;

#[derive(Deserialize)]
struct Page {
    #[serde(rename = "$value", default)]
    items: Vec<Item>,
}

/// Versions and delete markers share one list, newest first.
#[derive(Deserialize)]
enum Item {
    Version(Version),
    DeleteMarker(Version),
    IsTruncated(bool),
    #[serde(other)]
    Other,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Version {
    key: String,
    version_id: String,
    last_modified: String,
}

/// Removes what the bucket's retention permits, among the `newest` versions.
fn prune(
    objects: &Objects,
    name: &str,
    retention: Option<&Retention>,
    newest: usize,
) -> Result<(), ArchiveError> {
    let (mut removals, mut refusals) = (0, 0);
    // While versioning is suspended, the next write takes the ID `null`.
    for version in list(objects, name, newest)?.into_iter().skip(KEPT).filter(|it| it.version_id != "null") {
        if let Some(retention) = retention {
            let written = DateTime::parse_from_rfc3339(&version.last_modified)
                .map_or(u64::MAX, |date| seconds(date.to_utc()));
            let locked_for = if refusals < REFUSALS { BRIEF } else { retention.period };
            if retention.now().saturating_sub(written) <= locked_for {
                continue;
            }
        }
        let request =
            Request { query: vec![("versionId", version.version_id)], ..Request::of(Method::DELETE, name) };
        match request.send(objects)?.require("s3:DeleteObjectVersion") {
            Ok(_) => removals += 1,
            Err(_) if retention.is_some() => refusals += 1,
            Err(error) => return Err(failed(objects, name)(error)),
        }
        if removals + refusals == REMOVALS {
            break;
        }
    }
    Ok(())
}

/// Newest first. The manifests before a deletion are left out, because only they can bring back a backup that someone has deleted.
fn list(objects: &Objects, name: &str, newest: usize) -> Result<Vec<Version>, ArchiveError> {
    let (key, mut versions) = (objects.object(name).to_string(), Vec::<Version>::new());
    loop {
        let mut query = vec![
            ("versions", String::new()),
            ("prefix", key.clone()),
            ("max-keys", newest.min(PAGE).to_string()),
        ];
        if let Some(last) = versions.last() {
            query.extend([("key-marker", key.clone()), ("version-id-marker", last.version_id.clone())]);
        }
        let response =
            Request { query, ..Request::default() }.send(objects)?.require("s3:ListBucketVersions");
        let page: Page = response.and_then(|response| response.parse()).map_err(failed(objects, name))?;
        let (before, mut has_more) = (versions.len(), false);
        for item in page.items {
            match item {
                Item::DeleteMarker(_) if name == MANIFEST => return Ok(versions),
                Item::Version(version) | Item::DeleteMarker(version) if version.key == key => {
                    versions.push(version);
                }
                Item::IsTruncated(is_truncated) => has_more = is_truncated,
                _ => {}
            }
        }
        if !has_more || versions.len() == before || versions.len() >= newest {
            return Ok(versions);
        }
    }
}

fn failed(objects: &Objects, name: &str) -> impl FnOnce(io::Error) -> ArchiveError {
    ArchiveError::io("remove the old versions of", objects.path(name))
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
