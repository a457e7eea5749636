//! The events that a follower emits. They are stored in its journal in the form in which they are sent.

use serde::{Deserialize, Serialize};

/// The document `impact_event`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Event {
    /// Counts the events of one journal from 1, in decimal.
    pub cursor: String,
    /// The same in every delivery of this event, and different for any other.
    pub id: String,
    /// When it was noticed, in RFC 3339.
    pub time: String,
    /// The name of the ledger.
    pub ledger: String,
    /// The size of the ledger at that time, in decimal.
    pub size: String,
    /// What has happened.
    #[serde(flatten)]
    pub news: News,
}

/// What has happened. Its texts quote the ledger, so escape them before displaying them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
#[expect(missing_docs, reason = "docs/reference/documents.md describes the fields")]
pub enum News {
    /// Gates refuse an artifact of the release, or do so for a new reason.
    ReleaseAffected {
        release: String,
        status: String,
        causes: Vec<String>,
        fixed_in: Option<String>,
        fix_approved: Option<bool>,
    },
    /// They no longer refuse any.
    ReleaseClear { release: String },
    /// `subject` is `hash:HEX` or the name of a product.
    ExceptionExpiring { advisory: String, subject: String, expires_at: String },
    /// No import has added a range since that time.
    FeedStale { last_import: String },
    /// The follower has been blind for some minutes.
    LedgerUnreadable { since: String, reason: String },
}

impl News {
    /// What it is about, and the facts whose appearance is news.
    pub(super) fn topic(&self) -> (String, Vec<&String>) {
        match self {
            Self::ReleaseAffected { release, status, causes, .. } => {
                (release.clone(), causes.iter().chain([status]).collect())
            }
            Self::ReleaseClear { release } => (release.clone(), Vec::new()),
            // The name of a release has no space.
            Self::ExceptionExpiring { advisory, subject, expires_at } => {
                (format!("exception {subject} {advisory}"), vec![expires_at])
            }
            Self::FeedStale { last_import } => ("stale feed".to_owned(), vec![last_import]),
            Self::LedgerUnreadable { since, .. } => ("unreadable ledger".to_owned(), vec![since]),
        }
    }
}
