//! A copy in a schema of a PostgreSQL database.

use std::pin::pin;

use bytes::BytesMut;
use chrono::DateTime;
use futures::TryStreamExt as _;
use futures::future::try_join_all;
use tokio_postgres::Client;
use tokio_postgres::binary_copy::BinaryCopyInWriter;
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};

use super::{Server, postgres_catalog};
use crate::cell::Cell;
use crate::error::Error;
use crate::rows::Row;
use crate::schema::{self, OPERATIONS, Table};

/// PostgreSQL counts time from the year 2000. This is that instant, in microseconds since the Unix epoch.
const EPOCH: i64 = 946_684_800_000_000;
/// PostgreSQL truncates longer names silently, so two schemas could become one.
const MAX_NAME_LENGTH: usize = 63;
/// The number of statements that are sent before their results are awaited.
const PIPELINE: usize = 1_000;
/// The first byte of the binary form of `jsonb`, which continues with the text.
const JSONB_VERSION: u8 = 1;

type ConversionError = Box<dyn std::error::Error + Sync + Send>;

pub(crate) struct Postgres {
    pub(super) client: Client,
    /// The name of the schema, quoted as an identifier.
    pub(super) schema: String,
    schema_name: String,
}

impl Postgres {
    pub(crate) async fn connect(server: &Server, schema: &str) -> Result<Self, Error> {
        if !(1..=MAX_NAME_LENGTH).contains(&schema.len()) {
            return Err(Error::Settings(format!(
                "the name of a schema must have 1 to {MAX_NAME_LENGTH} bytes"
            )));
        }
        let client = server.connect().await?;
        let encoding: String = client.query_one("SHOW server_encoding", &[]).await?.try_get(0)?;
        if encoding != "UTF8" {
            return Err(Error::Settings(format!(
                "the database has the encoding {encoding}, but a copy needs UTF8"
            )));
        }
        let schema_name = schema.to_owned();
        let schema = format!("\"{}\"", schema.replace('"', "\"\""));
        client.batch_execute(&format!("SET search_path = {schema}")).await?;
        Ok(Self { client, schema, schema_name })
    }

    pub(super) async fn lock(&self) -> Result<(), Error> {
        let statement = "SELECT pg_advisory_lock(hashtext('quorate'), hashtext($1))";
        Ok(self.client.execute(statement, &[&self.schema]).await.map(drop)?)
    }

    pub(super) async fn unlock(&self) -> Result<(), Error> {
        Ok(self.client.batch_execute("SELECT pg_advisory_unlock_all()").await?)
    }

    pub(super) async fn create_schema(&self) -> Result<(), Error> {
        // `IF NOT EXISTS` would require the privilege to create schemas even if an administrator has created this one.
        if self.client.query_opt("SELECT 1 WHERE current_schema() IS NULL", &[]).await?.is_some() {
            self.client.batch_execute(&format!("CREATE SCHEMA {}", self.schema)).await?;
        }
        Ok(())
    }

    pub(super) async fn run_each(&self, statement: &str, parameters: &[Row]) -> Result<(), Error> {
        let statement = self.client.prepare(statement).await?;
        for rows in parameters.chunks(PIPELINE) {
            try_join_all(rows.iter().map(|row| self.client.execute_raw(&statement, row))).await?;
        }
        Ok(())
    }

    pub(super) async fn insert(&self, table: &Table, rows: &[Row]) -> Result<(), Error> {
        let wire_type = |(_, kind): &(&str, schema::Type)| match kind {
            schema::Type::Integer => Type::INT8,
            schema::Type::Text => Type::TEXT,
            schema::Type::Blob => Type::BYTEA,
            schema::Type::Time => Type::TIMESTAMPTZ,
        };
        let has_json = table.name == OPERATIONS.name;
        let types: Vec<_> =
            table.columns.iter().map(wire_type).chain(has_json.then_some(Type::JSONB)).collect();
        let columns = table.column_list() + if has_json { ", json" } else { "" };
        let statement = format!("COPY {} ({columns}) FROM STDIN BINARY", table.name);
        let mut writer = pin!(BinaryCopyInWriter::new(self.client.copy_in(&statement).await?, &types));
        let [is_json, normalised, value] =
            ["is_json", "normalised_json", "value"].map(|it| OPERATIONS.position(it));
        for row in rows {
            let json = has_json.then(|| match (&row[is_json], &row[normalised]) {
                (Cell::Integer(1), Cell::Null) => &row[value],
                (_, normalised) => normalised,
            });
            writer.as_mut().write_raw(row.iter().chain(json).collect::<Vec<_>>()).await?;
        }
        Ok(writer.finish().await.map(drop)?)
    }

