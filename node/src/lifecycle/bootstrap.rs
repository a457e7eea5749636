//! Founds a cluster: the first block, then the first transaction of `_system`.
//!
//! Every node runs this until the cluster is founded, but only the leader's attempts have an effect.
//! Preconditions make sure that the transaction is committed exactly once, however often it is tried.
//!
//! A cluster that continues another has that one's history instead of a first block; its first transaction
//! records this. If that cannot hold the records of all ledgers, [renewals](renewal) come first.

use std::time::Duration;

use bytes::Bytes;
use quorate_core::{name::LedgerName, precondition::Precondition};
use quorate_ledger::{
    block::Request,
    outcome::{Rejection, RequestOutcome},
    renewal,
};

use crate::{
    blocks::first_transaction::{self, DEFAULT_LEDGER, FirstTransactionError},
    membership::MembershipService,
    sequencer::{
        SubmitError,
        system_records::{self, RandomError},
    },
};

/// How long the leader waits between attempts.
const TRY_EVERY: Duration = Duration::from_millis(200);

pub(super) struct Bootstrap(pub(super) MembershipService);

impl Bootstrap {
    /// Runs until the cluster is founded.
    pub(super) async fn run(self) {
        let Ok(default) = LedgerName::new(DEFAULT_LEDGER) else {
            return;
        };
        while !self.is_done(&default) {
            if self.0.leads()
                && let Err(problem) = self.step().await
            {
                if let BootstrapError::Records(FirstTransactionError::Store(fault)) = &problem {
                    return self.0.node().health.fail(fault.to_string());
                }
                tracing::info!(problem = problem.to_string(), "founding the cluster");
            }
            tokio::time::sleep(TRY_EVERY).await;
        }
    }

    /// Whether the ledger `default` exists, and a continued history is recorded.
    fn is_done(&self, default: &LedgerName) -> bool {
        let view = self.0.node().state.view();
        view.ledger(default).is_some() && view.cluster().continues.is_none()
    }

    async fn step(&self) -> Result<(), BootstrapError> {
        if self.0.node().state.view().ledger(&LedgerName::system()).is_none() {
            return self.0.sequencer().propose_first_block().await.map_err(Into::into);
        }
        self.submit(self.next_request()?).await
    }

    async fn submit(&self, request: Request) -> Result<(), BootstrapError> {
        match self.0.sequencer().submit(request).await {
            Ok(RequestOutcome::Rejected(rejection)) => Err(rejection.into()),
            Ok(_) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The next renewal, or else the first transaction.
    fn next_request(&self) -> Result<Request, BootstrapError> {
        let view = self.0.node().state.view();
        let log_vkey = |name: &LedgerName| self.0.signer().log_key(name).verifier().to_string();
        let renewed = first_transaction::next_renewal(&self.0.node().cluster, &view, log_vkey)?;
        if !renewed.is_empty() {
            // A repeated renewal is rejected anyway, and an earlier leader could have used up a predictable key.
            let key = [renewal::IDEMPOTENCY_PREFIX, &system_records::salt()?].concat();
            return Ok(system_records::request(key.into(), renewed, Vec::new(), &self.0.node().clock)?);
        }
        let records = first_transaction::records(&self.0.node().cluster, &view, log_vkey)?;
        let keys = records.iter().map(|(key, _)| Bytes::from(key.clone()));
        // A continued history has the other records already.
        let lineage = keys.clone().next().filter(|_| view.cluster().continues.is_some());
        let new = match &lineage {
            Some(key) => vec![Precondition::Absent(key.clone())],
            None => keys.map(Precondition::Absent).collect(),
        };
        let key = lineage.unwrap_or(Bytes::from_static(b"found"));
        Ok(system_records::request(key, records, new, &self.0.node().clock)?)
    }
}

/// Why an attempt to bootstrap the cluster failed. The leader tries again.
#[derive(Debug, thiserror::Error)]
enum BootstrapError {
    #[error(transparent)]
    Submit(#[from] SubmitError),
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    Random(#[from] RandomError),
    #[error(transparent)]
    Records(#[from] FirstTransactionError),
}
