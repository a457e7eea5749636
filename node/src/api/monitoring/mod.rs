//! The status and metrics of this node, and what the HTTP port serves.

pub(super) mod call_metrics;
mod http_source;
pub(super) mod metrics;
pub(super) mod resources;
pub(super) mod stalls;
pub(super) mod status;
