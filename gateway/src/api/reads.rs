//! Reads keys, histories and transactions. A cursor holds the whole position, so any gateway can serve the next page.

use axum::http::StatusCode;
use axum::http::header::CACHE_CONTROL;
use axum::response::{IntoResponse as _, Response};
use chrono::DateTime;
use quorate_base::time::clock;
use quorate_base::time::rfc3339;
use quorate_client::{Entry, KeyState, LogIndex, Micros, OpKind, Query, Read};
use quorate_core::answer::KeyRange;
use serde_json::{Value as Json, json};

use super::conditions::{ETag, IF_NONE_MATCH, precondition_failed};
use super::input::{Call, as_of, decimal};
use super::output::{checkpoint, item};
use crate::problem::Problem;
use crate::web::{Document, TEXT, response};

const POSITION: &str = "a log index, or a time such as 2026-12-01T09:30:00Z";

/// A position in the log.
#[derive(Clone, Copy)]
enum Position {
    Index(u64),
    Time(Micros),
}

impl Position {
    fn parse(text: &str) -> Option<Self> {
        decimal(text).map(Self::Index).or_else(|| {
            // The plus sign of an offset arrives as a space unless the caller has encoded it.
            let time = DateTime::parse_from_rfc3339(text)
                .or_else(|_| DateTime::parse_from_rfc3339(&text.replace(' ', "+")));
            Some(Self::Time(Micros::new(u64::try_from(time.ok()?.timestamp_micros()).unwrap_or(0))))
        })
    }
}

/// The log index as of which to read: that of the cursor, or else that of the parameter `at`. If `at` is a time, also the time by
/// which values have expired.
async fn read_position(call: &Call, cursor: Option<u64>) -> Result<(Option<u64>, Option<Micros>), Problem> {
    match call.parameter("at", POSITION, Position::parse)? {
        None => Ok((cursor, None)),
        Some(Position::Index(index)) => Ok((cursor.or(Some(index)), None)),
        Some(Position::Time(time)) => {
            let index = match cursor {
                Some(index) => index,
                None => call.ledger.index_at(time).await?.get(),
            };
            Ok((Some(index), Some(time.min(clock::now()))))
        }
    }
}

/// The transaction that a path names: by its log index, or as the last one at or before a time.
async fn transaction_index(call: &Call) -> Result<LogIndex, Problem> {
    match Position::parse(&String::from_utf8_lossy(&call.target)) {
        Some(Position::Index(index)) => Ok(LogIndex::new(index)),
        Some(Position::Time(time)) => Ok(call.ledger.transaction_index_at(time).await?),
        None => Err(Problem::invalid_field("index", format!("expected {POSITION}"))),
    }
}

/// Conditions are tested only after a verified read, because a value can expire or be erased without a new revision.
pub(super) async fn get(call: Call) -> Result<Response, Problem> {
    let conditions = call.conditions()?;
    let key = call.target.as_slice();
    let (at, expiry_time) = read_position(&call, None).await?;
    let read = expiry_time.into_iter().fold(call.ledger.get(key, as_of(at)).await?, Read::at_time);
    let Some(value) = &read.value else {
        let reason = match read.state {
            KeyState::NeverWritten | KeyState::Present => "never_written",
            KeyState::Deleted => "deleted",
            KeyState::Expired => "expired",
            KeyState::Erased { .. } => "erased",
        };
        return Err(Problem::new(
            StatusCode::NOT_FOUND,
            reason,
            format!("the key has no value, as proven at size {}", read.size),
        ));
    };
    let tag = ETag::new(value.revision, read.checkpoint.as_deref());
    match conditions.failed_header(Some(&tag)) {
        Some(IF_NONE_MATCH) => {
            return Ok(
                (StatusCode::NOT_MODIFIED, tag.header(), [(CACHE_CONTROL, "no-store")]).into_response()
            );
        }
        Some(header) => return Err(precondition_failed(header)),
        None => {}
    }
    let mut body = item(key, OpKind::Put, value.index, value.revision, Some(value));
    body["checkpoint"] = checkpoint(read.checkpoint.as_deref());
    Ok((tag.header(), Document(body)).into_response())
}

