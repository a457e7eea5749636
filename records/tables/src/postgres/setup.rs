//! Finds what a database lacks for a capture, and the statements that supply it.

use tokio_postgres::Client;

use super::catalog::{Catalog, Table};
use crate::error::Error;
use crate::name::{TableName, quote};

const OLDEST_VERSION: i32 = 14;
/// From this version on, updates fail if a full replica identity has a generated column that is not published.
const FIRST_VERSION_WITH_GENERATED: i32 = 18;

/// The server and the role of a session.
pub(crate) struct Settings {
    pub(crate) version: i32,
    /// Quoted.
    pub(crate) role: String,
    pub(crate) may_publish: bool,
    /// Whether `max_slot_wal_keep_size` keeps a stalled slot from filling the disk.
    pub(crate) is_slot_limited: bool,
    /// The steps without which nothing can be captured.
    pub(crate) missing: Vec<String>,
}

const SETTINGS: &str = "SELECT current_setting('server_version_num')::int / 10000, quote_ident(current_user), pg_is_in_recovery(), \
    has_database_privilege(current_database(), 'CREATE'), current_setting('max_slot_wal_keep_size', true) IS DISTINCT FROM '-1', \
    current_setting('wal_level') = 'logical', current_setting('server_encoding') <> 'SQL_ASCII', \
    EXISTS (SELECT FROM pg_roles WHERE (rolname = current_user AND (rolreplication OR rolsuper)) \
        OR (rolname = 'rds_replication' AND pg_has_role(oid, 'MEMBER'))), \
    current_setting('max_wal_senders')::int > 0, \
    (SELECT count(*) FROM pg_replication_slots WHERE slot_name <> $1) < current_setting('max_replication_slots')::int";

impl Settings {
    pub(crate) async fn read(client: &Client, slot: &str) -> Result<Self, Error> {
        let row = client.query_one(SETTINGS, &[&slot]).await?;
        let (version, role): (i32, String) = (row.try_get(0)?, row.try_get(1)?);
        if row.try_get(2)? {
            return Err(Error::Busy("the server is a standby, and the capture needs the primary"));
        }
        let steps = [
            "ALTER SYSTEM SET wal_level = logical;  -- then restart PostgreSQL".to_owned(),
            "-- Convert the database from SQL_ASCII to an encoding such as UTF8.".to_owned(),
            format!("ALTER ROLE {role} REPLICATION;"),
            "ALTER SYSTEM SET max_wal_senders = 10;  -- then restart PostgreSQL".to_owned(),
            "-- Raise max_replication_slots and restart PostgreSQL, or drop a slot that is no longer used."
                .to_owned(),
        ];
        let mut missing = Vec::new();
        missing.extend(
            (version < OLDEST_VERSION)
                .then(|| format!("-- Upgrade to PostgreSQL {OLDEST_VERSION} or later.")),
        );
        for (at, step) in steps.into_iter().enumerate() {
            missing.extend((!row.try_get::<_, bool>(at + 5)?).then_some(step));
        }
        Ok(Self { version, role, may_publish: row.try_get(3)?, is_slot_limited: row.try_get(4)?, missing })
    }

    /// The steps that a table needs before its baseline, apart from its replica identity and the publication.
    pub(crate) fn missing_for(&self, name: &TableName, table: Option<&Table>) -> Vec<String> {
        let Some(table) = table else {
            return vec![format!("-- There is no table {name}. Correct its name, or create it.")];
        };
        let role = &self.role;
        let mut missing = Vec::new();
        if !table.is_readable {
            missing.push(format!("GRANT USAGE ON SCHEMA {} TO {role};", quote(&name.schema)));
            missing.push(format!("GRANT SELECT ON {} TO {role};", name.quoted()));
        }
        if table.has_policies {
            missing.push(format!("ALTER ROLE {role} BYPASSRLS;  -- row security hides rows of {name}"));
        }
        missing.extend(table.virtual_column().map(|it| {
            format!("-- Make the generated column {it} of {name} STORED. With a virtual one, PostgreSQL would refuse all updates.")
        }));
        let unstreamed = table.unstreamed();
        missing.extend(unstreamed.map(|it| {
            format!("-- {} is unlogged, foreign or a child table, and cannot be captured.", it.name)
        }));
        missing
    }
}

