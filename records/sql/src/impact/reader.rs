//! Supplies the rule with the reads that it asks for, from the copy.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_base::time::clock;
use quorate_client::{Authority, LogIndex, Mark, Revision};
use quorate_core::seal::is_amendment;
use quorate_keys::registry::{ATTESTATION, DIGEST_ALIAS};
use quorate_notary::authorship::Author;
use quorate_notary::rule::{Content, Facts, Write};

use crate::cell::Cell;
use crate::database::Database;
use crate::error::Error;
use crate::rows::Row;
use crate::schema::{HISTORY_COLUMNS, IS_ABOUT_ARTIFACT};

const KEYS_PER_QUERY: usize = 500;

/// The writes in a copy, as a read at its checkpoint would see them.
pub(super) struct Histories<'a> {
    pub(super) database: &'a mut Database,
    /// The time by which values expire. They do so without another block, so it is the present unless the last block is later.
    time: String,
}

impl<'a> Histories<'a> {
    pub(super) async fn new(database: &'a mut Database) -> Result<Self, Error> {
        let rows = database.rows("SELECT time FROM log ORDER BY log_index DESC LIMIT 1", &[]).await?;
        let now = Cell::time(clock::now());
        // Times sort as text.
        let time =
            rows.iter().flatten().chain([&now]).filter_map(Cell::as_str).max().unwrap_or_default().to_owned();
        Ok(Self { database, time })
    }

    /// Passes the puts and deletes of the keys that meet a condition to `visit`, by key and oldest first.
    pub(super) async fn scan(
        &mut self,
        condition: &str,
        parameters: &[Cell],
        mut visit: impl FnMut(String, Write),
    ) -> Result<(), Error> {
        let visit = |key, write, _| {
            visit(key, write);
            Some(())
        };
        self.scan_with("NULL", condition, parameters, visit).await
    }

    /// Like [`Self::scan`], and also passes whether the author of each write could approve artifacts.
    pub(super) async fn scan_with_authority(
        &mut self,
        condition: &str,
        mut visit: impl FnMut(String, Write, bool),
    ) -> Result<(), Error> {
        let salt = "(SELECT meta_salt FROM log WHERE log.ledger = operations.ledger AND log.log_index = operations.log_index)";
        let visit = |key, write, salt| unmarked(&salt).map(|it| visit(key, write, it >= Authority::Approve));
        self.scan_with(salt, condition, &[], visit).await
    }

    /// `visit` also gets the value of the expression `extra`, and returns `None` if that is invalid.
    async fn scan_with(
        &mut self,
        extra: &str,
        condition: &str,
        parameters: &[Cell],
        mut visit: impl FnMut(String, Write, Cell) -> Option<()>,
    ) -> Result<(), Error> {
        let select = format!(
            "SELECT log_index, {HISTORY_COLUMNS}, {extra} FROM operations WHERE {condition} AND operation <> 'erase' ORDER BY key, revision"
        );
        let mut each = |mut row: Row| {
            let extra = row.pop().unwrap_or_default();
            let visited = write(row, &self.time).and_then(|(key, write)| visit(key, write, extra));
            visited.ok_or_else(|| incomplete("operations"))
        };
        self.database.for_each(&select, parameters, &mut each).await
    }

    /// Passes the keys with a prefix to `visit`, once for each operation. It reads only the index of the keys.
    pub(super) async fn keys(&mut self, prefix: &str, mut visit: impl FnMut(&str)) -> Result<(), Error> {
        let mut each = |row: Row| {
            row.iter().filter_map(Cell::as_str).for_each(&mut visit);
            Ok(())
        };
        self.database
            .for_each(&format!("SELECT key FROM operations WHERE {}", has_prefix(prefix)), &[], &mut each)
            .await
    }

    /// The keys with a prefix whose last value has expired.
    pub(super) async fn expired(&mut self, prefix: &str) -> Result<Vec<String>, Error> {
        let condition =
            format!("{} AND expires_at IS NOT NULL AND superseded_at IS NULL", has_prefix(prefix));
        let mut keys = Vec::new();
        let has_lapsed = |write: Write| matches!(write.content, Content::Put { has_lapsed: true, .. });
        self.scan(&condition, &[], |key, write| keys.extend(has_lapsed(write).then_some(key))).await?;
        Ok(keys)
    }

