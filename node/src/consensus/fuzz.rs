//! Fuzzing of Raft's messages: what is accepted is possible, and the same after its way through openraft's types.

use std::{
    collections::BTreeSet,
    path::{Component, Path},
};

use openraft::raft::TransferLeaderRequest;
use prost::Message;
use quorate_proto::peer::v1 as pb;

use super::{
    codec::{self, CheckedAppend},
    membership::{Member, Membership, decode_membership, encode_membership},
    openraft_types::to_raft_vote,
    snapshot_files::PART,
    snapshot_receive::check_header,
};
use crate::{
    fuzz::Decoder,
    store::log::{LogEntry, LogId, Payload, Vote},
};

const SENDER: u64 = 1;
const LEADS: Vote = Vote { term: 3, node_id: SENDER, committed: true };
const PREV: LogId = LogId { term: 2, index: 6 };
const LAST: LogId = LogId { term: 3, index: 9 };

/// # Panics
/// The targets do, at a finding.
pub fn decoders() -> [Decoder; 2] {
    let (vote, last) = (Some(LEADS.into()), Some(LAST.into()));
    let asks = Some(Vote { committed: false, ..LEADS }.into());
    let members = [1, 2, 4].map(|id| (id, Member { peer_address: format!("n{id}:1"), ..Member::default() }));
    let membership =
        encode_membership(&Membership { configs: vec![[1, 2].into(), [2].into()], members: members.into() });
    let payloads = [Payload::Blank, Payload::Block("block".into()), Payload::Membership(membership.clone())];
    let entries =
        (7..).zip(payloads).map(|(index, payload)| LogEntry { id: LogId { index, ..LAST }, payload });
    let (prev_log_id, entries) = (Some(PREV.into()), entries.map(Into::into).collect());
    let accepted = pb::append_response::Result::Accepted(pb::AppendAccepted { matching: last });
    let changed = pb::transfer_leader_response::Result::VoteChanged(LEADS.into());
    let messages = vec![
        pb::AppendRequest { vote, prev_log_id, entries, leader_commit: last, ..Default::default() }
            .encode_to_vec(),
        pb::AppendResponse { result: Some(accepted), ..Default::default() }.encode_to_vec(),
        pb::VoteRequest { vote: asks, last_log_id: last, ..Default::default() }.encode_to_vec(),
        pb::VoteResponse { vote, granted: true, last_log_id: last, ..Default::default() }.encode_to_vec(),
        pb::TransferLeaderRequest { envelope: None, from_leader: vote, to_node_id: 2, last_log_id: last }
            .encode_to_vec(),
        pb::TransferLeaderResponse { envelope: None, result: Some(changed) }.encode_to_vec(),
    ];
    let file = |name: &str| pb::SnapshotFile { name: name.to_owned(), size: 4, sha256: vec![7; 32].into() };
    let offer = pb::SnapshotHeader {
        vote,
        meta: Some(pb::SnapshotMeta { last_log_id: last, membership_log_id: prev_log_id, membership }),
        files: ["a", "b", "1.sst"].map(file).into(),
        notes: vec!["note".to_owned()],
    };
    [
        Decoder { name: "raft-messages", seeds: messages, accepts: messages_of_all_kinds },
        Decoder {
            name: "snapshot-offer",
            seeds: vec![offer.encode_to_vec()],
            accepts: |input| header(input).is_some(),
        },
    ]
}

fn messages_of_all_kinds(input: &[u8]) -> bool {
    let kinds = [append, append_answer, vote, vote_answer, transfer, transfer_answer];
    kinds.map(|read| read(input)).iter().any(Option::is_some)
}

