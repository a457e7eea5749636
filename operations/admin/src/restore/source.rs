//! A verified backup of an earlier cluster, and the points at which the restored cluster's history leaves it.

use std::collections::BTreeMap;

use prost::Message as _;
use quorate_archive::{Archive, ArchiveError, ArchivedLedger, Transaction};
use quorate_client::{Client, Lineage, LineageLedger, LogIndex};
use quorate_core::mark::Authority;
use quorate_core::name::LedgerName;
use quorate_core::system::lineage::LINEAGE_PREFIX;
use quorate_core::tree::Frontier;
use quorate_notary::rule::{LoggedOperation, LostLog};
use quorate_proto::v1::TransactionMeta;

use super::error::ReconcileError;

/// One ledger of the source that is longer than what was restored.
pub(super) struct SourceLedger<'a> {
    archive: &'a Archive,
    pub(super) ledger: &'a ArchivedLedger,
    pub(super) cut_off: LogIndex,
    /// The principals whose lost transactions are ignored.
    ignored: &'a [String],
}

/// Returns the ledgers that have lost leaves, after checking that each begins with the restored history.
pub(super) async fn lost_ledgers<'a>(
    client: &Client,
    archive: &'a Archive,
    ignored: &'a [String],
) -> Result<Vec<SourceLedger<'a>>, ReconcileError> {
    let other = archive.manifest().cluster.as_str();
    let unrelated =
        || ReconcileError::Unrelated { cluster: client.cluster().to_string(), other: other.to_owned() };
    let shared =
        shared_history(&client.lineage().await?, other, &lineage_in(archive)?).ok_or_else(unrelated)?;
    let mut lost = Vec::new();
    for ledger in archive.manifest().all_ledgers() {
        let kept = shared.get(ledger.name.as_str());
        let cut_off = LogIndex::new(kept.map_or(0, |kept| kept.size));
        if ledger.checkpoint().size.next_index() > cut_off {
            kept.map(|kept| check_prefix(archive, ledger, kept)).transpose()?;
            lost.push(SourceLedger { archive, ledger, cut_off, ignored });
        }
    }
    Ok(lost)
}

/// Where each ledger of this cluster leaves the history of the cluster `other`. That is a predecessor, or it continues one too,
/// as when the same backup was restored twice.
fn shared_history(
    ours: &[Lineage],
    other: &str,
    theirs: &[Lineage],
) -> Option<BTreeMap<String, LineageLedger>> {
    let by_name = |lineage: &Lineage| -> BTreeMap<_, _> {
        lineage.ledgers.iter().map(|ledger| (ledger.name.clone(), ledger.clone())).collect()
    };
    if let Some(direct) = ours.iter().find(|lineage| lineage.previous == other) {
        return Some(by_name(direct));
    }
    let (ours, theirs) = ours.iter().rev().find_map(|own| {
        let sibling = theirs.iter().find(|sibling| sibling.previous == own.previous && *sibling != own)?;
        Some((by_name(own), by_name(sibling)))
    })?;
    let shorter = |(name, own): (String, LineageLedger)| {
        let sibling = theirs.get(&name)?;
        Some((name, if sibling.size < own.size { sibling.clone() } else { own }))
    };
    Some(ours.into_iter().filter_map(shorter).collect())
}

fn lineage_in(archive: &Archive) -> Result<Vec<Lineage>, ArchiveError> {
    let mut all = Vec::new();
    if let Some(ledger) = archive.manifest().ledger(&LedgerName::system()) {
        let system = SourceLedger { archive, ledger, cut_off: LogIndex::default(), ignored: &[] };
        system.read(&mut |logged| {
            let record = logged.content.filter(|_| logged.operation.key.starts_with(LINEAGE_PREFIX));
            all.extend(record.and_then(|(value, _)| Lineage::decode(value.clone()).ok()));
        })?;
    }
    Ok(all)
}

