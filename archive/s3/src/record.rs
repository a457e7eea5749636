//! The contents of the lock object: the holder, in the lines that earlier releases read, and then its lease as JSON.
//!
//! Times are seconds since the Unix epoch, by the clock of the store.

use serde::{Deserialize, Serialize};

use crate::holder::Holder;

const LEASE: &str = "lease ";

/// The store's times are rounded to seconds.
const ROUNDING: u64 = 2;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Terms {
    /// Identifies one acquisition of the lock.
    pub(crate) token: u64,
    /// How long after this write the lease lapses.
    pub(crate) seconds: u64,
    /// Makes each write differ from the previous one.
    pub(crate) renewal: u64,
    /// When the version that this one replaces was written.
    pub(crate) follows: Option<u64>,
    /// When the request expires with which the holder is about to remove an object.
    pub(crate) removes_until: Option<u64>,
    /// The manifest that the holder is about to write.
    pub(crate) publishes: Option<Publication>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Publication {
    /// The ETag of the present manifest, if there is one.
    pub(crate) replaces: Option<String>,
    pub(crate) manifest: String,
}

impl Terms {
    /// `None` for the lock of an earlier release, which has no lease.
    pub(crate) fn parse(lock: &[u8]) -> Option<Self> {
        serde_json::from_str(str::from_utf8(lock).ok()?.lines().find_map(|line| line.strip_prefix(LEASE))?)
            .ok()
    }

    pub(crate) fn encode(&self, holder: &Holder) -> serde_json::Result<Vec<u8>> {
        Ok(format!("{}{LEASE}{}\n", holder.to_text(), serde_json::to_string(self)?).into_bytes())
    }

    /// Whether this version was written before the previous one lapsed. A later renewal is void even if the store accepted
    /// it: some stores ignore `If-Match` for a missing object, so another run may have come and gone in between.
    pub(crate) fn is_timely(&self, written: u64) -> bool {
        self.follows.is_none_or(|previous| written.saturating_sub(previous) + ROUNDING <= self.seconds)
    }
}
