//! When a witness is asked, and with what: one task for each witness and ledger.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_config::{WitnessError, WitnessSettings};
use quorate_core::{checkpoint::Checkpoint, hash::Hash, name::LedgerName, position::TreeSize};
use tokio::sync::watch;

use super::{
    connection::WitnessConnection,
    message::{self, NotCosigned, Reply},
    settings::{self, Witness},
};
use crate::{
    activity::{WitnessStatus, WitnessStatuses},
    consensus::{Consensus, Role},
    context::NodeContext,
    signer::{CosignatureError, Requirement, SignedRoot, Signer, WitnessDemand},
    store::state::LedgerView,
};

/// How often to look for new ledgers.
const LEDGERS_EVERY: Duration = Duration::from_millis(250);

/// How long to wait until there is a certified checkpoint to send.
const CERTIFIED_IN: Duration = Duration::from_secs(1);

/// How often a witness may say in a row that it has another size.
const TRIES: u32 = 5;

/// Age from which a cosignature is renewed when somebody asks, seconds.
const STALE_S: u64 = 10;

/// The longest pause after failures that may go away by themselves.
const MAX_PAUSE: Duration = Duration::from_secs(2);

/// The longest pause after failures that somebody has to fix.
const MAX_PAUSE_UNTIL_FIXED: Duration = Duration::from_secs(30);

/// Starts to ask the witnesses, and goes on until the process ends or has a fault.
///
/// # Errors
/// [`WitnessError`]: a file of a witness that cannot be used.
pub fn start(
    context: &NodeContext,
    witnesses: &[WitnessSettings],
    signer: Signer,
    consensus: Consensus,
    statuses: WitnessStatuses,
) -> Result<(), WitnessError> {
    let witnesses = witnesses.iter().map(settings::load).collect::<Result<Vec<_>, _>>()?;
    if !witnesses.is_empty() {
        let parts = Parts { context: context.clone(), signer, consensus, statuses };
        tokio::spawn(look_for_ledgers(parts, witnesses));
    }
    Ok(())
}

/// What each submitter needs. Cheap to clone.
#[derive(Clone)]
struct Parts {
    context: NodeContext,
    signer: Signer,
    consensus: Consensus,
    statuses: WitnessStatuses,
}

async fn look_for_ledgers(parts: Parts, witnesses: Vec<Witness>) {
    let mut known = BTreeSet::new();
    while parts.context.health.is_good() {
        for ledger in parts.context.state.view().ledgers() {
            let name = &ledger.head().name;
            if known.insert(name.clone()) {
                for witness in &witnesses {
                    tokio::spawn(Submitter::new(parts.clone(), witness.clone(), name.clone()).run());
                }
            }
        }
        tokio::time::sleep(LEDGERS_EVERY).await;
    }
}

/// Asks one witness about one ledger.
struct Submitter {
    parts: Parts,
    witness: Witness,
    ledger: LedgerName,
    connection: WitnessConnection,
    demand: watch::Receiver<WitnessDemand>,
    /// The size that the witness cosigned last, as far as this node knows.
    has: TreeSize,
    failures: u32,
}

impl Submitter {
    fn new(parts: Parts, witness: Witness, ledger: LedgerName) -> Self {
        Self {
            connection: WitnessConnection::new(witness.address.clone()),
            demand: parts.signer.witnesses().demand(&ledger),
            parts,
            witness,
            ledger,
            has: TreeSize::ZERO,
            failures: 0,
        }
    }

    async fn run(mut self) {
        self.change_status(|_| ());
        loop {
            let requested = tokio::select! {
                changed = self.demand.changed() => match changed {
                    Ok(()) => true,
                    // The signer is gone: this process ends.
                    Err(_) => return,
                },
                () = tokio::time::sleep(self.witness.min_interval) => false,
            };
            if !self.parts.context.health.is_good() {
                return;
            }
            let demand = *self.demand.borrow_and_update();
            self.show_newest();
            if !self.is_due(demand, requested) {
                continue;
            }
            let outcome = self.submit(demand.at_least).await;
            let pause = self.pause_after(outcome);
            tokio::time::sleep(pause).await;
        }
    }

    /// Whether there is something to ask: what somebody waits for, or, on the leader, what is new.
    fn is_due(&self, demand: WitnessDemand, requested: bool) -> bool {
        let Parts { context, signer, consensus, .. } = &self.parts;
        let (newest, time_s) = signer.witnesses().newest_of(&self.ledger, self.witness.key.id());
        let leads = consensus.status().borrow().role == Role::Leader;
        let is_new = leads && signer.certified_size(&self.ledger) > newest;
        let now = context.clock.now().as_secs();
        let is_old = now.saturating_sub(time_s) > STALE_S || time_s < demand.since.min(now);
        demand.at_least > signer.witnesses().newest_view_size(&self.ledger) || is_new || (requested && is_old)
    }

