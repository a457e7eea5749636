//! What a client trusts of one log, in memory and in front of the store.

use std::future::Future;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use futures::future::try_join_all;
use quorate_base::time::clock::Deadline;
use quorate_core::agreement::AgreementError;
use quorate_core::checkpoint::Checkpoint;
use quorate_core::evidence::Evidence;
use quorate_core::hash::Hash;
use quorate_core::key::VerifierKey;
use quorate_core::note::{OpenedNote, SignedNote};
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::TreeSize;
use tokio::sync::{Mutex as AsyncMutex, OnceCell};

use super::chain::{ChainPosition, CheckpointChain};
use super::lock::LockWait;
use super::{Swap, TrustStore};
use crate::error::{Error, OrUntrusted as _, TrustError};

/// How often a compare-and-swap is tried while other processes keep changing the store.
const MAX_SWAPS: u32 = 64;
/// With more unlinked checkpoints than this, calls wait until they are linked.
pub(super) const MAX_UNLINKED: usize = 512;

/// Provides consistency proofs.
pub(crate) trait Prover: Send + Sync {
    /// The proof that the tree of size `old` is a prefix of the tree of size `new`, and the replica that gave it.
    fn prove(
        &self,
        old: TreeSize,
        new: TreeSize,
    ) -> impl Future<Output = Result<(Arc<str>, Vec<Hash>), Error>> + Send;

    /// A proof that verifies, from any replica, after one replica has sent one that does not.
    fn prove_elsewhere(
        &self,
        _old: &Checkpoint,
        _new: &Checkpoint,
    ) -> impl Future<Output = Option<Vec<Hash>>> + Send {
        std::future::ready(None)
    }
}

/// The trusted checkpoints of one log.
///
/// Lock order: `writer` or `linker`, then `chain`. `chain` is never held across an await.
#[derive(Debug)]
pub(crate) struct TrustState {
    origin: String,
    /// Keys that may have signed a stored checkpoint: those of the policy and of earlier replicas.
    keys: Vec<VerifierKey>,
    store: Arc<dyn TrustStore>,
    chain: Mutex<CheckpointChain>,
    loaded: OnceCell<()>,
    allows_first_contact: bool,
    is_first_contact: AtomicBool,
    /// The checkpoint that is stored, as far as this client knows. Locked while it is replaced, so that of many calls
    /// that move forward at the same time one writes for all.
    writer: AsyncMutex<Option<Checkpoint>>,
    lock_wait: LockWait,
    /// The size of the stored checkpoint, for calls that need not wait for the lock. Never ahead of the store.
    stored_size: AtomicU64,
    /// Locked while checkpoints are linked.
    linker: AsyncMutex<()>,
    /// Whether a background task is linking, or about to.
    is_linking: AtomicBool,
    /// The contradiction that ended all trust in this log.
    broken: OnceLock<Error>,
}

impl TrustState {
    pub(crate) fn new(
        origin: String,
        keys: Vec<VerifierKey>,
        store: Arc<dyn TrustStore>,
        allows_first_contact: bool,
    ) -> Self {
        Self {
            origin,
            keys,
            store,
            chain: Mutex::default(),
            loaded: OnceCell::new(),
            allows_first_contact,
            is_first_contact: AtomicBool::new(false),
            writer: AsyncMutex::default(),
            lock_wait: LockWait::default(),
            stored_size: AtomicU64::new(0),
            linker: AsyncMutex::default(),
            is_linking: AtomicBool::new(false),
            broken: OnceLock::new(),
        }
    }

    /// The newest trusted checkpoint, for a new request. Reads the store the first time.
    ///
    /// # Errors
    /// [`TrustError`]; or the contradiction that was found between earlier answers.
    pub(crate) async fn load_newest(&self) -> Result<Option<Arc<OpenedNote>>, Error> {
        if let Some(error) = self.broken.get() {
            return Err(error.clone());
        }
        self.loaded.get_or_try_init(|| self.load()).await?;
        Ok(self.chain().newest().cloned())
    }

