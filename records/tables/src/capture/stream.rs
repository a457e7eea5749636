//! Turns the messages of the replication stream into rows and records.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use quorate_keys::Key;
use quorate_mirror::Replication;
use tokio::time::{Instant, timeout_at};

use super::session::Session;
use crate::error::Error;
use crate::format::{Change, Commit, Kind, Open, Record, Unit};
use crate::postgres::MARKER_PREFIX;
use crate::postgres::pgoutput::{self, Action, Message, Value};
use crate::row::{Row, changed, to_json};
use crate::visibility::widen;

/// Changes are collected for this long, because each transaction of the ledger costs all nodes a signature and a sync.
const PACE: Duration = Duration::from_millis(200);
const TICK: Duration = Duration::from_secs(1);
const INSPECTION: Duration = Duration::from_secs(5);
/// While only other tables change, the position is recorded this often, so that the server can discard its log.
const IDLE: Duration = Duration::from_secs(60);
/// The server responds to each inspection's status update.
const SILENCE: Duration = Duration::from_secs(120);
const MARKER_BYTES: usize = 32;

struct Relation {
    name: String,
    /// The position of its table in the session; `None` if it is not known to belong to one.
    owner: Option<usize>,
    /// `None` for a column that is left out.
    columns: Vec<Option<String>>,
    has_gap: bool,
}

struct Transaction {
    xid: i64,
    lsn: i64,
    /// `None` until it has a row.
    unit: Option<Unit>,
    changes: u64,
    /// How many of its changes an earlier session has recorded.
    recorded: u64,
    markers: Vec<String>,
}

pub(super) struct Stream<'s, 'a> {
    session: &'s mut Session<'a>,
    relations: BTreeMap<u32, Relation>,
    transaction: Option<Transaction>,
    /// How far the server's decoding was behind at the last commit.
    delay: Duration,
    /// Whether the server or a verifier is waiting for the position.
    is_awaited: bool,
}

impl<'s, 'a> Stream<'s, 'a> {
    pub(super) async fn follow(
        session: &'s mut Session<'a>,
        replication: &mut Replication,
    ) -> Result<Infallible, Error> {
        let mut stream = Self {
            session,
            relations: BTreeMap::new(),
            transaction: None,
            delay: Duration::ZERO,
            is_awaited: false,
        };
        let [mut flushed, mut inspected, mut heard, mut ticked] = [Instant::now(); 4];
        let mut confirmed = 0;
        loop {
            let due = if stream.has_commits() { flushed + PACE } else { ticked + TICK };
            if let Ok(data) = timeout_at(due, replication.receive()).await {
                stream.take(pgoutput::parse(&data?).ok_or(Error::Protocol("replication message"))?).await?;
                heard = Instant::now();
            }
            let (now, has_commits) = (Instant::now(), stream.has_commits());
            let writer = &mut stream.session.writer;
            let is_awaited = std::mem::take(&mut stream.is_awaited);
            if is_awaited || now >= flushed + if has_commits { PACE } else { IDLE } {
                writer.flush().await?;
                flushed = now;
            }
            let lsn = writer.certified.lsn;
            if lsn != confirmed || (!has_commits && now >= ticked + TICK) {
                // The lag grows while a large transaction is being recorded.
                if lsn != confirmed || stream.transaction.is_none() {
                    stream.session.capture.metrics.advance(std::mem::take(&mut stream.delay));
                }
                ticked = now;
            }
            let is_inspection_due = now >= inspected + INSPECTION;
            if lsn != confirmed || is_awaited || is_inspection_due {
                replication.send(&pgoutput::status_update(lsn, is_inspection_due)).await?;
                confirmed = lsn;
            }
            if is_inspection_due {
                if now > heard + SILENCE {
                    return Err(Error::Busy("the replication connection is silent"));
                }
                Box::pin(stream.session.inspect()).await?;
                inspected = now;
            }
        }
    }

