//! Commits transactions. A write is acknowledged only when it is certified.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use chrono::DateTime;
use quorate_client::{LogIndex, Micros, Precondition, PutOptions, Transaction};
use quorate_time::rfc3339;
use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::input::{Call, Data, Decimal, Object};
use super::output::checkpoint;
use crate::problem::Problem;
use crate::web::Document;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Put {
    /// Only within a transaction.
    key: Option<Data>,
    value: Data,
    #[serde(default)]
    content_type: String,
    #[serde(default)]
    attributes: Vec<Object<Attribute>>,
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
struct TransactionBody {
    writes: Vec<Write>,
    #[serde(default)]
    preconditions: Vec<Condition>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Write {
    Put(Object<Box<Put>>),
    Delete(Data),
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
enum Condition {
    Exists(Data),
    Absent(Data),
    RevisionEquals { key: Data, revision: Decimal },
    NotModifiedAfter { key: Data, index: Decimal },
}

impl Put {
    #[expect(clippy::disallowed_methods, reason = "the caller chooses the key")]
    fn add_to(self, transaction: Transaction, key: Vec<u8>) -> Result<Transaction, Problem> {
        let expires_at = self.expires_at.as_deref().map(DateTime::parse_from_rfc3339).transpose();
        let expires_at = expires_at
            .map_err(|_| Problem::invalid("expires_at: expected a time such as 2030-01-01T00:00:00Z"))?;
        let options = PutOptions {
            content_type: Some(self.content_type),
            attributes: self.attributes.into_iter().map(|Object(it)| (it.name, it.value)).collect(),
            // Zero would mean that it never expires.
            expires_at: expires_at.map(|time| Micros::new(time.timestamp_micros().max(1).unsigned_abs())),
        };
        Ok(transaction.put_with(key, self.value.0, options))
    }
}

impl From<Condition> for Precondition {
    fn from(condition: Condition) -> Self {
        match condition {
            Condition::Exists(key) => Self::Exists(key.0.into()),
            Condition::Absent(key) => Self::Absent(key.0.into()),
            Condition::RevisionEquals { key, revision } => Self::at_revision(key.0, revision.0),
            Condition::NotModifiedAfter { key, index } => {
                Self::NotModifiedAfter(key.0.into(), LogIndex::new(index.0))
            }
        }
    }
}

pub(super) async fn put(call: Call) -> Result<Document, Problem> {
    let put: Put = call.body()?;
    if put.key.is_some() {
        return Err(Problem::invalid("body: the key belongs in the path"));
    }
    commit(&call, put.add_to(Transaction::new(), call.target.clone())?).await
}

pub(super) async fn delete(call: Call) -> Result<Document, Problem> {
    commit(&call, Transaction::new().delete(call.target.clone())).await
}

pub(super) async fn transaction(call: Call) -> Result<Document, Problem> {
    let TransactionBody { writes, preconditions } = call.body()?;
    let mut transaction =
        preconditions.into_iter().map(Precondition::from).fold(Transaction::new(), Transaction::precondition);
    let mut keys = BTreeSet::new();
    for (position, write) in writes.into_iter().enumerate() {
        let (key, put) = match write {
            Write::Put(Object(mut put)) => (put.key.take(), Some(put)),
            Write::Delete(key) => (Some(key), None),
        };
        let Data(key) =
            key.ok_or_else(|| Problem::invalid(format!("writes[{position}].put: the key is missing")))?;
        if !keys.insert(key.clone()) {
            return Err(Problem::new(
                StatusCode::CONFLICT,
                "duplicate_key",
                format!("writes[{position}]: a transaction can write each key once"),
            ));
        }
        transaction = match put {
            Some(put) => put.add_to(transaction, key)?,
            None => transaction.delete(key),
        };
    }
    commit(&call, transaction).await
}

async fn commit(call: &Call, transaction: Transaction) -> Result<Document, Problem> {
    let committed = call
        .ledger
        .commit(call.idempotency_key()?.into_iter().fold(transaction, Transaction::idempotency_key))
        .await?;
    Ok(Document(json!({
        "index": committed.index.to_string(),
        "time": rfc3339(committed.time),
        "revisions": committed.revisions.iter().map(ToString::to_string).collect::<Json>(),
        "replayed": committed.known,
        "checkpoint": checkpoint(committed.checkpoint.as_deref()),
    })))
}
