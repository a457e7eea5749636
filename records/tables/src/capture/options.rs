//! What a capture is given, and what it reports.

use std::sync::Arc;

use quorate_client::Ledger;
use quorate_mirror::Server;

use super::metrics::Metrics;
use super::tables::TableOptions;
use crate::error::Error;

/// What to capture, and where.
pub struct Capture {
    /// The database.
    pub server: Server,
    /// The ledger or trail.
    pub ledger: Ledger,
    /// All tables. One that an earlier run captured and this list lacks is a finding.
    pub tables: Vec<TableOptions>,
    /// Whether the capture may set the replica identity of the tables and of new partitions.
    pub may_alter_tables: bool,
    /// Its health and its lag.
    pub metrics: Arc<Metrics>,
}

/// What a person who runs a capture should know.
#[derive(Debug)]
pub enum Event {
    /// A step was taken.
    Progress(String),
    /// Something needs attention, and the capture continues.
    Warning(String),
    /// A session has ended, and another is about to start.
    Retrying(Error),
}
