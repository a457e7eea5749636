//! The loop that seals blocks, and the handle through which requests reach it.
//!
//! The retry of a large request is answered without replicating it again.
//! Retries are normally recognised when their block is applied. On a slow link, that would put a second copy of a large request
//! behind the first one, so every retry would time out too, and delay all other writes.
//!
//! Block time follows the clock, but does not jump ahead with it.
//! It decides which requests are still known and which keys have expired. If the clock jumps ahead,
//! block time follows at no more than twice the speed of the monotonic clock, so that one jump cannot forget
//! every request or expire every key at once. It never goes back.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    block::BlockKey,
    entry::request_id,
    name::LedgerName,
    position::{Micros, NodeId, Term},
};
use quorate_ledger::{
    block::{Block, Genesis, Request},
    outcome::RequestOutcome,
};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::{
    admission::Admission,
    crowd::{Crowd, Strain, Wait},
    features::FeatureGate,
    gather::{BlockBounds, OpenBlock, SubmitError, Waiting},
    pace::{self, PACED_BLOCKS},
};
use crate::{
    blocks::{Chain, DecodedBlock, Link, first_transaction, seal},
    config::Limits,
    consensus::{Consensus, Outcome, ProposeError, Role, Status},
    context::NodeContext,
    host,
    peer::VersionCheck,
    stages::{Stage, Stages},
    sync::lock,
};

/// The sequencer of a node. Cheap to clone.
#[derive(Clone)]
pub struct Sequencer {
    queue: mpsc::Sender<Waiting>,
    bytes: Arc<Semaphore>,
    admission: Arc<Admission>,
    consensus: Consensus,
    node: NodeContext,
    features: FeatureGate,
}

impl Sequencer {
    /// Starts the loop that puts requests into blocks signed with `key`. `peers` knows the releases of the other nodes.
    /// `strain` says what fewer blocks would save at the moment, and `distance` how long a round trip to a majority takes at best.
    pub fn start(
        node: &NodeContext,
        key: BlockKey,
        consensus: &Consensus,
        chain: &Arc<Chain>,
        peers: VersionCheck,
        strain: impl FnMut() -> Strain + Send + 'static,
        distance: impl Fn() -> Duration + Send + 'static,
    ) -> Self {
        let limits = &node.limits;
        let (queue, waiting) = mpsc::channel(limits.queued_requests);
        let admission = Admission::new(limits.write_wait());
        let sequencer = Self {
            queue,
            bytes: Arc::new(Semaphore::new(limits.queued_bytes.min(Semaphore::MAX_PERMITS))),
            admission: Arc::clone(&admission),
            consensus: consensus.clone(),
            node: node.clone(),
            features: FeatureGate { node: node.clone(), consensus: consensus.clone(), peers },
        };
        let slot_count = limits.blocks_in_flight + usize::from(PACED_BLOCKS);
        let sealer = Sealer {
            node: node.clone(),
            key,
            consensus: consensus.clone(),
            chain: Arc::clone(chain),
            lead: None,
            failed_term: Arc::default(),
            slots: Arc::new(Semaphore::new(slot_count)),
            slot_count,
            arrived: Arc::default(),
            last_len: 0,
            last_proposed: Duration::ZERO,
            crowd: Arc::default(),
            strain: Box::new(strain),
            distance: Box::new(distance),
            bounds: BlockBounds {
                requests: limits.block_requests,
                bytes: limits.block_bytes.min(Limits::MAX_BLOCK_BYTES),
            },
            admission,
        };
        tokio::spawn(sealer.run(waiting));
        sequencer
    }

    /// Puts a request into a block and waits until the block is applied here.
    ///
    /// # Errors
    /// [`SubmitError`] says whether it is certain that nothing was done.
    pub async fn submit(&self, request: Request) -> Result<RequestOutcome, SubmitError> {
        self.submit_within(request, Duration::MAX).await
    }

