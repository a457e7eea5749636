//! Finds the objects in PostgreSQL's catalogue that can show a reader other rows than those that verification sees.

use tokio_postgres::Client;

use crate::error::Error;
use crate::schema::{Dialect, Format, INDEX_TABLES, TABLES};

/// `$1` is the schema of the copy, `$2` its tables and `$3` its views. Each row states whether it is a modification of the copy,
/// or only a risk, because the object may have an unrelated purpose.
const FINDINGS: &str = r#"
WITH own AS (
    SELECT c.* FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace
    WHERE n.nspname = $1::text AND c.relname = ANY ($2::text[] || $3::text[])
), paths (path) AS (
    SELECT unnest(ARRAY[boot_val, reset_val]) FROM pg_settings WHERE name = 'search_path'
    UNION SELECT substr(setting, length('search_path=') + 1) FROM pg_db_role_setting, unnest(setconfig) AS setting
    WHERE starts_with(setting, 'search_path=') AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
), searched AS (
    SELECT DISTINCT n.oid, n.nspname FROM pg_namespace AS n, paths
    WHERE n.nspname = $1::text
    OR EXISTS (SELECT FROM regexp_matches(path, '"(?:[^"]|"")*"|[^, ]+', 'g') AS part
        WHERE quote_ident(n.nspname) = part[1] OR n.nspname IN (lower(part[1]), btrim(part[1], '"'))
        OR btrim(part[1], '"') = '$user' AND n.nspname IN (SELECT rolname FROM pg_roles))
), overloads (class, id, namespace, owner) AS (
    SELECT tableoid, oid, pronamespace, proowner FROM pg_proc
    WHERE proname IN (SELECT proname FROM pg_proc WHERE pronamespace = 'pg_catalog'::regnamespace)
    UNION ALL SELECT tableoid, oid, oprnamespace, oprowner FROM pg_operator
    WHERE oprname IN (SELECT oprname FROM pg_operator WHERE oprnamespace = 'pg_catalog'::regnamespace)
)
SELECT true, format('%s is no longer an ordinary table', relname) FROM own WHERE relname = ANY ($2) AND relkind <> 'r'
UNION ALL SELECT true, format('row security is enabled on %s, and can hide rows from readers', relname) FROM own WHERE relrowsecurity
UNION ALL SELECT true, format('%s has the row security policy %I', relname, polname) FROM own JOIN pg_policy ON polrelid = own.oid
UNION ALL SELECT true, format('%s has the rule %I', relname, rulename) FROM own JOIN pg_rewrite ON ev_class = own.oid
    WHERE rulename <> '_RETURN'
UNION ALL SELECT true, format('%s inherits from, or is a partition of, %s', inhrelid::regclass, inhparent::regclass)
    FROM own JOIN pg_inherits ON own.oid IN (inhrelid, inhparent)
UNION ALL SELECT nspname = $1::text, format('the %s can replace a built-in one in queries', pg_describe_object(class, id, 0))
    FROM overloads JOIN searched ON searched.oid = namespace
    WHERE nspname <> 'pg_catalog' AND NOT (owner IN (SELECT oid FROM pg_roles WHERE rolsuper)
        AND EXISTS (SELECT FROM pg_depend WHERE classid = class AND objid = id AND deptype = 'e'))
UNION ALL SELECT false, format('%s is on a search path, so a query that does not name the schema may read it instead of the copy',
        c.oid::regclass)
    FROM pg_class AS c JOIN searched ON searched.oid = c.relnamespace
    WHERE nspname <> $1::text AND (c.relname = ANY ($3) OR c.relname = 'operations')
UNION ALL SELECT false, format('the trigger %I on %s can change rows as they arrive, or keep erased values', tgname, relname)
    FROM own JOIN pg_trigger ON tgrelid = own.oid WHERE NOT tgisinternal
"#;

/// Returns warnings. It needs nothing from the tables, and must run before anything else relies on them.
pub(super) async fn inspect(client: &Client, schema: &str) -> Result<Vec<String>, Error> {
    let tables = TABLES.into_iter().chain(INDEX_TABLES).map(|table| table.name);
    let tables: Vec<_> = tables.collect();
    let views = Dialect::Postgres.views(Format::CURRENT).map(|(name, _)| name).to_vec();
    let mut warnings = Vec::new();
    for row in client.query(FINDINGS, &[&schema, &tables, &views]).await? {
        match row.try_get(0)? {
            true => return Err(Error::Modified(row.try_get(1)?)),
            false => warnings.push(row.try_get(1)?),
        }
    }
    warnings.sort();
    Ok(warnings)
}

/// Compares the columns and views with temporary ones, because PostgreSQL rewrites every definition. Must be called in a
/// transaction that is rolled back.
pub(super) async fn verify_definitions(client: &Client, format: Format) -> Result<(), Error> {
    let changed = |name: &str| Error::Modified(format!("the definition of {name} was changed"));
    for table in TABLES {
        let name = table.name;
        let create =
            Dialect::Postgres.create_table(&table).replacen("TABLE ", "TEMPORARY TABLE expected_", 1);
        client.batch_execute(&create).await?;
        // Another type or collation changes what a condition matches.
        let columns = |table: &str| {
            format!(
                "SELECT attname, atttypid, atttypmod, attcollation FROM pg_attribute WHERE attrelid = to_regclass('{table}') AND attnum > 0"
            )
        };
        let missing = format!("{} EXCEPT {}", columns(&format!("expected_{name}")), columns(name));
        if !client.query(&missing, &[]).await?.is_empty() {
            return Err(changed(name));
        }
    }
    for (name, query) in Dialect::Postgres.views(format) {
        client.batch_execute(&format!("CREATE TEMPORARY VIEW expected_{name} AS {query}")).await?;
        let compare = format!(
            "SELECT 1 FROM pg_class WHERE oid = to_regclass('{name}') AND relkind = 'v' \
             AND pg_get_viewdef(oid) = pg_get_viewdef(to_regclass('expected_{name}'))"
        );
        if client.query_opt(&compare, &[]).await?.is_none() {
            return Err(changed(name));
        }
    }
    Ok(())
}
