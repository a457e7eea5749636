//! Counts the messages in a request without decoding it. Two bytes of an empty message take over a hundred in memory.

/// The limit for records, attributes and their values together.
pub(super) const MAX_MESSAGES: usize = 1_000_000;
/// As in the decoder.
const MAX_DEPTH: usize = 100;

#[derive(Clone, Copy)]
enum Kind {
    Request,
    ResourceLogs,
    ScopeLogs,
    Scope,
    Record,
    /// A resource or a list of keys and values.
    Pairs,
    Pair,
    Value,
    Array,
}

impl Kind {
    /// The kind of message in a field, as in `messages`.
    const fn field(self, number: usize) -> Option<Self> {
        Some(match (self, number) {
            (Self::Request, 1) => Self::ResourceLogs,
            (Self::ResourceLogs, 1) | (Self::Value, 6) => Self::Pairs,
            (Self::ResourceLogs, 2) => Self::ScopeLogs,
            (Self::ScopeLogs, 1) => Self::Scope,
            (Self::ScopeLogs, 2) => Self::Record,
            (Self::Scope, 3) | (Self::Record, 6) | (Self::Pairs, 1) => Self::Pair,
            (Self::Record, 5) | (Self::Pair, 2) | (Self::Array, 1) => Self::Value,
            (Self::Value, 5) => Self::Array,
            _ => return None,
        })
    }
}

/// An upper bound, which is all that small requests need. It is `None` if the request is malformed.
pub(super) fn in_protobuf(body: &[u8]) -> Option<usize> {
    if body.len() / 2 <= MAX_MESSAGES { Some(body.len() / 2) } else { count(body, Kind::Request, 0) }
}

/// An upper bound: every message starts with a bracket.
pub(super) fn in_json(body: &[u8]) -> usize {
    if body.len() <= MAX_MESSAGES {
        body.len()
    } else {
        body.iter().filter(|byte| matches!(byte, b'{' | b'[')).count()
    }
}

fn count(mut bytes: &[u8], kind: Kind, depth: usize) -> Option<usize> {
    let varint = |bytes: &mut &[u8]| prost::decode_length_delimiter(bytes).ok();
    let mut messages = 1;
    while !bytes.is_empty() {
        let tag = varint(&mut bytes)?;
        let length = match tag & 7 {
            0 => varint(&mut bytes).map(|_| 0)?,
            1 => 8,
            2 if depth < MAX_DEPTH => varint(&mut bytes)?,
            5 => 4,
            _ => return None,
        };
        let content = bytes.split_off(..length)?;
        if let Some(inner) = kind.field(tag >> 3) {
            messages += count(content, inner, depth + 1)?;
        }
    }
    Some(messages)
}