    /// Within a transaction, a batch ends only when it is full.
    fn has_commits(&self) -> bool {
        self.transaction.is_none() && self.session.writer.has_news()
    }

    async fn take(&mut self, message: Message<'_>) -> Result<(), Error> {
        match message {
            Message::Keepalive { lsn, wants_reply } => {
                // A server that shuts down waits until its last position is confirmed.
                self.is_awaited |= wants_reply;
                let position = &mut self.session.writer.position;
                if self.transaction.is_none() {
                    position.lsn = position.lsn.max(lsn);
                }
            }
            Message::Begin { lsn, xid } => {
                let open = self.session.writer.position.open.filter(|open| open.lsn == lsn);
                let (unit, recorded) = (open.map(|it| it.unit), open.map_or(0, |it| it.changes));
                let xid = widen(xid, self.session.catalog.recent_xid);
                self.transaction =
                    Some(Transaction { xid, lsn, unit, changes: 0, recorded, markers: Vec::new() });
            }
            Message::Commit { lsn, end, time, delay } => {
                self.delay = Duration::from_micros(u64::try_from(delay).unwrap_or_default());
                self.commit(lsn, end, time).await?;
            }
            Message::Relation { oid, name, columns } => Box::pin(self.describe(oid, name, &columns)).await?,
            Message::Change { oid, action, old, new } if self.is_new_change()? => {
                let change = self.change(oid, action, old.as_deref(), &new).await?;
                self.write(Vec::from_iter(change)).await?;
            }
            Message::Truncate(oids) if self.is_new_change()? => {
                let mut changes = Vec::new();
                for oid in oids {
                    let owner = self.owner_of(oid).await?;
                    changes.extend(owner.map(|(at, partition)| {
                        (at, Kind::Truncate, Change { partition, ..Change::default() })
                    }));
                }
                self.write(changes).await?;
            }
            Message::Logical { is_transactional: true, prefix: MARKER_PREFIX, content }
                if content.len() == MARKER_BYTES =>
            {
                let markers = &mut self.current()?.markers;
                markers
                    .extend(str::from_utf8(content).ok().filter(|_| markers.is_empty()).map(str::to_owned));
            }
            Message::Change { .. } | Message::Truncate(_) | Message::Logical { .. } | Message::Other => {}
        }
        Ok(())
    }

    fn current(&mut self) -> Result<&mut Transaction, Error> {
        self.transaction.as_mut().ok_or(Error::Protocol("sequence of messages"))
    }

    /// Counts a change. The server sends a transaction from its beginning, also if a part of it is recorded.
    fn is_new_change(&mut self) -> Result<bool, Error> {
        let transaction = self.current()?;
        transaction.changes += 1;
        Ok(transaction.changes > transaction.recorded)
    }

    async fn commit(&mut self, lsn: i64, end: i64, time: i64) -> Result<(), Error> {
        let Transaction { xid, unit, markers, .. } =
            self.transaction.take().ok_or(Error::Protocol("sequence of messages"))?;
        if !markers.is_empty() {
            // The verifier must learn of every change of a definition that preceded its snapshot.
            Box::pin(self.session.inspect()).await?;
        }
        let writer = &mut self.session.writer;
        unit.into_iter().for_each(|unit| writer.record(Record::Commit(Commit { unit, xid, lsn, time })));
        markers.into_iter().for_each(|nonce| writer.record(Record::Marker(nonce)));
        (writer.position.lsn, writer.position.open) = (end, None);
        writer.make_room().await
    }

    async fn describe(&mut self, oid: u32, name: String, columns: &[&str]) -> Result<(), Error> {
        if self.session.owners.get(&oid).is_none_or(|at| self.session.tables[*at].is_outdated_by(columns)) {
            self.session.observe().await?;
        }
        let owner = self.session.owners.get(&oid).copied();
        let is_recorded = |column: &&str| owner.is_some_and(|at| self.session.tables[at].records(column));
        let columns =
            columns.iter().map(|column| is_recorded(column).then(|| (*column).to_owned())).collect();
        self.relations.insert(oid, Relation { name, owner, columns, has_gap: false });
        Ok(())
    }

