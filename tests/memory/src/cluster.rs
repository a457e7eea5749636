//! The handle with which a test creates clients and controls time and faults.

use std::future::ready;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use quorate_client::{Client, ClientBuilder, Ledger};
use quorate_core::name::LedgerName;
use quorate_core::policy::Policy;
use quorate_core::system::access::{ANONYMOUS, Role};
use quorate_core::system::frozen::FreezeState;
use quorate_ledger::outcome::RequestOutcome;
use quorate_trail::names;

use crate::access;
use crate::ledger::NODES;
use crate::server::serve;
use crate::service::Connection;
use crate::state::State;

/// Short, because a call to an unavailable cluster is retried for this long, but enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Keeps the `not_after` of a request ahead of block time, however far a test has advanced it.
const IDEMPOTENCY_WINDOW: Duration = Duration::from_secs(10 * 60);

/// A cluster of three nodes with the ledgers `_system` and `default`. Clones share the cluster.
///
/// All clusters have the same name and keys, so two of them are forks of each other.
#[derive(Debug, Clone)]
pub struct MemoryCluster {
    state: Arc<Mutex<State>>,
}

impl Default for MemoryCluster {
    fn default() -> Self {
        Self::new()
    }
}

impl MemoryCluster {
    /// A cluster whose block time follows the wall clock.
    pub fn new() -> Self {
        Self::starting_ago(Duration::ZERO)
    }

    /// A cluster whose block time begins this far in the past, so that a test can write old entries and then
    /// [`advance`](Self::advance) to the present.
    ///
    /// Cosignatures still follow the wall clock, so reads are fresh, and a read of the present evaluates expiry by the wall clock.
    /// An audit reports the old transactions, because their `not_after` is further ahead of their time than a node allows.
    pub fn starting_ago(ago: Duration) -> Self {
        let cluster = Self { state: Arc::new(Mutex::new(State::starting_ago(ago))) };
        cluster.create_ledger("default");
        cluster
    }

    /// A builder with the endpoints, the policy, the connector and a timeout of three seconds. The author is `anonymous`.
    pub fn builder(&self) -> ClientBuilder {
        self.builder_as(ANONYMOUS)
    }

    /// Like [`Self::builder`], but the cluster attributes transactions to `principal`.
    pub fn builder_as(&self, principal: &str) -> ClientBuilder {
        let state = Arc::clone(&self.state);
        let principal = principal.to_owned();
        let connect = move |dialled: &str, _: u16| {
            let node = NODES.into_iter().find(|node| host(*node) == dialled);
            let node = node
                .ok_or_else(|| io::Error::other(format!("{dialled} is not a node of the in-memory cluster")));
            ready(node.map(|node| {
                serve(Connection { state: Arc::clone(&state), node, principal: principal.clone() })
            }))
        };
        Client::builder()
            .endpoints(NODES.map(|node| format!("http://{}:7001", host(node))))
            .policy(self.policy())
            .connect_with(connect)
            .timeout(TIMEOUT)
            .idempotency_window(IDEMPOTENCY_WINDOW)
            .single_commits()
    }

    /// A new client, which has not seen any checkpoint.
    pub fn client(&self) -> Client {
        self.builder().build().unwrap()
    }

    /// The ledger `default`, with a new client.
    pub async fn ledger(&self) -> Ledger {
        self.ledger_as(ANONYMOUS).await
    }

    /// The ledger `default`, with a new client whose transactions are attributed to `principal`.
    pub async fn ledger_as(&self, principal: &str) -> Ledger {
        self.builder_as(principal).build().unwrap().ledger("default")
    }

    /// The logs of `_system` and `default`, and two of the three nodes. Clients look up the keys of other logs in `_system`.
    pub fn policy(&self) -> Policy {
        self.state().policy()
    }

    /// # Panics
    /// If the name is invalid or in use.
    pub fn create_ledger(&self, name: &str) {
        let name = LedgerName::new(name).unwrap();
        let request = self.state().system_request();
        let outcome = self.state().create_ledger(&name, request);
        assert!(matches!(outcome, RequestOutcome::Committed(_)), "cannot create {name}: {outcome:?}");
    }

    /// # Panics
    /// If there is no such ledger, or the cluster is hardened.
    pub fn freeze(&self, ledger: &str, reason: &str) {
        access::set_frozen(&mut self.state(), &LedgerName::new(ledger).unwrap(), FreezeState::Frozen, reason);
    }

    /// # Panics
    /// As [`Self::freeze`].
    pub fn thaw(&self, ledger: &str, reason: &str) {
        access::set_frozen(&mut self.state(), &LedgerName::new(ledger).unwrap(), FreezeState::Thawed, reason);
    }