    /// Like [`Sequencer::submit`], but refuses a request that is expected to take longer than `patience`.
    ///
    /// # Errors
    /// As [`Sequencer::submit`].
    pub async fn submit_within(
        &self,
        request: Request,
        patience: Duration,
    ) -> Result<RequestOutcome, SubmitError> {
        if first_transaction::is_premature(&self.node, &request) {
            return Err(SubmitError::NotFounded);
        }
        if let Some(record) = self.features.record_before(&request)? {
            let recorded = self.sequence(record, Duration::MAX).await?;
            if matches!(recorded, RequestOutcome::Rejected(_)) {
                return Ok(recorded);
            }
        }
        self.sequence(request, patience).await
    }

    /// The same for a request of which blocks may hold everything.
    async fn sequence(&self, request: Request, patience: Duration) -> Result<RequestOutcome, SubmitError> {
        // Operators are admitted however long the wait is: they write little, and it may be what helps.
        let _place = match request.ledger.as_str() {
            LedgerName::SYSTEM | LedgerName::AUDIT => None,
            _ => Some(self.admission.enter(patience).map_err(|expected| SubmitError::Late { expected })?),
        };
        let weight = request.encoded_len();
        // Once in the log, a request that no node can receive would block everything behind it.
        if weight > Limits::MAX_BLOCK_BYTES {
            return Err(SubmitError::TooLarge { bytes: weight, limit: Limits::MAX_BLOCK_BYTES });
        }
        let permits = u32::try_from(weight).map_err(|_| SubmitError::Full)?;
        let share = Arc::clone(&self.bytes).try_acquire_many_owned(permits).map_err(|_| SubmitError::Full)?;
        // Boxed, so that the future of an ordinary write stays small.
        if weight > LARGE_REQUEST_BYTES
            && let Some(outcome) = Box::pin(earlier_outcome(&self.node, &self.consensus, &request)).await
        {
            return Ok(outcome);
        }
        match self.wait(Some(request), weight, Some(share)).await? {
            Some(outcome) => Ok(outcome),
            None => Err(SubmitError::OutcomeUnknown),
        }
    }

    /// Why a node that wants to join cannot: its release would misread blocks of this cluster.
    pub(crate) fn too_old(&self, joining: NodeId) -> Option<String> {
        self.features.too_old(joining)
    }

    /// Proposes the founding block of the cluster, if there is no block yet.
    ///
    /// # Errors
    /// As [`Sequencer::submit`].
    pub async fn propose_first_block(&self) -> Result<(), SubmitError> {
        self.wait(None, 0, None).await.map(drop)
    }

    async fn wait(
        &self,
        request: Option<Request>,
        weight: usize,
        share: Option<OwnedSemaphorePermit>,
    ) -> Result<Option<RequestOutcome>, SubmitError> {
        if let Some(fault) = self.node.health.fault() {
            return Err(SubmitError::Stopped(fault));
        }
        let watch = self.consensus.status();
        {
            let status = watch.borrow();
            if let Some(isolation) = &status.isolation {
                return Err(SubmitError::Isolated(isolation.clone()));
            }
            if status.role != Role::Leader {
                return Err(SubmitError::NotLeader { leader: status.leader.map(NodeId::new) });
            }
        }
        let (reply, answer) = oneshot::channel();
        let waiting = Waiting { request, weight, reply, share, stages: Stages::current() };
        self.queue.try_send(waiting).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => SubmitError::Full,
            mpsc::error::TrySendError::Closed(_) => {
                SubmitError::Stopped("the sequencer has ended".to_owned())
            }
        })?;
        tokio::select! {
            biased;
            answer = answer => answer.unwrap_or(Err(SubmitError::OutcomeUnknown)),
            // Another leader may know the request, or execute it when it is sent again.
            _ = self.consensus.isolated() => Err(SubmitError::OutcomeUnknown),
        }
    }
}

/// The leadership of this node, as the sealer needs it.
struct Lead {
    term: Term,
    /// The last block of the log; `None` before the first.
    last: Option<Link>,
    time: BlockTime,
}

