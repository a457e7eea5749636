//! Commits transactions. A write is acknowledged only when it is certified.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use chrono::DateTime;
use quorate_base::time::rfc3339;
use quorate_client::{
    CertifiedCheckpoint, CheckpointOptions, Committed, Error as ClientError, KeyState, LogIndex, Micros,
    Precondition, PutOptions, ReadOptions, Revision, Transaction,
};
use quorate_core::entry::MAX_KEY_LEN;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::conditions::{Conditions, ETag, IF_MATCH, precondition_failed};
use super::input::{Call, Data, Object, decimal, nonzero};
use super::output::checkpoint;
use crate::problem::Problem;
use crate::web::Document;

/// 0001-01-01T00:00:00Z in Unix seconds, which is the zero value of a time in Go and .NET.
const ZERO_TIME: i64 = -62_135_596_800;
/// A conditional write is sent again only if the key has changed and the conditions still hold.
const MAX_ATTEMPTS: usize = 8;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Put {
    /// Only within a transaction.
    key: Option<Data>,
    value: Option<Data>,
    content_type: Option<String>,
    attributes: Option<Vec<Object<Attribute>>>,
    expires_at: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Attribute {
    name: String,
    value: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TransactionBody {
    writes: Vec<Object<Write>>,
    preconditions: Option<Vec<Object<Condition>>>,
}

/// Exactly one member is set. This is not an enum, because generated clients also send the others.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Write {
    put: Option<Object<Box<Put>>>,
    delete: Option<Data>,
}

/// Exactly one member is set, as in [`Write`].
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Condition {
    exists: Option<Data>,
    absent: Option<Data>,
    revision_equals: Option<Object<RevisionEquals>>,
    not_modified_after: Option<Object<NotModifiedAfter>>,
}

/// Numbers are strings, because JavaScript's numbers cannot hold 64 bits.
#[derive(Deserialize, Default, PartialEq)]
#[serde(deny_unknown_fields)]
struct RevisionEquals {
    key: Data,
    revision: String,
}

#[derive(Deserialize, Default, PartialEq)]
#[serde(deny_unknown_fields)]
struct NotModifiedAfter {
    key: Data,
    index: String,
}

impl Put {
    /// `path` leads from the body to this object.
    #[expect(clippy::disallowed_methods, reason = "the caller chooses the key")]
    fn add_to(self, transaction: Transaction, key: Bytes, path: &str) -> Result<Transaction, Problem> {
        let invalid = |field: &str, problem: &str| Problem::invalid_field(format!("{path}{field}"), problem);
        let Data(value) =
            self.value.ok_or_else(|| invalid("value", "it is missing; an empty value is \"\""))?;
        let expires_at = self.expires_at.as_deref().map(DateTime::parse_from_rfc3339).transpose();
        let expires_at = expires_at
            .map_err(|_| invalid("expires_at", "expected a time such as 2030-01-01T00:00:00Z"))?
            .filter(|time| time.timestamp() != ZERO_TIME);
        let options = PutOptions {
            content_type: Some(self.content_type.unwrap_or_default()),
            attributes: self.attributes.into_iter().flatten().map(|Object(it)| (it.name, it.value)).collect(),
            // Zero would mean that it never expires.
            expires_at: expires_at.map(|time| Micros::new(time.timestamp_micros().max(1).unsigned_abs())),
        };
        Ok(transaction.put_with(key, value, options))
    }
}

impl Condition {
    fn parse(self, path: &str) -> Result<Precondition, Problem> {
        let key = |member: &str, key| checked_key(format!("{path}.{member}"), key);
        let number = |member: &str, text: &str| {
            let invalid =
                || Problem::invalid_field(format!("{path}.{member}"), "expected a string of 1 to 18 digits");
            decimal(text).ok_or_else(invalid)
        };
        let Self { exists, absent, revision_equals, not_modified_after } = self;
        match (nonzero(exists), nonzero(absent), nonzero(revision_equals), nonzero(not_modified_after)) {
            (Some(it), None, None, None) => Ok(Precondition::Exists(key("exists", it)?)),
            (None, Some(it), None, None) => Ok(Precondition::Absent(key("absent", it)?)),
            (None, None, Some(Object(it)), None) => Ok(Precondition::at_revision(
                key("revision_equals.key", it.key)?,
                number("revision_equals.revision", &it.revision)?,
            )),
            (None, None, None, Some(Object(it))) => Ok(Precondition::NotModifiedAfter(
                key("not_modified_after.key", it.key)?,
                LogIndex::new(number("not_modified_after.index", &it.index)?),
            )),
            _ => Err(Problem::invalid_field(
                path,
                "expected exactly one of exists, absent, revision_equals and not_modified_after, with a key",
            )),
        }
    }
}

fn checked_key(field: String, Data(key): Data) -> Result<Bytes, Problem> {
    if !(1..=MAX_KEY_LEN).contains(&key.len()) {
        return Err(Problem::invalid_field(
            field,
            format!("a key has 1 to {MAX_KEY_LEN} bytes, not {}", key.len()),
        ));
    }
    Ok(key.into())
}

pub(super) async fn put(call: Call) -> Result<Response, Problem> {
    let mut put: Put = call.body()?;
    if nonzero(put.key.take()).is_some() {
        return Err(Problem::invalid_field("key", "the key belongs in the path"));
    }
    let key = checked_key("key".to_owned(), Data(call.target.clone()))?;
    let transaction = put.add_to(Transaction::new(), key.clone(), "")?;
    let committed =
        commit_key(&call, key, transaction).await.map_err(|it| it.relative_to("writes[0].put."))?;
    let tag = committed.revisions.first().map(|it| ETag::new(*it, committed.checkpoint.as_deref()).header());
    Ok((tag, result(&committed)).into_response())
}

pub(super) async fn delete(call: Call) -> Result<Document, Problem> {
    let key = checked_key("key".to_owned(), Data(call.target.clone()))?;
    Ok(result(&commit_key(&call, key.clone(), Transaction::new().delete(key)).await?))
}

pub(super) async fn transaction(call: Call) -> Result<Document, Problem> {
    let transaction = parse_transaction(call.body()?)?;
    Ok(result(&call.ledger.commit(with_idempotency_key(&call, transaction)?).await?))
}

pub(super) fn parse_transaction(body: TransactionBody) -> Result<Transaction, Problem> {
    let TransactionBody { writes, preconditions } = body;
    let mut transaction = Transaction::new();
    for (position, Object(condition)) in preconditions.into_iter().flatten().enumerate() {
        transaction = transaction.precondition(condition.parse(&format!("preconditions[{position}]"))?);
    }
    let mut keys = BTreeSet::new();
    for (position, Object(write)) in writes.into_iter().enumerate() {
        let path = format!("writes[{position}]");
        let (key, put) = match (write.put, nonzero(write.delete)) {
            (Some(Object(mut put)), None) => {
                (checked_key(format!("{path}.put.key"), put.key.take().unwrap_or_default())?, Some(put))
            }
            (None, Some(key)) => (checked_key(format!("{path}.delete"), key)?, None),
            _ => return Err(Problem::invalid_field(path, "expected either put, or delete with a key")),
        };
        if !keys.insert(key.clone()) {
            let detail = format!("{path}: a transaction can write each key once");
            return Err(Problem::new(StatusCode::CONFLICT, "duplicate_key", detail).about(path));
        }
        transaction = match put {
            Some(put) => put.add_to(transaction, key, &format!("{path}.put."))?,
            None => transaction.delete(key),
        };
    }
    Ok(transaction)
}

fn with_idempotency_key(call: &Call, transaction: Transaction) -> Result<Transaction, Problem> {
    Ok(call.idempotency_key()?.into_iter().fold(transaction, Transaction::idempotency_key))
}

/// What the caller may know about a key before a conditional write.
struct Observed {
    checkpoint: Option<Arc<CertifiedCheckpoint>>,
    /// The revision of the value. An erased value has one, as it does in a precondition.
    revision: Option<Revision>,
    is_erased: bool,
}

async fn observe(call: &Call, key: &[u8]) -> Result<Observed, ClientError> {
    match call.ledger.get(key, ReadOptions::new()).await {
        Ok(read) => {
            let is_erased = matches!(read.state, KeyState::Erased { .. });
            let revision = read.written.filter(|_| is_erased || read.value.is_some()).map(|it| it.revision);
            Ok(Observed { checkpoint: read.checkpoint, revision, is_erased })
        }
        // The role `writer` cannot read. A rejection tells it the state of the key.
        Err(ClientError::Denied { .. }) => {
            let checkpoint = call.ledger.checkpoint(CheckpointOptions::latest()).await?;
            Ok(Observed { checkpoint: Some(checkpoint), revision: None, is_erased: false })
        }
        Err(error) => Err(error),
    }
}

/// Commits the write of one key, atomically with the request's conditional headers.
async fn commit_key(call: &Call, key: Bytes, transaction: Transaction) -> Result<Committed, Problem> {
    let transaction = with_idempotency_key(call, transaction)?;
    let conditions = call.conditions()?;
    if conditions.is_empty() {
        return Ok(call.ledger.commit(transaction).await?);
    }
    let observed = observe(call, &key).await?;
    let failed_header = |revision: Option<Revision>| {
        if conditions.has_if_match() && observed.is_erased && revision == observed.revision {
            return Some(IF_MATCH);
        }
        conditions.failed_header(revision.map(|it| ETag::new(it, observed.checkpoint.as_deref())).as_ref())
    };
    let mut revision = observed.revision;
    for _ in 0..MAX_ATTEMPTS {
        let preconditions = match failed_header(revision) {
            None => unchanged(&conditions, &key, revision),
            // This cannot commit. It is still sent, so that a replay gets its first result and a caller without the role gets 403.
            Some(_) => vec![Precondition::Exists(key.clone()), Precondition::Absent(key.clone())],
        };
        let attempt = preconditions.into_iter().fold(transaction.clone(), Transaction::precondition);
        let result = call.ledger.commit(attempt).await;
        let state = match &result {
            Err(ClientError::Rejected(rejection)) => rejection.precondition,
            _ => None,
        };
        let Some(state) = state else { return Ok(result?) };
        revision = state.revision.filter(|_| state.exists);
        if let Some(header) = failed_header(revision) {
            return Err(precondition_failed(header));
        }
    }
    Err(Problem::overloaded("other requests keep changing the key, and nothing was written; try again"))
}

/// The preconditions under which the conditions have the same result as for this revision.
fn unchanged(conditions: &Conditions, key: &Bytes, revision: Option<Revision>) -> Vec<Precondition> {
    match revision {
        None => vec![Precondition::Absent(key.clone())],
        // A value expires without a new revision.
        Some(_) if conditions.names_tags() => {
            vec![Precondition::Exists(key.clone()), Precondition::RevisionEquals(key.clone(), revision)]
        }
        Some(_) => vec![Precondition::Exists(key.clone())],
    }
}

fn result(committed: &Committed) -> Document {
    Document(json!({
        "index": committed.index.to_string(),
        "time": rfc3339(committed.time),
        "revisions": committed.revisions.iter().map(ToString::to_string).collect::<Json>(),
        "replayed": committed.known,
        "checkpoint": checkpoint(committed.checkpoint.as_deref()),
    }))
}
