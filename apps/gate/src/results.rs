//! The results that a gate may reuse during an outage.
//!
//! Each allowed artifact has an empty file, whose modification time is that of the proof. Creating and removing a file needs no
//! lock, so processes can share the directory. Files are not flushed: losing one only refuses more.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use quorate_client::Hash;

#[derive(Debug)]
pub(crate) struct Results {
    /// Belongs to one policy, ledger and cluster.
    pub(crate) directory: PathBuf,
    pub(crate) max_age: Duration,
}

impl Results {
    pub(crate) fn allow(&self, artifact: Hash, proven_at: SystemTime) -> io::Result<()> {
        if self.proven_at(artifact) == Some(proven_at) {
            return Ok(());
        }
        // The file gets its name only after its time, so that a crash cannot make a result look younger.
        let draft = self.directory.join(format!("{artifact}.{}", std::process::id()));
        let file = File::create(&draft).or_else(|_| {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
            File::create(&draft)
        })?;
        file.set_modified(proven_at)?;
        ignore_absence(fs::rename(draft, self.path(artifact)))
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
        for entry in fs::read_dir(&self.directory).into_iter().flatten().flatten() {
            let expired = |time| now.duration_since(time).is_ok_and(|age| age > self.max_age);
            if entry.metadata().and_then(|metadata| metadata.modified()).is_ok_and(expired) {
                fs::remove_file(entry.path()).ok();
            }
        }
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
        let results = Results { directory: home.path().join("a/b"), max_age: Duration::from_secs(60) };
        let at = |seconds: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(1_000 + seconds);
        let [old, new] = [1, 2].map(|byte| Hash::new([byte; 32]));
        results.forget(old).unwrap();
        results.allow(old, at(10)).unwrap();
        results.allow(new, at(50)).unwrap();
        assert_eq!([9, 10, 70, 71].map(|now| results.is_allowed(old, at(now))), [false, true, true, false]);
        results.prune(at(71));
        assert_eq!([old, new].map(|it| results.is_allowed(it, at(60))), [false, true]);
        results.forget(new).unwrap();
        assert!(!results.is_allowed(new, at(60)));
    }
}