struct Sealer {
    node: NodeContext,
    key: BlockKey,
    consensus: Consensus,
    chain: Arc<Chain>,
    lead: Option<Lead>,
    /// The newest term in which a proposal failed: nothing more is proposed in it.
    failed_term: Arc<AtomicU64>,
    /// One permit per block that may be in flight.
    slots: Arc<Semaphore>,
    slot_count: usize,
    /// Notified when a permit is released.
    arrived: Arc<Notify>,
    /// Number of requests in the previous block.
    last_len: usize,
    /// When it was proposed, on the monotonic clock.
    last_proposed: Duration,
    crowd: Arc<Mutex<Crowd>>,
    strain: Box<dyn FnMut() -> Strain + Send>,
    distance: Box<dyn Fn() -> Duration + Send>,
    bounds: BlockBounds,
    admission: Arc<Admission>,
}

impl Sealer {
    async fn run(mut self, mut queue: mpsc::Receiver<Waiting>) {
        let mut held = None;
        loop {
            let first = match held.take() {
                Some(first) => first,
                None => match queue.recv().await {
                    Some(first) => first,
                    None => return,
                },
            };
            let Some(first) = first.if_waited_for() else { continue };
            let mut open = OpenBlock::new(first, self.bounds);
            let slot = self.fill(&mut open, &mut queue).await;
            let (mut block, next) = open.close();
            held = next;
            self.last_len = block.len();
            metrics::histogram!("quorate_block_requests")
                .record(u32::try_from(block.len()).unwrap_or(u32::MAX));
            let bytes = block.iter().map(|waiting| waiting.weight).sum();
            match host::in_place(bytes, || self.seal(&mut block)) {
                Ok((term, link, payload)) => self.propose(term, link, payload, block, slot).await,
                Err(error) => block.into_iter().for_each(|waiting| waiting.tell(Err(error.clone()))),
            }
        }
    }

