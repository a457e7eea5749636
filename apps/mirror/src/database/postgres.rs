//! A copy in a schema of a PostgreSQL database.

use std::pin::pin;

use bytes::BytesMut;
use chrono::DateTime;
use futures::TryStreamExt as _;
use futures::future::try_join_all;
use tokio_postgres::Client;
use tokio_postgres::binary_copy::BinaryCopyInWriter;
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};

use super::postgres_url;
use crate::cell::Cell;
use crate::error::Error;
use crate::rows::Row;
use crate::schema::{self, Dialect, Table};

/// PostgreSQL counts time from the year 2000. This is that instant, in microseconds since the Unix epoch.
const EPOCH: i64 = 946_684_800_000_000;
/// PostgreSQL truncates longer names silently, so two schemas could become one.
const MAX_NAME_LENGTH: usize = 63;
/// The number of statements that are sent before their results are awaited.
const PIPELINE: usize = 1_000;

type ConversionError = Box<dyn std::error::Error + Sync + Send>;

pub(crate) struct Postgres {
    pub(super) client: Client,
    /// The name of the schema, quoted as an identifier.
    schema: String,
}

impl Postgres {
    pub(crate) async fn connect(url: &str, password: Option<&str>, schema: &str) -> Result<Self, Error> {
        if !(1..=MAX_NAME_LENGTH).contains(&schema.len()) {
            return Err(Error::Settings(format!(
                "the name of a schema must have 1 to {MAX_NAME_LENGTH} bytes"
            )));
        }
        let (config, tls) = postgres_url::parse(url, password)?;
        let (client, connection) = config.connect(tls).await?;
        // If the connection fails, so does the client's next call.
        tokio::spawn(connection);
        let encoding: String = client.query_one("SHOW server_encoding", &[]).await?.try_get(0)?;
        if encoding != "UTF8" {
            return Err(Error::Settings(format!(
                "the database has the encoding {encoding}, but a copy needs UTF8"
            )));
        }
        let schema = format!("\"{}\"", schema.replace('"', "\"\""));
        client.batch_execute(&format!("SET search_path = {schema}")).await?;
        Ok(Self { client, schema })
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
        let types: Vec<_> = table.columns.iter().map(wire_type).collect();
        let statement = format!("COPY {} ({}) FROM STDIN BINARY", table.name, table.column_list());
        let mut writer = pin!(BinaryCopyInWriter::new(self.client.copy_in(&statement).await?, &types));
        for row in rows {
            writer.as_mut().write_raw(row).await?;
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

    /// Must be called in a transaction that is rolled back.
    pub(super) async fn verify_definitions(&self) -> Result<(), Error> {
        for (name, query) in Dialect::Postgres.views() {
            // PostgreSQL rewrites a definition, so the expected one must pass through it too.
            self.client.batch_execute(&format!("CREATE TEMPORARY VIEW expected_{name} AS {query}")).await?;
            let compare = format!(
                "SELECT 1 FROM pg_class WHERE oid = to_regclass('{name}') AND relkind = 'v' \
                 AND pg_get_viewdef(oid) = pg_get_viewdef(to_regclass('expected_{name}'))"
            );
            if self.client.query_opt(&compare, &[]).await?.is_none() {
                return Err(Error::Modified(format!("the definition of {name} was changed")));
            }
        }
        // The owner can turn a generated column into an ordinary one, and then write to it.
        let json = Dialect::Postgres.json_column();
        let query = format!("SELECT log_index FROM operations WHERE json IS DISTINCT FROM ({json}) LIMIT 1");
        match self.client.query_opt(&query, &[]).await? {
            Some(row) => {
                let index: i64 = row.try_get(0)?;
                Err(Error::Modified(format!("operations.json was changed at log index {index}")))
            }
            None => Ok(()),
        }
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
