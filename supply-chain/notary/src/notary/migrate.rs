//! Seals the withdrawals that earlier releases wrote, and adds their alias entries.
//!
//! Until then, such a record may count only under the identity that it was written for, and nodes do not protect it. The migration
//! reads the log, which also has the records that were deleted since. It changes no record, so it can be interrupted and repeated.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_client::{Hash, LogIndex, LogRecord, OpKind, PutOptions, ReadOptions, Transaction};
use quorate_keys::{Key, registry};
use quorate_verdict::rule::{Plan, Slot};
use quorate_verdict::{Artifact, Kind, Record, Status, Verdict};

use super::change::Change;
use super::handle::Notary;
use super::lookup::Lookup;
use crate::error::Error;

/// Holds the size of the log that the last migration covered, so that a check can skip that part.
const MIGRATED: Key = registry::MIGRATED_AND_SEALED.root();
/// A migration moves that mark only if the log has grown by this many leaves. Otherwise every repetition would write.
const MARK_INTERVAL: u64 = 1_000;

/// What a search for unmigrated withdrawals found.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Migration {
    /// The withdrawn artifacts whose seal or alias entries were missing.
    pub artifacts: Vec<Artifact>,
    /// Whether the search reached the end of the log.
    pub complete: bool,
    /// Whether the search saw a record of any artifact.
    pub has_records: bool,
    /// Whether a migration has run in this ledger before.
    pub ran_before: bool,
}

/// The withdrawals in the part of the log that has been read.
#[derive(Default)]
struct Withdrawals {
    /// `None` stands for a value that was erased.
    records: BTreeMap<Hash, Option<Record>>,
    has_records: bool,
}

impl Notary {
    /// Reads the whole log, and writes the seals and alias entries that are missing. With `dry_run`, it only reports them.
    pub async fn migrate(&self, dry_run: bool) -> Result<Migration, Error> {
        let mark = self.migration_mark().await?;
        let size = self.ledger.current_checkpoint(ReadOptions::new()).await?.checkpoint().size.get();
        let mut found = Withdrawals::default();
        self.find_withdrawals(0, Some(size), &mut found).await?;
        let migration = self.unindexed(found, true, mark).await?;
        if dry_run {
            return Ok(migration);
        }
        self.write(migration.artifacts.clone().into(), Change::Index { seals: true }.into()).await?;
        if mark.is_none_or(|mark| size.saturating_sub(mark) >= MARK_INTERVAL) {
            let transaction = Transaction::new().put_reserved(MIGRATED, size.to_string(), PutOptions::new());
            self.ledger.commit(transaction).await?;
        }
        Ok(migration)
    }

    /// Checks whether a migration is due. It reads the log since the last one, for at most `limit`.
    pub async fn check_migration(&self, limit: Duration) -> Result<Migration, Error> {
        let mark = self.migration_mark().await?;
        let mut found = Withdrawals::default();
        let search = self.find_withdrawals(mark.unwrap_or_default(), None, &mut found);
        let complete = tokio::time::timeout(limit, search).await.ok().transpose()?.is_some();
        self.unindexed(found, complete, mark).await
    }

    async fn migration_mark(&self) -> Result<Option<u64>, Error> {
        let read = self.ledger.get(MIGRATED, self.read_options).await?;
        let mark = read.value.and_then(|value| str::from_utf8(&value.value).ok()?.parse().ok());
        // A mark that was copied from a longer ledger covers nothing of this one.
        Ok(mark.filter(|mark| *mark <= read.size.get()))
    }

    async fn find_withdrawals(
        &self,
        from: u64,
        to: Option<u64>,
        found: &mut Withdrawals,
    ) -> Result<(), Error> {
        let mut log = self.ledger.transactions(LogIndex::new(from), to.map(LogIndex::new), true);
        while let Some(leaf) = log.try_next().await? {
            let LogRecord::Transaction(transaction) = leaf else { continue };
            for operation in transaction.operations.iter() {
                let Some(Slot::Record(key)) = str::from_utf8(&operation.key).ok().and_then(Slot::parse)
                else {
                    continue;
                };
                let Some(value) = &operation.value else {
                    if operation.kind == OpKind::Erase {
                        found.records.entry(key).or_default();
                    }
                    continue;
                };
                let Some(record) = Record::read(&operation.key, &value.value) else { continue };
                found.has_records = true;
                if record.status != Status::Trusted {
                    found.records.insert(key, Some(record));
                }
            }
        }
        Ok(())
    }

    async fn unindexed(
        &self,
        found: Withdrawals,
        complete: bool,
        mark: Option<u64>,
    ) -> Result<Migration, Error> {
        let artifact = |(key, record): (Hash, Option<Record>)| match record {
            Some(record) => Artifact {
                aliases: record.identities(),
                ..Artifact::new(record.status_name().to_owned(), Kind::Hash, key)
            },
            None => Artifact::from_hash(key),
        };
        // In a ledger without records, a key that looks like that of an erased one is the user's own.
        let records = found.records.into_iter().filter(|_| found.has_records || mark.is_some());
        let mut artifacts: Vec<_> = records.map(artifact).collect();
        let mut lookup = Lookup::new(self);
        lookup.judge(&artifacts).await?;
        let sealed = self.sealed(artifacts.iter().map(Artifact::key)).await?;
        let mut plan = Plan::new(lookup.facts.into_view());
        artifacts.retain(|artifact| {
            let is_withdrawn = matches!(plan.status(artifact), Verdict::Untrusted | Verdict::Unsupported);
            is_withdrawn && (plan.index(artifact) || !sealed.contains(&artifact.key()))
        });
        Ok(Migration { artifacts, complete, has_records: found.has_records, ran_before: mark.is_some() })
    }
}