    pub(super) async fn add(&mut self, facts: &mut Facts, keys: BTreeSet<String>) -> Result<(), Error> {
        let is_about_artifact = |key: &String| {
            key.chars().count() == 64
                || [DIGEST_ALIAS, ATTESTATION].iter().any(|it| key.starts_with(it.prefix()))
        };
        let (indexed, others): (Vec<_>, Vec<_>) = keys.into_iter().partition(is_about_artifact);
        // SQLite uses a partial index only for a query that repeats its condition.
        let indexed = indexed.chunks(KEYS_PER_QUERY).map(|keys| (keys, IS_ABOUT_ARTIFACT));
        for (keys, condition) in indexed.chain(others.chunks(KEYS_PER_QUERY).map(|keys| (keys, "true"))) {
            let list = (1..=keys.len()).map(|number| format!("${number}")).collect::<Vec<_>>().join(",");
            let parameters: Vec<_> = keys.iter().map(|key| Cell::text(key)).collect();
            let mut found = BTreeMap::<_, Vec<_>>::new();
            self.scan(&format!("key IN ({list}) AND {condition}"), &parameters, |key, write| {
                found.entry(key).or_default().push(write)
            })
            .await?;
            keys.iter().for_each(|key| facts.add_history(key, found.remove(key).unwrap_or_default()));
        }
        Ok(())
    }

    /// Returns their authors. A transaction that the copy lacks is an error, because a default would give its puts an authority.
    pub(super) async fn add_transactions(
        &mut self,
        facts: &mut Facts,
        indexes: BTreeSet<LogIndex>,
    ) -> Result<BTreeMap<LogIndex, Option<String>>, Error> {
        let mut authors = BTreeMap::new();
        for indexes in Vec::from_iter(indexes).chunks(KEYS_PER_QUERY) {
            let list = indexes.iter().map(|index| index.get().to_string()).collect::<Vec<_>>().join(",");
            let query = format!("SELECT log_index, meta, meta_salt FROM log WHERE log_index IN ({list})");
            let parse = |row: &Row| {
                let authority = unmarked(&row[2])?;
                let author = row[1].as_bytes().and_then(|meta| Author::read(meta, authority));
                Some((LogIndex::new(row[0].as_u64()?), (author, authority)))
            };
            let mut found: BTreeMap<_, _> =
                self.database.rows(&query, &[]).await?.iter().filter_map(parse).collect();
            for index in indexes {
                let (author, authority) = found.remove(index).ok_or_else(|| incomplete("log"))?;
                authors.insert(*index, author.as_ref().map(|it| it.name().to_owned()));
                facts.add_transaction(*index, author, authority);
            }
        }
        Ok(authors)
    }
}

fn incomplete(table: &str) -> Error {
    Error::Modified(format!("a row of the table {table} is missing or incomplete"))
}

fn unmarked(meta_salt: &Cell) -> Option<Authority> {
    Some(Authority::of_unmarked(&meta_salt.as_bytes()?.try_into().ok()?))
}

/// The condition for a prefix of the registry, which ends with a slash. `0` is the next character.
pub(crate) fn has_prefix(prefix: &str) -> String {
    format!("key >= '{prefix}' AND key < '{}0'", prefix.trim_end_matches('/'))
}

fn write(row: Row, now: &str) -> Option<(String, Write)> {
    let [index, key, revision, operation, erased_at, superseded_at, expires_at, attributes, text, bytes] =
        <[Cell; 10]>::try_from(row).ok()?;
    let content = match erased_at.as_u64() {
        _ if operation.as_str()? == "delete" => Content::Delete,
        Some(at) => Content::Erased { at: LogIndex::new(at) },
        None => Content::Put {
            value: Bytes::copy_from_slice(text.as_bytes().or_else(|| bytes.as_bytes())?),
            is_amendment: attributes.as_bytes().is_some_and(is_amendment),
            authority: attributes.as_bytes().and_then(Mark::of).map(Mark::authority),
            has_lapsed: expires_at.as_str().is_some_and(|end| superseded_at != Cell::Null || end <= now),
        },
    };
    let Cell::Text(key) = key else { return None };
    let (index, revision) = (LogIndex::new(index.as_u64()?), Revision::new(revision.as_u64()?));
    Some((key, Write { index, revision, time: None, content }))
}
