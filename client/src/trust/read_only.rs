//! A trust store for processes that cannot write to the directory of a [`FileTrust`].

use std::path::PathBuf;
use std::sync::Arc;

use quorate_core::checkpoint::Checkpoint;
use quorate_core::hash::Hash;
use quorate_core::note::SignedNote;

use super::file::FileTrust;
use super::fork::delay_forks;
use super::store::{MemoryTrust, Swap, TrustStore, may_replace};
use crate::error::TrustError;

/// Reads the checkpoints that a [`FileTrust`] stored, and keeps newer ones in memory.
///
/// Every response must be consistent with the files and with the earlier responses of this process. The next process starts
/// from the files again, so it does not detect a rollback to a state that is newer than they are.
#[derive(Debug)]
pub struct ReadOnlyTrust {
    files: Option<Arc<dyn TrustStore>>,
    memory: MemoryTrust,
}

impl ReadOnlyTrust {
    /// A store that reads this directory, if there is one. It never creates or changes a file.
    #[must_use]
    pub fn new(directory: Option<PathBuf>) -> Self {
        Self { files: directory.map(|it| Arc::new(FileTrust::at(it)) as _), memory: MemoryTrust::new() }
    }

    /// The same for any other store.
    pub(crate) fn over(store: Arc<dyn TrustStore>) -> Self {
        Self { files: Some(store), memory: MemoryTrust::new() }
    }

    /// The larger of the checkpoint in memory and the one in the file, which another user may have advanced. At equal sizes
    /// the file counts, so that the client notices if the two differ.
    fn newest(&self, origin: &str, in_memory: Option<SignedNote>) -> Result<Option<SignedNote>, TrustError> {
        let in_file = self.files.as_ref().map_or(Ok(None), |files| files.load(origin))?;
        Ok(in_memory.into_iter().chain(in_file).max_by_key(|note| note.checkpoint().size))
    }
}

impl TrustStore for ReadOnlyTrust {
    fn is_instant(&self) -> bool {
        self.files.as_ref().is_none_or(|files| files.is_instant())
    }

    fn load(&self, origin: &str) -> Result<Option<SignedNote>, TrustError> {
        let _no_fork = delay_forks();
        self.newest(origin, self.memory.load(origin)?)
    }

    fn compare_and_swap(&self, expected: Option<&Checkpoint>, new: &SignedNote) -> Result<Swap, TrustError> {
        let _no_fork = delay_forks();
        let origin = &new.checkpoint().origin;
        let in_memory = self.memory.load(origin)?;
        let stored = self.newest(origin, in_memory.clone())?;
        if !may_replace(stored.as_ref(), expected, new)? {
            return Ok(Swap::Changed(stored));
        }
        self.memory.compare_and_swap(in_memory.as_ref().map(SignedNote::checkpoint), new)
    }

    fn load_epochs(&self, origin: &str) -> Result<Option<Vec<u8>>, TrustError> {
        let _no_fork = delay_forks();
        match (self.memory.load_epochs(origin)?, &self.files) {
            (None, Some(files)) => files.load_epochs(origin),
            (in_memory, _) => Ok(in_memory),
        }
    }

    fn swap_epochs(
        &self,
        origin: &str,
        new: &[u8],
        is_older: &dyn Fn(&[u8]) -> bool,
    ) -> Result<(), TrustError> {
        if self.load_epochs(origin)?.is_some_and(|stored| !is_older(&stored)) {
            return Ok(());
        }
        let _no_fork = delay_forks();
        self.memory.swap_epochs(origin, new, is_older)
    }

    fn load_conviction(&self, key_name: &str) -> Result<Option<String>, TrustError> {
        self.files.as_ref().map_or(Ok(None), |files| files.load_conviction(key_name))
    }

    fn load_memo(&self, name: &Hash) -> Option<Vec<u8>> {
        self.memory.load_memo(name).or_else(|| self.files.as_ref()?.load_memo(name))
    }

    fn store_memo(&self, name: &Hash, memo: &[u8]) {
        self.memory.store_memo(name, memo);
    }

    fn load_routes(&self, cluster: &str) -> Option<String> {
        self.files.as_ref()?.load_routes(cluster)
    }
}
