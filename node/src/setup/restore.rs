//! Restores a cluster from a backup.

use std::path::Path;

use quorate_archive::{Archive, ArchivedLedger, Block, Transaction};
use quorate_config::provision::Plan;
use quorate_config::{ContinuedFile, ContinuedLedgerFile};
use quorate_core::answer::KeyRange;
use quorate_core::{
    entry::Operation, name::LedgerName, policy::Policy, position::Micros, system::access::LEDGER_PREFIX,
};
use quorate_ledger::{
    effects::{Content, TransactionRecord},
    replay::{StoredBlock, StoredTransaction},
    system::{LINEAGE_PREFIX, Lineage, LineageLedger},
};

use super::{
    ContinueError,
    successor::{fit, make, membership, options},
};
use crate::{
    config::cluster::Cluster,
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
    let system = SystemHistory::read(archive)?;
    // Renewals would count as inherited history, so the cut-off time would hide from administrators how much may be lost.
    if system.ends_with_renewal {
        return Err(ContinueError::Plan(format!(
            "this backup of {} ends before that cluster had finished its own restore or recovery, so it has no new write: use a \
             later backup, or the source that the cluster was created from",
            manifest.cluster
        )));
    }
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
    let cluster = make(plan, out, now, continues, |cluster, path, identity| {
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

/// What has to be known about `_system` before the new cluster's files are created and the history is imported.
#[derive(Default)]
struct SystemHistory {
    /// Whether the last transaction is a [renewal](quorate_ledger::renewal). Nothing else writes only existing ledger records.
    ends_with_renewal: bool,
}

impl SystemHistory {
    fn read(archive: &Archive) -> Result<Self, ContinueError> {
        let mut history = Self::default();
        let Some(system) = archive.manifest().ledger(&LedgerName::system()) else { return Ok(history) };
        let replaces_ledger_record = |operation: &Operation| {
            operation.key.starts_with(LEDGER_PREFIX) && operation.prev_index.is_some()
        };
        archive.walk(system, |block| {
            for operations in block.transactions().iter().map(Transaction::operations) {
                history.ends_with_renewal = operations.iter().all(replaces_ledger_record);
            }
            Ok::<(), ContinueError>(())
        })?;
        Ok(history)
    }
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
    let (checked, entry) = transaction.into_parts();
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
    StoredTransaction { checked, record }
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

#[cfg(test)]
mod tests {
    use quorate_fixtures::archive::Cluster;
    use quorate_model::put;

    use super::*;
    use crate::config::cluster::SettingsFile;
    use quorate_config::provision::NodePlan;

    /// Restores a backup whose `_system` ends with these transactions, each a list of keys and values.
    fn restore_ending_with(transactions: &[&[(&str, &[u8])]]) -> Result<Restored, ContinueError> {
        let mut cluster = Cluster::new(1);
        for writes in transactions {
            cluster.ledgers[0].next_block(&[writes.iter().map(|(key, value)| put(*key, *value)).collect()]);
        }
        let home = tempfile::tempdir().unwrap();
        cluster.backup(&home.path().join("backup")).unwrap();
        let archive = Archive::open(&home.path().join("backup")).unwrap();
        let (host, listen) = ("localhost".to_owned(), [127, 0, 0, 1].into());
        let plan = Plan {
            name: "test".to_owned(),
            nodes: vec![NodePlan { id: 1, host, listen, client_port: 1, peer_port: 2, http_port: 3 }],
            data_dir: "data".into(),
            settings: SettingsFile::default(),
            open: true,
        };
        let now = Micros::new(1_800_000_000_000_000);
        restore(&archive, &cluster.policy(), &plan, &home.path().join("new"), now, drop)
    }

    #[test]
    fn a_backup_that_ends_with_a_renewal_is_refused() {
        let renewal = [("ledgers/default", &b"\x0a\x07default"[..])];
        let refusal = restore_ending_with(&[&renewal]).unwrap_err().to_string();
        assert!(refusal.contains("use a later backup"), "{refusal}");

        let cosigners = [("cosigners", &[0x08, 2][..])];
        restore_ending_with(&[&renewal, &cosigners]).unwrap();
        // The first transaction of a smaller cluster replaces the records itself.
        restore_ending_with(&[&[cosigners[0], renewal[0]]]).unwrap();
    }
}
