//! The encoding of a transcript: a sequence of responses, each with the question that it answers. Nothing here is verified.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use prost::encoding::{WireType, decode_key, decode_varint};
use quorate_core::display;
use quorate_core::position::{LogIndex, TreeSize};

use crate::error::{Error, UNPROVEN};

const MAX_PARTS: usize = 1_000_000;
/// A node sends no longer response.
const MAX_RESPONSE: usize = 40 << 20;
/// An empty message has two bytes, and takes hundreds once it is decoded. A page of 1,000 keys has about 50,000 fields.
const MAX_FIELDS: usize = 400_000;
/// Repeated messages lie no deeper than this in a response, and the contents of values lie deeper.
const COUNTED_DEPTH: usize = 3;

/// The type of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub(super) enum Kind {
    /// The checkpoint as of which the ledger is read.
    Point = 0,
    /// A later checkpoint, with the proof that it extends that one.
    Checkpoint = 1,
    Leaf = 2,
    Key = 3,
    Scan = 4,
    History = 5,
    Transaction = 6,
}

/// A request, without what does not change its meaning, such as the size of a page.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Question {
    pub(super) kind: Kind,
    /// A log index, or the size of a checkpoint.
    pub(super) at: u64,
    pub(super) subject: Bytes,
}

#[derive(Debug, Clone)]
pub(crate) struct Response {
    /// The size of the checkpoint under which it is proven.
    pub(super) size: TreeSize,
    /// The message, without that checkpoint.
    pub(super) bytes: Bytes,
    /// Who is blamed if it fails verification.
    pub(super) from: Arc<str>,
}

/// The responses about one ledger. In this order, similar proofs are adjacent, so they compress well.
pub(crate) type Parts = BTreeMap<Question, Response>;

#[derive(Message)]
struct Part {
    #[prost(string, tag = "1")]
    ledger: String,
    #[prost(int32, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    at: u64,
    #[prost(bytes = "bytes", tag = "4")]
    subject: Bytes,
    #[prost(uint64, tag = "5")]
    size: u64,
    #[prost(bytes = "bytes", tag = "6")]
    response: Bytes,
}

impl Question {
    pub(super) const POINT: Self = Self { kind: Kind::Point, at: 0, subject: Bytes::new() };

    pub(super) fn new(kind: Kind, at: LogIndex, subject: impl Into<Bytes>) -> Self {
        Self { kind, at: at.get(), subject: subject.into() }
    }

    pub(super) const fn checkpoint(size: TreeSize) -> Self {
        Self { kind: Kind::Checkpoint, at: size.get(), subject: Bytes::new() }
    }

    pub(super) fn leaf(index: LogIndex, size: TreeSize) -> Self {
        Self::new(Kind::Leaf, index, size.to_be_bytes().to_vec())
    }
}

impl fmt::Display for Question {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            Kind::Point => f.write_str("a checkpoint"),
            Kind::Checkpoint => write!(f, "the checkpoint of size {}", self.at),
            Kind::Leaf => write!(f, "leaf {}", self.at),
            Kind::Key => write!(f, "the key {}", display::key(&self.subject)),
            Kind::Scan => f.write_str("a range of keys"),
            Kind::History => f.write_str("the history of a key"),
            Kind::Transaction => write!(f, "transaction {}", self.at),
        }
    }
}

impl Response {
    pub(super) fn new(size: TreeSize, message: &impl Message, from: &Arc<str>) -> Self {
        Self { size, bytes: message.encode_to_vec().into(), from: Arc::clone(from) }
    }

    pub(super) fn decode<M: Message + Default>(&self) -> Result<M, Error> {
        if self.bytes.len() > MAX_RESPONSE || count_fields(&self.bytes, COUNTED_DEPTH) > MAX_FIELDS {
            return Err(unproven("a response is larger than any that a node sends"));
        }
        M::decode(self.bytes.clone()).map_err(|error| unproven(format!("a response is malformed: {error}")))
    }
}

/// An upper bound on the fields that a decoder meets down to this depth. Every string is taken for a message, as far as it parses.
fn count_fields(mut bytes: &[u8], depth: usize) -> usize {
    let mut count = 0;
    while count <= MAX_FIELDS
        && !bytes.is_empty()
        && let Ok((_, wire_type)) = decode_key(&mut bytes)
    {
        let length = match wire_type {
            WireType::Varint => decode_varint(&mut bytes).ok().map(|_| 0),
            WireType::LengthDelimited => decode_varint(&mut bytes).ok().and_then(|it| it.try_into().ok()),
            WireType::SixtyFourBit => Some(8),
            WireType::ThirtyTwoBit => Some(4),
            WireType::StartGroup | WireType::EndGroup => Some(0),
        };
        let Some((field, rest)) = length.and_then(|length| bytes.split_at_checked(length)) else { break };
        let is_entered = wire_type == WireType::LengthDelimited && depth > 1;
        count += 1 + if is_entered { count_fields(field, depth - 1) } else { 0 };
        bytes = rest;
    }
    count
}

/// The transcript does not prove what was asked. No caller has a fallback for this error.
pub(crate) fn unproven(message: impl Into<String>) -> Error {
    Error::rejected(UNPROVEN, "", message.into())
}

/// Appends the parts of one ledger.
pub(super) fn encode(ledger: &str, parts: &Parts, to: &mut Vec<u8>) {
    for (Question { kind, at, subject }, response) in parts {
        let part = Part {
            ledger: ledger.to_owned(),
            kind: (*kind).into(),
            at: *at,
            subject: subject.clone(),
            size: response.size.get(),
            response: response.bytes.clone(),
        };
        to.extend(part.encode_length_delimited_to_vec());
    }
}

/// The parts of each ledger. The responses stay encoded until they are asked for.
pub(crate) fn decode(mut bytes: Bytes) -> Result<BTreeMap<String, Parts>, Error> {
    const MAX_LEDGERS: usize = 16;
    let from: Arc<str> = "the file".into();
    let mut ledgers = BTreeMap::<String, Parts>::new();
    for _ in 0..MAX_PARTS {
        if bytes.is_empty() || ledgers.len() > MAX_LEDGERS {
            break;
        }
        let part = Part::decode_length_delimited(&mut bytes)
            .map_err(|error| unproven(format!("a part is malformed: {error}")))?;
        let kind = Kind::try_from(part.kind).map_err(|_| unproven("a part has an unknown type"))?;
        let question = Question { kind, at: part.at, subject: part.subject };
        let response = Response { size: TreeSize::new(part.size), bytes: part.response, from: from.clone() };
        if ledgers.entry(part.ledger).or_default().insert(question, response).is_some() {
            return Err(unproven("it has two responses to one request"));
        }
    }
    match bytes.is_empty() {
        true => Ok(ledgers),
        false => Err(unproven(format!("it has more than {MAX_PARTS} parts or {MAX_LEDGERS} ledgers"))),
    }
}