    /// The newest trusted checkpoint, as far as it is in memory.
    pub(crate) fn newest(&self) -> Option<Checkpoint> {
        self.chain().newest().map(|newest| newest.checkpoint().clone())
    }

    /// Accepts the certified checkpoint of an answer, see [`CheckpointChain::accept`].
    ///
    /// # Errors
    /// [`Error::Untrusted`]. This answer is rejected; the log is still trusted.
    pub(crate) fn accept(
        &self,
        endpoint: &Arc<str>,
        trusted: Option<&Arc<OpenedNote>>,
        certified: &CertifiedCheckpoint,
        path: &[Hash],
    ) -> Result<ChainPosition, Error> {
        self.chain().accept(trusted, certified.opened(), path).or_untrusted(endpoint)
    }

    /// Returns once a linked checkpoint of this size or larger is in the store.
    ///
    /// # Errors
    /// [`TrustError`], also if another process still holds the lock of the store at the deadline; [`Error::Untrusted`] if
    /// another process trusted a checkpoint that contradicts this one.
    pub(crate) async fn save(
        &self,
        size: TreeSize,
        prover: &impl Prover,
        deadline: Deadline,
    ) -> Result<(), Error> {
        if self.is_stored(size) {
            return Ok(());
        }
        // Boxed to keep the future of every call small.
        Box::pin(self.lock_wait.limit(deadline, self.write(size, prover))).await
    }

    async fn write(&self, size: TreeSize, prover: &impl Prover) -> Result<(), Error> {
        let mut stored = self.writer.lock().await;
        for _ in 0..MAX_SWAPS {
            if self.is_stored(size) {
                return Ok(());
            }
            // Perhaps larger than asked for by now: this also writes for the calls that wait for the lock.
            let Some(newest) = self.chain().newest().cloned() else {
                return Ok(());
            };
            match self.swap(stored.clone(), newest.note().clone()).await? {
                Swap::Done => self.set_stored(&mut stored, newest.checkpoint()),
                Swap::Changed(None) => *stored = None,
                Swap::Changed(Some(note)) => {
                    let opened = Arc::new(self.open(note)?);
                    let added = self.chain().add_unlinked(Arc::clone(&opened));
                    added.or_untrusted(&"the trust store".into())?;
                    self.link(prover).await?;
                    self.set_stored(&mut stored, opened.checkpoint());
                }
            }
        }
        Err(TrustError::Contended { origin: self.origin.clone(), attempts: MAX_SWAPS }.into())
    }

    fn is_stored(&self, size: TreeSize) -> bool {
        size.get() <= self.stored_size.load(Ordering::Acquire)
    }

    fn set_stored(&self, stored: &mut Option<Checkpoint>, checkpoint: &Checkpoint) {
        self.stored_size.store(checkpoint.size.get(), Ordering::Release);
        *stored = Some(checkpoint.clone());
    }

    /// Links all checkpoints that are unlinked now.
    ///
    /// # Errors
    /// [`Error::Unavailable`] and the like: it can be tried again. After [`Error::Untrusted`], every call on this log
    /// fails with that error.
    pub(crate) async fn link(&self, prover: &impl Prover) -> Result<(), Error> {
        let linking = self.linker.lock().await;
        // Checkpoints that are added meanwhile are left to the next call, so that this one ends.
        let goal = self.chain().unlinked_sizes();
        while !self.chain().unlinked_sizes().is_disjoint(&goal) {
            let gaps = self.chain().gaps();
            if gaps.is_empty() {
                break;
            }
            let proofs = gaps
                .iter()
                .map(|(small, large)| prover.prove(small.checkpoint().size, large.checkpoint().size));
            let proofs = try_join_all(proofs).await?;
            for ((small, large), (endpoint, path)) in gaps.iter().zip(proofs) {
                let mut closed = self.chain().close_gap(small, large, &path);
                // A failure here is permanent, so one replica must not be able to cause it.
                if matches!(closed, Err(AgreementError::NotConsistent { .. }))
                    && let Some(path) = prover.prove_elsewhere(small.checkpoint(), large.checkpoint()).await
                {
                    closed = self.chain().close_gap(small, large, &path);
                }
                if let Err(error) = closed.or_untrusted(&endpoint) {
                    return Err(self.broken.get_or_init(|| error).clone());
                }
            }
        }
        drop(linking);
        Ok(())
    }

