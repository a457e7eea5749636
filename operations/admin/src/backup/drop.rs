//! Drops a frozen ledger from the cluster, after verifying its whole archive.
//!
//! Nothing changes until the one transaction at the end, which names the size and the root that were verified. If the ledger was
//! thawed or written in the meantime, every replica rejects it. **If we crash**, the ledger is either whole or dropped, and the
//! same call completes the work.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_archive::{Block, Export, FrozenLedger, Identities, Transaction};
use quorate_archive_s3::Location;
use quorate_base::time::clock;
use quorate_client::files::FileError;
use quorate_client::{CheckpointOptions, Client, Micros, OpKind, TreeSize};
use quorate_core::hash::Hash;
use quorate_core::name::LedgerName;
use quorate_core::system::dropped::is_location;
use quorate_keys::registry::RANGE;
use quorate_notary::Verdict;
use quorate_notary::rule::Slot;

use super::copy::{CHECKPOINT_WITHIN, Progress};
use super::erased::recorded_erasures;
use super::error::BackupError;
use super::frozen::frozen_ledger;

/// A ledger whose archive was verified, and which may be dropped. Only [`plan_drop`] makes one.
#[derive(Debug)]
pub struct DropPlan {
    archive: FrozenLedger,
    location: String,
    /// Until when the newest request may be retried.
    retried_until: Micros,
    is_done: bool,
    /// The number of values in the archive that its trail has erased.
    kept: usize,
}

/// Verifies that `location` holds all of a frozen ledger, and that the ledger may be dropped. Changes nothing in the cluster.
/// File operations and verification block the calling thread.
pub async fn plan_drop(
    client: &Client,
    name: &str,
    archive: (&Location, Identities),
    progress: impl FnMut(Progress),
) -> Result<DropPlan, BackupError> {
    let plan = Box::pin(verify_for_drop(client, name, archive, progress)).await?;
    if plan.kept > 0 && !plan.is_done {
        return Err(BackupError::KeepsTrailErased { location: plan.location, count: plan.kept });
    }
    Ok(plan)
}

/// Like [`plan_drop`], but accepts an archive that still holds values which its trail has erased. The caller must remove or report them.
pub(crate) async fn verify_for_drop(
    client: &Client,
    name: &str,
    (location, identities): (&Location, Identities),
    mut progress: impl FnMut(Progress),
) -> Result<DropPlan, BackupError> {
    if LedgerName::new(name)?.is_system() {
        return Err(BackupError::Internal(name.to_owned()));
    }
    let (size, root, is_done) = final_state(client, name).await?;
    let storage = location.open()?;
    let export = Export::open_in(storage.clone())?.decrypt_with(identities);
    let erased = Box::pin(recorded_erasures(client, &export, &LedgerName::new(name)?)).await?;
    let export = export.erased_elsewhere(erased.values);
    let location = recorded(location)?;
    let mut findings = Findings::default();
    progress(Progress::Found(size.get()));
    let archive = export.frozen(&export.policy_over(&client.policy())?, |ledger, block| {
        if !ledger.is_system() {
            findings.add(block);
            progress(Progress::Copied(block.len() as u64));
        }
    })?;
    export.check_statement(&archive)?;
    let (archived, checkpoint) = (archive.ledger().name(), archive.ledger().certified().checkpoint());
    if (archived.as_str(), checkpoint.size, checkpoint.root) != (name, size, root) {
        let (archived, archived_size, ledger) = (archived.to_string(), checkpoint.size, name.to_owned());
        return Err(BackupError::OtherArchive { location, archived, archived_size, ledger, size });
    }
    if let Some(erased_by) = archive.ledger().kept_despite() {
        return Err(BackupError::KeepsErased { location, erased_by });
    }
    if let Some(first) = findings.untrusts.first() {
        let (ledger, count) = (name.to_owned(), findings.untrusts.len());
        return Err(BackupError::Untrusts { ledger, count, first: first.clone() });
    }
    // What was verified may have come from the page cache, for example right after a copy.
    storage.sync_all()?;
    Ok(DropPlan { archive, location, retried_until: findings.retried_until, is_done, kept: erased.kept })
}

