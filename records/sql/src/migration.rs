//! Converts a copy of an earlier format.

use std::borrow::Cow;

use crate::cell::Cell;
use crate::database::Database;
use crate::error::Error;
use crate::json;
use crate::rows::Row;
use crate::schema::{Dialect, Format, LEDGERS, RENAMED_COLUMNS};
use crate::status::Inventory;

/// Converts the copy in one transaction. Users' indexes, views and grants are kept.
pub(crate) async fn migrate(database: &mut Database, inventory: &mut Inventory) -> Result<(), Error> {
    let (dialect, ledger) = (database.dialect(), only_ledger(inventory));
    database.begin_write().await?;
    let is_single = inventory.format == Format::SingleLedger;
    if is_single {
        database.run(&dialect.create_table(&LEDGERS)).await?;
        database.convert_tables(&ledger).await?;
        database.run(&Dialect::create_indexes()).await?;
        normalise_json(database, &ledger).await?;
        // SQLite has copied its tables, and a purge returns the space of the old ones.
        inventory.needs_purge |= dialect == Dialect::Sqlite;
    }
    database.run(&replace_views(dialect)).await?;
    inventory.format = Format::CURRENT;
    inventory.write(database, is_single.then_some(&ledger)).await?;
    database.run("COMMIT").await
}

/// PostgreSQL changes the views in place, which keeps everything that depends on them.
fn replace_views(dialect: Dialect) -> String {
    let views = dialect.views(Format::CURRENT);
    match dialect {
        Dialect::Sqlite => views
            .map(|(name, query)| format!("DROP VIEW IF EXISTS {name}; CREATE VIEW {name} AS {query};"))
            .concat(),
        Dialect::Postgres => {
            let renamed = RENAMED_COLUMNS
                .map(|(view, old, new)| format!("ALTER TABLE IF EXISTS {view} RENAME {old} TO {new};"));
            renamed.concat()
                + &views.map(|(name, query)| format!("CREATE OR REPLACE VIEW {name} AS {query};")).concat()
        }
    }
}

/// It is empty only if there are no rows.
fn only_ledger(inventory: &Inventory) -> String {
    inventory.ledgers.keys().next().cloned().unwrap_or_default()
}

/// Format 1 treated the JSON that needs normalising as plain text.
async fn normalise_json(database: &mut Database, ledger: &str) -> Result<(), Error> {
    let normalised = |row: &[Cell]| match json::normalise(row.first()?.as_str()?)? {
        Cow::Owned(text) => Some(Cell::Text(text)),
        Cow::Borrowed(_) => None,
    };
    // The values are read again one at a time, because together they may not fit in memory.
    let mut places = Vec::new();
    let mut find = |row: Row| {
        places.extend(normalised(&row).map(|_| row[1..].to_vec()));
        Ok(())
    };
    database
        .for_each("SELECT value, log_index, position FROM operations WHERE is_json = 0", &[], &mut find)
        .await?;
    let is_row = format!("ledger = '{ledger}' AND log_index = $1 AND position = $2");
    for mut place in places {
        let value = database.rows(&format!("SELECT value FROM operations WHERE {is_row}"), &place).await?;
        place.push(normalised(&value.concat()).into());
        let statement = format!("UPDATE operations SET is_json = 1, normalised_json = $3 WHERE {is_row}");
        database.run_each(&statement, &[place]).await?;
    }
    if database.dialect() == Dialect::Postgres {
        database
            .run("UPDATE operations SET json = normalised_json::jsonb WHERE normalised_json IS NOT NULL")
            .await?;
    }
    Ok(())
}
