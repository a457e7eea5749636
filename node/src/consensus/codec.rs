//! Raft's messages: those of `quorate.peer.v1` to and from those of openraft. Peers are untrusted input: what is
//! missing, out of order or impossible is [`Malformed`], and never reaches openraft.

use openraft::raft;
use quorate_proto::peer::v1 as pb;

use crate::store::log::{LogEntry, LogId, Vote, next_index};

use super::{
    openraft_types::{
        TypeConfig, from_raft_entry, from_raft_id, from_raft_vote, to_raft_entry, to_raft_id, to_raft_vote,
    },
    refusal::{Malformed, ensure, need},
};

/// No cluster counts that far, and openraft overflows when it adds one to the largest term or index.
const LARGEST: u64 = u64::MAX / 2;

pub(super) fn possible_vote(vote: pb::Vote) -> Result<Vote, Malformed> {
    ensure(vote.term <= LARGEST, || format!("no term is as large as {}", vote.term))?;
    Ok(vote.into())
}

pub(super) fn possible_id(id: LogId) -> Result<LogId, Malformed> {
    ensure(id.term.max(id.index) <= LARGEST, || format!("no log reaches the entry {id}"))?;
    Ok(id)
}

fn optional_id(id: Option<pb::LogId>) -> Result<Option<LogId>, Malformed> {
    id.map(|id| possible_id(id.into())).transpose()
}

/// Whether one log can have both entries.
pub(super) fn fit(one: LogId, other: LogId) -> bool {
    one.index.cmp(&other.index) == one.cmp(&other)
}

pub(crate) fn append_request(
    envelope: pb::Envelope,
    request: raft::AppendEntriesRequest<TypeConfig>,
) -> pb::AppendRequest {
    pb::AppendRequest {
        envelope: Some(envelope),
        vote: Some(from_raft_vote(&request.vote).into()),
        prev_log_id: request.prev_log_id.as_ref().map(|id| from_raft_id(id).into()),
        entries: request.entries.into_iter().map(|entry| from_raft_entry(entry).into()).collect(),
        leader_commit: request.leader_commit.as_ref().map(|id| from_raft_id(id).into()),
        ..Default::default()
    }
}

/// An append request in the types of the node, after the checks every correct leader passes.
#[derive(Clone, Debug)]
pub(crate) struct CheckedAppend {
    pub(crate) vote: Vote,
    pub(crate) prev: Option<LogId>,
    pub(crate) entries: Vec<LogEntry>,
    pub(crate) commit: Option<LogId>,
}

impl CheckedAppend {
    /// Checks a request that node `from` sent: it is the leader of the vote's term, and the entries follow
    /// `prev` one by one, terms never falling and never above its own.
    pub(crate) fn new(request: pb::AppendRequest, from: u64) -> Result<Self, Malformed> {
        let vote = possible_vote(need(request.vote, "vote")?)?;
        ensure(vote.committed && vote.node_id == from, || {
            format!("node {from} appends with the vote: {vote}")
        })?;
        let prev = optional_id(request.prev_log_id)?;
        let mut entries = Vec::with_capacity(request.entries.len());
        let mut before = prev;
        for entry in request.entries {
            let entry = LogEntry::try_from(entry)?;
            let follows =
                entry.id.index == next_index(before) && before.is_none_or(|b| entry.id.term >= b.term);
            ensure(follows && entry.id.term <= vote.term, || {
                format!("entry {} does not follow {before:?} in term {}", entry.id, vote.term)
            })?;
            before = Some(possible_id(entry.id)?);
            entries.push(entry);
        }
        let commit = optional_id(request.leader_commit)?;
        ensure(prev.max(commit).is_none_or(|id| id.term <= vote.term), || {
            format!("a position later than its own term {}", vote.term)
        })?;
        let checked = Self { vote, prev, entries, commit };
        if let Some(commit) = commit {
            ensure(checked.ids().all(|id| fit(id, commit)), || {
                format!("the committed entry {commit} is not of the log that is sent")
            })?;
        }
        Ok(checked)
    }

