//! Subtracts the rows of a snapshot from the multiset of the history, in temporary tables, so that memory does not grow with a table.

use rusqlite::{Connection, params};

use crate::error::Error;
use crate::report::{Difference, Group, LISTED};
use crate::row::{Encoded, Row, changed, key_of, to_json};
use crate::visibility::Snapshot;

const TABLES: &str = "DROP TABLE IF EXISTS temp.live; DROP TABLE IF EXISTS temp.held; DROP TABLE IF EXISTS temp.differences; \
    CREATE TEMPORARY TABLE live (name TEXT, id INTEGER, digest BLOB, part INTEGER, row TEXT); \
    CREATE INDEX temp.live_by_name ON live (name); \
    CREATE TEMPORARY TABLE held (step INTEGER PRIMARY KEY); \
    CREATE TEMPORARY TABLE differences (name TEXT, kind TEXT, columns TEXT, difference TEXT);";

/// Each row of a table whose number in the snapshot differs from that in the history, with the history's surplus. An entry counts if the
/// snapshot sees the step that added it, and not the one that settled it. The two entries that an edit outside the stream leaves are in
/// classes of their own, so that undoing the edit cannot cancel them.
const REMAINDER: &str = "WITH weighted (digest, class, weight, entry, live) AS ( \
        SELECT digest, iif(sign < 0, 1, iif(hidden IS NOT NULL AND hidden NOT IN temp.held, 2, 0)), sign * (born NOT IN temp.held), rowid, NULL \
            FROM main.derived_rows WHERE settled IS NULL AND name = ?1 \
        UNION ALL SELECT digest, 0, sign * ((born NOT IN temp.held) - (settled NOT IN temp.held)), rowid, NULL FROM main.derived_rows \
            WHERE settled >= (SELECT min(step) FROM temp.held) AND name = ?1 \
        UNION ALL SELECT digest, 0, -1, NULL, rowid FROM temp.live WHERE name = ?1), \
    remainder AS (SELECT class, sum(weight) AS surplus, max(entry) AS entry, max(live) AS live FROM weighted GROUP BY digest, class HAVING surplus <> 0) \
    SELECT coalesce(e.id, l.id) AS id, surplus, coalesce(e.row, l.row) FROM remainder \
    LEFT JOIN main.derived_rows AS e ON e.rowid = entry LEFT JOIN temp.live AS l ON l.rowid = live ORDER BY 1, class";

pub(crate) fn reset(connection: &Connection) -> Result<(), Error> {
    Ok(connection.execute_batch(TABLES)?)
}

pub(crate) fn add_live(
    connection: &Connection,
    table: &str,
    row: &Encoded,
    partition: Option<u32>,
) -> Result<(), Error> {
    let values = params![table, row.id, row.digest, partition, row.json];
    Ok(connection
        .prepare_cached("INSERT INTO temp.live VALUES (?, ?, ?, ?, ?)")?
        .execute(values)
        .map(drop)?)
}

/// Notes the recorded transactions that the snapshot does not see.
pub(crate) fn hold_back(connection: &Connection, era: i64, snapshot: &Snapshot) -> Result<(), Error> {
    let mut recent =
        connection.prepare("SELECT step, xid FROM main.derived_steps WHERE era = ? AND xid >= ?")?;
    let (mut steps, mut hold) =
        (recent.query([era, snapshot.xmin])?, connection.prepare("INSERT INTO temp.held VALUES (?)")?);
    while let Some(row) = steps.next()? {
        if !snapshot.sees(row.get(1)?) {
            hold.execute([row.get::<_, i64>(0)?])?;
        }
    }
    Ok(())
}

/// The rows with one ID that only the history has, and those that only the database had. `None` is a row that was erased.
#[derive(Default)]
struct Sides {
    recorded: Vec<Option<Row>>,
    found: Vec<Option<Row>>,
}

/// Stores the differences of a table, and returns their number.
pub(crate) fn find(connection: &Connection, table: &str, key: &[String]) -> Result<i64, Error> {
    let mut insert = connection.prepare("INSERT INTO temp.differences VALUES (?, ?, ?, ?)")?;
    let mut total = 0;
    let mut store = |Sides { mut recorded, mut found }: Sides| {
        while let Some(difference) = describe(table, key, recorded.pop(), found.pop()) {
            let columns = to_json(&Vec::from_iter(difference.columns.keys()));
            insert.execute([table, &difference.kind, &columns, &to_json(&difference)])?;
            total += 1;
        }
        Ok::<_, Error>(())
    };
    let mut statement = connection.prepare(REMAINDER)?;
    let (mut remainder, mut sides, mut current) = (statement.query([table])?, Sides::default(), None);
    while let Some(entry) = remainder.next()? {
        let (id, surplus, json): (i64, i64, Option<String>) = (entry.get(0)?, entry.get(1)?, entry.get(2)?);
        if current.replace(id) != Some(id) {
            store(std::mem::take(&mut sides))?;
        }
        let row: Option<Row> = json.map(|json| serde_json::from_str(&json)).transpose()?;
        let side = if surplus > 0 { &mut sides.recorded } else { &mut sides.found };
        side.extend((0..surplus.abs()).map(|_| row.clone()));
    }
    store(sides)?;
    Ok(total)
}

fn describe(
    table: &str,
    key: &[String],
    recorded: Option<Option<Row>>,
    found: Option<Option<Row>>,
) -> Option<Difference> {
    let kind = match (&recorded, &found) {
        (None, None) => return None,
        (Some(_), Some(_)) => "changed",
        (Some(_), None) => "missing",
        (None, Some(_)) => "added",
    };
    let (recorded, found) = (recorded.flatten(), found.flatten());
    let columns = recorded.iter().zip(&found).flat_map(|(old, new)| {
        changed(old, new).into_iter().map(|(column, was)| (column.clone(), [was, new.get(&column).cloned()]))
    });
    let key = found.as_ref().or(recorded.as_ref()).map(|row| key_of(row, key)).unwrap_or_default();
    Some(Difference { table: table.to_owned(), kind: kind.to_owned(), key, columns: columns.collect() })
}

pub(crate) fn groups(connection: &Connection) -> Result<Vec<Group>, Error> {
    let query = "SELECT name, kind, columns, count(*) FROM temp.differences GROUP BY 1, 2, 3 ORDER BY 4, 1, 2, 3 LIMIT ?";
    let mut statement = connection.prepare(query)?;
    let group = |row: &rusqlite::Row<'_>| -> Result<Group, Error> {
        let columns = serde_json::from_str(&row.get::<_, String>(2)?)?;
        Ok(Group { table: row.get(0)?, kind: row.get(1)?, columns, rows: row.get(3)? })
    };
    statement.query_and_then([LISTED], group)?.collect()
}

/// Visits the differences as JSON, in the order of their groups. A negative `limit` is none.
pub(crate) fn for_each<E: From<Error>>(
    connection: &Connection,
    limit: i64,
    mut visit: impl FnMut(String) -> Result<(), E>,
) -> Result<(), E> {
    let query = "SELECT difference FROM temp.differences \
        JOIN (SELECT name, kind, columns, count(*) AS size FROM temp.differences GROUP BY 1, 2, 3) USING (name, kind, columns) \
        ORDER BY size, name, kind, columns LIMIT ?";
    let mut statement = connection.prepare(query).map_err(Error::from)?;
    let mut differences = statement.query_map([limit], |row| row.get(0)).map_err(Error::from)?;
    differences.try_for_each(|json| visit(json.map_err(Error::from)?))
}
