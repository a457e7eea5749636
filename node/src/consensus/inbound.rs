//! Calls of other nodes: checked here, then given to Raft.
//!
//! Openraft trusts its peers. It panics on some messages no correct peer sends, and it takes any entry at or
//! below the commit position for a match. So the checks are made here: envelope, shape, the block guard, and
//! that nothing contradicts what is committed. The last check is made again when Raft has accepted a
//! request, because the commit position may have passed it meanwhile.

use std::{
    collections::VecDeque,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use futures::{
    FutureExt, Stream, StreamExt, future,
    stream::{self, BoxStream},
};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use prost::Message as _;
use quorate_proto::peer::v1 as pb;
use tokio::sync::watch;
use tower::BoxError;

use super::{
    block_guard::{BlockGuard, Guarded},
    codec::{self, CheckedAppend},
    condition::Condition,
    contact::LeaderStream,
    envelope::Envelopes,
    fork_election::ForkElection,
    fork_repair,
    lease::Lease,
    membership::NodeId,
    openraft_state_machine::Raft,
    openraft_types::{TypeConfig, from_raft_vote, to_raft_id},
    peer_transport::{RaftAnswer, RaftHandler},
    read_index::{ReadError, ReadRounds},
    read_quorum,
    refusal::{Refusal, Unauthorised, ensure},
    snapshot_receive::SnapshotReceiver,
    status::Stopped,
};
use crate::{
    activity::Direction,
    host,
    store::log::{LogId, LogStore, Vote},
    sync::lock,
};

/// What answering other nodes needs. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Inbound {
    pub(crate) raft: Raft,
    pub(crate) log: LogStore,
    pub(crate) guard: Arc<dyn BlockGuard>,
    pub(crate) forks: ForkElection,
    pub(crate) envelopes: Envelopes,
    pub(crate) leader_reads: ReadRounds,
    pub(crate) snapshots: SnapshotReceiver,
    /// The last entry that is applied here.
    pub(crate) applied: watch::Receiver<Option<LogId>>,
    /// Ends open streams when consensus stops.
    pub(crate) stopped: Stopped,
    pub(crate) condition: Condition,
    pub(crate) lease: Lease,
    /// The term of the last leader whose block was refused.
    pub(crate) refused_term: Arc<AtomicU64>,
}

/// The requests of one append stream that Raft has not answered yet, and why the stream was refused.
#[derive(Default)]
struct Unanswered {
    /// The ids in each request, in order. They are omitted for a request that does not continue the log.
    ids: VecDeque<Vec<LogId>>,
    refusal: Option<Refusal>,
}

impl Unanswered {
    /// Whether the log will contain an entry once Raft has processed these requests, given whether it `is_in_log` now.
    fn will_hold(&self, id: LogId, is_in_log: bool) -> bool {
        let mut sent = self.ids.iter().flatten();
        sent.clone().all(|sent| codec::fit(*sent, id)) && (is_in_log || sent.any(|sent| *sent == id))
    }
}

type SharedUnanswered = Arc<Mutex<Unanswered>>;

fn with<T>(unanswered: &SharedUnanswered, f: impl FnOnce(&mut Unanswered) -> T) -> T {
    f(&mut lock(unanswered))
}

impl Inbound {
    /// The requests that pass the checks; ends at the first that does not.
    fn checked(
        &self,
        peer: NodeId,
        requests: BoxStream<'static, pb::AppendRequest>,
        unanswered: SharedUnanswered,
    ) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + use<> {
        let state = (self.clone(), requests, unanswered);
        stream::unfold(state, move |(this, mut requests, unanswered)| async move {
            let request = requests.next().await?;
            match this.check_append(peer, request, &unanswered).await {
                Ok(request) => Some((request, (this, requests, unanswered))),
                Err(refusal) => {
                    tracing::warn!(peer, %refusal, "an append request was refused");
                    with(&unanswered, |u| u.refusal = Some(refusal));
                    None
                }
            }
        })
    }

