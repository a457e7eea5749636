//! Applies closed units, and keeps the findings.

use quorate_keys::registry::TABLE_ROW;
use rusqlite::{Connection, params};

use super::entries::{Entries, settle_all};
use super::operations::{self, Closer, Value};
use super::state::State;
use crate::error::Error;
use crate::format::{Baseline, Change, Commit, Kind, Place, Unit};
use crate::name::TableName;
use crate::report::kinds;
use crate::row::{Row, key_of, to_json};

/// Applies what one transaction of the ledger closes.
pub(super) struct Steps<'a> {
    pub(super) connection: &'a Connection,
    pub(super) state: &'a mut State,
    pub(super) closer: Closer,
}

/// Why a unit is applied, which decides which of its values count.
#[derive(Clone, Copy)]
enum Purpose<'a> {
    Commit {
        era: i64,
        xid: i64,
    },
    /// A transaction is applied again, because it was recorded before a baseline that does not include it.
    Replay(&'a TableName),
    Baseline(&'a TableName),
    Erasure,
}

/// The columns of `derived_steps` that [`closer`] reads.
pub(super) const CLOSER: &str = "ledger, log_index, time, author";

pub(super) fn closer(row: &rusqlite::Row<'_>) -> rusqlite::Result<Closer> {
    Ok(Closer {
        place: Place { ledger: row.get(0)?, index: row.get(1)? },
        time: row.get(2)?,
        author: row.get(3)?,
    })
}

impl Steps<'_> {
    /// Begins a step, and returns its number.
    pub(super) fn begin(
        &mut self,
        kind: &str,
        commit: Option<(i64, &Commit)>,
        note: Option<&str>,
    ) -> Result<i64, Error> {
        self.state.step += 1;
        let Closer { place, time, author } = &self.closer;
        let (era, commit) = commit.unzip();
        let [unit, operations, xid, committed] =
            commit.map_or([None; 4], |it| [it.unit.unit, it.unit.operations, it.xid, it.time].map(Some));
        let values = params![
            self.state.step,
            kind,
            time,
            author,
            place.ledger,
            place.index,
            unit,
            operations,
            era,
            xid,
            committed,
            note
        ];
        self.connection
            .prepare_cached("INSERT INTO derived_steps VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)")?
            .execute(values)?;
        Ok(self.state.step)
    }

    pub(super) fn find(
        &self,
        kind: &str,
        table: Option<&TableName>,
        description: &str,
        row: Option<&Row>,
    ) -> Result<(), Error> {
        let Closer { place, time, .. } = &self.closer;
        let values = params![
            kind,
            table.map(ToString::to_string),
            description,
            row.map(to_json),
            time,
            place.ledger,
            place.index
        ];
        self.connection
            .prepare_cached("INSERT INTO derived_findings VALUES (?, ?, ?, ?, ?, ?, ?, NULL)")?
            .execute(values)?;
        Ok(())
    }

    pub(super) fn gap(&self, description: &str) -> Result<(), Error> {
        self.find(kinds::GAP, None, description, None)
    }

    pub(super) fn commit(&mut self, era: i64, commit: &Commit) -> Result<(), Error> {
        self.begin("commit", Some((era, commit)), None)?;
        self.apply(commit.unit, &self.closer, Purpose::Commit { era, xid: commit.xid })
    }

    pub(super) fn erasure(&mut self, unit: Unit, reason: &str) -> Result<(), Error> {
        self.begin("erasure", None, Some(reason))?;
        self.apply(unit, &self.closer, Purpose::Erasure)
    }

    /// Replaces all rows of a table with those of a snapshot, and applies the recorded transactions that it does not see.
    pub(super) fn baseline(&mut self, baseline: &Baseline) -> Result<(), Error> {
        let Baseline { table: name, unit, key, era, snapshot } = baseline;
        let step = self.begin("baseline", None, None)?;
        let table = self.state.tables.entry(name.clone()).or_default();
        (table.baseline, table.is_new, table.has_moved) = (Some(baseline.clone()), false, false);
        table.since.get_or_insert(step);
        table.keys.extend((!table.keys.contains(key)).then(|| key.clone()));
        self.state.generation += 1;
        settle_all(self.connection, &name.to_string(), step)?;
        self.apply(*unit, &self.closer, Purpose::Baseline(name))?;
        let query = format!(
            "SELECT {CLOSER}, unit, operations, xid FROM derived_steps WHERE era = ? AND xid >= ? ORDER BY +step"
        );
        let mut statement = self.connection.prepare(&query)?;
        let mut later = statement.query([era, &snapshot.xmin])?;
        while let Some(row) = later.next()? {
            if !snapshot.sees(row.get(6)?) {
                self.apply(
                    Unit { unit: row.get(4)?, operations: row.get(5)? },
                    &closer(row)?,
                    Purpose::Replay(name),
                )?;
            }
        }
        Ok(())
    }

    fn apply(&self, unit: Unit, closer: &Closer, purpose: Purpose<'_>) -> Result<(), Error> {
        let mut is_readable = true;
        let is_complete = operations::in_unit(self.connection, unit, closer, |value| {
            is_readable &= self.apply_value(&value, purpose)?;
            Ok(())
        })?;
        if is_complete && is_readable {
            return Ok(());
        }
        self.gap(&format!("the rows under {} are incomplete or malformed", unit.prefix()))
    }

    /// Returns false if the value is malformed, or does not belong in its unit.
    fn apply_value(&self, value: &Value, purpose: Purpose<'_>) -> Result<bool, Error> {
        if value.is_erased {
            self.note_erased(value.parts.iter().map(|it| &it.key), false)?;
        }
        let Some((name, table)) =
            value.table.parse().ok().and_then(|it| self.state.tables.get_key_value::<TableName>(&it))
        else {
            return Ok(matches!(purpose, Purpose::Erasure));
        };
        let is_change = matches!(value.kind, Kind::Insert | Kind::Update | Kind::Delete | Kind::Truncate);
        let belongs = match purpose {
            Purpose::Replay(wanted) if wanted != name => return Ok(true),
            Purpose::Commit { .. } | Purpose::Replay(_) => is_change,
            Purpose::Baseline(wanted) => {
                wanted == name && matches!(value.kind, Kind::Baseline | Kind::Erased)
            }
            Purpose::Erasure => matches!(value.kind, Kind::Erased | Kind::List),
        };
        let entries = Entries {
            connection: self.connection,
            name: &value.table,
            key: table.key(),
            step: self.state.step,
            by: value.key(),
        };
        let applied = match value.kind {
            _ if !belongs => return Ok(false),
            Kind::List => value.parse::<Vec<String>>().map(|keys| self.note_erased(keys.iter(), true)),
            Kind::Erased => value.parse().map(|placeholder| entries.add_placeholder(&placeholder)),
            kind => {
                let change: Option<Change> = value.parse();
                if let Purpose::Commit { era, xid } = purpose {
                    if kind != Kind::Insert && table.definition.as_ref().is_some_and(|it| it.append_only) {
                        let row = change
                            .as_ref()
                            .filter(|_| kind != Kind::Truncate)
                            .map(|it| key_of(&it.row, table.key()));
                        self.find(
                            kinds::APPEND_ONLY,
                            Some(name),
                            &format!("{} in an append-only table", kind.word()),
                            row.as_ref(),
                        )?;
                    }
                    if table.baseline.as_ref().is_none_or(|it| it.era == era && it.snapshot.sees(xid)) {
                        return Ok(true);
                    }
                }
                change.map(|change| entries.apply(kind, &change))
            }
        };
        Ok(applied.transpose()?.is_some() || value.is_erased)
    }

    /// An erasure can list only rows, so it cannot have a later run destroy other values.
    fn note_erased<'k>(&self, keys: impl Iterator<Item = &'k String>, is_listed: bool) -> Result<(), Error> {
        let mut insert =
            self.connection.prepare_cached("INSERT OR IGNORE INTO derived_erased VALUES (?, ?, ?)")?;
        for key in keys.filter(|key| key.starts_with(TABLE_ROW.prefix())) {
            insert.execute(params![key, is_listed, self.closer.place.ledger])?;
        }
        Ok(())
    }
}
