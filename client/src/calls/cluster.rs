//! Calls about the cluster: its ledgers, and the status of its replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use quorate_base::time::clock::{self, Deadline};
use quorate_core::name::LedgerName;
use quorate_core::position::{NodeId, Revision, TreeSize};
use quorate_core::state_tree::Query;
use quorate_core::system::dropped::{DROPPED_PREFIX, EXPIRED_PREFIX};
use quorate_core::system::frozen::{FROZEN_PREFIX, FreezeRecord};
use quorate_proto::v1;
use quorate_verifier::registry::{self, LedgerRecord};

use super::dropped;
use super::scan::MAX_PAGE;
use crate::client::Client;
use crate::error::{Distrust, Error, Outcome};
use crate::options::ReadOptions;
use crate::random;
use crate::transport::{HealthCheck, Replica, Rpc as _};
use crate::values::Entry;

pub use quorate_proto::v1::{
    ErasureStatus, LedgerStatus, Member, RefusedPeer, SnapshotTransfer, StatusResponse as Status, Trouble,
    WitnessStatus,
};

/// How long the cluster recognises a repeated request to create a ledger.
const KNOWN_FOR: Duration = Duration::from_secs(60);

/// How long a node that has left the cluster may take to answer: probably it is gone.
const FORMER: Duration = Duration::from_secs(1);
/// How long any other may take where all are asked: one that hangs must not hide what the others say.
pub(super) const ANSWER: Duration = Duration::from_secs(3);

/// A ledger of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedgerInfo {
    /// The name of the ledger.
    pub name: String,
    /// Its origin, which is the first line of its checkpoints.
    pub origin: String,
    /// The key of its log, as a vkey.
    pub log_vkey: String,
    /// The number of its leaves, according to one replica. `None` if that replica did not mention the ledger.
    pub size: Option<TreeSize>,
    /// Whether it accepts writes. `None` if it was never frozen.
    pub freeze: Option<Freeze>,
    /// Where its archive is, if it was dropped. A dropped ledger is also frozen.
    pub archive: Option<String>,
    /// Whether `_system` proves that the retention of the dropped ledger has [ended](crate::Ledger::expire).
    pub is_expired: bool,
    /// Whether the name, origin, key, freeze and drop are proven by the registry in `_system`. The policy must list the log
    /// of `_system` for that.
    pub verified: bool,
}

/// Whether an operator has frozen a ledger, so that it accepts no writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Freeze {
    /// Whether it is frozen now.
    pub frozen: bool,
    /// Why it was frozen or thawed.
    pub reason: String,
    /// How often it was frozen or thawed.
    pub revision: Revision,
}

impl Client {
    /// Creates a ledger. Its name must never have been used before.
    ///
    /// # Errors
    /// [`Error::Rejected`] if there is or was a ledger with this name.
    pub async fn create_ledger(&self, name: &str) -> Result<LedgerInfo, Error> {
        let name = LedgerName::new(name).map_err(|error| Error::invalid("ledger", error.to_string()))?;
        let request = v1::CreateLedgerRequest {
            ledger: name.to_string(),
            idempotency_key: random::idempotency_key()?.into(),
            not_after: clock::from_now(KNOWN_FOR).get(),
        };
        let answered = self.shared.replicas.call(&request, self.deadline()).await?;
        let endpoint = answered.replica.endpoint();
        let missing = || Error::untrusted(endpoint, Distrust::Missing { part: "the ledger" });
        let claimed = LedgerInfo::claimed(answered.response.ledger.ok_or_else(missing)?);
        if !self.knows_registry() {
            return Ok(claimed);
        }
        let system = self.ledger(LedgerName::SYSTEM).after_change();
        let (record, _) = system.registered(&name).await.map_err(Error::after_change)?;
        Ok(LedgerInfo::proven(record, claimed.size, None))
    }