    async fn check_append(
        &self,
        peer: NodeId,
        request: pb::AppendRequest,
        unanswered: &SharedUnanswered,
    ) -> Result<AppendEntriesRequest<TypeConfig>, Refusal> {
        self.envelopes.check(request.envelope.as_ref(), peer)?;
        self.condition.deposed.check_request(peer)?;
        let term = request.vote.map_or(0, |vote| vote.term);
        let bytes = request.encoded_len();
        let prev_block_hash = request.prev_block_hash.clone();
        let mut checked = CheckedAppend::new(request, peer)?;
        if let Some(own) = self.log.bounds().vote.filter(|own| !checked.vote.keeps(own)) {
            // After a restart Raft no longer knows that this node has won its term, and would follow whoever claims it.
            ensure(own.term > term, || {
                format!("node {peer} claims term {term}, which node {} has won", own.node_id)
            })?;
            // Of course its last entries may differ from those of its successor. It only has to be told that there is one.
            let heartbeat = CheckedAppend { entries: Vec::new(), commit: None, ..checked }.into_raft()?;
            with(unanswered, |u| u.ids.push_back(Vec::new()));
            return Ok(heartbeat);
        }
        self.no_contradiction(&checked.ids().collect::<Vec<_>>())?;
        self.no_contradiction(checked.commit.as_slice())?;
        let committed = self.log.bounds().known_committed().max(self.condition.commits.passed());
        let fork = host::in_place(bytes, || {
            fork_repair::first_fork(&checked, &prev_block_hash, committed, &self.log, self.guard.as_ref())
        })?;
        if let Some(fork) = fork {
            Box::pin(fork_repair::discard(&self.raft, checked.vote, fork)).await?;
            if checked.prev == Some(fork) {
                // Raft reports a conflict, and the leader sends earlier entries.
                checked.entries.clear();
            }
        }
        if !checked.entries.is_empty() {
            checked = self.guarded(checked, bytes).await?;
        } else if self.refused_term.load(Ordering::Relaxed) == term && self.guard.awaits_date() {
            // That leader can neither take the block back nor commit anything behind it. Its heartbeats must not keep
            // the others from electing one without it.
            return Err(Refusal::Block("this leader's log has a block that is dated too far ahead".into()));
        }
        with(unanswered, |unanswered| {
            let holds = |id: LogId| unanswered.will_hold(id, self.holds(id));
            let ids = if checked.prev.is_none_or(holds) { checked.ids().collect() } else { Vec::new() };
            let request = self.condition.commits.limit(checked, holds)?.into_raft()?;
            unanswered.ids.push_back(ids);
            Ok(request)
        })
    }

    /// Whether the log contains this entry, or may have contained it before a purge.
    fn holds(&self, id: LogId) -> bool {
        self.log.id_at(id.index) == Some(id)
            || self.log.bounds().purged.is_some_and(|purged| id <= purged && id.index <= purged.index)
    }

    /// Returns the part of a request that has passed the guard and that Raft has yet to see.
    async fn guarded(&self, mut request: CheckedAppend, bytes: usize) -> Result<CheckedAppend, Refusal> {
        let mut result = host::in_place(bytes, || self.guard.check(request.prev, &request.entries));
        loop {
            let position = match result.map_err(|error| self.refuse_entries(request.vote, error))? {
                Guarded::Passed => return Ok(request),
                Guarded::Unlinked => break,
                Guarded::Unsettled { position } => position,
            };
            let prefix = CheckedAppend { entries: request.entries.drain(..position).collect(), ..request };
            let last = prefix.entries.last().map(|entry| entry.id).or(prefix.prev);
            if !Box::pin(self.settle(prefix, last)).await? {
                break;
            }
            request.prev = last;
            result = host::in_place(bytes, || self.guard.check_settled(request.prev, &request.entries));
        }
        // Raft tells the leader of the conflict. It must not get the entries: by its turn, the log may have `prev`.
        Ok(CheckedAppend { entries: Vec::new(), ..request })
    }

