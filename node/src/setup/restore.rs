//! Restores a cluster from a backup.

use std::path::Path;

use quorate_archive::{Archive, ArchivedLedger, Block, Transaction};
use quorate_core::answer::KeyRange;
use quorate_core::{hardening::HARDENING_KEY, name::LedgerName, policy::Policy, position::Micros};
use quorate_ledger::{
    effects::{Content, TransactionRecord},
    replay::{StoredBlock, StoredTransaction},
    system::{LINEAGE_PREFIX, Lineage, LineageLedger},
};

use super::{
    ContinueError, ContinuedFile, ContinuedLedgerFile,
    successor::{fit, make, membership, options},
};
use crate::{
    config::cluster::Cluster,
    setup::provision::Plan,
    store::{
        faults::StoreFault,
        state::{Direction, Importer, ReadView, StateStore, Successor},
    },
};

/// A cluster restored from a backup.
#[derive(Debug)]
pub struct Restored {
    pub cluster: Cluster,
    /// What its first transaction records.
    pub lineage: Lineage,
}

/// Creates a cluster at `out` that continues the history in `archive`, whose checkpoints `policy` must
/// accept. Everything is recomputed on the way, which is what takes the time: writing finished RocksDB files
/// instead would save none. `progress` is called with the number of leaves of each block that is done.
///
/// # Errors
/// [`ContinueError`]: then nothing is at `out`.
pub fn restore(
    archive: &Archive,
    policy: &Policy,
    plan: &Plan,
    out: &Path,
    now: Micros,
    mut progress: impl FnMut(u64),
) -> Result<Restored, ContinueError> {
    archive.certify(policy)?;
    let manifest = archive.manifest();
    let ledger_file = |ledger: &ArchivedLedger| ContinuedLedgerFile {
        name: ledger.name.to_string(),
        size: ledger.checkpoint().size.get(),
        root: ledger.checkpoint().root.to_string(),
    };
    let continues = ContinuedFile {
        kind: RESTORED.to_owned(),
        previous: manifest.cluster.to_string(),
        ledgers: manifest.ledgers.iter().map(ledger_file).collect(),
    };
    let mut made = None;
    let cluster = make(plan, out, now, continues, is_hardened(archive)?, |cluster, path, identity| {
        StateStore::import::<ContinueError>(path, identity, &options(), |importer| {
            for ledger in &manifest.ledgers {
                fill(archive, ledger, importer, &mut progress)?;
            }
            importer.add_dropped()?;
            let lineage = fit(lineage(archive, importer.view(), now)?);
            made = Some(lineage.clone());
            Ok(Successor { origin: cluster.origin.clone(), membership: membership(cluster), lineage })
        })
    })?;
    Ok(Restored { cluster, lineage: made.unwrap_or_default() })
}

const RESTORED: &str = "restored";

/// Whether the history is hardened. The new cluster's files depend on this, and are created before the history is imported.
fn is_hardened(archive: &Archive) -> Result<bool, ContinueError> {
    let mut is_hardened = false;
    if let Some(system) = archive.manifest().ledger(&LedgerName::system()) {
        archive.walk(system, |block| {
            let mut operations = block.transactions().iter().flat_map(Transaction::operations);
            is_hardened |= operations.any(|operation| operation.key == HARDENING_KEY);
            Ok::<(), ContinueError>(())
        })?;
    }
    Ok(is_hardened)
}

/// Imports a ledger: every block, and then the check of its root against the checkpoint.
fn fill(
    archive: &Archive,
    ledger: &ArchivedLedger,
    importer: &mut Importer,
    progress: &mut impl FnMut(u64),
) -> Result<(), ContinueError> {
    archive.walk(ledger, |block| {
        let leaves = u64::try_from(block.len()).unwrap_or(u64::MAX);
        importer.block(&ledger.name, stored(block))?;
        progress(leaves);
        Ok::<(), ContinueError>(())
    })?;
    importer.end()?;
    let checkpoint = ledger.checkpoint();
    let found = importer.view().ledger(&ledger.name).map(|found| found.head().frontier.root());
    if found != Some(checkpoint.root) {
        let found = found.map_or_else(|| "none".to_owned(), |root| root.to_string());
        let place = format!("ledger {} at size {}", ledger.name, checkpoint.size);
        return Err(StoreFault::mismatch(place, checkpoint.root, found).into());
    }
    Ok(())
}

/// A block of an archive, which has already checked its digests.
fn stored(block: Block) -> StoredBlock {
    let (transactions, commit) = block.into_parts();
    StoredBlock { transactions: transactions.into_iter().map(stored_transaction).collect(), commit }
}

fn stored_transaction(transaction: Transaction) -> StoredTransaction {
    let (leaf, operations, entry) = transaction.into_parts();
    let content = |content: quorate_proto::v1::Content| {
        let quorate_proto::v1::Content { salt, attributes, value, .. } = content;
        // Deletes, erases, and puts whose contents were erased.
        (!salt.is_empty()).then_some(Content { salt, attributes, value })
    };
    let record = TransactionRecord {
        leaf: entry.leaf.into(),
        operations: entry.operations,
        meta: entry.meta,
        meta_salt: entry.meta_salt,
        contents: entry.contents.into_iter().map(content).collect(),
    };
    StoredTransaction { leaf, operations, record }
}

/// What the first transaction records.
fn lineage(archive: &Archive, view: &ReadView, now: Micros) -> Result<Lineage, StoreFault> {
    let ledger = |ledger: &ArchivedLedger| LineageLedger {
        name: ledger.name.to_string(),
        size: ledger.checkpoint().size.get(),
        root: ledger.checkpoint().root.as_bytes().to_vec().into(),
        note: ledger.note.to_string(),
    };
    let dropped = view.ledgers().iter().filter_map(|ledger| ledger.dropped()).map(|dropped| LineageLedger {
        name: dropped.name().to_string(),
        size: dropped.size().get(),
        root: dropped.root().as_bytes().to_vec().into(),
        note: String::new(),
    });
    let mut ledgers: Vec<_> = archive.manifest().ledgers.iter().map(ledger).chain(dropped).collect();
    // `_system` stays first.
    ledgers.get_mut(1..).unwrap_or_default().sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Lineage {
        number: next_number(view)?,
        kind: RESTORED.to_owned(),
        previous: archive.manifest().cluster.to_string(),
        ledgers,
        time: now.get(),
        loss: String::new(),
    })
}

/// How many clusters wrote this history before, but for the first.
pub(super) fn next_number(view: &ReadView) -> Result<u64, StoreFault> {
    let Some(system) = view.ledger(&LedgerName::system()) else {
        return Ok(1);
    };
    let range = KeyRange::prefix(LINEAGE_PREFIX);
    let leaves = system.state_leaves(&range, Direction::Ascending, system.size())?;
    let mut count = 1_u64;
    for leaf in leaves {
        leaf?;
        count = count.saturating_add(1);
    }
    Ok(count)
}
