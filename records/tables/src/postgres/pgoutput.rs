//! Parses the streaming replication protocol, and the messages of version 1 of `pgoutput` within it.

use bytes::Buf as _;

/// PostgreSQL counts time from the year 2000. This is that instant, in microseconds since 1970.
const EPOCH: i64 = 946_684_800_000_000;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Message<'a> {
    /// Everything that committed before `lsn` was sent.
    Keepalive {
        lsn: i64,
        wants_reply: bool,
    },
    /// `lsn` is that of the commit record.
    Begin {
        lsn: i64,
        xid: u32,
    },
    /// `end` follows the commit record. `delay` is how long after the commit the server sent this, in microseconds.
    Commit {
        lsn: i64,
        end: i64,
        time: i64,
        delay: i64,
    },
    Relation {
        oid: u32,
        name: String,
        columns: Vec<&'a str>,
    },
    /// `old` is `None` unless the whole old row was sent.
    Change {
        oid: u32,
        action: Action,
        old: Option<Vec<Value<'a>>>,
        new: Vec<Value<'a>>,
    },
    Truncate(Vec<u32>),
    Logical {
        is_transactional: bool,
        prefix: &'a str,
        content: &'a [u8],
    },
    /// The name of a type or of a replication origin.
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Insert,
    Update,
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    Null,
    /// A TOAST value that the update did not change. Only the old row has it.
    Unchanged,
    Text(&'a str),
}

pub(crate) fn parse(mut data: &[u8]) -> Option<Message<'_>> {
    let data = &mut data;
    let (tag, lsn) = (data.try_get_u8().ok()?, data.try_get_i64().ok()?);
    match tag {
        b'k' => Some(Message::Keepalive { lsn, wants_reply: *data.get(8)? == 1 }),
        b'w' => {
            take(data, 8)?;
            let sent = data.try_get_i64().ok()?;
            logical(data, sent)
        }
        _ => None,
    }
}

fn logical<'a>(data: &mut &'a [u8], sent: i64) -> Option<Message<'a>> {
    Some(match data.try_get_u8().ok()? {
        b'B' => {
            let lsn = data.try_get_i64().ok()?;
            take(data, 8)?;
            Message::Begin { lsn, xid: data.try_get_u32().ok()? }
        }
        b'C' => {
            take(data, 1)?;
            let (lsn, end, time) =
                (data.try_get_i64().ok()?, data.try_get_i64().ok()?, data.try_get_i64().ok()?);
            Message::Commit { lsn, end, time: time.saturating_add(EPOCH), delay: sent.saturating_sub(time) }
        }
        b'R' => {
            let oid = data.try_get_u32().ok()?;
            let name = format!("{}.{}", string(data)?, string(data)?);
            take(data, 1)?;
            let count = data.try_get_u16().ok()?;
            let column = |_| {
                take(data, 1)?;
                let name = string(data)?;
                take(data, 8).map(|_| name)
            };
            Message::Relation { oid, name, columns: (0..count).map(column).collect::<Option<_>>()? }
        }
        b'I' => change(data, Action::Insert)?,
        b'U' => change(data, Action::Update)?,
        b'D' => change(data, Action::Delete)?,
        b'T' => {
            let count = data.try_get_u32().ok()?;
            take(data, 1)?;
            Message::Truncate((0..count).map(|_| data.try_get_u32().ok()).collect::<Option<_>>()?)
        }
        b'M' => {
            let is_transactional = take(data, 9)?.first() == Some(&1);
            Message::Logical { is_transactional, prefix: string(data)?, content: counted(data)? }
        }
        b'O' | b'Y' => Message::Other,
        _ => return None,
    })
}

fn change<'a>(data: &mut &'a [u8], action: Action) -> Option<Message<'a>> {
    let oid = data.try_get_u32().ok()?;
    let (mut old, mut new) = (None, Vec::new());
    while let Ok(tag) = data.try_get_u8() {
        let values = tuple(data)?;
        match tag {
            b'O' => old = Some(values),
            b'N' => new = values,
            b'K' => {}
            _ => return None,
        }
    }
    Some(Message::Change { oid, action, old, new })
}

fn tuple<'a>(data: &mut &'a [u8]) -> Option<Vec<Value<'a>>> {
    let count = data.try_get_u16().ok()?;
    let value = |_| match data.try_get_u8().ok()? {
        b'n' => Some(Value::Null),
        b'u' => Some(Value::Unchanged),
        b't' => str::from_utf8(counted(data)?).ok().map(Value::Text),
        _ => None,
    };
    (0..count).map(value).collect()
}

fn take<'a>(data: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    data.split_off(..length)
}

fn counted<'a>(data: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(data.try_get_u32().ok()?).ok()?;
    take(data, length)
}

fn string<'a>(data: &mut &'a [u8]) -> Option<&'a str> {
    let text = take(data, data.iter().position(|byte| *byte == 0)?)?;
    take(data, 1)?;
    str::from_utf8(text).ok()
}

/// Lets the server discard its log before `lsn`.
pub(crate) fn status_update(lsn: i64, wants_reply: bool) -> Vec<u8> {
    let lsn = lsn.to_be_bytes();
    [b"r".as_slice(), &lsn, &lsn, &lsn, &[0; 8], &[u8::from(wants_reply)]].concat()
}

/// Returns whether the input is a message. None may cause a panic.
#[cfg(feature = "fuzzing")]
pub fn fuzz(data: &[u8]) -> bool {
    parse(data).is_some()
}