pub(super) async fn scan(call: Call) -> Result<Document, Problem> {
    let limit = call.limit()?;
    let reverse = call.flag("reverse")?;
    let cursor = call.parameter("cursor", "the next_cursor of the previous page", |text| {
        let (index, key) = text.split_once('.')?;
        Some((decimal(index)?, hex::decode(key).ok().filter(|key| !key.is_empty())?))
    })?;
    let (at, expiry_time) = read_position(&call, cursor.as_ref().map(|(index, _)| *index)).await?;
    let prefix = call.bytes("prefix").unwrap_or_default();
    let (first, end) = (prefix.to_vec(), KeyRange::prefix(prefix).end().map(<[u8]>::to_vec));
    let query = match cursor {
        None => Query::Prefix(first),
        Some((_, key)) if key.strip_prefix(prefix).is_none_or(<[u8]>::is_empty) => {
            return Err(Problem::not_found("the cursor belongs to a scan of another prefix").about("cursor"));
        }
        Some((_, key)) if reverse => Query::Range { first, end: Some(key) },
        Some((_, key)) => Query::Range { first: key, end },
    };
    // One more key shows whether there is a next page. Deleted keys count towards the limit, which bounds the work for a page.
    let scan = call.ledger.scan(query, as_of(at)).with_absent().page_size((u32::from(limit) + 1).min(1_000));
    let mut scan = if reverse { scan.reverse() } else { scan };
    let (mut entries, mut at, mut certified) = (Vec::<Entry>::new(), at, None);
    let next = loop {
        let Some(page) = scan.next_page().await? else { break None };
        at = at.or(page.size.last_index().map(LogIndex::get));
        certified = page.checkpoint;
        // A node ends a page early if its values are large, and so does the gateway.
        let length = if entries.is_empty() { limit.into() } else { entries.len() };
        entries.extend(page.entries);
        if entries.len() > length {
            // A range includes its first key and excludes its end.
            let boundary = entries[length - usize::from(reverse)].key.clone();
            entries.truncate(length);
            break Some(boundary);
        }
    };
    let items =
        entries.iter().filter(|entry| matches!(entry.state, KeyState::Present | KeyState::Erased { .. }));
    let items = items.filter_map(|entry| {
        let written = entry
            .written
            .filter(|it| it.expires_at.zip(expiry_time).is_none_or(|(expiry, time)| expiry > time));
        written.map(|it| item(&entry.key, OpKind::Put, it.index, it.revision, entry.value.as_ref()))
    });
    Ok(Document(json!({
        "items": items.collect::<Json>(),
        "next_cursor": at.zip(next).map(|(at, next)| format!("{at}.{}", hex::encode(next))),
        "checkpoint": checkpoint(certified.as_deref()),
    })))
}

pub(super) async fn history(call: Call) -> Result<Document, Problem> {
    let key = call.target.as_slice();
    let (at, _) = read_position(&call, call.index("cursor")?).await?;
    let mut history = call.ledger.history(key).options(as_of(at)).page_size(call.limit()?.into());
    let (writes, certified) = history.next_page().await?.map(|page| (page.entries, page.checkpoint)).unzip();
    let writes = writes.unwrap_or_default();
    let items = writes.iter().map(|write| {
        let mut item = item(key, write.kind, write.index, write.revision, write.value.as_ref());
        item["time"] = write.time.map(rfc3339).into();
        item
    });
    let next =
        writes.last().filter(|oldest| oldest.revision.get() > 1).and_then(|oldest| oldest.index.previous());
    Ok(Document(json!({
        "items": items.collect::<Json>(),
        "next_cursor": next.map(|index| index.to_string()),
        "checkpoint": checkpoint(certified.as_deref()),
    })))
}

pub(super) async fn receipt(call: Call) -> Result<Response, Problem> {
    let receipt = call.ledger.receipt_for(transaction_index(&call).await?).await?;
    Ok(response(TEXT, receipt.to_string()))
}

pub(super) async fn transaction(call: Call) -> Result<Document, Problem> {
    let index = transaction_index(&call).await?;
    let transaction = call.ledger.transaction(index).await?;
    let writes =
        transaction.operations.iter().map(|it| item(&it.key, it.kind, index, it.revision, it.value.as_ref()));
    Ok(Document(json!({
        "index": index.to_string(),
        "time": rfc3339(transaction.time),
        "author": transaction.author,
        "writes": writes.collect::<Json>(),
    })))
}
