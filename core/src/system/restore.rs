//! Whether an administrator has accepted what a restore or a recovery may have lost (`docs/reference/formats.md`, "Lineage").
//!
//! The first transaction of a restored or recovered cluster writes the record, and an acceptance is its only change. A certified
//! `_system` without the record, or with an accepted one, therefore stays that way, and its proof needs no age limit.

use prost::Message;

use crate::name::ClusterOrigin;

/// The key of the [`RestoreRecord`]. Every client may read it. It sorts before all other system records, so the proof of its absence
/// names a neighbour that reveals nothing.
pub const RESTORE_KEY: &[u8] = b"acceptance";

/// The longest reason of an acceptance, in bytes.
pub const MAX_ACCEPTANCE_REASON: usize = 1_024;

/// The state of the restore or recovery that created a cluster.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RestoreRecord {
    /// The origin of the restored cluster.
    #[prost(string, tag = "1")]
    pub cluster: String,
    /// The origins of the clusters whose history it continues, oldest first.
    #[prost(string, repeated, tag = "2")]
    pub previous: Vec<String>,
    /// The time of the last inherited transaction of any ledger, in microseconds since the Unix epoch.
    #[prost(uint64, tag = "3")]
    pub cut_off_time: u64,
    /// Whether the inherited history is hardened. If so, every gate refuses until the acceptance.
    #[prost(bool, tag = "4")]
    pub hardened: bool,
    /// Whether an administrator has accepted the loss.
    #[prost(bool, tag = "5")]
    pub accepted: bool,
    /// The administrator's reason; empty until then.
    #[prost(string, tag = "6")]
    pub reason: String,
}

/// Why a restore cannot be accepted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum AcceptanceError {
    #[error("this cluster has no restore that awaits acceptance")]
    NotPending,
    #[error("the reason must have 1 to {MAX_ACCEPTANCE_REASON} bytes")]
    Reason,
}

impl RestoreRecord {
    /// Whether this is the record of `cluster`, rather than one that it has inherited.
    #[must_use]
    pub fn is_of(&self, cluster: &ClusterOrigin) -> bool {
        self.cluster == cluster.as_str()
    }

    /// The record that accepts the restore whose record is `current`.
    ///
    /// # Errors
    /// [`AcceptanceError`].
    pub fn acceptance(current: Option<&Self>, reason: &str) -> Result<Self, AcceptanceError> {
        let pending = current.filter(|record| !record.accepted).ok_or(AcceptanceError::NotPending)?;
        if reason.trim().is_empty() || reason.len() > MAX_ACCEPTANCE_REASON {
            return Err(AcceptanceError::Reason);
        }
        Ok(Self { accepted: true, reason: reason.to_owned(), ..pending.clone() })
    }
}