fn append(input: &[u8]) -> Option<()> {
    let sent = pb::AppendRequest::decode(input).ok()?;
    let checked = CheckedAppend::new(sent.clone(), SENDER).ok()?;
    let again = codec::append_request(pb::Envelope::default(), checked.into_raft().ok()?);
    assert_eq!(
        (again.vote, again.prev_log_id, again.leader_commit),
        (sent.vote, sent.prev_log_id, sent.leader_commit)
    );
    assert_eq!(again.entries.len(), sent.entries.len());
    for (again, sent) in again.entries.iter().zip(&sent.entries) {
        use pb::entry::Payload::Membership;
        assert_eq!(again.log_id, sent.log_id);
        match (&again.payload, &sent.payload) {
            // Fields that this release does not know are dropped.
            (Some(Membership(again)), Some(Membership(sent))) => {
                assert_eq!(decode_membership(again), decode_membership(sent))
            }
            (again, sent) => assert_eq!(again, sent),
        }
    }
    let vote = sent.vote.expect("an append has a vote");
    assert!(vote.committed && vote.node_id == SENDER);
    let ids: Vec<_> =
        sent.prev_log_id.into_iter().chain(sent.entries.iter().filter_map(|entry| entry.log_id)).collect();
    assert!(sent.prev_log_id.is_some() || ids.first().is_none_or(|first| first.index == 0));
    assert!(
        ids.is_sorted_by(|one, next| one.term <= next.term && one.index.checked_add(1) == Some(next.index))
    );
    assert!(ids.iter().chain(&sent.leader_commit).all(|id| id.term <= vote.term));
    Some(())
}

fn append_answer(input: &[u8]) -> Option<()> {
    use pb::append_response::Result::{Accepted, Conflict, HigherVote};
    let sent = pb::AppendResponse::decode(input).ok()?;
    let result = codec::append_result(sent.clone(), Some(PREV), Some(LAST)).ok()?;
    assert_eq!(codec::append_response(pb::Envelope::default(), None, result).result, sent.result);
    match sent.result? {
        Accepted(accepted) => assert_eq!(accepted.matching, Some(LAST.into())),
        Conflict(id) => assert_eq!(id, PREV.into()),
        HigherVote(_) => {}
    }
    Some(())
}

fn vote(input: &[u8]) -> Option<()> {
    let sent = pb::VoteRequest::decode(input).ok()?;
    let again = codec::vote_request(
        pb::Envelope::default(),
        &codec::checked_vote(&sent, SENDER, 2).ok()?,
        sent.pre_vote,
    );
    assert!(sent.vote.is_some_and(|vote| !vote.committed && vote.node_id == SENDER));
    assert_eq!(again, pb::VoteRequest { envelope: again.envelope.clone(), committed_block: None, ..sent });
    Some(())
}

fn vote_answer(input: &[u8]) -> Option<()> {
    let sent = pb::VoteResponse::decode(input).ok()?;
    let again = codec::vote_response(pb::Envelope::default(), &codec::vote_result(sent.clone()).ok()?);
    assert_eq!(again, pb::VoteResponse { envelope: again.envelope.clone(), committed_block: None, ..sent });
    Some(())
}

fn transfer(input: &[u8]) -> Option<()> {
    let sent = pb::TransferLeaderRequest::decode(input).ok()?;
    let again =
        codec::transfer_request(pb::Envelope::default(), &codec::checked_transfer(&sent, SENDER).ok()?);
    assert!(sent.from_leader.is_some_and(|vote| vote.committed && vote.node_id == SENDER));
    assert_eq!(again, pb::TransferLeaderRequest { envelope: again.envelope.clone(), ..sent });
    Some(())
}

fn transfer_answer(input: &[u8]) -> Option<()> {
    let sent = pb::TransferLeaderResponse::decode(input).ok()?;
    let asked = TransferLeaderRequest::new(to_raft_vote(LEADS), 2, None);
    let result = codec::transfer_result(sent.clone(), &asked).ok()?;
    assert_eq!(codec::transfer_response(pb::Envelope::default(), result).result, sent.result);
    Some(())
}

/// Each file gets a place of its own in the receiving directory.
fn header(input: &[u8]) -> Option<()> {
    let header = pb::SnapshotHeader::decode(input).ok()?;
    let (vote, position) = check_header(&header, SENDER).ok()?;
    assert!(vote.committed && vote.node_id == SENDER);
    let last = position.last.expect("a snapshot has a position");
    assert!(position.membership.is_none_or(|(id, _)| id <= last));
    let mut places = BTreeSet::new();
    for pb::SnapshotFile { name, .. } in &header.files {
        assert!(Path::new(name).components().eq([Component::Normal(name.as_ref())]), "{name:?}");
        assert!(!name.ends_with(PART) && places.insert(name), "{name:?}");
    }
    Some(())
}