    /// Fills a block until it is time to close it, and takes a slot among the blocks in flight.
    ///
    /// A block closes at once when no other is in flight. Otherwise it waits until those are applied, or
    /// until it is full or at least as large as the one before it: the fixed cost of a block (signatures,
    /// syncs, messages) is then shared by as many requests as are waiting anyway. A strained leader also
    /// waits for a [`Crowd`]. None of these waits lasts longer than the [`pace`] allows.
    async fn fill(
        &mut self,
        open: &mut OpenBlock,
        queue: &mut mpsc::Receiver<Waiting>,
    ) -> OwnedSemaphorePermit {
        loop {
            open.fill(queue);
            let on_their_way = self.slot_count - self.slots.available_permits();
            let wait = self.wait_for_crowd(open.len());
            let is_time = open.is_full()
                || (wait == Wait::Nothing && (on_their_way == 0 || open.len() >= self.last_len));
            let since_last = self.node.clock.monotonic().saturating_sub(self.last_proposed);
            let paced = pace::time_left((self.distance)(), since_last, open.bytes());
            let is_due = (is_time && on_their_way < self.node.limits.blocks_in_flight)
                || paced == Some(Duration::ZERO);
            if is_due && let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() {
                return slot;
            }
            let for_callers = match wait {
                Wait::Callers(left) => Some(left),
                Wait::Nothing | Wait::BlocksInFlight => None,
            };
            let patience = async {
                // A block that is due waits only for a slot.
                match for_callers.into_iter().chain(paced).min().filter(|_| !is_due) {
                    Some(left) => tokio::time::sleep(left).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = self.arrived.notified() => {}
                Some(next) = queue.recv(), if !open.is_full() => open.add(next),
                () = patience => {}
            }
        }
    }

    fn wait_for_crowd(&mut self, open: usize) -> Wait {
        let strain = (self.strain)();
        lock(&self.crowd).wait(open, strain, self.node.clock.monotonic())
    }

    /// Seals the block: its requests, its time, its place in the chain, its signature.
    fn seal(&mut self, waiting: &mut [Waiting]) -> Result<(Term, Link, Bytes), SubmitError> {
        if let Some(fault) = self.node.health.fault() {
            return Err(SubmitError::Stopped(fault));
        }
        self.take_lead()?;
        let (now, monotonic) = (self.node.clock.agreed(), self.node.clock.monotonic());
        let Some(lead) = &mut self.lead else {
            return Err(SubmitError::NotLeader { leader: None });
        };
        let requests: Vec<Request> = waiting.iter_mut().filter_map(|one| one.request.take()).collect();
        let founded = lead.last.is_some() || self.chain.is_founded();
        let genesis = match (founded, requests.is_empty()) {
            (false, true) => Some(Genesis {
                cluster_id: self.node.cluster.id.as_bytes().to_vec().into(),
                cluster_name: self.node.cluster.origin.name().to_owned(),
            }),
            (false, false) | (true, true) => return Err(SubmitError::NotFounded),
            (true, false) => None,
        };
        let time = lead.time.next(now, monotonic).get();
        let block = Block { time, requests, genesis };
        let body = block.encode_to_vec().into();
        let (carried, payload) =
            seal(&self.key, self.node.cluster.id, self.node.id, lead.term, lead.last, body);
        let link = carried.link();
        self.chain.decoded().keep(payload.clone(), DecodedBlock { carried, block });
        Ok((lead.term, link, payload))
    }

    /// Makes sure that `self.lead` is the current leadership of this node.
    fn take_lead(&mut self) -> Result<(), SubmitError> {
        let watch = self.consensus.status();
        let (role, leader, term) = {
            let status = watch.borrow();
            (status.role, status.leader, Term::new(status.term))
        };
        if role != Role::Leader || term.get() <= self.failed_term.load(Ordering::Acquire) {
            self.lead = None;
            let leader = leader.map(NodeId::new).filter(|id| *id != self.node.id);
            return Err(SubmitError::NotLeader { leader });
        }
        if self.lead.as_ref().is_some_and(|lead| lead.term == term) {
            return Ok(());
        }
        let last = self.chain.last().map_err(|fault| {
            self.node.health.fail(fault.to_string());
            SubmitError::Stopped(fault.to_string())
        })?;
        let time = BlockTime::start(self.node.clock.agreed(), self.node.clock.monotonic());
        self.lead = Some(Lead { term, last, time });
        Ok(())
    }

    async fn propose(
        &mut self,
        term: Term,
        link: Link,
        payload: Bytes,
        mut block: Vec<Waiting>,
        slot: OwnedSemaphorePermit,
    ) {
        for waiting in &mut block {
            waiting.share = None;
            if let Some(stages) = &waiting.stages {
                stages.enter(Stage::Commit);
            }
        }
        let (clock, proposed) = (self.node.clock.clone(), self.node.clock.monotonic());
        let (admission, crowd) = (Arc::clone(&self.admission), Arc::clone(&self.crowd));
        lock(&crowd).proposed(block.len());
        self.last_proposed = proposed;
        // Time on the wire is the same for any number of requests, so it says nothing about the wait of one more.
        let work_begins = proposed.saturating_add((self.distance)());
        let proposal = self.consensus.submit(term.get(), payload).await;
        match (&proposal, &mut self.lead) {
            (Ok(_), Some(lead)) => lead.last = Some(link),
            _ => self.lead = None,
        }
        let (failed_term, arrived) = (Arc::clone(&self.failed_term), Arc::clone(&self.arrived));
        tokio::spawn(async move {
            let result = match proposal {
                Ok(proposal) => proposal.timed_outcome().await,
                Err(error) => Err(error),
            };
            match &result {
                Ok(_) => admission.arrived(block.len(), work_begins, clock.monotonic()),
                Err(_) => drop(failed_term.fetch_max(term.get(), Ordering::AcqRel)),
            }
            lock(&crowd).arrived(block.len(), clock.monotonic());
            drop(slot);
            arrived.notify_one();
            finish(block, result);
        });
    }
}

/// Tells every caller in the block what became of its request.
fn finish(block: Vec<Waiting>, result: Result<(Outcome, Duration), ProposeError>) {
    let error = match result {
        Ok((outcome, applied_in)) => {
            let mut outcomes = outcome.requests.iter();
            for waiting in block {
                if let Some(stages) = &waiting.stages {
                    stages.was(Stage::Apply, applied_in);
                }
                // The founding block has no request, and so no outcome of one.
                waiting.tell(Ok(outcomes.next().cloned()));
            }
            return;
        }
        Err(ProposeError::NotLeader { leader }) => SubmitError::NotLeader { leader: leader.map(NodeId::new) },
        Err(ProposeError::OutcomeUnknown) => SubmitError::OutcomeUnknown,
        Err(error @ ProposeError::Stopped) => SubmitError::Stopped(error.to_string()),
    };
    tracing::info!(%error, requests = block.len(), "a block was not applied");
    for waiting in block {
        waiting.tell(Err(error.clone()));
    }
}

/// Smaller requests are cheaper to replicate twice than to keep out of the pipeline.
const LARGE_REQUEST_BYTES: usize = 2 << 20;

/// Waits for the entries in flight, which may hold an earlier attempt, and returns the outcome if one was committed. In case of
/// doubt it returns `None`, and applying the request decides.
async fn earlier_outcome(
    node: &NodeContext,
    consensus: &Consensus,
    request: &Request,
) -> Option<RequestOutcome> {
    let last = consensus.log().bounds().last;
    let leads = |status: &Status| status.role == Role::Leader && status.isolation.is_none();
    let is_leader =
        leads(&*consensus.status().wait_for(|status| status.applied >= last || !leads(status)).await.ok()?);
    if !is_leader || !node.health.is_good() {
        return None;
    }
    let ledger = node.state.view().ledger(&LedgerName::new(&request.ledger).ok()?)?.clone();
    if ledger.dropped().is_some() {
        return None;
    }
    let now = node.clock.agreed().max(ledger.head().time);
    let id = request_id(&request.author, &request.idempotency_key).ok()?;
    let known = host::blocking(move || ledger.request(&id)).await.ok()?.ok()??;
    (now <= known.not_after).then_some(RequestOutcome::Known { index: known.index })
}

/// The block time of one term of leadership.
#[derive(Debug, Clone, Copy)]
pub(super) struct BlockTime {
    last: Micros,
    at: Duration,
}

impl BlockTime {
    /// Starts from the current clocks.
    pub(super) fn start(wall: Micros, monotonic: Duration) -> Self {
        Self { last: wall, at: monotonic }
    }

