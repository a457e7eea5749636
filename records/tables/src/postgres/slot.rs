//! The replication slot, and whether the server's log still continues where the capture stopped.

use quorate_mirror::Replication;
use tokio_postgres::Client;

use crate::error::Error;
use crate::format::Position;

const FIRST_VERSION_WITH_FAILOVER: i32 = 17;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Slot {
    /// The stream cannot start before this.
    pub(crate) confirmed: i64,
    /// Whether the server has removed log that it needs.
    pub(crate) is_lost: bool,
    pub(crate) retained_bytes: i64,
    /// How much more log can be written until it is lost; `None` without a limit.
    pub(crate) safe_bytes: Option<i64>,
}

impl Slot {
    pub(crate) async fn read(client: &Client, name: &str) -> Result<Option<Self>, Error> {
        let query = "SELECT coalesce(confirmed_flush_lsn - '0/0', 0)::bigint, \
            wal_status IS NOT DISTINCT FROM 'lost' OR to_jsonb(s) ->> 'invalidation_reason' IS NOT NULL, \
            coalesce(pg_current_wal_lsn() - restart_lsn, 0)::bigint, safe_wal_size \
            FROM pg_replication_slots AS s WHERE slot_name = $1 AND database = current_database()";
        let Some(row) = client.query_opt(query, &[&name]).await? else { return Ok(None) };
        Ok(Some(Self {
            confirmed: row.try_get(0)?,
            is_lost: row.try_get(1)?,
            retained_bytes: row.try_get(2)?,
            safe_bytes: row.try_get(3)?,
        }))
    }

    /// Waits for the transactions that are running, and returns the position at which the stream starts.
    pub(crate) async fn create(client: &Client, name: &str, version: i32) -> Result<i64, Error> {
        let failover = if version >= FIRST_VERSION_WITH_FAILOVER { ", failover => true" } else { "" };
        let query = format!(
            "SELECT (lsn - '0/0')::bigint FROM pg_create_logical_replication_slot($1, 'pgoutput'{failover})"
        );
        Ok(client.query_one(&query, &[&name]).await?.try_get(0)?)
    }

    pub(crate) async fn remove(client: &Client, name: &str) -> Result<(), Error> {
        Ok(client.execute("SELECT pg_drop_replication_slot($1)", &[&name]).await.map(drop)?)
    }
}

/// A position in the write-ahead log, as PostgreSQL prints it.
pub(crate) fn show_lsn(lsn: i64) -> String {
    format!("{:X}/{:X}", lsn >> 32, lsn & 0xffff_ffff)
}

fn parse_lsn(text: &str) -> Option<i64> {
    let (high, low) = text.split_once('/')?;
    Some(i64::from(u32::from_str_radix(high, 16).ok()?) << 32 | i64::from(u32::from_str_radix(low, 16).ok()?))
}

/// The server at the other end of a replication connection.
pub(crate) struct Identity {
    pub(crate) system: String,
    pub(crate) timeline: u32,
    /// The end of the part of its log that it shares with the timeline of a position.
    pub(crate) shared_until: i64,
}

impl Identity {
    pub(crate) async fn read(replication: &mut Replication, position: &Position) -> Result<Self, Error> {
        let row = replication.query("IDENTIFY_SYSTEM").await?;
        let parsed = || Some((row.first()?.clone(), row.get(1)?.parse().ok()?, parse_lsn(row.get(2)?)?));
        let (system, timeline, end): (String, u32, i64) = parsed().ok_or(Error::Protocol("identity"))?;
        let shared_until = if system != position.system || timeline < position.timeline {
            0
        } else if timeline == position.timeline {
            end
        } else {
            let history = replication.query(&format!("TIMELINE_HISTORY {timeline}")).await?;
            // Each line has a parent timeline, the position at which it was left, and a reason.
            let switch = |line: &str| {
                parse_lsn(line.strip_prefix(&format!("{}\t", position.timeline))?.split('\t').next()?)
            };
            history.get(1).and_then(|lines| lines.lines().find_map(switch)).unwrap_or_default()
        };
        Ok(Self { system, timeline, shared_until })
    }
}
