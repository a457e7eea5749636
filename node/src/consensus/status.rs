//! What consensus says about itself: one watch channel, a new value at each change.

use std::time::Duration;

use openraft::{ServerState, async_runtime::watch::WatchReceiver, errors::Fatal};
use tokio::{sync::watch, task::JoinHandle, time::MissedTickBehavior};

use crate::store::log::{LogId, LogStore};

use super::{
    commit_reports::CommitReports,
    condition::Condition,
    contact::Isolation,
    delay::{Appends, DelayWatch},
    membership::{Membership, NodeId},
    openraft_state_machine::Raft,
    openraft_types::{OwnFault, TypeConfig, from_raft_id, from_raft_stored},
};

/// The part a node plays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Receives the log and does not vote.
    #[default]
    Learner,
    /// Follows a leader, or waits for one.
    Follower,
    /// Stands for election.
    Candidate,
    /// Leads.
    Leader,
    /// Consensus has stopped: shut down, or after a fault.
    Stopped,
}

/// The state of consensus on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// This node's part.
    pub role: Role,
    /// The leader it knows of.
    pub leader: Option<NodeId>,
    pub term: u64,
    /// Index of the last entry of its log.
    pub last_log_index: Option<u64>,
    /// The last entry it knows to be committed and has in its log.
    pub committed: Option<LogId>,
    /// The last entry it has applied, as openraft knows it; may lag a little.
    pub applied: Option<LogId>,
    /// The position of the state on disk, as of the last flush.
    pub flushed: Option<LogId>,
    /// The last entry purged from its log.
    pub purged: Option<LogId>,
    /// The membership in force.
    pub membership: Membership,
    /// The entry that brought it in.
    pub membership_id: Option<LogId>,
    /// True once everything that may have been applied before the start is applied again.
    pub recovered: bool,
    /// Why consensus has stopped, if it was a fault.
    pub fault: Option<String>,
    /// Why nothing can be agreed on here at the moment, if so.
    pub isolation: Option<Isolation>,
}

/// Whether consensus has stopped. A channel of its own: who waits for that in [`Status`] is woken several times per block.
#[derive(Clone)]
pub(crate) struct Stopped(watch::Receiver<bool>);

impl Stopped {
    /// Also returns when nobody follows consensus any more.
    pub(crate) async fn wait(mut self) {
        self.0.wait_for(|stopped| *stopped).await.ok();
    }
}

type Metrics = openraft::RaftMetrics<TypeConfig>;

/// Takes over what the metrics say; says whether anything is new. They change many times per block: the membership,
/// which is large, is read only when it is another.
fn update(status: &mut Status, metrics: &Metrics, own: &OwnFault) -> bool {
    let (role, fault) = match (&metrics.running_state, metrics.state) {
        // openraft reports no cause if it finds its state machine gone before it receives that machine's error.
        (Err(Fatal::Stopped), _) => (Role::Stopped, own.get().map(ToString::to_string)),
        (Err(fatal @ Fatal::StorageError(_)), _) => (Role::Stopped, Some(own.or(fatal).to_string())),
        (Err(fatal @ Fatal::Panicked), _) => (Role::Stopped, Some(fatal.to_string())),
        (Ok(()), ServerState::Learner) => (Role::Learner, None),
        (Ok(()), ServerState::Follower) => (Role::Follower, None),
        (Ok(()), ServerState::Candidate) => (Role::Candidate, None),
        (Ok(()), ServerState::Leader) => (Role::Leader, None),
        (Ok(()), ServerState::Shutdown) => (Role::Stopped, None),
    };
    let mut new = set(&mut status.role, role) | set(&mut status.fault, fault);
    new |= set(&mut status.leader, metrics.current_leader) | set(&mut status.term, metrics.current_term);
    new |= set(&mut status.last_log_index, metrics.last_log_index);
    new |= set(&mut status.committed, metrics.local_committed.as_ref().map(from_raft_id));
    new |= set(&mut status.applied, metrics.last_applied.as_ref().map(from_raft_id));
    new |= set(&mut status.flushed, metrics.snapshot.as_ref().map(from_raft_id));
    new |= set(&mut status.purged, metrics.purged.as_ref().map(from_raft_id));
    let membership_id = metrics.membership_config.log_id().as_ref().map(from_raft_id);
    let is_other = set(&mut status.membership_id, membership_id);
    if is_other || membership_id.is_none() {
        new |= is_other | set(&mut status.membership, from_raft_stored(&metrics.membership_config));
    }
    new
}