    pub(super) async fn for_each(
        &self,
        query: &str,
        parameters: &[Cell],
        visit: &mut dyn FnMut(Row) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut rows = pin!(self.client.query_raw(query, parameters).await?);
        while let Some(row) = rows.try_next().await? {
            visit((0..row.len()).map(|column| row.try_get(column)).collect::<Result<_, _>>()?)?;
        }
        Ok(())
    }

    /// Alters the tables in place, which keeps everything that depends on them.
    pub(super) async fn convert_tables(&self, ledger: &str) -> Result<(), Error> {
        let is_too_old = "SELECT 1 WHERE current_setting('server_version_num')::int < 130000";
        if self.client.query_opt(is_too_old, &[]).await?.is_some() {
            return Err(Error::Settings(
                "converting a copy of an earlier release needs PostgreSQL 13; upgrade the server, or use a new --schema"
                    .to_owned(),
            ));
        }
        let text = r#"text COLLATE "C""#;
        let mut statements = format!(
            "ALTER TABLE operations ALTER json DROP EXPRESSION IF EXISTS, ADD normalised_json {text}, ADD erased_in {text};"
        );
        for (table, key) in [("log", "log_index"), ("operations", "log_index, position")] {
            statements += &format!(
                "ALTER TABLE {table} ADD ledger {text} DEFAULT '{ledger}', DROP CONSTRAINT {table}_pkey, \
                 ADD PRIMARY KEY (ledger, {key}); ALTER TABLE {table} ALTER ledger DROP DEFAULT;"
            );
        }
        self.client.batch_execute(&statements).await?;
        // A role that could verify or maintain the copy needs the new table for that.
        let grants = "SELECT format('GRANT %s ON copy_ledgers TO %s', privilege_type, \
            CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END) \
            FROM pg_class, aclexplode(relacl) WHERE oid = 'copy_status'::regclass";
        for grant in self.client.query(grants, &[]).await? {
            self.client.batch_execute(grant.try_get(0)?).await?;
        }
        Ok(())
    }

    /// Must be called in a transaction.
    pub(super) async fn inspect(&self) -> Result<Vec<String>, Error> {
        // The operators and functions that this looks for must not take part in the search.
        self.client.batch_execute("SET LOCAL search_path = pg_catalog").await?;
        let warnings = postgres_catalog::inspect(&self.client, &self.schema_name).await?;
        self.client.batch_execute(&format!("SET LOCAL search_path = {}", self.schema)).await?;
        Ok(warnings)
    }

    pub(super) async fn verify_json(&self) -> Result<(), Error> {
        // As `jsonb`, 1 equals 1.0, but a query can tell them apart.
        let query = "SELECT ledger, log_index FROM operations WHERE json::text IS DISTINCT FROM \
            (CASE WHEN is_json = 1 THEN coalesce(normalised_json, value)::jsonb END)::text LIMIT 1";
        let Some(row) = self.client.query_opt(query, &[]).await? else { return Ok(()) };
        let (ledger, index): (String, i64) = (row.try_get(0)?, row.try_get(1)?);
        Err(Error::Modified(format!("operations.json was changed at log index {index} of {ledger}")))
    }
}

impl ToSql for Cell {
    fn to_sql(&self, kind: &Type, out: &mut BytesMut) -> Result<IsNull, ConversionError> {
        match self {
            Self::Null => Ok(IsNull::Yes),
            Self::Integer(number) => number.to_sql_checked(kind, out),
            Self::Real(number) => number.to_sql_checked(kind, out),
            Self::Text(time) if *kind == Type::TIMESTAMPTZ => {
                (DateTime::parse_from_rfc3339(time)?.timestamp_micros() - EPOCH).to_sql(&Type::INT8, out)
            }
            Self::Text(text) if *kind == Type::JSONB => {
                out.extend_from_slice(&[JSONB_VERSION]);
                text.to_sql(&Type::TEXT, out)
            }
            Self::Text(text) => text.to_sql_checked(kind, out),
            Self::Blob(bytes) => bytes.to_sql_checked(kind, out),
        }
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

impl<'a> FromSql<'a> for Cell {
    fn from_sql(kind: &Type, raw: &'a [u8]) -> Result<Self, ConversionError> {
        Ok(match *kind {
            Type::INT8 => Self::Integer(i64::from_sql(kind, raw)?),
            Type::TIMESTAMPTZ => Self::unix_micros(i64::from_sql(kind, raw)?.saturating_add(EPOCH)),
            Type::TEXT => Self::Text(String::from_sql(kind, raw)?),
            _ => Self::Blob(raw.to_vec()),
        })
    }

    fn from_sql_null(_: &Type) -> Result<Self, ConversionError> {
        Ok(Self::Null)
    }

    fn accepts(kind: &Type) -> bool {
        [Type::INT8, Type::TIMESTAMPTZ, Type::TEXT, Type::BYTEA].contains(kind)
    }
}
