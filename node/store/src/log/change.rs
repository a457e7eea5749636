//! What is written to the log store, and its encoding: `quorate.peer.v1.LogChange`.

use prost::Message;
use quorate_proto::peer::v1::{self as pb, log_change::Change as Kind};

use super::{
    fault::LogFault,
    records::{Record, Records},
    types::{Bounds, LogEntry, LogId, MissingField, Vote},
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Head(Box<Head>),
    Entry(LogEntry),
    Vote(Vote),
    Committed(LogId),
    /// Up to and including this entry.
    Purged(LogId),
    /// After this entry.
    Truncated(Option<LogId>),
    Records(Vec<Record>),
}

/// Begins each segment. It repeats all but the entries, so that older segments can go once those are purged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Head {
    /// Length of the segment before, whose end might otherwise be lost unnoticed.
    pub(super) previous_bytes: u64,
    pub(super) bounds: Bounds,
    pub(super) records: Records,
}

impl Change {
    pub(super) fn message(&self) -> pb::LogChange {
        let kind = match self.clone() {
            Self::Head(head) => Kind::Head(pb::SegmentHead {
                previous_bytes: head.previous_bytes,
                purged: head.bounds.purged.map(Into::into),
                last: head.bounds.last.map(Into::into),
                committed: head.bounds.committed.map(Into::into),
                vote: head.bounds.vote.map(Into::into),
                records: Some(records_message(head.records.with_prefix(b""))),
                records_state: Some(head.records.state().into()),
            }),
            Self::Entry(entry) => Kind::Entry(entry.into()),
            Self::Vote(vote) => Kind::Vote(vote.into()),
            Self::Committed(id) => Kind::Committed(id.into()),
            Self::Purged(id) => Kind::Purged(id.into()),
            Self::Truncated(last) => Kind::Truncated(pb::Truncated { last: last.map(Into::into) }),
            Self::Records(records) => Kind::Records(records_message(records)),
        };
        pb::LogChange { change: Some(kind) }
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let message = pb::LogChange::decode(bytes)?;
        Ok(match message.change.ok_or(DecodeError::UnknownKind)? {
            Kind::Head(head) => Self::Head(Box::new(Head::decode(head)?)),
            Kind::Entry(entry) => Self::Entry(LogEntry::try_from(entry)?),
            Kind::Vote(vote) => Self::Vote(vote.into()),
            Kind::Committed(id) => Self::Committed(id.into()),
            Kind::Purged(id) => Self::Purged(id.into()),
            Kind::Truncated(truncated) => Self::Truncated(truncated.last.map(Into::into)),
            Kind::Records(records) => Self::Records(records_of(records).collect()),
        })
    }
}

impl Head {
    fn decode(head: pb::SegmentHead) -> Result<Self, DecodeError> {
        let bounds = Bounds {
            purged: head.purged.map(Into::into),
            last: head.last.map(Into::into),
            committed: head.committed.map(Into::into),
            vote: head.vote.map(Into::into),
        };
        let values = records_of(head.records.unwrap_or_default()).collect();
        let state = head.records_state.ok_or(DecodeError::NoDigest)?.try_into();
        let records = state.and_then(|state| Records::recover(state, values))?;
        Ok(Self { previous_bytes: head.previous_bytes, bounds, records })
    }
}

fn records_message(records: Vec<Record>) -> pb::DurableRecords {
    let record = |(key, value): Record| pb::DurableRecord { key: key.into(), value };
    pb::DurableRecords { records: records.into_iter().map(record).collect() }
}

fn records_of(message: pb::DurableRecords) -> impl Iterator<Item = Record> {
    message.records.into_iter().map(|record| (record.key.into(), record.value))
}

/// Why the contents of a frame are not a [`Change`].
#[derive(Debug, thiserror::Error)]
pub(super) enum DecodeError {
    #[error(transparent)]
    Protobuf(#[from] prost::DecodeError),
    #[error(transparent)]
    Entry(#[from] MissingField),
    #[error(transparent)]
    Records(#[from] LogFault),
    #[error("it is of no known kind")]
    UnknownKind,
    #[error("it has no digest of its records")]
    NoDigest,
}
