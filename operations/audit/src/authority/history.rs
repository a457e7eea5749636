//! Replays `_system`, and remembers who had which powers when.

use std::collections::BTreeMap;

use prost::Message;
use quorate_client::TransactionRecord;
use quorate_core::batch::RootVerifier;
use quorate_core::entry::OpKind;
use quorate_core::name::{ClusterOrigin, LedgerName};
use quorate_core::position::LogIndex;
use quorate_core::system::access::{ACCESS_KEY, AccessRecord};
use quorate_core::system::epochs::{COSIGNERS_KEY, CosignerSet};
use quorate_core::system::hardening::{HARDENING_KEY, RecordWrite, SystemRecords, SystemTransaction};
use quorate_core::system::lineage::{LINEAGE_PREFIX, Lineage};

use super::holders::Registrations;
use super::logins::Logins;
use super::powers::{Case, Powers, Violation};
use crate::authored::AuthoredTransaction;
use crate::signing_keys::LEEWAY;

/// The authority in a cluster and in those whose history it continues.
#[derive(Debug)]
pub(crate) struct AuthorityHistory {
    audited: ClusterOrigin,
    records: SystemRecords,
    /// Oldest first.
    clusters: Vec<ClusterHistory>,
    pub(crate) logins: Logins,
    signatures: u64,
}

#[derive(Debug)]
struct ClusterHistory {
    /// The size at which it took over each ledger.
    inherited_sizes: BTreeMap<String, u64>,
    /// Each state with the time at which it began, which is 0 for the first. `None` until the cluster is hardened.
    states: Vec<(u64, Option<Powers>)>,
    registrations: Registrations,
}

impl AuthorityHistory {
    pub(crate) fn new(audited: ClusterOrigin) -> Self {
        let records = SystemRecords::new(audited.clone());
        Self { audited, records, clusters: Vec::new(), logins: Logins::default(), signatures: 0 }
    }

    pub(crate) fn is_hardened(&self) -> bool {
        self.records.view().hardening.is_some()
    }

    /// The number of administrators' signatures that were verified in `_system`.
    pub(crate) const fn signatures(&self) -> u64 {
        self.signatures
    }

    /// Checks and applies the next transaction of `_system`.
    pub(crate) fn apply(&mut self, transaction: &TransactionRecord) -> Result<(), Violation> {
        let writes = self.writes(transaction)?;
        let begins_cluster = self.begin_cluster(&writes)?;
        let is_signed = self.records.view().authorise(&SystemTransaction {
            index: transaction.index,
            time: transaction.time,
            author: transaction.author.as_deref().unwrap_or_default(),
            writes: &writes,
        })?;
        self.signatures += u64::from(is_signed);
        // Before signed writes, nothing has verified the attestations of a login.
        if self.records.view().has_signed_writes() {
            self.logins.add(transaction);
        }
        let may_change_powers =
            begins_cluster || is_signed || writes.iter().any(|write| write.key == HARDENING_KEY);
        writes.into_iter().try_for_each(|write| self.records.put(write))?;
        if may_change_powers && let Some(cluster) = self.clusters.last_mut() {
            let access: AccessRecord = self.records.record(ACCESS_KEY)?;
            let powers = Powers::of(&self.records.view(), access.closed);
            let from = if cluster.states.is_empty() { 0 } else { transaction.time.get() };
            cluster.registrations.update(&self.records.view(), from);
            if cluster.states.last().is_none_or(|(_, before)| *before != powers) {
                cluster.states.push((from, powers));
            }
        }
        Ok(())
    }

    fn writes(&self, transaction: &TransactionRecord) -> Result<Vec<RecordWrite>, Violation> {
        let mut writes = Vec::new();
        for operation in &transaction.operations {
            if operation.kind != OpKind::Put && !self.is_hardened() {
                continue;
            }
            let value = operation.value.as_ref().ok_or_else(|| malformed(&operation.key))?.value.clone();
            writes.push(RecordWrite {
                key: operation.key.clone(),
                revision: operation.revision.get(),
                value,
            });
        }
        Ok(writes)
    }

    /// Returns whether these are the first writes of a new or restored cluster, and if so, switches to its origin.
    fn begin_cluster(&mut self, writes: &[RecordWrite]) -> Result<bool, Violation> {
        let Some(cosigners) = writes.iter().find(|write| write.key == COSIGNERS_KEY) else {
            return Ok(false);
        };
        let lineage = writes.iter().find(|write| write.key.starts_with(LINEAGE_PREFIX));
        if lineage.is_none() && !self.clusters.is_empty() {
            return Ok(false);
        }
        // A restore replaces the administrator keys without a signature, so the audited cluster must not be able to feign one.
        if self.is_hardened() && *self.records.view().origin == self.audited {
            return Err(Violation::FalseRestore(self.audited.clone()));
        }
        let origin = origin_of(&decode(cosigners)?).ok_or_else(|| malformed(COSIGNERS_KEY))?;
        let lineage: Lineage = lineage.map(decode).transpose()?.unwrap_or_default();
        let inherited_sizes = lineage.ledgers.into_iter().map(|ledger| (ledger.name, ledger.size)).collect();
        self.records = self.records.continued_by(origin)?;
        self.clusters.push(ClusterHistory {
            inherited_sizes,
            states: Vec::new(),
            registrations: Registrations::default(),
        });
        Ok(true)
    }

    /// Checks a transaction of another ledger, and returns whether its signature was verified. A violation is final only if no
    /// logins of its time are [missing](Logins::missing).
    pub(crate) fn check(
        &self,
        ledger: &LedgerName,
        index: LogIndex,
        transaction: &AuthoredTransaction<'_>,
        roots: &mut RootVerifier,
    ) -> Result<bool, Violation> {
        let is_writer = |cluster: &&ClusterHistory| {
            cluster.inherited_sizes.get(ledger.as_str()).is_none_or(|size| *size <= index.get())
        };
        let Some(ClusterHistory { states, registrations, .. }) = self.clusters.iter().rfind(is_writer) else {
            return Ok(false);
        };
        let (case, time) =
            (Case { ledger, transaction, registrations, logins: &self.logins }, transaction.time());
        let mut violation = None;
        for (from, powers) in states.iter().rev().skip_while(|(from, _)| *from > time.saturating_add(LEEWAY))
        {
            match powers.as_ref().map_or(Ok(false), |powers| powers.check(&case, roots)) {
                Ok(is_signed) => return Ok(is_signed),
                Err(found) => violation = violation.or(Some(found)),
            }
            if from.saturating_add(LEEWAY) < time {
                break;
            }
        }
        violation.map_or(Ok(false), Err)
    }
}

fn origin_of(set: &CosignerSet) -> Option<ClusterOrigin> {
    let (key_name, _) = set.cosigners.first()?.vkey.split_once('+')?;
    ClusterOrigin::parse(key_name.rsplit_once("/node/")?.0).ok()
}

fn decode<M: Message + Default>(write: &RecordWrite) -> Result<M, Violation> {
    M::decode(write.value.clone()).map_err(|_| malformed(&write.key))
}

fn malformed(key: &[u8]) -> Violation {
    Violation::Record(key.escape_ascii().to_string())
}
