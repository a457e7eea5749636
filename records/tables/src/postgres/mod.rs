//! Sessions and snapshots of the captured database.

pub(crate) mod catalog;
pub(crate) mod pgoutput;
pub(crate) mod setup;
pub(crate) mod slot;

use futures::{Stream, TryStreamExt as _};
use quorate_mirror::Server;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::definition::Column;
use crate::error::Error;
use crate::name::{TableName, quote};
use crate::row::Row;
use crate::visibility::Snapshot;

/// Equal values must print equally in the stream and in a snapshot, whatever a role's or the server's defaults are.
pub(crate) const FORMATS: &str = "SET client_encoding = 'UTF8'; SET TimeZone = 'UTC'; SET DateStyle = 'ISO, MDY'; \
    SET IntervalStyle = 'postgres'; SET extra_float_digits = 3; SET bytea_output = 'hex'; SET lc_monetary = 'C'; \
    SET quote_all_identifiers = off;";

/// With `row_security` off, a policy causes an error instead of hiding rows. Only some versions have each of the timeouts.
pub(crate) const SESSION: &str = "SET search_path = ''; SET row_security = off; SET jit = off; \
    SET default_transaction_read_only = off; SET default_transaction_isolation = 'read committed'; \
    SET synchronous_commit = local; SET tcp_keepalives_idle = 30; SET tcp_keepalives_interval = 10; \
    SELECT set_config(name, '0', false) FROM pg_settings WHERE name IN \
    ('statement_timeout', 'transaction_timeout', 'idle_in_transaction_session_timeout', 'idle_session_timeout')";

/// The prefix of the logical decoding messages that verifiers send.
pub(crate) const MARKER_PREFIX: &str = "quorate";

pub(crate) async fn connect(server: &Server) -> Result<Client, Error> {
    let client = server.connect().await?;
    client.batch_execute(&format!("{FORMATS} {SESSION}")).await?;
    Ok(client)
}

/// Begins a transaction. The locks come before the snapshot, because a table that is rewritten or truncated looks empty to an older one.
pub(crate) async fn begin_snapshot(client: &Client, tables: &[&TableName]) -> Result<Snapshot, Error> {
    let locks: String =
        tables.iter().map(|it| format!("LOCK TABLE {} IN ACCESS SHARE MODE;", it.quoted())).collect();
    client.batch_execute(&format!("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; {locks}")).await?;
    let query = "SELECT pg_snapshot_xmin(s)::text::bigint, pg_snapshot_xmax(s)::text::bigint, \
        ARRAY(SELECT pg_snapshot_xip(s)::text::bigint) FROM pg_current_snapshot() AS s";
    let row = client.query_one(query, &[]).await?;
    Ok(Snapshot { xmin: row.try_get(0)?, xmax: row.try_get(1)?, running: row.try_get(2)? })
}

/// Streams all rows that an application sees in a table, each with its partition unless it is in the table `oid` itself.
pub(crate) async fn rows<'a>(
    client: &Client,
    (table, oid): (&TableName, u32),
    columns: &'a [Column],
) -> Result<impl Stream<Item = Result<(Row, Option<u32>), Error>> + use<'a>, Error> {
    let list: String = columns.iter().map(|column| format!(", {}", quote(&column.name))).collect();
    // A simple query prints values with the same functions as `pgoutput`, which a cast to text does not.
    let messages = client.simple_query_raw(&format!("SELECT tableoid{list} FROM {}", table.quoted())).await?;
    Ok(messages.err_into::<Error>().try_filter_map(move |message| async move {
        let SimpleQueryMessage::Row(values) = message else { return Ok(None) };
        let partition = values.try_get(0)?.and_then(|it| it.parse().ok()).filter(|it| *it != oid);
        let mut row = Row::new();
        for (at, column) in columns.iter().enumerate() {
            row.extend(values.try_get(at + 1)?.map(|value| (column.name.clone(), value.to_owned())));
        }
        Ok(Some((row, partition)))
    }))
}

/// Commits a message that follows every transaction that has committed so far. Returns its position in the stream.
pub(crate) async fn send_marker(client: &Client, nonce: &str) -> Result<i64, Error> {
    let query = "SELECT (pg_logical_emit_message(true, $1, $2::text) - '0/0')::bigint";
    Ok(client.query_one(query, &[&MARKER_PREFIX, &nonce]).await?.try_get(0)?)
}
