//! Reads the system records with proofs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use prost::Message as _;
use quorate_core::name::LedgerName;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::state_tree::Query;
use quorate_core::system::hardening::{HARDENING_KEY, HardeningRecord, RecordWrite, SystemRecords};
use quorate_proto::v1::{self, read_options::Consistency};

use crate::client::Client;
use crate::error::Error;
use crate::ledger::Ledger;
use crate::options::ReadOptions;
use crate::transport::{Failure, Replica, Rpc as _};

/// How long an administrative call waits to learn whether the cluster is hardened. A cluster that is not must remain manageable
/// while it certifies nothing.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The system records, and the position in `_system` at which they were read.
pub(super) struct ProvenState {
    pub(super) records: SystemRecords,
    pub(super) next_index: LogIndex,
}

pub(super) fn unreadable(problem: impl ToString) -> Error {
    Error::rejected("system_record_invalid", "", problem.to_string())
}

impl Client {
    /// Returns the proven list of administrator keys, or `None` if the cluster is not hardened.
    ///
    /// # Errors
    /// [`Error`], also if the policy does not include `_system`.
    pub async fn hardening(&self) -> Result<Option<HardeningRecord>, Error> {
        let read =
            self.current_system(false).await?.get(HARDENING_KEY, ReadOptions::new().linearizable()).await?;
        self.shared.is_hardened.fetch_or(read.value.is_some(), Ordering::AcqRel);
        read.value.map(|value| HardeningRecord::decode(value.value).map_err(unreadable)).transpose()
    }

    /// Whether this client has seen proof that the cluster is hardened, as it has after any signed change. This makes no call.
    #[must_use]
    pub fn is_known_hardened(&self) -> bool {
        self.shared.is_hardened.load(Ordering::Acquire)
    }

    /// Whether administrative calls must be signed and their effects proven.
    ///
    /// A leader that could hide the hardening could acknowledge an unsigned revocation without executing it. So every node is asked,
    /// and one node's claim is enough unless a majority denies it. The claim needs no proof, because it only makes the client stricter.
    pub(super) async fn must_sign(&self) -> bool {
        if self.is_known_hardened() {
            return true;
        }
        let timeout = PROBE_TIMEOUT.min(self.shared.settings.timeout);
        let replicas = self.shared.replicas.all();
        let mut claims: FuturesUnordered<_> =
            replicas.iter().map(|replica| claims_hardened(replica, timeout)).collect();
        let mut hardened = 0;
        let mut not_hardened = 0;
        while let Some(claim) = claims.next().await {
            hardened += usize::from(claim == Some(true));
            not_hardened += usize::from(claim == Some(false));
            if hardened.max(not_hardened) > replicas.len() / 2 {
                return hardened > not_hardened;
            }
        }
        hardened > 0
    }

    /// Whether more nodes deny this client a read of `_system` than allow it. One node's denial could be feigned.
    pub(super) async fn is_denied_by_most(&self) -> bool {
        let replicas = self.shared.replicas.all();
        // A linearizable read, so that a follower first applies the change.
        let reads = replicas.iter().map(|replica| {
            hardening_request(Consistency::Linearizable(true)).probe(replica, self.shared.settings.timeout)
        });
        let responses = join_all(reads).await;
        let denied =
            responses.iter().filter(|response| matches!(response, Err(Failure::Final(Error::Denied { .. }))));
        denied.count() > responses.iter().flatten().count()
    }

    /// Reads the members, keys, roles and issuers of the cluster, with proof that they are complete.
    ///
    /// # Errors
    /// As [`Client::hardening`].
    pub async fn system_records(&self) -> Result<SystemRecords, Error> {
        Ok(self.proven_state().await?.records)
    }

    pub(super) async fn proven_state(&self) -> Result<ProvenState, Error> {
        self.read_state(self.current_system(false).await?).await
    }

    /// The same, as proof of a change that was just sent.
    pub(super) async fn proven_state_after_change(&self) -> Result<ProvenState, Error> {
        let read = async { self.read_state(self.current_system(true).await?).await };
        read.await.map_err(Error::after_change)
    }

    async fn read_state(&self, system: Ledger) -> Result<ProvenState, Error> {
        // The gap skips `ledgers/`, `lineage/` and `logins/`, of which there can be millions.
        let ranges = [
            Query::Range { first: Vec::new(), end: Some(b"l".to_vec()) },
            Query::Range { first: b"m".to_vec(), end: None },
        ];
        let mut records = SystemRecords::new(self.cluster().clone());
        let mut size = None;
        for range in ranges {
            let latest = ReadOptions::new().linearizable();
            let options = size.and_then(TreeSize::last_index).map_or(latest, |index| latest.at(index));
            let mut scan = system.scan(range, options).page_size(1_000);
            while let Some(page) = Box::pin(scan.next_page()).await? {
                size.get_or_insert(page.size);
                for entry in page.entries {
                    let value = entry.value.ok_or_else(|| unreadable("a system record has no value"))?;
                    records
                        .put(RecordWrite {
                            key: entry.key,
                            revision: value.revision.get(),
                            value: value.value,
                        })
                        .map_err(unreadable)?;
                }
            }
        }
        self.shared.is_hardened.fetch_or(records.view().hardening.is_some(), Ordering::AcqRel);
        Ok(ProvenState { records, next_index: size.unwrap_or_default().next_index() })
    }

    /// Returns `_system` once the client knows the newest checkpoint of any node, so that one node cannot replay an older state in
    /// which a change seems to be done. No age limit applies: nodes with wrong clocks must remain replaceable.
    async fn current_system(&self, follows_change: bool) -> Result<Ledger, Error> {
        // These reads are a detail of other calls, so they do not appear among the caller's first contacts.
        let mut system = Self::sharing(Arc::clone(&self.shared)).ledger(LedgerName::SYSTEM);
        system.limits.follows_change = follows_change;
        Box::pin(system.newest_of_all(None)).await?;
        Ok(system)
    }
}

/// Whether a node says that its own state is hardened. With any staleness allowed, it responds without asking the leader.
async fn claims_hardened(replica: &Replica, timeout: Duration) -> Option<bool> {
    let request = hardening_request(Consistency::MaxStalenessMs(u64::MAX));
    Some(request.probe(replica, timeout).await.ok()?.item.is_some())
}

fn hardening_request(consistency: Consistency) -> v1::GetRequest {
    v1::GetRequest {
        ledger: LedgerName::SYSTEM.to_owned(),
        key: HARDENING_KEY.into(),
        options: Some(v1::ReadOptions { consistency: Some(consistency), ..v1::ReadOptions::default() }),
    }
}
