//! The results that a gate may reuse during an outage.
//!
//! Each allowed artifact has an empty file, whose modification time is that of the proof. Creating and removing a file needs no
//! lock, so processes can share the directory. Files are not flushed: losing one only refuses more.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use quorate_base::files::{Draft, Readers};
use quorate_client::Hash;

/// A result is saved again, and the directory is pruned, at most this many times within the age limit.
const RENEWALS: u32 = 32;

#[derive(Debug)]
pub(crate) struct Results {
    /// Belongs to one policy, ledger and cluster.
    directory: PathBuf,
    max_age: Duration,
    pruned_at: Mutex<Option<SystemTime>>,
}

impl Results {
    pub(crate) const fn new(directory: PathBuf, max_age: Duration) -> Self {
        Self { directory, max_age, pruned_at: Mutex::new(None) }
    }

    pub(crate) fn allow(&self, artifact: Hash, proven_at: SystemTime) -> io::Result<()> {
        // On a busy ledger, each check has a newer proof. Rewriting every file each time would dominate the cost of a check.
        if self.is_just_before(self.proven_at(artifact), proven_at) {
            return Ok(());
        }
        // A new file for each of hundreds of results would fill the journal, which delays the next sync of the trust store.
        if fs::File::open(self.path(artifact)).and_then(|file| file.set_modified(proven_at)).is_ok() {
            return Ok(());
        }
        // A new file gets its name only after its time, so that a crash cannot make a result look younger.
        let begin = || Draft::new(&self.path(artifact), Readers::Owner);
        let draft = begin().or_else(|_| {
            quorate_base::files::create_dir(&self.directory, Readers::Owner)?;
            begin()
        })?;
        draft.file().set_modified(proven_at)?;
        ignore_absence(draft.replace_unsynced())
    }

    pub(crate) fn forget(&self, artifact: Hash) -> io::Result<()> {
        ignore_absence(fs::remove_file(self.path(artifact)))
    }

    /// A time in the future means that the clock was set back, so the age is unknown.
    pub(crate) fn is_allowed(&self, artifact: Hash, now: SystemTime) -> bool {
        self.proven_at(artifact)
            .is_some_and(|time| now.duration_since(time).is_ok_and(|age| age <= self.max_age))
    }

    /// Removes the results that are too old to be reused.
    pub(crate) fn prune(&self, now: SystemTime) {
        {
            let mut pruned_at = self.pruned_at.lock().unwrap_or_else(PoisonError::into_inner);
            if self.is_just_before(*pruned_at, now) {
                return;
            }
            *pruned_at = Some(now);
        }
        for entry in fs::read_dir(&self.directory).into_iter().flatten().flatten() {
            let expired = |time| now.duration_since(time).is_ok_and(|age| age > self.max_age);
            if entry.metadata().and_then(|metadata| metadata.modified()).is_ok_and(expired) {
                fs::remove_file(entry.path()).ok();
            }
        }
    }

    fn is_just_before(&self, earlier: Option<SystemTime>, time: SystemTime) -> bool {
        earlier.is_some_and(|earlier| {
            time.duration_since(earlier).is_ok_and(|gap| gap < self.max_age / RENEWALS)
        })
    }

    fn proven_at(&self, artifact: Hash) -> Option<SystemTime> {
        self.path(artifact).metadata().and_then(|metadata| metadata.modified()).ok()
    }

    fn path(&self, artifact: Hash) -> PathBuf {
        self.directory.join(artifact.to_string())
    }
}

/// Another thread or process may have done the same at the same time.
fn ignore_absence(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_lasts_from_its_proof_until_the_age_limit_or_a_refusal() {
        let home = tempfile::tempdir().unwrap();
        let results = Results::new(home.path().join("a/b"), Duration::from_secs(60));
        let at = |seconds: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(1_000 + seconds);
        let [old, new] = [1, 2].map(|byte| Hash::new([byte; 32]));
        results.forget(old).unwrap();
        results.allow(old, at(10)).unwrap();
        results.allow(new, at(5)).unwrap();
        results.allow(new, at(50)).unwrap();
        assert_eq!([9, 10, 70, 71].map(|now| results.is_allowed(old, at(now))), [false, true, true, false]);
        results.prune(at(71));
        assert_eq!([old, new].map(|it| results.is_allowed(it, at(60))), [false, true]);
        results.forget(new).unwrap();
        assert!(!results.is_allowed(new, at(60)));
    }
}
