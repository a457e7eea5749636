//! The tables of a capture, as the catalog last described them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::writer::Writer;
use crate::definition::Definition;
use crate::error::Error;
use crate::format::{Record, table_key};
use crate::name::TableName;
use crate::postgres::catalog::{Publication, Table};
use crate::row::to_json;

/// How one table is captured.
#[derive(Debug, Clone)]
pub struct TableOptions {
    /// The table.
    pub name: TableName,
    /// Whether every update, deletion and truncation is a finding.
    pub append_only: bool,
    /// The columns that never reach the ledger.
    pub excluded: Vec<String>,
}

/// What the capture stores about a table once it has a baseline.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Stored {
    oid: u32,
    /// The number of every column that has had an excluded name, so that renaming it does not put its values into the ledger.
    excluded: BTreeMap<String, BTreeSet<i16>>,
}

pub(super) struct Captured<'a> {
    pub(super) options: &'a TableOptions,
    stored: Stored,
    pub(super) has_baseline: bool,
    pub(super) definition: Option<Definition>,
    /// Whether this session has recorded `definition`. Each one does, so a later ledger of a trail can be read on its own.
    is_recorded: bool,
    generated: Vec<String>,
}

impl<'a> Captured<'a> {
    pub(super) async fn open(options: &'a TableOptions, writer: &Writer) -> Result<Self, Error> {
        let stored: Option<Stored> = writer.read(&table_key(&options.name)).await?;
        Ok(Self {
            options,
            has_baseline: stored.is_some(),
            stored: stored.unwrap_or_default(),
            definition: None,
            is_recorded: false,
            generated: Vec::new(),
        })
    }

    pub(super) const fn oid(&self) -> u32 {
        self.stored.oid
    }

    /// Finds the excluded columns. Returns their present names, and what to store.
    fn resolve(&self, table: &Table) -> Result<(Vec<String>, Stored), Error> {
        let TableOptions { name, excluded, .. } = self.options;
        let mut stored = Stored { oid: table.oid, excluded: BTreeMap::new() };
        for column in excluded {
            let known = self.stored.excluded.get(column).filter(|_| self.stored.oid == table.oid);
            let mut numbers = known.cloned().unwrap_or_default();
            numbers.extend(table.attributes.iter().filter(|it| it.name == *column).map(|it| it.number));
            if numbers.is_empty() {
                return Err(Error::Invalid(format!("the table {name} has no column {column} to leave out")));
            }
            stored.excluded.insert(column.clone(), numbers);
        }
        let is_excluded = |number| stored.excluded.values().any(|it| it.contains(&number));
        let names = table.attributes.iter().filter(|it| is_excluded(it.number)).map(|it| it.name.clone());
        Ok((names.collect(), stored))
    }

    /// Refuses options that do not fit a table.
    pub(super) fn check(&self, table: &Table) -> Result<(), Error> {
        let (excluded, _) = self.resolve(table)?;
        match table.key().iter().find(|column| excluded.contains(column)) {
            Some(column) => Err(Error::Invalid(format!(
                "{column} belongs to the primary key of {}, so it cannot be left out",
                self.options.name
            ))),
            None => Ok(()),
        }
    }

    /// Records the table's definition if it has changed. Returns the changes that need an acceptance.
    pub(super) async fn observe(
        &mut self,
        table: Option<&Table>,
        publication: Option<&Publication>,
        writer: &mut Writer,
    ) -> Result<Vec<String>, Error> {
        let mut definition = None;
        if let Some(table) = table {
            let (excluded, stored) = self.resolve(table)?;
            let generated = table.attributes.iter().filter(|it| it.expression.is_some());
            self.generated = generated.map(|it| it.name.clone()).collect();
            definition = Some(table.definition(publication, excluded, self.options.append_only));
            if std::mem::replace(&mut self.stored, stored) != self.stored && self.has_baseline {
                self.store(writer).await?;
            }
        }
        if self.is_recorded && definition == self.definition {
            return Ok(Vec::new());
        }
        let changes = match (&self.definition, &definition) {
            (Some(old), Some(new)) => new.changes_since(old),
            (_, None) => vec!["there is no table of this name".to_owned()],
            (None, Some(_)) => Vec::new(),
        };
        writer.make_room().await?;
        writer
            .record(Record::Definition { table: self.options.name.clone(), definition: definition.clone() });
        (self.definition, self.is_recorded) = (definition, true);
        Ok(changes)
    }

    /// Commits at once, together with whatever is pending, because a transaction can write a key only once.
    pub(super) async fn store(&self, writer: &mut Writer) -> Result<(), Error> {
        writer.pending.put(table_key(&self.options.name), to_json(&self.stored));
        writer.flush().await
    }

    fn has_column(&self, column: &str) -> bool {
        self.definition.iter().flat_map(|it| &it.columns).any(|it| it.name == column)
    }

    /// Whether the catalog must be read again before [`Captured::records`] can decide on these columns. It alone shows which column is
    /// generated, and which one a secret has become.
    pub(super) fn is_outdated_by(&self, columns: &[&str]) -> bool {
        let is_known =
            |column: &&str| self.has_column(column) || self.generated.iter().any(|it| it == column);
        !self.options.excluded.is_empty() || !columns.iter().all(is_known)
    }

    /// Whether a column in the stream is recorded. The stream can lag behind the catalog, and has only names. In a table with secrets,
    /// an unknown name may be one that a secret had meanwhile.
    pub(super) fn records(&self, column: &str) -> bool {
        self.has_column(column)
            || (self.options.excluded.is_empty() && !self.generated.iter().any(|it| it == column))
    }
}