/// The proven size and root of a frozen ledger, and whether it was dropped already.
async fn final_state(client: &Client, name: &str) -> Result<(TreeSize, Hash, bool), BackupError> {
    let (info, ledger) = (frozen_ledger(client, name).await?, client.ledger(name).single_ledger());
    if let Some(dropped) = ledger.dropped().await? {
        return Ok((dropped.size(), dropped.root(), true));
    }
    let whole = CheckpointOptions::at_size(info.size.unwrap_or_default()).wait(CHECKPOINT_WITHIN);
    let certified = ledger.checkpoint(whole).await?;
    Ok((certified.checkpoint().size, certified.checkpoint().root, false))
}

/// The location in the form in which other clients can follow it.
fn recorded(location: &Location) -> Result<String, BackupError> {
    let text = match location {
        Location::Directory(path) => {
            let path = path.canonicalize().map_err(FileError::io("resolve", path))?;
            path.to_str().map(str::to_owned)
        }
        Location::S3 { .. } => Some(location.to_string()),
    };
    text.filter(|text| is_location(text)).ok_or_else(|| BackupError::Location(location.to_string()))
}

impl DropPlan {
    /// What the archive holds.
    #[must_use]
    pub const fn archive(&self) -> &FrozenLedger {
        &self.archive
    }

    /// The location that will be recorded.
    #[must_use]
    pub fn location(&self) -> &str {
        &self.location
    }

    /// Whether the ledger was dropped already.
    #[must_use]
    pub const fn is_done(&self) -> bool {
        self.is_done
    }

    /// How long [`DropPlan::execute`] will wait. A writer that has lost a response may retry until its request's `not_after`,
    /// and must be told that the request was committed. After a drop, no node would know that.
    #[must_use]
    pub fn wait(&self) -> Duration {
        let left = self.retried_until.since(clock::now()).filter(|_| !self.is_done);
        Duration::from_micros(left.unwrap_or_default().min(quorate_core::entry::MAX_NOT_AFTER.get()))
    }

    /// Drops the ledger, and returns the location that `_system` is proven to record.
    pub async fn execute(&self, client: &Client) -> Result<String, BackupError> {
        tokio::time::sleep(self.wait()).await;
        let (name, checkpoint) =
            (self.archive.ledger().name(), self.archive.ledger().certified().checkpoint());
        if !self.is_done {
            client.admin().drop_ledger(name.as_str(), checkpoint, &self.location).await?;
        }
        let dropped =
            client.ledger(name.as_str()).dropped().await?.filter(|dropped| dropped.root() == checkpoint.root);
        dropped
            .map(|dropped| dropped.location().to_owned())
            .ok_or_else(|| BackupError::NotDropped(name.to_string()))
    }
}

/// What the blocks of an archive show, besides their roots.
#[derive(Default)]
struct Findings {
    /// The keys whose last value is an untrust. As in the verdict rule, an erased record or alias entry counts as one, and neither
    /// a delete nor an expiry lifts one. A version range counts even if it is lifted.
    untrusts: BTreeSet<String>,
    retried_until: Micros,
}

impl Findings {
    fn add(&mut self, block: &Block) {
        block.transactions().iter().for_each(|transaction| self.add_transaction(transaction));
    }

    fn add_transaction(&mut self, transaction: &Transaction) {
        self.retried_until = self.retried_until.max(transaction.leaf().not_after);
        for (operation, content) in transaction.operations().iter().zip(transaction.contents()) {
            let key = &operation.key;
            if let (OpKind::Put, Some(slot)) =
                (operation.kind, str::from_utf8(key).ok().and_then(Slot::parse))
            {
                match content
                    .is_none_or(|content| Verdict::of(key, Some(&content.value)) == Verdict::Untrusted)
                {
                    true => self.untrusts.insert(slot.to_string()),
                    false => self.untrusts.remove(&slot.to_string()),
                };
            } else if key.starts_with(RANGE.prefix().as_bytes()) {
                self.untrusts.insert(key.escape_ascii().to_string());
            }
        }
    }
}
