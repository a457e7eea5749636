//! Divides the time that the API server allows for a call, so that the user gets a reason and not a timeout.

use std::time::Duration;

use axum::http::Uri;
use tokio::time::Instant;

/// The API server's default.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy)]
pub(super) struct Deadlines {
    /// When a check stops waiting for pull secrets and manifests, so that there is time left to ask the ledger.
    pub(super) registry: Instant,
    /// When all waiting ends. The API server's clock started before it connected, so this is earlier than its timeout.
    pub(super) response: Instant,
}

impl Deadlines {
    /// The API server states its timeout in the query.
    pub(super) fn of_call(uri: &Uri) -> Self {
        let stated = uri.query().and_then(|query| query.strip_prefix("timeout="));
        let stated = stated.and_then(|text| quorate_context::parse_duration(text).ok());
        Self::within(stated.unwrap_or(DEFAULT_TIMEOUT).min(MAX_TIMEOUT))
    }

    pub(super) fn within(timeout: Duration) -> Self {
        let now = Instant::now();
        Self { registry: now + timeout / 2, response: now + timeout * 4 / 5 }
    }

    pub(super) fn min(self, other: Self) -> Self {
        Self { registry: self.registry.min(other.registry), response: self.response.min(other.response) }
    }
}
