//! The state of the cluster: a replica that runs the transition function, the ledgers that follow it, and the injected faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use quorate_core::entry::{Salt, request_id};
use quorate_core::name::LedgerName;
use quorate_core::policy::Policy;
use quorate_core::system::access::CLUSTER;
use quorate_core::system::restore::{RESTORE_KEY, RestoreRecord};
use quorate_fixtures::ledger::nodes::founders;
use quorate_fixtures::ledger::replica::{CLUSTER_ID, CLUSTER_NAME, Replica, block, genesis, origin, record};
use quorate_fixtures::ledger::requests::put;
use quorate_ledger::access::Access;
use quorate_ledger::block::{Block, Condition, Precondition, Request};
use quorate_ledger::outcome::RequestOutcome;
use quorate_ledger::registry::COSIGNERS_KEY;
use quorate_ledger::system::ledger_key;
use quorate_ledger::view::Settings;
use quorate_proto::v1;
use tokio::sync::watch;
use tonic::{Code, Status};

use crate::clock::Clock;
use crate::errors::refusal;
use crate::keys;
use crate::ledger::{Ledger, NODES};

/// The salt of every transaction's metadata, before it is stamped.
pub(crate) const META_SALT: Salt = [1; 16];
const CACHE_BYTES: usize = 16 << 20;

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) clock: Clock,
    pub(crate) ledgers: BTreeMap<String, Ledger>,
    /// The proof of the only cosigner set.
    pub(crate) first_epoch: v1::EpochProof,
    pub(crate) is_available: bool,
    pub(crate) calls: usize,
    pub(crate) bytes_read: usize,
    pub(crate) loses_next_response: bool,
    pub(crate) fails_after_next_commit: bool,
    /// Whether transactions are neither checked for marks nor stamped.
    pub(crate) is_before_upgrade: bool,
    /// The principals whose credentials are declared unsigned.
    pub(crate) unsigned: BTreeSet<String>,
    /// While a restore is pending, the fork of `_system` that proves it.
    pub(crate) pending_restore: Option<Ledger>,
    /// Wakes the calls that wait for a block or for a change of availability.
    pub(crate) changes: watch::Sender<()>,
    replica: Replica,
}

impl State {
    /// A bootstrapped cluster that has only the ledger `_system`.
    pub(crate) fn starting_ago(ago: Duration) -> Self {
        let mut state = Self {
            clock: Clock::starting_ago(ago),
            ledgers: BTreeMap::new(),
            first_epoch: v1::EpochProof::default(),
            is_available: true,
            calls: 0,
            bytes_read: 0,
            loses_next_response: false,
            fails_after_next_commit: false,
            is_before_upgrade: false,
            unsigned: BTreeSet::new(),
            pending_restore: None,
            changes: watch::Sender::new(()),
            replica: Replica::empty(CACHE_BYTES),
        };
        state.apply(&genesis(CLUSTER_NAME, &CLUSTER_ID, state.clock.block_time().get()));
        let outcome = state.submit(Request { writes: founders(&NODES), ..state.system_request() });
        assert!(matches!(outcome, RequestOutcome::Committed(_)), "{outcome:?}");
        state.first_epoch = state.prove_cosigners().unwrap();
        state
    }

    fn prove_cosigners(&self) -> Result<v1::EpochProof, Status> {
        let request = v1::GetRequest {
            key: Bytes::from_static(COSIGNERS_KEY),
            options: Some(v1::ReadOptions { prove: true, ..v1::ReadOptions::default() }),
            ..v1::GetRequest::default()
        };
        let read = keys::get(self.ledger(LedgerName::SYSTEM)?, &self.clock, request)?;
        Ok(v1::EpochProof {
            epoch: 1,
            checkpoint: read.checkpoint,
            state_proof: read.state_proof,
            item: read.item,
        })
    }

    pub(crate) fn ledger(&self, name: &str) -> Result<&Ledger, Status> {
        self.ledgers.get(name).ok_or_else(|| {
            let problem = format!("there is no ledger {name}: create it first");
            refusal(Code::NotFound, "unknown_ledger", "ledger", problem)
        })
    }

