//! Finds every recorded value of some rows, and keeps the multiset whole when they are erased.
//!
//! A decision first lists the values, and adds a placeholder for whatever the rows still contribute. Erasing can therefore hide no
//! difference. **If we crash** before all values are destroyed, the next run finishes that list first.

use std::collections::BTreeSet;

use quorate_keys::registry::TABLE_ROW;

use super::decisions::Draft;
use super::operations::{self, StoredValue};
use super::store::History;
use super::versions::Condition;
use crate::error::Error;
use crate::format::{Action, Change, Kind, Placeholder, Unit};
use crate::name::TableName;
use crate::row::{Encoded, Row};

const KEYS_PER_LIST: usize = 1_000;

/// What the erasure of some rows destroys.
#[derive(Debug)]
pub struct ErasurePlan {
    table: TableName,
    /// All their versions, in every baseline, and in units that were never closed.
    pub values: Vec<StoredValue>,
    placeholders: Vec<Placeholder>,
}

impl ErasurePlan {
    /// How many of the rows the table still has. The ledger keeps a digest of each, and records it again when it is next changed.
    #[must_use]
    pub fn live_rows(&self) -> usize {
        self.placeholders.iter().filter(|it| !it.is_negative).count()
    }
}

impl History {
    /// The values that an earlier erasure has listed, and that are not destroyed yet.
    pub fn unfinished_erasure(&self) -> Result<Vec<StoredValue>, Error> {
        if self.state.position.is_none() {
            return Ok(Vec::new());
        }
        let query = "SELECT o.ledger, o.key, o.revision FROM derived_erased AS e CROSS JOIN main.operations AS o ON o.key = e.key \
            WHERE e.is_listed AND o.salt IS NOT NULL";
        let value = |row: &rusqlite::Row<'_>| {
            Ok(StoredValue {
                ledger: row.get(0)?,
                key: row.get(1)?,
                revision: row.get::<_, i64>(2)?.cast_unsigned(),
            })
        };
        Ok(self.connection()?.prepare(query)?.query_map([], value)?.collect::<Result<_, _>>()?)
    }

    /// Selects every row of which some version meets all conditions. It reads all rows of the ledger at least twice.
    pub fn plan_erasure(&self, name: &TableName, conditions: &[Condition]) -> Result<ErasurePlan, Error> {
        self.check_columns(name, conditions)?;
        let (connection, table, text) = (self.connection()?, self.table(name)?, name.to_string());
        let keys: Vec<_> = table.keys.iter().chain(table.definition.iter().map(|it| &it.key)).collect();
        let (mut ids, mut values) = (BTreeSet::new(), BTreeSet::new());
        let (mut fragments, current) =
            (BTreeSet::new(), self.state.position.as_ref().map_or(0, |it| it.unit));
        let current = Unit::new(current).prefix().to_string();
        // An update can lead to another identity, whose versions may have been passed already.
        loop {
            let known = ids.len();
            operations::under(connection, &TABLE_ROW.root(), |value| {
                let own: Vec<i64> = match value.kind {
                    _ if value.table != text => return Ok(()),
                    Kind::Erased => Vec::from_iter(value.parse::<Placeholder>().map(|it| it.id)),
                    Kind::List | Kind::Truncate => return Ok(()),
                    _ => {
                        let Some(change) = value.parse::<Change>() else {
                            // A crash has cut off a large row. It belongs to no history, and may be this person's.
                            if !value.is_erased && !value.key().starts_with(&current) {
                                fragments.extend(value.parts);
                            }
                            return Ok(());
                        };
                        let rows: Vec<Row> = change.old_row().into_iter().chain([change.row]).collect();
                        let own: Vec<_> = rows
                            .iter()
                            .flat_map(|row| keys.iter().map(|key| Encoded::new(row, key).id))
                            .collect();
                        if rows.iter().any(|row| Condition::all_hold(conditions, row)) {
                            ids.extend(&own);
                        }
                        own
                    }
                };
                if own.iter().any(|id| ids.contains(id)) {
                    ids.extend(own);
                    values.extend(value.parts);
                }
                Ok(())
            })?;
            ids = self.linked(&text, ids)?;
            if ids.len() == known {
                break;
            }
        }
        values.extend(fragments.into_iter().filter(|_| !ids.is_empty()));
        let placeholders = self.placeholders(&text, &ids)?;
        Ok(ErasurePlan { table: name.clone(), values: values.into_iter().collect(), placeholders })
    }

    fn placeholders(&self, table: &str, ids: &BTreeSet<i64>) -> Result<Vec<Placeholder>, Error> {
        let query = "SELECT lower(hex(digest)), max(part), sum(sign) FROM derived_rows INDEXED BY derived_rows_by_id \
            WHERE id = ? AND name = ? AND settled IS NULL GROUP BY digest, sign";
        let (mut statement, mut placeholders) = (self.connection()?.prepare(query)?, Vec::new());
        for id in ids {
            let mut rows = statement.query((id, table))?;
            while let Some(row) = rows.next()? {
                let sum: i64 = row.get(2)?;
                let placeholder = Placeholder {
                    id: *id,
                    digest: row.get(0)?,
                    is_negative: sum < 0,
                    partition: row.get(1)?,
                };
                placeholders.extend((0..sum.abs()).map(|_| placeholder.clone()));
            }
        }
        Ok(placeholders)
    }

    /// Records the decision, which needs the role `notary`. The caller must then erase [`ErasurePlan::values`].
    pub async fn record_erasure(&mut self, plan: &ErasurePlan, reason: &str) -> Result<(), Error> {
        let (mut draft, mut unit) = (self.draft(), Draft::new_unit()?);
        for values in plan.values.chunks(KEYS_PER_LIST) {
            let keys: Vec<_> = values.iter().map(|it| &it.key).collect();
            draft.add(&mut unit, Kind::List, &plan.table, &keys).await?;
        }
        for placeholder in &plan.placeholders {
            draft.add(&mut unit, Kind::Erased, &plan.table, placeholder).await?;
        }
        self.decide(draft, reason, Action::Erasure(unit)).await
    }
}