    /// `prev`, followed by the ids of the entries.
    pub(crate) fn ids(&self) -> impl Iterator<Item = LogId> {
        self.prev.into_iter().chain(self.entries.iter().map(|entry| entry.id))
    }

    pub(crate) fn into_raft(self) -> Result<raft::AppendEntriesRequest<TypeConfig>, Malformed> {
        Ok(raft::AppendEntriesRequest {
            vote: to_raft_vote(self.vote),
            prev_log_id: self.prev.map(to_raft_id),
            entries: self.entries.into_iter().map(to_raft_entry).collect::<Result<_, _>>()?,
            leader_commit: self.commit.map(to_raft_id),
        })
    }
}

pub(crate) fn append_response(
    envelope: pb::Envelope,
    applied: Option<LogId>,
    result: raft::AppendResult<TypeConfig>,
) -> pb::AppendResponse {
    use pb::append_response::Result as Out;
    let out = match result {
        Ok(matching) => {
            Out::Accepted(pb::AppendAccepted { matching: matching.map(|id| from_raft_id(&id).into()) })
        }
        Err(raft::AppendError::Conflict { log_id, .. }) => Out::Conflict(from_raft_id(&log_id).into()),
        Err(raft::AppendError::HigherVote(vote)) => Out::HigherVote(from_raft_vote(&vote).into()),
    };
    let applied_index = Some(applied.map_or(0, |id| id.index));
    pb::AppendResponse { envelope: Some(envelope), result: Some(out), applied_index }
}

/// The answer to the request that covered `(prev, last]`: it must speak of exactly that.
pub(crate) fn append_result(
    response: pb::AppendResponse,
    prev: Option<LogId>,
    last: Option<LogId>,
) -> Result<raft::AppendResult<TypeConfig>, Malformed> {
    use pb::append_response::Result as In;
    match need(response.result, "result")? {
        In::Accepted(accepted) => {
            let matching: Option<LogId> = accepted.matching.map(Into::into);
            ensure(matching == last, || format!("accepted {matching:?} in answer to {last:?}"))?;
            Ok(Ok(matching.map(to_raft_id)))
        }
        In::Conflict(id) => {
            let id: LogId = id.into();
            ensure(prev == Some(id), || format!("conflict at {id} in answer to {prev:?}"))?;
            Ok(Err(raft::AppendError::Conflict { log_id: to_raft_id(id), hint: None }))
        }
        In::HigherVote(vote) => Ok(Err(raft::AppendError::HigherVote(to_raft_vote(possible_vote(vote)?)))),
    }
}

pub(crate) fn vote_request(
    envelope: pb::Envelope,
    request: &raft::VoteRequest<TypeConfig>,
    pre_vote: bool,
) -> pb::VoteRequest {
    pb::VoteRequest {
        envelope: Some(envelope),
        vote: Some(from_raft_vote(&request.vote).into()),
        last_log_id: request.last_log_id.as_ref().map(|id| from_raft_id(id).into()),
        pre_vote,
        leadership_transfer: request.leadership_transfer_from.is_some(),
        committed_block: None,
    }
}

/// A vote request that node `from` sent for itself. `leader` is the node that the receiver follows.
pub(crate) fn checked_vote(
    request: &pb::VoteRequest,
    from: u64,
    leader: u64,
) -> Result<raft::VoteRequest<TypeConfig>, Malformed> {
    let vote = possible_vote(need(request.vote, "vote")?)?;
    ensure(!vote.committed && vote.node_id == from, || format!("node {from} asks for the vote: {vote}"))?;
    let last = optional_id(request.last_log_id)?;
    ensure(last.is_none_or(|last| last.term <= vote.term), || {
        format!("its log ends in a later term than {}", vote.term)
    })?;
    let mut out = raft::VoteRequest::new(to_raft_vote(vote), last.map(to_raft_id));
    // The message does not name the leader that authorized the transfer, but it can only be the one of the previous term.
    let previous = Vote { term: vote.term.saturating_sub(1), node_id: leader, committed: true };
    out.leadership_transfer_from = request.leadership_transfer.then(|| to_raft_vote(previous));
    Ok(out)
}

