//! What the liveness scenarios need of a cluster, whether it is real or simulated.

use std::time::Duration;

use quorate_client::Ledger;

use crate::link::Link;

/// The ledger that the liveness checks write to. It is not part of the recorded history.
pub const LEDGER: &str = "liveness";

/// The error is a finding.
pub type Checked<T = ()> = Result<T, String>;

/// The sizes that a testbed can afford.
#[derive(Debug, Clone, Copy)]
pub struct Scale {
    /// The nodes' `limits.message_bytes`.
    pub message_bytes: usize,
    /// The size of each entry that fills the log beside a slow follower.
    pub entry_bytes: usize,
    /// The link to that follower. It carries at most eight such entries per second.
    pub follower_link: Link,
    /// How much [`Testbed::log_bytes`] may count of entries that are already purged.
    pub purged_bytes: u64,
}

/// The settings that bound the Raft log, named as in a node's configuration.
#[derive(Debug, Clone, Copy)]
pub struct Retention {
    pub snapshot_entries: u64,
    pub kept_entries: u64,
    pub kept_bytes: u64,
    pub held_log_bytes: u64,
}

/// A cluster whose nodes are identified by the number of their machine.
pub trait Testbed {
    const SCALE: Scale;

    fn machines(&self) -> Vec<u64>;

    fn leader(&self) -> Option<u64>;

    /// The highest Raft term of any node.
    fn term(&self) -> u64;

    /// The size of a node's Raft log.
    fn log_bytes(&self, machine: u64) -> Checked<u64>;

    /// Lets time pass.
    fn pass(&mut self, time: Duration) -> Checked;

    /// Runs a client of [`LEDGER`] to completion.
    fn call<F: Future + 'static>(&mut self, client: impl FnOnce(Ledger) -> F) -> Checked<F::Output>;

    /// Applies `link` between each of these machines and every other one, or lifts the limits. Clients are not affected.
    fn shape(&mut self, links: Option<(&[u64], Link)>);

    /// Sets the retention with which nodes start from now on, or restores the usual one.
    fn retain(&mut self, retention: Option<Retention>);

    fn kill(&mut self, machine: u64);

    fn start(&mut self, machine: u64);

    /// Asks once for the removal of a member. The cluster may refuse.
    fn request_removal(&mut self, machine: u64) -> Checked;

    /// Removes a member, and waits until the change is complete.
    fn remove(&mut self, machine: u64) -> Checked;

    /// Adds a new member on the machine of a removed one.
    fn add(&mut self, machine: u64) -> Checked;
}