    /// Sends the newest certified checkpoint, again if the witness has another size than was thought.
    async fn submit(&mut self, at_least: TreeSize) -> Result<(), NotCosigned> {
        for _ in 0..TRIES {
            let Some((view, note)) = self.newest_certified(at_least.max(self.has)).await else {
                // Nothing that can be sent is certified yet, and that is not the witness's fault; unless it is ahead.
                let view = self.parts.context.state.view();
                let reached = view.ledger(&self.ledger).is_some_and(|ledger| ledger.size() >= self.has);
                return if reached { Ok(()) } else { Err(NotCosigned::Ahead(std::mem::take(&mut self.has))) };
            };
            let (size, root) = (view.size(), view.head().frontier.root());
            let Some(path) = consistency_path(&view, self.has) else { return Ok(()) };
            let origin = self.parts.context.cluster.origin.ledger(&self.ledger).as_str().to_owned();
            let checkpoint = Checkpoint { origin, size, root };
            let body = message::request(self.has, &path, &note);
            self.change_status(|status| status.submitted = status.submitted.saturating_add(1));
            let answer = self.connection.post(body).await?;
            match message::read(&answer, &self.witness.key, &checkpoint, self.has)? {
                Reply::Cosigned(signed) => return self.accept(view, signed),
                Reply::HasSize(same) if same == self.has => {
                    return Err(NotCosigned::BadAnswer(format!(
                        "it was sent a proof from size {same}, and asks for one from that size"
                    )));
                }
                Reply::HasSize(other) => {
                    self.count("conflict");
                    self.has = other;
                }
            }
        }
        Err(NotCosigned::Overtaken(TRIES))
    }

    fn accept(&mut self, view: Arc<LedgerView>, signed: SignedRoot) -> Result<(), NotCosigned> {
        self.has = view.size();
        let added = self.parts.signer.witnessed(view, &self.witness.key, signed);
        added.map_err(|refused| NotCosigned::BadAnswer(refused.to_string()))?;
        self.count("accepted");
        self.change_status(|status| {
            status.accepted = status.accepted.saturating_add(1);
            status.problem = None;
        });
        self.show_newest();
        Ok(())
    }

    /// The newest view of at least this size whose checkpoint is certified, with its note.
    async fn newest_certified(&self, at_least: TreeSize) -> Option<(Arc<LedgerView>, Arc<str>)> {
        let Parts { context, signer, .. } = &self.parts;
        let begun = context.clock.monotonic();
        loop {
            let left = CERTIFIED_IN.saturating_sub(context.clock.monotonic().saturating_sub(begun));
            if left.is_zero() {
                return None;
            }
            let view = context.state.view().ledger(&self.ledger).cloned();
            let Some(view) = view.filter(|view| view.size() >= at_least.max(TreeSize::new(1))) else {
                tokio::time::sleep(Duration::from_millis(5)).await;
                continue;
            };
            let (size, root) = (view.size(), view.head().frontier.root());
            // A size that too few have signed although a larger one is certified may stay so: then the next view.
            let patience = left.min(CERTIFIED_IN / 4);
            let majority = Requirement::default();
            match signer.wait_for_cosignatures(&self.ledger, size, root, &majority, patience).await {
                Ok(certified) => return Some((view, certified.note)),
                Err(CosignatureError::Store(fault)) => {
                    context.health.fail(fault.to_string());
                    return None;
                }
                Err(_) => {}
            }
        }
    }

    /// Reports how it went. Returns how long to pause.
    fn pause_after(&mut self, outcome: Result<(), NotCosigned>) -> Duration {
        let interval = self.witness.min_interval;
        let Err(failure) = outcome else {
            self.failures = 0;
            return interval;
        };
        self.count(failure.name());
        let (witness, ledger) = (&self.witness.name, &self.ledger);
        let is_first = self.failures == 0;
        match failure {
            NotCosigned::OtherRoot(_) | NotCosigned::NotConsistent(_) => {
                tracing::error!(witness, %ledger, "outside witness: {failure}");
            }
            _ if is_first => tracing::warn!(witness, %ledger, "outside witness: {failure}"),
            _ => tracing::debug!(witness, %ledger, "outside witness: {failure}"),
        }
        self.change_status(|status| status.problem = Some(failure.to_string()));
        self.failures = self.failures.saturating_add(1);
        let longest = if failure.is_temporary() { MAX_PAUSE } else { MAX_PAUSE_UNTIL_FIXED };
        let pause = interval.saturating_mul(1_u32.checked_shl(self.failures.min(16)).unwrap_or(u32::MAX));
        jittered(pause.min(longest)).max(interval)
    }

    /// Other nodes' submissions count too.
    fn show_newest(&self) {
        let newest = self.parts.signer.witnesses().newest_of(&self.ledger, self.witness.key.id());
        self.change_status(|status| (status.size, status.time_s) = newest);
    }

    fn change_status(&self, change: impl FnOnce(&mut WitnessStatus)) {
        self.parts.statuses.change(self.witness.key.name(), &self.ledger, change);
    }

    fn count(&self, result: &'static str) {
        let witness = self.witness.key.name().to_owned();
        metrics::counter!("quorate_witness_submissions_total", "witness" => witness, "result" => result)
            .increment(1);
    }
}

/// The consistency proof from the size that a witness has; `None` if it cannot be read, which is reported where it is
/// read for a client.
fn consistency_path(view: &LedgerView, has: TreeSize) -> Option<Vec<Hash>> {
    if has == TreeSize::ZERO || has == view.size() {
        return Some(Vec::new());
    }
    view.consistency_path(has, view.size()).ok().flatten()
}

/// Between half of a time and all of it, so that nodes that failed together do not come back together.
fn jittered(time: Duration) -> Duration {
    let mut random = [0_u8; 1];
    if getrandom::fill(&mut random).is_err() {
        return time;
    }
    let half = time / 2;
    half.saturating_add(half.saturating_mul(u32::from(random[0])) / 255)
}