    /// Records one gap for each description of a relation.
    async fn record_gap(&mut self, oid: u32, problem: &str) -> Result<(), Error> {
        let relation = self.relations.get_mut(&oid).ok_or(Error::Protocol("sequence of messages"))?;
        if std::mem::replace(&mut relation.has_gap, true) {
            return Ok(());
        }
        let table = relation.owner.map(|at| self.session.tables[at].options.name.clone());
        self.session.record_gap(table, format!("{} {problem}", relation.name)).await
    }

    /// The table that a relation belongs to, and the relation's OID if it is a partition.
    async fn owner_of(&mut self, oid: u32) -> Result<Option<(usize, Option<u32>)>, Error> {
        let Some(at) = self.relations.get(&oid).and_then(|it| it.owner) else {
            self.record_gap(
                oid,
                "has changes that were skipped, because it is not, or no longer, one of the tables",
            )
            .await?;
            return Ok(None);
        };
        Ok(Some((at, Some(oid).filter(|oid| *oid != self.session.tables[at].oid()))))
    }

    async fn change(
        &mut self,
        oid: u32,
        action: Action,
        old: Option<&[Value<'_>]>,
        new: &[Value<'_>],
    ) -> Result<Option<(usize, Kind, Change)>, Error> {
        let Some((at, partition)) = self.owner_of(oid).await? else { return Ok(None) };
        if action != Action::Insert && old.is_none() {
            self.record_gap(
                oid,
                "lacks REPLICA IDENTITY FULL, so its updates and deletions came without the old row",
            )
            .await?;
        }
        let columns = &self.relations[&oid].columns;
        let old_row = old.map(|old| row_of(columns, old, &[]));
        let row = row_of(columns, new, old.unwrap_or_default());
        let (kind, row, was) = match (action, old_row) {
            (Action::Insert, _) => (Kind::Insert, row, None),
            (Action::Update, old) => {
                let was = old.map(|old| changed(&old, &row));
                (Kind::Update, row, was)
            }
            (Action::Delete, Some(old)) => (Kind::Delete, old, None),
            (Action::Delete, None) => return Ok(None),
        };
        Ok(Some((at, kind, Change { row, was, partition })))
    }

    /// Writes what one message has changed.
    async fn write(&mut self, changes: Vec<(usize, Kind, Change)>) -> Result<(), Error> {
        let Session { writer, tables, capture, .. } = &mut *self.session;
        let Some(transaction) = self.transaction.as_mut().filter(|_| !changes.is_empty()) else {
            return Ok(());
        };
        let unit = transaction.unit.get_or_insert_with(|| writer.new_unit());
        let encode = |(at, kind, change): &(usize, Kind, Change)| {
            unit.add(*kind, &tables[*at].options.name, &to_json(change))
        };
        let operations: Vec<(Key, String)> = changes.iter().flat_map(encode).collect();
        for (key, part) in operations {
            writer.make_room().await?;
            writer.pending.put(key, part);
            // A batch that ends within a change cannot be resumed. After a crash, the transaction then starts again as a new unit.
            writer.position.open = None;
        }
        writer.position.open = Some(Open { lsn: transaction.lsn, changes: transaction.changes, unit: *unit });
        capture.metrics.count_changes(changes.len());
        Ok(())
    }
}

fn row_of(columns: &[Option<String>], values: &[Value<'_>], old: &[Value<'_>]) -> Row {
    let cell =
        |(at, (column, value)): (usize, (&Option<String>, &Value<'_>))| match if *value == Value::Unchanged {
            old.get(at)?
        } else {
            value
        } {
            Value::Text(text) => Some((column.clone()?, (*text).to_owned())),
            Value::Null | Value::Unchanged => None,
        };
    columns.iter().zip(values).enumerate().filter_map(cell).collect()
}