    /// Appends entries up to `last`, and waits until the committed ones are applied. Returns whether Raft accepted them.
    async fn settle(&self, prefix: CheckedAppend, last: Option<LogId>) -> Result<bool, Refusal> {
        // The commit position counts only once the entries are in the log, so it is sent again after them.
        let notice = CheckedAppend { prev: last, entries: Vec::new(), ..prefix };
        let mut committed = None;
        for request in [prefix, notice] {
            let request = self.condition.commits.limit(request, |id| self.holds(id))?;
            committed = request.commit.min(last);
            if self.raft.append_entries(request.into_raft()?).await.map_err(|_| Refusal::Stopped)?.is_err() {
                return Ok(false);
            }
        }
        let mut applied = self.applied.clone();
        tokio::select! {
            biased;
            reached = applied.wait_for(|applied| *applied >= committed) => reached.map(|_| true).map_err(|_| Refusal::Stopped),
            _ = self.stopped.clone().wait() => Err(Refusal::Stopped),
        }
    }

    fn refuse_entries(&self, leader: Vote, error: BoxError) -> Refusal {
        self.refused_term.store(leader.term, Ordering::Relaxed);
        if error.is::<Unauthorised>() {
            // Refusing only its heartbeats would not do: with the longer log, it would win the next election.
            tracing::error!(leader = leader.node_id, %error, "the leader sent an unauthorised entry, and is deposed");
            self.condition.deposed.set(leader.node_id, true);
        }
        Refusal::Block(error)
    }

    fn answer(
        &self,
        peer: NodeId,
        result: AppendResult<TypeConfig>,
        unanswered: &SharedUnanswered,
    ) -> Result<pb::AppendResponse, Refusal> {
        let ids = with(unanswered, |u| u.ids.pop_front()).unwrap_or_default();
        if result.is_ok() {
            self.no_contradiction(&ids)?;
        }
        if let Err(AppendError::Conflict { log_id, .. }) = &result {
            self.condition.conflict.fetch_max(log_id.index, Ordering::Relaxed);
        }
        Ok(codec::append_response(self.envelopes.to(peer), *self.applied.borrow(), result))
    }

    /// The position for a follower's read, which is confirmed here only if the follower cannot do that.
    async fn read_position(
        &self,
        request: &pb::ReadIndexRequest,
    ) -> Result<pb::read_index_response::Result, ReadError> {
        use pb::read_index_response::Result as Out;
        // A follower is usually asked only for its term, and Raft need not be woken for that.
        let follows =
            self.log.bounds().vote.filter(|vote| vote.committed && vote.node_id != self.condition.node);
        if let Some(vote) = follows {
            return Err(ReadError::NotLeader { leader: Some(vote.node_id) });
        }
        if request.sender_confirms
            && let Some(read) = read_quorum::unconfirmed(&self.raft).await
        {
            // The follower must apply up to the position, and a commit notice may be held back.
            if request.committed.map(LogId::from) < read.position.map(LogId::from) {
                self.raft.trigger().heartbeat().await.map_err(|_| ReadError::Stopped)?;
            }
            return Ok(Out::Unconfirmed(read));
        }
        Ok(Out::ReadLogId(self.leader_reads.ask().await?.into()))
    }

    /// Refuses ids that differ from what is committed here. Of a purged position, only the latest term that it can have is known.
    fn no_contradiction(&self, ids: &[LogId]) -> Result<(), Refusal> {
        let bounds = self.log.bounds();
        let Some(committed) = bounds.known_committed() else {
            return Ok(());
        };
        for theirs in ids.iter().take_while(|id| id.index <= committed.index) {
            let is_older = |purged: &LogId| theirs.index <= purged.index && purged.term < theirs.term;
            let ours = self.log.id_at(theirs.index).or(bounds.purged.filter(is_older));
            if let Some(ours) = ours.filter(|ours| ours != theirs) {
                tracing::error!(%ours, %theirs, "a leader contradicts what is committed here");
                return Err(Refusal::Contradiction { ours, theirs: *theirs });
            }
        }
        Ok(())
    }
}