    /// Creates the next ledger of a trail, and its control ledger if necessary, and freezes `current`. Returns the name of the new
    /// ledger. `quorate_trail::complete_rotations` does the rest of a rotation.
    ///
    /// # Panics
    /// As [`Self::freeze`].
    pub fn cut_over(&self, current: &str) -> String {
        let (trail, number) = names::split(current);
        let control = names::control(trail);
        if !self.state().ledgers.contains_key(&control) {
            self.create_ledger(&control);
        }
        let successor = names::member(trail, number + 1).unwrap();
        self.create_ledger(&successor);
        self.freeze(current, &names::rotation_reason(&successor));
        successor
    }

    /// Grants a role on all user ledgers, or in the whole cluster if it is a cluster role. Unlike on a node, a principal does not
    /// also get the roles of `anonymous`.
    ///
    /// # Panics
    /// If the grant is invalid, or the cluster is hardened.
    pub fn grant(&self, principal: &str, role: Role) {
        access::grant(&mut self.state(), principal, role);
    }

    /// Enables access control for writes. Reads stay open, and the principal `operator` has every right.
    ///
    /// # Panics
    /// If the cluster is hardened.
    pub fn close(&self) {
        access::close(&mut self.state());
    }

    /// Hardens the cluster, without a record in `_system`. Call this after [`Self::grant`] and [`Self::close`].
    ///
    /// From then on, the writes of each principal that has a role are signed with a listed signing key. Those of `operator` stay
    /// unsigned, so `ledger_as("operator")` can do exactly what a dishonest leader can.
    pub fn harden(&self) {
        access::harden(&mut self.state());
    }

    /// Records in the later transactions of a principal that its credential is declared unsigned.
    ///
    /// # Panics
    /// If access control is enabled, because a node would then also refuse that principal's approvals.
    pub fn declare_unsigned(&self, principal: &str) {
        let mut state = self.state();
        assert!(!state.access().is_closed(), "unsigned credentials are modelled only without access control");
        state.unsigned.insert(principal.to_owned());
    }

    /// Reports a restore that awaits acceptance, until [`Self::mark_restored`]. Only a new client is certain to notice.
    pub fn mark_restore_pending(&self) {
        self.state().prove_pending_restore();
    }

    /// Records an accepted restore that has inherited every transaction so far. The cluster keeps its name and keys, so only a new
    /// client is certain to notice.
    ///
    /// # Panics
    /// If the cluster is hardened.
    pub fn mark_restored(&self) {
        access::accept_restore(&mut self.state());
    }

    /// While this is set, the cluster behaves like a leader of release 0.3.0, which neither checks marks nor stamps transactions. Use it
    /// to write the data that an upgraded cluster inherits.
    pub fn set_before_upgrade(&self, before: bool) {
        self.state().is_before_upgrade = before;
    }

    /// Moves the time of later blocks forward.
    ///
    /// # Panics
    /// If block time would be more than five minutes ahead of the wall clock, which clients do not accept. For longer periods, begin
    /// with [`Self::starting_ago`].
    pub fn advance(&self, by: Duration) {
        let is_accepted = self.state().clock.advance(by);
        assert!(
            is_accepted,
            "block time can be at most five minutes ahead of the wall clock: use MemoryCluster::starting_ago"
        );
    }

    /// While the cluster is unavailable, every attempt fails at once and has no effect, and subscriptions are interrupted. The client
    /// retries until its timeout, and then returns `Error::Unavailable`.
    pub fn set_available(&self, available: bool) {
        let mut state = self.state();
        state.is_available = available;
        state.changes.send_replace(());
    }

    /// The next successful commit is applied, but its attempt ends in a transport error. The client retries with the same
    /// idempotency key, so the application gets a result with `known` set.
    pub fn lose_next_response(&self) {
        self.state().loses_next_response = true;
    }

    /// The next successful commit is applied, its response is lost, and the cluster becomes [unavailable](Self::set_available). The
    /// application therefore gets an unknown outcome.
    pub fn fail_after_next_commit(&self) {
        self.state().fails_after_next_commit = true;
    }

    /// The number of calls that all nodes have received. A client repeats a slow read at another node, so pause the test's clock to get
    /// exact counts.
    pub fn calls(&self) -> usize {
        self.state().calls
    }

    /// The total length of the responses to reads of keys, histories and single transactions.
    pub fn bytes_read(&self) -> usize {
        self.state().bytes_read
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

/// The host that `_system` records for a node. It is never resolved.
fn host(node: u8) -> String {
    format!("node{node}.example")
}
