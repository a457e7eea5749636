//! A cache of verified notes, so that the signatures of a block are verified once.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use quorate_core::hash::{Hash, sha256};
use quorate_core::policy::{CertifiedCheckpoint, Policy, PolicyError};

/// How many notes are remembered.
const CAPACITY: usize = 1_024;

type Verdict = Result<Arc<CertifiedCheckpoint>, PolicyError>;

/// A policy, and what it has said of notes lately.
#[derive(Debug)]
pub struct NoteCache {
    policy: Arc<Policy>,
    opened: Mutex<Opened>,
}

#[derive(Debug, Default)]
struct Opened {
    /// By the SHA-256 of the text.
    notes: HashMap<Hash, Arc<OnceLock<Verdict>>>,
    /// From the oldest to the newest.
    order: VecDeque<Hash>,
    /// The text of the note that was accepted last. It is usually the next one too, and comparing is quicker than hashing.
    last: Option<(Box<str>, Arc<CertifiedCheckpoint>)>,
}

impl NoteCache {
    /// Creates an empty cache that verifies notes against `policy`.
    pub fn new(policy: Arc<Policy>) -> Self {
        Self { policy, opened: Mutex::default() }
    }

    /// Verifies a note, unless it was verified before.
    ///
    /// # Errors
    /// [`PolicyError`].
    pub fn open(&self, note: &str) -> Verdict {
        if let Some((_, certified)) = self.lock().last.as_ref().filter(|(last, _)| **last == *note) {
            return Ok(Arc::clone(certified));
        }
        // The answers of a block arrive together: one call verifies, and the others wait for it.
        let verdict = self.place_of(sha256(&[note.as_bytes()]));
        let certified = verdict.get_or_init(|| self.policy.open(note).map(Arc::new)).clone()?;
        self.lock().last = Some((note.into(), Arc::clone(&certified)));
        Ok(certified)
    }

    fn place_of(&self, digest: Hash) -> Arc<OnceLock<Verdict>> {
        let mut opened = self.lock();
        if let Some(known) = opened.notes.get(&digest) {
            return Arc::clone(known);
        }
        opened.order.push_back(digest);
        if opened.order.len() > CAPACITY
            && let Some(oldest) = opened.order.pop_front()
        {
            opened.notes.remove(&oldest);
        }
        Arc::clone(opened.notes.entry(digest).or_default())
    }

    /// A panic while it was held leaves at worst a note that is never removed.
    fn lock(&self) -> std::sync::MutexGuard<'_, Opened> {
        self.opened.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