    /// Lists the ledgers of the cluster by name. If the policy lists the log of `_system`, the list is proven complete.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn list_ledgers(&self) -> Result<Vec<LedgerInfo>, Error> {
        let answered = self.shared.replicas.call(&v1::ListLedgersRequest {}, self.deadline()).await?;
        let claimed: Vec<LedgerInfo> =
            answered.response.ledgers.into_iter().map(LedgerInfo::claimed).collect();
        if !self.knows_registry() {
            return Ok(claimed);
        }
        let size_of =
            |name: &str| claimed.iter().find(|ledger| ledger.name == name).and_then(|ledger| ledger.size);
        let endpoint = answered.replica.endpoint();
        let entries = self.records_under(registry::LEDGER_PREFIX).await?;
        let mut freezes = BTreeMap::new();
        for value in self.records_under(FROZEN_PREFIX).await?.into_iter().filter_map(|entry| entry.value) {
            let record: FreezeRecord = decode(value.value, endpoint)?;
            let frozen = record.is_frozen();
            freezes.insert(record.ledger, Freeze { frozen, reason: record.reason, revision: value.revision });
        }
        // Only a frozen ledger can be dropped, so most clusters need no further call.
        let mut dropped = BTreeMap::new();
        let mut expired = BTreeSet::new();
        if !freezes.is_empty() {
            for record in
                self.records_under(DROPPED_PREFIX).await?.into_iter().filter_map(|entry| entry.value)
            {
                let ledger = dropped::parse(&record.value)?;
                dropped.insert(ledger.name().to_string(), ledger.location().to_owned());
            }
        }
        if !dropped.is_empty() {
            let records = self.records_under(EXPIRED_PREFIX).await?;
            expired.extend(records.into_iter().map(|entry| entry.key.slice(EXPIRED_PREFIX.len()..)));
        }
        // Like `_system`, the audit trail is the cluster's own.
        let audit = registry::ledger_key(&LedgerName::audit());
        let documents =
            entries.into_iter().filter(|entry| entry.key != audit).filter_map(|entry| entry.value);
        documents
            .map(|document| {
                let record: LedgerRecord = decode(document.value, endpoint)?;
                let (size, freeze) = (size_of(&record.name), freezes.remove(&record.name));
                Ok(LedgerInfo {
                    archive: dropped.remove(&record.name),
                    is_expired: expired.contains(record.name.as_bytes()),
                    ..LedgerInfo::proven(record, size, freeze)
                })
            })
            .collect()
    }

    /// Returns the entry of [`Client::list_ledgers`] with this name.
    ///
    /// # Errors
    /// [`Error::NotFound`] with the reason `unknown_ledger` if there is none.
    pub async fn ledger_info(&self, name: &str) -> Result<LedgerInfo, Error> {
        let found = self.list_ledgers().await?.into_iter().find(|ledger| ledger.name == name);
        found.ok_or_else(|| Error::not_found("unknown_ledger", format!("the cluster has no ledger {name}")))
    }

    /// Reads the records under a prefix in `_system`. They are proven complete.
    async fn records_under(&self, prefix: &[u8]) -> Result<Vec<Entry>, Error> {
        let query = Query::Prefix(prefix.to_vec());
        self.ledger(LedgerName::SYSTEM).scan(query, ReadOptions::new()).page_size(MAX_PAGE).all().await
    }

    /// Asks each replica for its status, and returns the answers by endpoint. They are not proven: use them for people
    /// and dashboards.
    pub async fn status(&self) -> Vec<(String, Result<Status, Error>)> {
        self.status_of(self.shared.replicas.all()).await
    }

    /// Checks that at least one known replica says that it is ready. This needs no permission, is not retried and is not proven.
    ///
    /// # Errors
    /// The failure of the last replica, usually [`Error::Unavailable`].
    pub async fn ping(&self) -> Result<(), Error> {
        let (replicas, timeout) = (self.shared.replicas.all(), self.shared.settings.timeout.min(ANSWER));
        // All are awaited, because a node closes the connection of an unauthenticated client that abandons calls.
        let results = join_all(replicas.iter().map(|replica| HealthCheck.probe(replica, timeout))).await;
        results
            .into_iter()
            .reduce(Result::or)
            .transpose()
            .map(drop)
            .map_err(|failure| failure.into_error(1, Outcome::NotDone))
    }

    pub(super) async fn status_of(
        &self,
        replicas: Vec<Arc<Replica>>,
    ) -> Vec<(String, Result<Status, Error>)> {
        let timeout = self.shared.settings.timeout;
        let asked = replicas.into_iter().map(|replica| async move {
            let timeout = timeout.min(if replica.has_left() { FORMER } else { ANSWER });
            let status = v1::StatusRequest {}.probe(&replica, timeout).await;
            if let Ok(status) = &status {
                replica.set_node(NodeId::new(status.node_id));
            }
            (
                replica.endpoint().to_string(),
                status.map_err(|failure| failure.into_error(1, Outcome::NotDone)),
            )
        });
        join_all(asked).await
    }

    pub(super) fn deadline(&self) -> Deadline {
        Deadline::after(self.shared.settings.timeout)
    }

    fn knows_registry(&self) -> bool {
        let system = self.cluster().ledger(&LedgerName::system());
        self.policy().log(system.as_ref()).is_some()
    }
}

fn decode<M: prost::Message + Default>(record: Bytes, endpoint: &Arc<str>) -> Result<M, Error> {
    let what = "a document cannot be decoded";
    M::decode(record)
        .map_err(|_| Error::untrusted(endpoint, Distrust::Registry { ledger: String::new(), what }))
}

impl LedgerInfo {
    fn claimed(info: v1::LedgerInfo) -> Self {
        Self {
            name: info.name,
            origin: info.origin,
            log_vkey: info.log_vkey,
            size: Some(TreeSize::new(info.size)),
            freeze: info.freeze.map(|freeze| Freeze {
                frozen: freeze.frozen,
                reason: freeze.reason,
                revision: Revision::new(freeze.revision),
            }),
            archive: Some(info.archive).filter(|location| !location.is_empty()),
            is_expired: false,
            verified: false,
        }
    }

    fn proven(record: LedgerRecord, size: Option<TreeSize>, freeze: Option<Freeze>) -> Self {
        let LedgerRecord { name, origin, log_vkey } = record;
        Self { name, origin, log_vkey, size, freeze, archive: None, is_expired: false, verified: true }
    }

    /// Whether the ledger is frozen now.
    #[must_use]
    pub fn is_frozen(&self) -> bool {
        self.freeze.as_ref().is_some_and(|freeze| freeze.frozen)
    }
}
