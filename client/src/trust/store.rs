//! Where trusted checkpoints are kept, and the store that keeps them in memory.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use quorate_core::checkpoint::Checkpoint;
use quorate_core::hash::Hash;
use quorate_core::note::SignedNote;

use crate::error::TrustError;

/// Keeps the last trusted checkpoint of every log.
///
/// Calls may block: the client makes them on a thread where that does no harm, unless [`TrustStore::is_instant`]
/// returns true.
pub trait TrustStore: std::fmt::Debug + Send + Sync {
    /// Returns the stored checkpoint of the log with this origin, as the note that was stored. `None` if there never
    /// was one.
    ///
    /// # Errors
    /// [`TrustError`] if the store cannot be read. Do not return `None` in that case: the client would trust any answer
    /// that satisfies the policy.
    fn load(&self, origin: &str) -> Result<Option<SignedNote>, TrustError>;

    /// Stores a newer checkpoint if the stored one is still `expected`, that is, has the same origin, size and root.
    /// `None` means that none is stored. When this returns [`Swap::Done`], the checkpoint must be durable.
    ///
    /// # Errors
    /// [`TrustError`]. A size smaller than the stored one is [`TrustError::Backwards`], whatever was expected.
    fn compare_and_swap(&self, expected: Option<&Checkpoint>, new: &SignedNote) -> Result<Swap, TrustError>;

    /// The same, but without waiting for a lock. The client calls this method, and repeats it until the call's timeout.
    ///
    /// # Errors
    /// As [`TrustStore::compare_and_swap`].
    fn try_compare_and_swap(
        &self,
        expected: Option<&Checkpoint>,
        new: &SignedNote,
    ) -> Result<Attempt<Swap>, TrustError> {
        self.compare_and_swap(expected, new).map(Attempt::Done)
    }

    /// Returns the stored changes of the cosigner set, with their proofs, for the ledger with this origin (`_system`).
    /// `None` if none were stored.
    ///
    /// A store need not keep them. Then every process asks the cluster for them again.
    ///
    /// # Errors
    /// [`TrustError`] if the store cannot be read.
    fn load_epochs(&self, _origin: &str) -> Result<Option<Vec<u8>>, TrustError> {
        Ok(None)
    }

    /// Stores changes of the cosigner set if none are stored, or if `is_older` returns true for those that are. No
    /// other process may store any in between.
    ///
    /// # Errors
    /// [`TrustError`].
    fn swap_epochs(
        &self,
        _origin: &str,
        _new: &[u8],
        _is_older: &dyn Fn(&[u8]) -> bool,
    ) -> Result<(), TrustError> {
        Ok(())
    }

    /// The same, but without waiting for a lock. The client calls this method, and repeats it until its timeout.
    ///
    /// # Errors
    /// [`TrustError`].
    fn try_swap_epochs(
        &self,
        origin: &str,
        new: &[u8],
        is_older: &dyn Fn(&[u8]) -> bool,
    ) -> Result<Attempt<()>, TrustError> {
        self.swap_epochs(origin, new, is_older).map(Attempt::Done)
    }

    /// Returns the stored evidence against the node with this key name. `None` if the node is not convicted.
    ///
    /// A store need not keep convictions. Then every process depends on the replicas to report them.
    ///
    /// # Errors
    /// [`TrustError`] if the store cannot be read.
    fn load_conviction(&self, _key_name: &str) -> Result<Option<String>, TrustError> {
        Ok(None)
    }

    /// Stores verified evidence against the node with this key name, unless some is stored already.
    ///
    /// # Errors
    /// [`TrustError`].
    fn store_conviction(&self, _key_name: &str, _evidence: &str) -> Result<(), TrustError> {
        Ok(())
    }

    /// Returns the text that was last [stored](TrustStore::store_routes) for this cluster. `None` if there is none, or if it
    /// cannot be read.
    fn load_routes(&self, _cluster: &str) -> Option<String> {
        None
    }

    /// Stores a short text for the next process: which replica of this cluster leads, and which one answers. No answer is
    /// trusted because of it, so a store may lose it, and failures are not reported.
    fn store_routes(&self, _cluster: &str, _routes: &str) {}

    /// Returns what was last [stored](TrustStore::store_memo) under this name. `None` if there is nothing, or if it cannot be read.
    fn load_memo(&self, _name: &Hash) -> Option<Vec<u8>> {
        None
    }