fn check_prefix(
    archive: &Archive,
    ledger: &ArchivedLedger,
    kept: &LineageLedger,
) -> Result<(), ReconcileError> {
    let mut tree = Frontier::new();
    archive.walk(ledger, |block| {
        for leaf in block.leaf_hashes() {
            if tree.size().get() < kept.size {
                tree.push(*leaf);
            }
        }
        Ok::<(), ArchiveError>(())
    })?;
    if *tree.root().as_bytes() != *kept.root {
        return Err(ReconcileError::Forked { ledger: kept.name.clone(), size: kept.size });
    }
    Ok(())
}

impl SourceLedger<'_> {
    /// Passes each transaction that is not ignored to `each`. Those that were lost come with their author.
    pub(super) fn transactions(
        &self,
        mut each: impl FnMut(&Transaction, Option<&str>),
    ) -> Result<(), ArchiveError> {
        self.archive.walk(self.ledger, |block| {
            for transaction in block.transactions() {
                let author =
                    || TransactionMeta::decode(transaction.meta().clone()).unwrap_or_default().author;
                match (transaction.index() >= self.cut_off).then(author) {
                    Some(author) if self.ignored.contains(&author) => {}
                    author => each(transaction, author.as_deref()),
                }
            }
            Ok(())
        })
    }
}

impl LostLog for SourceLedger<'_> {
    type Error = ArchiveError;

    fn cut_off(&self) -> LogIndex {
        self.cut_off
    }

    fn read(&self, each: &mut dyn FnMut(LoggedOperation<'_>)) -> Result<(), ArchiveError> {
        self.transactions(|transaction, _| {
            for (operation, content) in transaction.operations().iter().zip(transaction.contents()) {
                let content = content.map(|content| (&content.value, &content.attributes));
                each(LoggedOperation {
                    index: transaction.index(),
                    time: transaction.leaf().time,
                    unmarked: (**transaction.meta_salt())
                        .try_into()
                        .map_or(Authority::None, |salt| Authority::of_unmarked(&salt)),
                    operation,
                    content,
                });
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::Hash;
    use quorate_core::system::frozen::FreezeState;

    use super::*;

    fn lineage(previous: &str, sizes: &[(&str, u64)]) -> Lineage {
        let ledger = |(name, size): &(&str, u64)| LineageLedger {
            name: (*name).to_owned(),
            size: *size,
            ..Default::default()
        };
        Lineage {
            previous: previous.to_owned(),
            ledgers: sizes.iter().map(ledger).collect(),
            ..Lineage::default()
        }
    }

    #[test]
    fn a_source_must_begin_with_the_restored_leaves() {
        let directory = tempfile::tempdir().unwrap();
        let mut cluster = quorate_fixtures::archive::Cluster::new(1);
        let mut root_after = |state| {
            cluster.freeze(state);
            cluster.backup(directory.path()).unwrap();
            Archive::open(directory.path()).unwrap().manifest().ledgers[0].checkpoint().clone()
        };
        let restored = root_after(FreezeState::Frozen);
        let later = root_after(FreezeState::Thawed);
        let archive = Archive::open(directory.path()).unwrap();
        let check = |root: Hash| {
            let root = root.as_bytes().to_vec().into();
            let kept = LineageLedger { size: restored.size.get(), root, ..LineageLedger::default() };
            check_prefix(&archive, &archive.manifest().ledgers[0], &kept)
        };
        check(restored.root).unwrap();
        assert!(matches!(check(later.root), Err(ReconcileError::Forked { .. })));
    }

    #[test]
    fn a_source_is_a_predecessor_or_continues_one() {
        let ours = [lineage("a", &[("x", 5), ("y", 7)]), lineage("b", &[("x", 9), ("y", 9), ("z", 2)])];
        let sizes = |other, theirs: &[Lineage]| {
            shared_history(&ours, other, theirs)
                .map(|shared| shared.values().map(|it| it.size).collect::<Vec<_>>())
        };
        assert_eq!(sizes("a", &[]), Some(vec![5, 7]));
        assert_eq!(sizes("b", &ours[..1]), Some(vec![9, 9, 2]));
        assert_eq!(
            sizes("sibling", &[ours[0].clone(), lineage("b", &[("x", 8), ("y", 11)])]),
            Some(vec![8, 9])
        );
        assert_eq!(sizes("stranger", &[lineage("c", &[("x", 1)])]), None);
        assert_eq!(sizes("this cluster", &ours), None);
    }
}
