//! The largest value that the cluster accepts, so that a source is refused before any of it is written.

use prost::Message as _;
use quorate_client::{Client, ReadOptions};
use quorate_core::display;
use quorate_core::name::LedgerName;

/// The largest value that any cluster can be configured to accept.
pub(crate) const MAX_VALUE: usize = 32 << 20;

/// What to do about a value that exceeds the limit.
pub(crate) const LARGER_CLUSTER: &str =
    "import into a cluster that was created with a larger settings.max_value_bytes";

/// The field of the system record `settings` that an import needs.
#[derive(prost::Message)]
struct Settings {
    #[prost(uint32, tag = "2")]
    max_value_len: u32,
}

/// The cluster's `settings.max_value_bytes`, or `None` if it cannot be read: the trust policy need not cover `_system`.
/// The nodes enforce the limit in either case.
pub(crate) async fn of_cluster(client: &Client) -> Option<usize> {
    let read = client.ledger(LedgerName::SYSTEM).get("settings", ReadOptions::new()).await.ok()?;
    let settings = Settings::decode(read.value?.value).ok()?;
    usize::try_from(settings.max_value_len).ok()
}

/// Describes a value that is too large.
pub(crate) fn exceeded(what: &str, limit: usize) -> String {
    format!("{what} is larger than the limit of {} bytes for a value", display::thousands(limit))
}
