//! Copies the verified entries of one ledger into an archive.

use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_archive::{ArchiveError, LedgerWriter, TrailErasure, Writer};
use quorate_client::report::as_checkpoint;
use quorate_client::{
    CertifiedCheckpoint, CheckpointOptions, Client, Ledger, LogIndex, Policy, ReadOptions, TreeSize,
};
use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;
use quorate_core::report::text;
use quorate_proto::v1::LogEntry;
use serde::Serialize;

use super::error::BackupError;

/// How long to wait for the checkpoint of a ledger that no longer grows.
pub(super) const CHECKPOINT_WITHIN: Duration = Duration::from_secs(30);

/// How many times a copy moves to a later checkpoint to include an erasure.
const ADVANCES: usize = 32;

/// The progress of a copy. The total grows with each ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// This many more leaves have to be copied.
    Found(u64),
    /// This many more leaves were copied.
    Copied(u64),
}

/// A ledger that was copied into an archive.
#[derive(Debug, Serialize)]
pub struct LedgerCopy {
    /// The name of the ledger.
    #[serde(rename = "ledger", serialize_with = "text")]
    pub name: LedgerName,
    /// The number of leaves that the previous backup did not have.
    #[serde(serialize_with = "text")]
    pub added: u64,
    /// The checkpoint up to which the ledger was copied.
    #[serde(flatten, serialize_with = "as_checkpoint")]
    pub certified: Arc<CertifiedCheckpoint>,
    /// The policy that certifies it.
    #[serde(skip)]
    pub policy: Arc<Policy>,
}

/// A ledger, and the checkpoint up to which it is to be copied.
pub(super) struct Target {
    pub(super) name: LedgerName,
    pub(super) ledger: Ledger,
    pub(super) certified: Arc<CertifiedCheckpoint>,
    pub(super) kind: Kind,
}

/// Decides what a copy does about a value that is missing although no copied leaf erases it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// It moves to a later checkpoint, which covers the erasure.
    Growing,
    /// It leaves that to the caller.
    Fixed,
    /// It fails.
    Dropped,
}

/// Copies what is new in a ledger, up to the checkpoint `until`, or else up to one that covers every acknowledged write.
pub(super) async fn copy_ledger(
    client: &Client,
    writer: &mut Writer,
    name: &LedgerName,
    until: Option<CheckpointOptions>,
    progress: &mut impl FnMut(Progress),
) -> Result<LedgerCopy, BackupError> {
    let ledger = client.ledger(name.as_str()).single_ledger();
    let kind = if until.is_none() { Kind::Growing } else { Kind::Fixed };
    let certified = match until {
        Some(until) => ledger.checkpoint(until).await?,
        None => ledger.current_checkpoint(ReadOptions::new()).await?,
    };
    copy_to(writer, Target { name: name.clone(), ledger, certified, kind }, &[], &mut 0, progress).await
}

/// Copies what is new in a ledger. While `merge_bytes` is positive, it also merges small segments and deducts their size.
pub(super) async fn copy_to(
    writer: &mut Writer,
    target: Target,
    erasures: &[TrailErasure],
    merge_bytes: &mut u64,
    progress: &mut impl FnMut(Progress),
) -> Result<LedgerCopy, BackupError> {
    let archived = writer.before().and_then(|before| before.ledger(&target.name));
    let is_unchanged = archived.is_some_and(|archived| {
        archived.checkpoint().size == target.certified.checkpoint().size
            && erasures.iter().all(|(_, at)| *at < archived.erasures_applied)
    });
    let archived = archived.map_or(TreeSize::ZERO, |archived| archived.checkpoint().size);
    let mut writer = match target.kind {
        Kind::Dropped => writer.dropped_ledger(&target.name),
        Kind::Growing | Kind::Fixed => writer.ledger(&target.name),
    };
    // A continuous backup would otherwise index all erasures of a trail in every round.
    if !is_unchanged {
        writer.erase_in_trail(erasures);
    }
    let mut copy = Copying { writer, target, advances: 0 };
    copy.append(progress).await?;
    if *merge_bytes > 0
        && let Some(merge) = copy.writer.merge_due()?
    {
        *merge_bytes = merge_bytes.saturating_sub(merge.bytes);
        let fetched = match copy.writer.is_encrypted() {
            true => Some(copy.fetch(&merge.leaves).await?),
            false => None,
        };
        copy.writer.merge(&merge, fetched)?;
    }
    while let Some(leaves) = copy.writer.segments_to_fetch()?.first() {
        let entries = copy.fetch(leaves).await?;
        while copy.target.kind == Kind::Growing
            && let Some(leaf) = copy.writer.first_withheld(&entries)
        {
            copy.advance(leaf).await?;
            copy.append(progress).await?;
        }
        copy.writer.replace_segment(entries)?;
    }
    let Target { name, ledger, certified, .. } = copy.target;
    copy.writer.finish(certified.note().clone())?;
    let added = certified.checkpoint().size.since(archived).unwrap_or_default();
    Ok(LedgerCopy { name, added, certified, policy: ledger.policy().await? })
}

/// A copy in progress. A value that is erased meanwhile is missing from the entries, and the archive verifies only with the leaf that
/// erases it, so the copy advances to a checkpoint that covers that leaf.
struct Copying<'w> {
    writer: LedgerWriter<'w>,
    target: Target,
    advances: usize,
}

impl Copying<'_> {
    /// Copies the entries that the archive does not have.
    async fn append(&mut self, progress: &mut impl FnMut(Progress)) -> Result<(), BackupError> {
        loop {
            let first = self.writer.next();
            let end = self.target.certified.checkpoint().size.next_index();
            let missing = end.since(first).unwrap_or_default();
            progress(Progress::Found(missing));
            if missing > 0 {
                let mut entries = self.target.ledger.entries(first, Some(end));
                while let Some(entry) = entries.try_next().await? {
                    self.writer.push(&entry)?;
                    progress(Progress::Copied(1));
                }
            }
            match self.writer.awaits_erasure() {
                Some(leaf) if self.target.kind != Kind::Fixed => self.advance(leaf).await?,
                _ => return Ok(()),
            }
        }
    }

    /// Moves to the current checkpoint, because a value of `leaf` is missing.
    async fn advance(&mut self, leaf: LogIndex) -> Result<(), BackupError> {
        if self.advances == ADVANCES || self.target.kind == Kind::Dropped {
            let why = format!(
                "a value of leaf {leaf} was withheld, or was erased while the ledger was copied; run the command again"
            );
            return Err(ArchiveError::io("copy", self.target.name.as_str())(io::Error::other(why)).into());
        }
        self.advances += 1;
        self.target.certified = self.target.ledger.current_checkpoint(ReadOptions::new()).await?;
        Ok(())
    }

    async fn fetch(&mut self, leaves: &Range<LogIndex>) -> Result<Vec<LogEntry>, BackupError> {
        Ok(self.target.ledger.entries(leaves.start, Some(leaves.end)).try_collect().await?)
    }
}

/// One policy for all ledgers that were copied. The cosigners are those of the first, which is that of `_system`.
pub(super) fn joined_policy(policies: &[Arc<Policy>]) -> Result<Policy, BackupError> {
    let mut logs: Vec<&VerifierKey> = Vec::new();
    let mut seen = BTreeSet::new();
    for log in policies.iter().flat_map(|policy| policy.logs()) {
        if seen.insert((log.key().name(), log.key().public_key())) {
            logs.push(log.key());
        }
    }
    Ok(policies[0].with_logs(logs)?)
}