    pub(crate) fn access(&self) -> &Access {
        &self.replica.store.cluster.access
    }

    /// Whether a request was committed before.
    pub(crate) fn is_known(&self, request: &Request) -> bool {
        let ledger = self.ledgers.get(&request.ledger);
        request_id(&request.author, &request.idempotency_key)
            .is_ok_and(|id| ledger.is_some_and(|ledger| ledger.requests.contains_key(&id)))
    }

    pub(crate) fn access_mut(&mut self) -> &mut Access {
        &mut self.replica.store.cluster.access
    }

    /// Nothing can write a pending restore after the first transaction, so this assumes one, and returns its acceptance.
    pub(crate) fn assume_restore(&mut self) -> RestoreRecord {
        let pending = self.restore_record();
        self.pending_restore = None;
        assert!(self.clock.advance(Duration::from_millis(1)));
        let accepted = RestoreRecord::acceptance(Some(&pending), "a test").unwrap();
        self.replica.store.cluster.restore = Some(pending.into());
        accepted
    }

    /// Clients check the proof of a restore apart from all other checkpoints, so it can come from a fork.
    pub(crate) fn prove_pending_restore(&mut self) {
        let record = self.restore_record().encode_to_vec();
        self.pending_restore =
            Some(self.ledgers[LedgerName::SYSTEM].fork_with(RESTORE_KEY, record, &self.clock));
    }

    fn restore_record(&self) -> RestoreRecord {
        let (cluster, cut_off_time) = (origin().as_str().to_owned(), self.clock.block_time().get());
        RestoreRecord { cluster, cut_off_time, ..RestoreRecord::default() }
    }

    /// The logs of `_system` and `default`, and a majority of the nodes.
    pub(crate) fn policy(&self) -> Policy {
        let default = self.ledgers["default"].model.log_key.verifier();
        let mut file = format!("log {default}\n").into_bytes();
        file.extend(self.ledgers[LedgerName::SYSTEM].model.policy().to_bytes());
        Policy::parse(file).unwrap()
    }

    /// A request of the cluster itself to `_system`, without writes.
    pub(crate) fn system_request(&self) -> Request {
        let once = self.replica.next_height().to_string();
        let not_after = self.clock.block_time().get() + 60_000_000;
        request(LedgerName::SYSTEM, CLUSTER, once.into(), not_after)
    }

    /// Adds the registration of a ledger to a request to `_system`, and submits it.
    pub(crate) fn create_ledger(&mut self, name: &LedgerName, mut request: Request) -> RequestOutcome {
        let write = put(&ledger_key(name), &record(&origin(), name).encode_to_vec());
        let condition = Some(Condition::MustNotExist(true));
        request.preconditions.push(Precondition { key: write.key.clone(), condition });
        request.writes.push(write);
        self.submit(request)
    }

    /// Applies a request in a block of its own.
    pub(crate) fn submit(&mut self, request: Request) -> RequestOutcome {
        // Clients derive `not_after` from the wall clock, so it is further ahead of a block in the past than a node would allow.
        let limit = Settings::default().max_not_after_us + self.clock.lag();
        self.replica.store.cluster.settings.max_not_after_us = limit;
        self.apply(&block(self.clock.block_time().get(), [request])).remove(0)
    }

    fn apply(&mut self, block: &Block) -> Vec<RequestOutcome> {
        let effects = self.replica.apply(block);
        for grown in &effects.ledgers {
            let name = &grown.head.name;
            let ledger = self.ledgers.entry(name.to_string()).or_insert_with(|| Ledger::new(name));
            ledger.follow(grown, &mut self.clock);
        }
        self.changes.send_replace(());
        effects.outcome.requests
    }
}

/// A request without writes and preconditions, with the metadata that a leader adds.
pub(crate) fn request(ledger: &str, author: &str, idempotency_key: Bytes, not_after: u64) -> Request {
    Request {
        ledger: ledger.to_owned(),
        author: author.to_owned(),
        idempotency_key,
        not_after,
        meta: v1::TransactionMeta { author: author.to_owned() }.encode_to_vec().into(),
        meta_salt: Bytes::from_static(&META_SALT),
        ..Request::default()
    }
}
