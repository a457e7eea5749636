//! One call of the client library, and its answer as the history has it.

use std::time::Duration;

use quorate_client::{
    CertifiedCheckpoint, Error, Ledger, Outcome, Precondition, Query, Read, ReadOptions, Revision,
    Transaction, Value,
};

use crate::history::{Answer, Call, Condition, Found, Write};

/// How long a call may take.
pub const LIMIT: Duration = Duration::from_secs(5);
/// Keys of a page: few, so that a list takes several.
const PAGE: u32 = 3;
/// Writes of a key that are listed.
pub const NEWEST: u32 = 5;

/// Makes a call; a read with these options.
pub async fn ask(ledger: &Ledger, call: &Call, options: ReadOptions) -> Answer {
    let options = options.timeout(LIMIT);
    let answer = match call {
        Call::Commit { writes, conditions } => commit(ledger, writes, conditions).await,
        Call::Get(keys) => get(ledger, keys, options).await,
        Call::Scan(prefix) => scan(ledger, prefix, options).await,
        Call::History(key) => history(ledger, key, options).await,
    };
    answer.unwrap_or_else(|error| failure(&error))
}

async fn commit(ledger: &Ledger, writes: &[Write], conditions: &[Condition]) -> Result<Answer, Error> {
    let mut transaction = Transaction::new().timeout(LIMIT);
    for (key, value) in writes {
        transaction = match value {
            Some(value) => transaction.put(key.clone(), value.clone()),
            None => transaction.delete(key.clone()),
        };
    }
    for Condition { key, revision, .. } in conditions {
        let condition = Precondition::RevisionEquals(key.clone().into(), revision.map(Revision::new));
        transaction = transaction.precondition(condition);
    }
    Ok(Answer::Committed { index: ledger.commit(transaction).await?.index.get() })
}

async fn get(ledger: &Ledger, keys: &[String], options: ReadOptions) -> Result<Answer, Error> {
    let reads = match keys {
        [key] => vec![ledger.get(key, options).await?],
        keys => ledger.get_many(keys, options).await?,
    };
    let checkpoint = reads.first().and_then(|read| read.checkpoint.clone());
    let found = keys.iter().zip(reads).map(|(key, read)| found(key, read)).collect();
    Ok(read_at(checkpoint.as_deref(), found))
}

fn found(key: &str, read: Read<Option<Value>>) -> Found {
    let written = read.written.map(|written| (written.index.get(), written.revision.get()));
    Found { key: key.to_owned(), written, value: read.value.map(|value| text(&value.value)) }
}

/// All pages are as of the first one's size.
async fn scan(ledger: &Ledger, prefix: &str, options: ReadOptions) -> Result<Answer, Error> {
    let mut scan = ledger.scan(Query::Prefix(prefix.into()), options).page_size(PAGE);
    let (mut all, mut first) = (Vec::new(), None);
    while let Some(page) = scan.next_page().await? {
        first = first.or(page.checkpoint);
        all.extend(page.entries.into_iter().map(|entry| Found {
            key: text(&entry.key),
            written: entry.written.map(|written| (written.index.get(), written.revision.get())),
            value: entry.value.map(|value| text(&value.value)),
        }));
    }
    Ok(read_at(first.as_deref(), all))
}

async fn history(ledger: &Ledger, key: &str, options: ReadOptions) -> Result<Answer, Error> {
    let page = ledger.history(key).options(options).page_size(NEWEST).next_page().await?;
    let Some(page) = page else { return Ok(Answer::Wrong("a history without a page".to_owned())) };
    let found = page.entries.into_iter().map(|entry| Found {
        key: key.to_owned(),
        written: Some((entry.index.get(), entry.revision.get())),
        value: entry.value.map(|value| text(&value.value)),
    });
    Ok(read_at(Some(&page.checkpoint), found.collect()))
}

fn read_at(checkpoint: Option<&CertifiedCheckpoint>, found: Vec<Found>) -> Answer {
    match checkpoint.map(CertifiedCheckpoint::checkpoint) {
        Some(checkpoint) => Answer::Read { size: checkpoint.size.get(), root: checkpoint.root, found },
        None => Answer::Wrong("an answer without a checkpoint".to_owned()),
    }
}

/// Text of a key or a value; ours are all text.
pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn failure(error: &Error) -> Answer {
    match error {
        Error::Rejected(rejection) => match &rejection.precondition {
            Some(failed) => {
                Answer::Refused { condition: usize::try_from(failed.number).unwrap_or(usize::MAX) }
            }
            None => Answer::NotDone(error.to_string()),
        },
        Error::Unavailable { outcome: Outcome::Unknown, .. } => Answer::Unknown(error.to_string()),
        Error::Unavailable { outcome: Outcome::NotDone, .. } => Answer::NotDone(error.to_string()),
        other => Answer::Wrong(other.to_string()),
    }
}