/// Like [`update`], and ends an isolation in the same step, so that a caller that sees a new leader is not refused.
fn advance(status: &mut Status, metrics: &Metrics, own: &OwnFault, condition: &Condition) -> bool {
    let led_in = (status.role == Role::Leader).then_some(status.term);
    let is_new = update(status, metrics, own);
    if status.role == Role::Leader && led_in != Some(status.term) {
        condition.contact.heard();
    }
    let is_back =
        status.isolation.is_some() && condition.contact.silence(metrics) <= condition.isolated_after;
    if is_back {
        status.isolation = None;
        condition.isolation.send_replace(None);
    }
    is_new || is_back
}

/// Sets a field; says whether it is another value.
fn set<T: PartialEq>(field: &mut T, value: T) -> bool {
    let is_new = *field != value;
    if is_new {
        *field = value;
    }
    is_new
}

/// How often it is looked at who hears whom.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Looks how this node is; gives why it is isolated, if it is.
fn look(
    raft: &Raft,
    metrics: &Metrics,
    membership: &Membership,
    condition: &Condition,
    delays: &mut DelayWatch,
) -> Option<Isolation> {
    delays.look(condition.contact.now(), LOOK_EVERY);
    let silence = condition.contact.silence(metrics);
    condition.deposed.expire(silence);
    raft.runtime_config().elect(condition.candidacy.stands(silence));
    let leads = metrics.state == ServerState::Leader;
    raft.runtime_config().heartbeat(!leads || condition.sends_heartbeats(silence));
    (silence > condition.isolated_after).then(|| Isolation::of(metrics.id, leads, membership))
}

/// Waits until a leader has committed or replaced the log that this node started with, which ended at `last_at_start`, and this node has
/// applied what was committed by then. Returns `false` if consensus stops first.
async fn recover(raft: &Raft, last_at_start: Option<LogId>, commits: &CommitReports) -> bool {
    // openraft's `wait_for_recovery` waits for the present end of the log, which the commit position may never reach under steady load.
    let is_settled = |metrics: &Metrics| {
        let last = metrics.last_log_index.min(last_at_start.map(|id| id.index));
        metrics.cluster_committed.as_ref().is_some_and(|committed| Some(committed.index) >= last)
    };
    let Ok(settled) = raft.wait(None).metrics(is_settled, "a commit of the recovered log").await else {
        return false;
    };
    let committed = settled.cluster_committed.as_ref().map(from_raft_id);
    // Raft knows only of the committed entries that have arrived.
    let target = commits.reported();
    let has_caught_up = |metrics: &Metrics| {
        // The report may be false, so a later leader can lower the target.
        let target = commits.reported().min(target).or(target);
        let applied = metrics.last_applied.as_ref().map(from_raft_id);
        applied >= committed && (metrics.state == ServerState::Leader || applied >= target)
    };
    raft.wait(None).metrics(has_caught_up, "the reported commit position").await.is_ok()
}

/// Follows the metrics of `raft`, and how this node is; a failed store is described in the words of `own`. The task ends
/// when consensus does.
pub(crate) fn follow(
    raft: &Raft,
    log: &LogStore,
    own: OwnFault,
    condition: Condition,
    appends: Appends,
) -> (watch::Receiver<Status>, Stopped, JoinHandle<()>) {
    let mut metrics = raft.metrics();
    let mut first = Status::default();
    update(&mut first, &metrics.borrow_watched(), &own);
    let (stop, stopped) = watch::channel(first.role == Role::Stopped);
    let (sender, receiver) = watch::channel(first);
    let (raft, last_at_start) = (raft.clone(), log.bounds().last);
    let task = tokio::spawn(async move {
        let recovered = recover(&raft, last_at_start, &condition.commits);
        tokio::pin!(recovered);
        let mut waiting = true;
        let mut delays = DelayWatch::new(condition.longest_delay.clone(), appends);
        let mut looks = tokio::time::interval(LOOK_EVERY);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                is_recovered = &mut recovered, if waiting => {
                    waiting = false;
                    sender.send_modify(|status| status.recovered = is_recovered);
                }
                changed = metrics.changed() => {
                    sender.send_if_modified(|status| advance(status, &metrics.borrow_watched(), &own, &condition));
                    stop.send_if_modified(|stopped| set(stopped, sender.borrow().role == Role::Stopped));
                    if changed.is_err() {
                        return;
                    }
                }
                _ = looks.tick() => {
                    let found =
                        look(&raft, &metrics.borrow_watched(), &sender.borrow().membership, &condition, &mut delays);
                    condition.isolation.send_if_modified(|isolation| set(isolation, found.clone()));
                    sender.send_if_modified(|status| set(&mut status.isolation, found));
                }
            }
        }
    });
    (receiver, Stopped(stopped), task)
}