    /// The time of a block sealed now.
    pub(super) fn next(&mut self, wall: Micros, monotonic: Duration) -> Micros {
        let elapsed = monotonic.saturating_sub(self.at);
        let most = elapsed.saturating_mul(2);
        let most = self.last.get().saturating_add(u64::try_from(most.as_micros()).unwrap_or(u64::MAX));
        let time = wall.get().clamp(self.last.get(), most);
        *self = Self { last: Micros::new(time), at: monotonic };
        self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: u64 = 1_000_000;

    #[test]
    fn follows_a_steady_clock_exactly() {
        let mut time = BlockTime::start(Micros::new(100 * S), Duration::from_secs(5));
        assert_eq!(time.next(Micros::new(101 * S), Duration::from_secs(6)), Micros::new(101 * S));
        assert_eq!(time.next(Micros::new(101 * S + 7), Duration::new(6, 7_000)), Micros::new(101 * S + 7));
    }

    #[test]
    fn a_jump_ahead_is_followed_at_twice_the_speed() {
        let mut time = BlockTime::start(Micros::new(100 * S), Duration::ZERO);
        let jumped = Micros::new(100_000 * S);
        assert_eq!(time.next(jumped, Duration::from_secs(10)), Micros::new(120 * S));
        for step in 0..1_000 {
            time.next(jumped, Duration::from_secs(10) + Duration::from_micros(step));
        }
        assert!(time.last.get() < 121 * S, "many blocks in one moment do not add up: {}", time.last);
    }

    #[test]
    fn never_falls() {
        let mut time = BlockTime::start(Micros::new(100 * S), Duration::ZERO);
        assert_eq!(time.next(Micros::new(7), Duration::from_secs(1)), Micros::new(100 * S));
    }
}