pub(crate) fn vote_response(
    envelope: pb::Envelope,
    response: &raft::VoteResponse<TypeConfig>,
) -> pb::VoteResponse {
    pb::VoteResponse {
        envelope: Some(envelope),
        vote: Some(from_raft_vote(&response.vote).into()),
        granted: response.vote_granted,
        last_log_id: response.last_log_id.as_ref().map(|id| from_raft_id(id).into()),
        committed_block: None,
    }
}

pub(crate) fn vote_result(response: pb::VoteResponse) -> Result<raft::VoteResponse<TypeConfig>, Malformed> {
    let vote = possible_vote(need(response.vote, "vote")?)?;
    let last = optional_id(response.last_log_id)?;
    Ok(raft::VoteResponse::new(to_raft_vote(vote), last.map(to_raft_id), response.granted))
}

pub(crate) fn transfer_request(
    envelope: pb::Envelope,
    request: &raft::TransferLeaderRequest<TypeConfig>,
) -> pb::TransferLeaderRequest {
    pb::TransferLeaderRequest {
        envelope: Some(envelope),
        from_leader: Some(from_raft_vote(request.from_leader()).into()),
        to_node_id: *request.to_node_id(),
        last_log_id: request.last_log_id().map(|id| from_raft_id(id).into()),
    }
}

/// A hand-over that node `from`, the leader of the vote's term, asked for.
pub(crate) fn checked_transfer(
    request: &pb::TransferLeaderRequest,
    from: u64,
) -> Result<raft::TransferLeaderRequest<TypeConfig>, Malformed> {
    let vote = possible_vote(need(request.from_leader, "from_leader")?)?;
    ensure(vote.committed && vote.node_id == from, || {
        format!("node {from} hands over with the vote: {vote}")
    })?;
    let last = optional_id(request.last_log_id)?;
    Ok(raft::TransferLeaderRequest::new(to_raft_vote(vote), request.to_node_id, last.map(to_raft_id)))
}

pub(crate) fn transfer_response(
    envelope: pb::Envelope,
    response: raft::TransferLeaderResponse<TypeConfig>,
) -> pb::TransferLeaderResponse {
    use pb::transfer_leader_response::Result as Out;
    let out = match response {
        Ok(()) => Out::Accepted(pb::Blank {}),
        Err(raft::TransferLeaderError::VoteChanged { actual, .. }) => {
            Out::VoteChanged(from_raft_vote(&actual).into())
        }
        Err(raft::TransferLeaderError::LogNotFlushed { actual, .. }) => {
            Out::NotFlushed(pb::LogNotFlushed { actual: actual.map(|id| from_raft_id(&id).into()) })
        }
    };
    pb::TransferLeaderResponse { envelope: Some(envelope), result: Some(out) }
}

pub(crate) fn transfer_result(
    response: pb::TransferLeaderResponse,
    request: &raft::TransferLeaderRequest<TypeConfig>,
) -> Result<raft::TransferLeaderResponse<TypeConfig>, Malformed> {
    use pb::transfer_leader_response::Result as In;
    Ok(match need(response.result, "result")? {
        In::Accepted(_) => Ok(()),
        In::VoteChanged(vote) => Err(raft::TransferLeaderError::VoteChanged {
            expected: *request.from_leader(),
            actual: to_raft_vote(vote.into()),
        }),
        In::NotFlushed(found) => Err(raft::TransferLeaderError::LogNotFlushed {
            expected: request.last_log_id().copied(),
            actual: found.actual.map(|id| to_raft_id(id.into())),
        }),
    })
}
