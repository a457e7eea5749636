//! Copies the verified entries of one ledger into an archive.

use std::sync::Arc;

use futures::TryStreamExt as _;
use quorate_archive::Writer;
use quorate_client::{CertifiedCheckpoint, CheckpointOptions, Client, Policy, ReadOptions, TreeSize};
use quorate_context::policy_files;
use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;

use super::error::BackupError;

/// The progress of a copy. The total grows with each ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// This many more leaves have to be copied.
    Found(u64),
    /// This many more leaves were copied.
    Copied(u64),
}

/// A ledger that was copied into an archive.
#[derive(Debug)]
pub struct LedgerCopy {
    /// The name of the ledger.
    pub name: LedgerName,
    /// The number of leaves that the previous backup did not have.
    pub added: u64,
    /// The checkpoint up to which the ledger was copied.
    pub certified: Arc<CertifiedCheckpoint>,
    policy: Arc<Policy>,
}

/// Copies what is new in a ledger, up to the checkpoint `until`, or else up to one that covers every acknowledged write.
pub(super) async fn copy_ledger(
    client: &Client,
    writer: &mut Writer,
    name: &LedgerName,
    until: Option<CheckpointOptions>,
    progress: &mut impl FnMut(Progress),
) -> Result<LedgerCopy, BackupError> {
    let ledger = client.ledger(name.as_str());
    let certified = match until {
        Some(until) => ledger.checkpoint(until).await?,
        None => ledger.current_checkpoint(ReadOptions::new()).await?,
    };
    let policy = ledger.policy().await?;
    let size = certified.checkpoint().size;
    let archived = writer.before().and_then(|before| before.ledger(name));
    let archived = archived.map_or(TreeSize::ZERO, |archived| archived.checkpoint().size);
    let added = size.since(archived).unwrap_or_default();
    let mut target = writer.ledger(name);
    let (first, end) = (target.next(), size.next_index());
    let missing = end.since(first).unwrap_or_default();
    progress(Progress::Found(missing));
    if missing > 0 {
        let mut entries = ledger.entries(first, Some(end));
        while let Some(entry) = entries.try_next().await? {
            target.push(&entry)?;
            progress(Progress::Copied(1));
        }
    }
    for leaves in target.segments_to_fetch()? {
        target.replace_segment(ledger.entries(leaves.start, Some(leaves.end)).try_collect().await?)?;
    }
    target.finish(certified.note().clone())?;
    Ok(LedgerCopy { name: name.clone(), added, certified, policy })
}

/// One policy for all ledgers that were copied.
pub(super) fn joined_policy(system: &LedgerCopy, others: &[LedgerCopy]) -> Result<Policy, BackupError> {
    let mut logs: Vec<&VerifierKey> = Vec::new();
    for log in std::iter::once(system).chain(others).flat_map(|copy| copy.policy.logs()) {
        if !logs.contains(&log.key()) {
            logs.push(log.key());
        }
    }
    Ok(policy_files::with_logs(&logs, &system.policy)?)
}