    /// Stores a result that an application has computed from verified data, so that it need not read that data again. The result
    /// is trusted as checkpoints are. A store may lose it, and failures are not reported.
    fn store_memo(&self, _name: &Hash, _memo: &[u8]) {}

    /// Whether calls return at once, without using a disk or a network.
    fn is_instant(&self) -> bool {
        false
    }
}

/// The result of an operation that does not wait for a lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Attempt<T> {
    /// The operation was carried out.
    Done(T),
    /// Nothing was done, because this file is locked.
    Locked(PathBuf),
}

/// The result of a compare-and-swap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Swap {
    /// The new checkpoint is stored.
    Done,
    /// Nothing was stored, because this is stored instead of the expected checkpoint.
    Changed(Option<SignedNote>),
}

/// What every store checks before it writes: the stored checkpoint is the expected one, and not larger than the new
/// one.
pub(super) fn may_replace(
    stored: Option<&SignedNote>,
    expected: Option<&Checkpoint>,
    new: &SignedNote,
) -> Result<bool, TrustError> {
    let stored = stored.map(SignedNote::checkpoint);
    let to = new.checkpoint();
    match stored {
        Some(from) if from.origin != to.origin => {
            Err(TrustError::OtherOrigin { wanted: to.origin.clone(), got: from.origin.clone() })
        }
        _ if stored != expected => Ok(false),
        Some(from) if from.size > to.size => {
            Err(TrustError::Backwards { origin: to.origin.clone(), from: from.size, to: to.size })
        }
        _ => Ok(true),
    }
}

/// A store in memory forgets memos beyond this total length.
const MEMO_BYTES: usize = 16 << 20;

/// Keeps trusted checkpoints in memory, for tests and short-lived tools.
///
/// They are lost when the process ends, so the next process trusts the first answer if it satisfies the policy. Clients
/// that share one `MemoryTrust` share what they trust.
#[derive(Debug, Default)]
pub struct MemoryTrust {
    checkpoints: Mutex<BTreeMap<String, SignedNote>>,
    epochs: Mutex<BTreeMap<String, Vec<u8>>>,
    memos: Mutex<BTreeMap<Hash, Vec<u8>>>,
}

impl MemoryTrust {
    /// An empty store.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }
}

impl TrustStore for MemoryTrust {
    fn load_memo(&self, name: &Hash) -> Option<Vec<u8>> {
        self.memos.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }

    fn store_memo(&self, name: &Hash, memo: &[u8]) {
        let mut memos = self.memos.lock().unwrap_or_else(PoisonError::into_inner);
        while memos.values().map(Vec::len).sum::<usize>() > MEMO_BYTES {
            memos.pop_first();
        }
        memos.insert(*name, memo.to_vec());
    }

    fn load(&self, origin: &str) -> Result<Option<SignedNote>, TrustError> {
        Ok(self.checkpoints.lock().unwrap_or_else(PoisonError::into_inner).get(origin).cloned())
    }

    fn compare_and_swap(&self, expected: Option<&Checkpoint>, new: &SignedNote) -> Result<Swap, TrustError> {
        let origin = &new.checkpoint().origin;
        let mut checkpoints = self.checkpoints.lock().unwrap_or_else(PoisonError::into_inner);
        let stored = checkpoints.get(origin);
        if !may_replace(stored, expected, new)? {
            return Ok(Swap::Changed(stored.cloned()));
        }
        checkpoints.insert(origin.clone(), new.clone());
        Ok(Swap::Done)
    }

    fn load_epochs(&self, origin: &str) -> Result<Option<Vec<u8>>, TrustError> {
        Ok(self.epochs.lock().unwrap_or_else(PoisonError::into_inner).get(origin).cloned())
    }

    fn swap_epochs(
        &self,
        origin: &str,
        new: &[u8],
        is_older: &dyn Fn(&[u8]) -> bool,
    ) -> Result<(), TrustError> {
        let mut epochs = self.epochs.lock().unwrap_or_else(PoisonError::into_inner);
        if epochs.get(origin).is_none_or(|stored| is_older(stored)) {
            epochs.insert(origin.to_owned(), new.to_vec());
        }
        Ok(())
    }

    fn is_instant(&self) -> bool {
        true
    }
}