    /// Ends all trust in this log: every later call fails with this error.
    pub(crate) fn stop_trusting(&self, error: &Error) {
        self.broken.get_or_init(|| error.clone());
    }

    /// The error that ended the trust in this ledger, if any.
    pub(crate) fn failure(&self) -> Option<&Error> {
        self.broken.get()
    }

    /// The evidence that a note, which need not satisfy the policy, contradicts a trusted checkpoint.
    pub(crate) fn contradicted_by(&self, note: &str) -> Option<Evidence> {
        let opened = SignedNote::parse(note).ok()?.open(&self.keys).ok()?;
        self.chain().contradicted_by(&opened)
    }

    /// Whether the caller should link in the background, because nobody else does. It must call [`Self::stop_linking`]
    /// then.
    pub(crate) fn start_linking(&self) -> bool {
        !self.is_linking.swap(true, Ordering::AcqRel)
    }

    pub(crate) fn stop_linking(&self) {
        self.is_linking.store(false, Ordering::Release);
    }

    pub(crate) fn has_unlinked(&self) -> bool {
        self.chain().unlinked_count() > 0
    }

    /// Whether there are so many unlinked checkpoints that callers have to wait.
    pub(crate) fn has_too_many_unlinked(&self) -> bool {
        self.chain().unlinked_count() > MAX_UNLINKED
    }

    /// Whether no checkpoint of this log was stored when it was first used.
    pub(crate) fn is_first_contact(&self) -> bool {
        self.is_first_contact.load(Ordering::Relaxed)
    }

    async fn load(&self) -> Result<(), Error> {
        let mut stored = self.writer.lock().await;
        let (store, origin) = (Arc::clone(&self.store), self.origin.clone());
        let note = self.blocking(move || store.load(&origin)).await?;
        if let Some(note) = note {
            let opened = Arc::new(self.open(note)?);
            self.set_stored(&mut stored, opened.checkpoint());
            self.chain().link(opened);
        } else if self.allows_first_contact {
            self.is_first_contact.store(true, Ordering::Relaxed);
        } else {
            return Err(TrustError::FirstContact { origin: self.origin.clone() }.into());
        }
        Ok(())
    }

    /// Opens a stored note. A known key must have signed it, but it need not satisfy the policy, which may have changed
    /// since.
    fn open(&self, note: SignedNote) -> Result<OpenedNote, TrustError> {
        let got = &note.checkpoint().origin;
        if *got != self.origin {
            return Err(TrustError::OtherOrigin { wanted: self.origin.clone(), got: got.clone() });
        }
        let opened = note.open(&self.keys);
        opened.map_err(|reason| TrustError::NotSigned { origin: self.origin.clone(), reason })
    }

    async fn swap(&self, expected: Option<Checkpoint>, new: SignedNote) -> Result<Swap, TrustError> {
        let attempt = || {
            let (store, expected, new) = (Arc::clone(&self.store), expected.clone(), new.clone());
            self.blocking(move || store.try_compare_and_swap(expected.as_ref(), &new))
        };
        self.lock_wait.retry(attempt).await
    }

    /// Calls the store on a thread that may block.
    async fn blocking<T: Send + 'static>(
        &self,
        call: impl FnOnce() -> Result<T, TrustError> + Send + 'static,
    ) -> Result<T, TrustError> {
        if self.store.is_instant() {
            return call();
        }
        tokio::task::spawn_blocking(call).await.unwrap_or_else(|error| {
            Err(TrustError::Io {
                action: "run a call on",
                path: "the trust store".into(),
                reason: error.to_string(),
            })
        })
    }

    /// A panic while it was held leaves it intact: every change is one insertion or removal after the checks.
    fn chain(&self) -> MutexGuard<'_, CheckpointChain> {
        self.chain.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
