//! The options and the report for the archives of a trail's rotated ledgers.

use quorate_admin::retention::{ArchiveAccess, ArchiveErasures};
use quorate_archive_s3::Location;
use serde::Serialize;

use crate::args::{IdentityArgs, RecipientArgs};
use crate::error::CliError;
use crate::output::text;

#[derive(Debug, clap::Args)]
#[group(id = "archives")]
#[command(next_help_heading = "Archives of a trail")]
pub(super) struct Args {
    /// Use the archives under this directory or s3://BUCKET/PREFIX instead of those at the recorded locations
    #[arg(long, value_name = "LOCATION")]
    archive: Option<Location>,

    #[command(flatten)]
    identities: IdentityArgs,

    #[command(flatten)]
    recipients: RecipientArgs,
}

impl Args {
    pub(super) fn read(&self) -> Result<ArchiveAccess, CliError> {
        let identities = self.identities.read()?;
        Ok(ArchiveAccess { identities, recipients: self.recipients.read()?, moved_to: self.archive.clone() })
    }
}

/// What became of the erased values of rotated ledgers.
#[derive(Debug, Serialize)]
pub(crate) struct Document {
    rewritten: Vec<Rewritten>,
    unchanged: Vec<Unchanged>,
    on_nodes: Vec<OnNodes>,
}

#[derive(Debug, Serialize)]
struct Rewritten {
    ledger: String,
    archive: String,
    removed: String,
}

#[derive(Debug, Serialize)]
struct Unchanged {
    ledger: String,
    archive: String,
    values: String,
    missing: bool,
    reason: String,
}

#[derive(Debug, Serialize)]
struct OnNodes {
    ledger: String,
    values: String,
}

impl Document {
    pub(crate) fn of(erasures: &ArchiveErasures) -> Self {
        let rewritten = erasures.rewritten.iter().map(|it| Rewritten {
            ledger: it.ledger.clone(),
            archive: it.location.clone(),
            removed: it.removed.to_string(),
        });
        let unchanged = erasures.unchanged.iter().map(|it| Unchanged {
            ledger: it.ledger.clone(),
            archive: it.location.clone(),
            values: it.values.to_string(),
            missing: it.is_missing,
            reason: it.reason.clone(),
        });
        let on_nodes = erasures
            .on_nodes
            .iter()
            .map(|it| OnNodes { ledger: it.ledger.clone(), values: it.values.to_string() });
        Self { rewritten: rewritten.collect(), unchanged: unchanged.collect(), on_nodes: on_nodes.collect() }
    }

    /// One line for each ledger.
    pub(crate) fn lines(&self) -> String {
        let rewritten = self.rewritten.iter().map(|Rewritten { ledger, archive, removed }| {
            format!("ledger {ledger}: rewrote the archive at {archive}; values removed: {removed}")
        });
        let unchanged = self.unchanged.iter().map(|Unchanged { ledger, archive, reason, .. }| {
            format!("ledger {ledger}: the archive at {archive} was NOT changed, and may still hold erased values: {reason}")
        });
        let on_nodes = self.on_nodes.iter().map(|OnNodes { ledger, .. }| {
            format!("ledger {ledger}: the nodes hold values that were erased before the cluster had signed writes; erase them again after `quorate hardening enable`, or let `quorate trail maintain` archive and drop the ledger")
        });
        rewritten.chain(unchanged).chain(on_nodes).map(|line| format!("{}\n", text::line(&line))).collect()
    }
}