/// The steps without which a full replica identity would make the application's updates fail, because another publication leaves out
/// some of the table's columns.
pub(crate) async fn conflicts(
    client: &Client,
    (name, table): (&TableName, &Table),
    own: &str,
) -> Result<Vec<String>, Error> {
    let query = "SELECT DISTINCT quote_ident(pubname), to_jsonb(r) ->> 'prattrs' IS NOT NULL AS has_list \
        FROM pg_publication AS p JOIN pg_publication_tables AS t USING (pubname) \
        LEFT JOIN pg_publication_rel AS r ON r.prpubid = p.oid AND r.prrelid = ANY($1) \
        WHERE format('%I.%I', t.schemaname, t.tablename) = ANY($2) AND pubname <> $3 AND (p.pubupdate OR p.pubdelete) \
        AND (to_jsonb(r) ->> 'prattrs' IS NOT NULL OR ($4 AND to_jsonb(p) ->> 'pubgencols' = 'n'))";
    let (oids, names): (Vec<_>, Vec<_>) = table.members.iter().map(|it| (it.oid, &it.name)).unzip();
    let has_generated = table.attributes.iter().any(|it| it.expression.is_some());
    let step = |row: &tokio_postgres::Row| {
        let publication: &str = row.try_get(0)?;
        Ok(match row.try_get(1)? {
            true => format!(
                "-- First remove the column list of {name} from the publication {publication}, or updates will fail."
            ),
            false => format!("ALTER PUBLICATION {publication} SET (publish_generated_columns = stored);"),
        })
    };
    client.query(query, &[&oids, &names, &own, &has_generated]).await?.iter().map(step).collect()
}

/// The statements that make PostgreSQL send the old row of each update and deletion.
pub(crate) fn identity_statements(table: &Table) -> impl Iterator<Item = String> {
    table.without_full_identity().map(|it| format!("ALTER TABLE {} REPLICA IDENTITY FULL;", it.name))
}

/// The statements that make the publication cover exactly the tables, and whether the session's role may run them all. `may_add`
/// must refuse a table that has no replica identity, because publishing it would make the application's updates fail.
pub(crate) fn publication_statements(
    settings: &Settings,
    (catalog, names): (&Catalog, &[&TableName]),
    publication: &str,
    may_add: impl Fn(&Table) -> bool,
) -> (Vec<String>, bool) {
    let publication = quote(publication);
    let alter = |clause: String| format!("ALTER PUBLICATION {publication} {clause};");
    let mut statements = Vec::new();
    let mut may_run = catalog.publication.as_ref().map_or(settings.may_publish, |it| it.is_owner);
    let generated = if settings.version >= FIRST_VERSION_WITH_GENERATED {
        ", publish_generated_columns = stored"
    } else {
        ""
    };
    let options = format!(
        "(publish = 'insert, update, delete, truncate', publish_via_partition_root = false{generated})"
    );
    let is_wanted = |table: &&Table| table.virtual_column().is_none();
    match &catalog.publication {
        None => statements.push(format!("CREATE PUBLICATION {publication} WITH {options};")),
        Some(existing) => {
            statements.extend((!existing.publishes_all).then(|| alter(format!("SET {options}"))));
            let stays = |oid: u32| catalog.tables.iter().flatten().filter(is_wanted).any(|it| it.oid == oid);
            let others = existing.tables.iter().filter(|(oid, _)| !stays(**oid));
            statements.extend(others.map(|(_, name)| alter(format!("DROP TABLE ONLY {name}"))));
        }
    }
    for (name, table) in names.iter().zip(&catalog.tables) {
        let Some(table) = table
            .as_ref()
            .filter(is_wanted)
            .filter(|it| it.membership.as_ref().is_none_or(|it| it.is_filtered) && may_add(it))
        else {
            continue;
        };
        statements
            .extend(table.membership.as_ref().map(|_| alter(format!("DROP TABLE ONLY {}", name.quoted()))));
        statements.push(alter(format!("ADD TABLE ONLY {}", name.quoted())));
        may_run &= table.is_owner;
    }
    (statements, may_run)
}

/// Runs a statement that needs a lock. While it waits, the application's queries wait behind it, so it gives up soon.
pub(crate) async fn run(client: &Client, statement: &str) -> Result<(), Error> {
    Ok(client.batch_execute(&format!("SET LOCAL lock_timeout = '2s'; {statement}")).await?)
}