impl RaftHandler for Inbound {
    fn append(
        &self,
        peer: NodeId,
        requests: BoxStream<'static, pb::AppendRequest>,
    ) -> BoxStream<'static, Result<pb::AppendResponse, Refusal>> {
        let unanswered = SharedUnanswered::default();
        let (contact, stopped) = (LeaderStream(self.condition.contact.clone()), self.stopped.clone().wait());
        let checked =
            self.checked(peer, requests.take_until(stopped.boxed()).boxed(), Arc::clone(&unanswered));
        let accepted = self.raft.stream_append(checked.inspect(move |_| contact.heard()).boxed());
        let this = self.clone();
        let after = Arc::clone(&unanswered);
        let answers = accepted.map(move |result| match result {
            Ok(result) => this.answer(peer, result, &after),
            Err(_) => Err(Refusal::Stopped),
        });
        let refusal = stream::once(future::lazy(move |_| with(&unanswered, |u| u.refusal.take())));
        let ended = refusal.filter_map(|refusal| future::ready(refusal.map(Err)));
        // The first error ends the stream.
        let mut failed = false;
        let until_error = move |item: &Result<_, _>| {
            let go_on = !failed;
            failed = item.is_err();
            future::ready(go_on)
        };
        answers.chain(ended).take_while(until_error).boxed()
    }

    fn vote(&self, peer: NodeId, request: pb::VoteRequest) -> RaftAnswer<'_, pb::VoteResponse> {
        let answer = async move {
            self.envelopes.check(request.envelope.as_ref(), peer)?;
            self.condition.deposed.check_request(peer)?;
            let leader = self.log.bounds().vote.map_or(0, |own| own.node_id);
            let mut vote = codec::checked_vote(&request, peer, leader)?;
            // Raft compares the logs, so the candidate is credited with the entries that do not count.
            let disregarded = self.forks.disregarded_end(request.committed_block.as_ref());
            vote.last_log_id = vote.last_log_id.max(disregarded.map(to_raft_id));
            let answer =
                if request.pre_vote { self.raft.pre_vote(vote).await } else { self.raft.vote(vote).await };
            let mut answer = answer.map_err(|_| Refusal::Stopped)?;
            if request.pre_vote && self.lease.is_restored(from_raft_vote(&answer.vote).term) {
                answer.vote_granted = false;
            }
            // Read after the vote, which ends the commits of the previous leader.
            let committed_block = self.forks.committed_block();
            Ok(pb::VoteResponse { committed_block, ..codec::vote_response(self.envelopes.to(peer), &answer) })
        };
        answer.boxed()
    }

    fn offer_snapshot(&self, peer: NodeId, offer: pb::SnapshotOffer) -> RaftAnswer<'_, pb::SnapshotAnswer> {
        let answer = async move {
            self.condition.deposed.check_request(peer)?;
            self.condition.contact.heard();
            let result = self.snapshots.offered(peer, offer).await?;
            Ok(pb::SnapshotAnswer { envelope: Some(self.envelopes.to(peer)), result: Some(result) })
        };
        answer.boxed()
    }

    fn install_snapshot(
        &self,
        peer: NodeId,
        chunks: BoxStream<'static, pb::SnapshotChunk>,
    ) -> RaftAnswer<'_, pb::SnapshotResponse> {
        let contact = self.condition.contact.clone();
        let deposed = self.condition.deposed.clone();
        let chunks = chunks.take_while(move |_| future::ready(!deposed.contains(peer)));
        let chunks = chunks.inspect(move |_| contact.heard()).boxed();
        let answer = async move {
            let received = self.snapshots.receive(peer, chunks).await;
            let vote =
                received.inspect_err(|refusal| tracing::warn!(peer, %refusal, "a snapshot was refused"))?;
            Ok(pb::SnapshotResponse { envelope: Some(self.envelopes.to(peer)), vote: Some(vote.into()) })
        };
        answer.boxed()
    }

    fn read_index(
        &self,
        peer: NodeId,
        request: pb::ReadIndexRequest,
    ) -> RaftAnswer<'_, pb::ReadIndexResponse> {
        use pb::read_index_response::Result as Out;
        let answer = async move {
            self.envelopes.check(request.envelope.as_ref(), peer)?;
            // A read triggers heartbeats, which an isolated leader pauses so that it can be replaced.
            let position = tokio::select! {
                biased;
                isolation = self.condition.isolated() => Err(isolation.into()),
                position = self.read_position(&request) => position,
            };
            let result = match position {
                Ok(position) => position,
                Err(ReadError::Stopped) => return Err(Refusal::Stopped),
                Err(ReadError::NotLeader { leader }) => {
                    Out::NotLeader(pb::NotLeader { leader: leader.unwrap_or(0) })
                }
                Err(ReadError::NoQuorum | ReadError::Isolated(_) | ReadError::Peer(_)) => {
                    Out::NotLeader(pb::NotLeader { leader: 0 })
                }
            };
            let term = Some(read_quorum::own_term(&self.log));
            Ok(pb::ReadIndexResponse { envelope: Some(self.envelopes.to(peer)), result: Some(result), term })
        };
        answer.boxed()
    }

    fn ask_room(&self, peer: NodeId, request: pb::RoomRequest) -> RaftAnswer<'_, pb::RoomResponse> {
        let checked = self.envelopes.check(request.envelope.as_ref(), peer);
        let vitals = self.condition.vitals.get();
        let fitness = vitals.map(|vitals| vitals.fitness()).unwrap_or_default();
        let millis = |time: std::time::Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        // A leader of an earlier release does not check whether its successor has caught up.
        let is_catching_up =
            self.snapshots.transfers.now().iter().any(|one| one.direction == Direction::Received);
        let answer = checked.map(|()| pb::RoomResponse {
            envelope: Some(self.envelopes.to(peer)),
            has_room: self.condition.candidacy.is_willing()
                && !is_catching_up
                && vitals.is_some_and(|vitals| !vitals.disk().is_low()),
            last_log_id: self.log.bounds().last.map(Into::into),
            delay_ms: vitals.map(|vitals| millis(vitals.delay().worst)),
            quorum_round_trip_ms: fitness.quorum_round_trip.map(millis),
            is_certifying: fitness.is_certifying,
            clock_us: vitals.map(|vitals| vitals.clock().now().get()),
        });
        future::ready(answer.map_err(Into::into)).boxed()
    }

    fn transfer_leader(
        &self,
        peer: NodeId,
        request: pb::TransferLeaderRequest,
    ) -> RaftAnswer<'_, pb::TransferLeaderResponse> {
        let answer = async move {
            self.envelopes.check(request.envelope.as_ref(), peer)?;
            self.condition.deposed.check_request(peer)?;
            if request.from_leader.is_some_and(|vote| vote.node_id == self.condition.node) {
                self.condition.takeovers.grant(&self.raft, peer, &request).await?;
                return Ok(codec::transfer_response(self.envelopes.to(peer), Ok(())));
            }
            let transfer = codec::checked_transfer(&request, peer)?;
            // A transfer postpones automatic ones, so a node that only claims to lead must not count.
            if request.from_leader == self.log.bounds().vote.map(Into::into) {
                self.condition.candidacy.note_transfer();
            }
            let answer = self.raft.handle_transfer_leader(transfer).await.map_err(|_| Refusal::Stopped)?;
            Ok(codec::transfer_response(self.envelopes.to(peer), answer))
        };
        answer.boxed()
    }
}
