//! Restores a follower's lease when a leader that seemed gone is heard again.
//!
//! Fast failover revokes the lease, and openraft keeps it revoked for the rest of the term. After a mere connection blip, the
//! follower would then support any candidate against a healthy leader. While the restored lease lasts, this node neither grants
//! nor requests pre-votes, without which no election starts.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use super::contact::Contact;
use crate::sync::lock;

/// Clones share the lease.
#[derive(Clone)]
pub(crate) struct Lease {
    contact: Contact,
    duration: Duration,
    revoked: Arc<Mutex<Option<Revocation>>>,
}

#[derive(Clone, Copy)]
struct Revocation {
    term: u64,
    /// [`Contact::last_heard`] at the time.
    heard_ms: u64,
}

impl Lease {
    pub(crate) fn new(contact: Contact, duration: Duration) -> Self {
        Self { contact, duration, revoked: Arc::default() }
    }

    /// Records that the leader of `term` seems gone.
    pub(crate) fn revoke(&self, term: u64) {
        *lock(&self.revoked) = Some(Revocation { term, heard_ms: self.contact.last_heard() });
    }

    /// Whether the leader of `term` was heard after its lease was revoked, and within the duration of a lease.
    pub(crate) fn is_restored(&self, term: u64) -> bool {
        let heard_ms = self.contact.last_heard();
        let silence = self.contact.now().saturating_sub(Duration::from_millis(heard_ms));
        let is_back = |revoked: Revocation| revoked.term == term && heard_ms > revoked.heard_ms;
        silence < self.duration && lock(&self.revoked).is_some_and(is_back)
    }
}
