//! One connection to the database: its checks, its publication and slot, and the baselines of new tables.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_core::display::count;
use quorate_mirror::Replication;
use tokio_postgres::Client;
use tokio_postgres::error::SqlState;

use super::options::{Capture, Event};
use super::tables::Captured;
use super::writer::Writer;
use crate::error::Error;
use crate::format::{Baseline, Change, Kind, Record};
use crate::name::{TableName, quote};
use crate::postgres::catalog::{Catalog, Table};
use crate::postgres::setup::{self, Settings, identity_statements, publication_statements};
use crate::postgres::slot::{Identity, Slot, show_lsn};
use crate::postgres::{self, FORMATS, SESSION};
use crate::row::to_json;

const WAIT: Duration = Duration::from_millis(100);

pub(super) struct Session<'a> {
    pub(super) capture: &'a Capture,
    pub(super) report: &'a dyn Fn(Event),
    pub(super) client: Client,
    settings: Settings,
    pub(super) writer: Writer,
    pub(super) tables: Vec<Captured<'a>>,
    pub(super) catalog: Catalog,
    /// The position in `tables` for each OID that this session has seen as a table or as one of its partitions.
    pub(super) owners: BTreeMap<u32, usize>,
    warned: BTreeSet<String>,
}

impl<'a> Session<'a> {
    pub(super) async fn open(
        capture: &'a Capture,
        report: &'a dyn Fn(Event),
        client: Client,
    ) -> Result<Self, Error> {
        let writer = Writer::open(&capture.ledger).await?;
        let slot = &writer.position.slot;
        capture.metrics.name_slot(slot);
        let lock = client
            .query_one("SELECT pg_try_advisory_lock(hashtext('quorate'), hashtext($1))", &[slot])
            .await?;
        if !lock.try_get::<_, bool>(0)? {
            return Err(Error::Busy("another process is capturing this database into this ledger"));
        }
        let settings = Settings::read(&client, slot).await?;
        let mut tables = Vec::new();
        for options in &capture.tables {
            tables.push(Captured::open(options, &writer).await?);
        }
        let (catalog, owners, warned) = Default::default();
        Ok(Self { capture, report, client, settings, writer, tables, catalog, owners, warned })
    }

    /// Returns a connection that streams the changes after the writer's position.
    pub(super) async fn start(&mut self) -> Result<Replication, Error> {
        self.prepare().await?;
        let mut replication = self.capture.server.connect_for_replication().await?;
        replication.query(&format!("{FORMATS} {SESSION}")).await?;
        let slot_event = self.find_position(&mut replication).await?;
        self.writer.record(Record::Following(self.names().into_iter().cloned().collect()));
        self.observe().await?;
        self.writer.flush().await?;
        for at in 0..self.tables.len() {
            if !self.tables[at].has_baseline {
                Box::pin(self.record_baseline(at)).await?;
            }
        }
        let (name, lsn) = (self.writer.position.slot.clone(), self.writer.position.lsn);
        let (slot, publication) = (quote(&name), name.replace('\'', "''"));
        let options = format!("proto_version '1', publication_names '{publication}', messages 'true'");
        replication
            .query(&format!("START_REPLICATION SLOT {slot} LOGICAL {} ({options})", show_lsn(lsn)))
            .await?;
        // Only now that this connection holds the slot can nobody else move it. The server silently starts at its position.
        let confirmed =
            Slot::read(&self.client, &name).await?.ok_or(Error::Busy("the slot has vanished"))?.confirmed;
        if confirmed > lsn {
            let range = format!("the changes from {} to {} are missing", show_lsn(lsn), show_lsn(confirmed));
            self.break_stream(format!("the replication slot {slot_event}, so {range}"), confirmed).await?;
        }
        self.progress(format!(
            "following {} through the replication slot {name}",
            count(self.tables.len(), "table")
        ));
        Ok(replication)
    }

    fn names(&self) -> Vec<&'a TableName> {
        self.capture.tables.iter().map(|it| &it.name).collect()
    }

    fn progress(&self, message: String) {
        (self.report)(Event::Progress(message));
    }

    /// Warns once in each session.
    fn warn(&mut self, message: String) {
        if self.warned.insert(message.clone()) {
            (self.report)(Event::Warning(message));
        }
    }

    pub(super) async fn record_gap(
        &mut self,
        table: Option<TableName>,
        description: String,
    ) -> Result<(), Error> {
        (self.report)(Event::Warning(format!("recording a gap: {description}")));
        self.writer.make_room().await?;
        self.writer.record(Record::Gap { table, description });
        self.capture.metrics.count_gap();
        Ok(())
    }

    /// Records that the stream continues at `lsn`, which does not follow the position.
    async fn break_stream(&mut self, description: String, lsn: i64) -> Result<(), Error> {
        self.record_gap(None, description).await?;
        let position = &mut self.writer.position;
        (position.lsn, position.open, position.era) = (lsn, None, position.era + 1);
        self.writer.flush().await
    }

    async fn read_catalog(&mut self) -> Result<(), Error> {
        self.catalog = Catalog::read(&self.client, &self.names(), &self.writer.position.slot).await?;
        Ok(())
    }

    /// Lists everything that is missing, before anything is changed. A table that has a baseline must not stop the others, so what it
    /// lacks becomes a warning and a finding instead.
    async fn prepare(&mut self) -> Result<(), Error> {
        self.read_catalog().await?;
        let mut missing = self.settings.missing.clone();
        let mut has_new_table = false;
        for (captured, table) in
            self.tables.iter().zip(&self.catalog.tables).filter(|(it, _)| !it.has_baseline)
        {
            has_new_table = true;
            missing.extend(self.settings.missing_for(&captured.options.name, table.as_ref()));
            let Some(table) = table else { continue };
            captured.check(table)?;
            missing.extend(
                setup::conflicts(&self.client, (&captured.options.name, table), &self.writer.position.slot)
                    .await?,
            );
            if !(self.capture.may_alter_tables && table.is_owner) {
                missing.extend(identity_statements(table));
            }
        }
        let (statements, may_run) = self.publication_statements(|_| true);
        if !may_run && (has_new_table || self.catalog.publication.is_none()) {
            missing.extend(statements);
        }
        if !missing.is_empty() {
            return Err(Error::NotReady(missing));
        }
        if has_new_table {
            self.warn_of_risks();
        }
        self.repair(has_new_table).await.map(drop)
    }

    fn warn_of_risks(&self) {
        let warn = |message: String| (self.report)(Event::Warning(message));
        if !self.settings.is_slot_limited {
            warn("max_slot_wal_keep_size is not set, so the write-ahead log can fill the database's disk while the capture is stopped".to_owned());
        }
        for (name, table) in self.names().into_iter().zip(&self.catalog.tables) {
            if table.as_ref().is_some_and(|it| it.is_partitioned() && it.key().is_empty()) {
                warn(format!(
                    "{name} has no primary key, so updates and deletions in a new partition fail until it has REPLICA IDENTITY FULL"
                ));
            }
        }
    }

    fn publication_statements(&self, may_add: impl Fn(&Table) -> bool) -> (Vec<String>, bool) {
        publication_statements(
            &self.settings,
            (&self.catalog, &self.names()),
            &self.writer.position.slot,
            may_add,
        )
    }

    /// Gives new partitions their replica identity if that is allowed, and restores the publication. Returns whether it ran a statement.
    async fn repair(&mut self, must_succeed: bool) -> Result<bool, Error> {
        let mut has_run = false;
        let tables = self.catalog.tables.iter().flatten();
        let identities: Vec<_> =
            tables.flat_map(|it| identity_statements(it).map(|sql| (sql, it.is_owner))).collect();
        for (statement, is_owner) in identities {
            has_run |=
                self.run_or_ask(&statement, self.capture.may_alter_tables && is_owner, must_succeed).await?;
        }
        let (statements, may_run) =
            self.publication_statements(|it| it.without_full_identity().next().is_none());
        if !statements.is_empty() {
            has_run |= self.run_or_ask(&statements.join(" "), may_run, must_succeed).await?;
        }
        Ok(has_run)
    }

    async fn run_or_ask(
        &mut self,
        statement: &str,
        may_run: bool,
        must_succeed: bool,
    ) -> Result<bool, Error> {
        if may_run {
            match setup::run(&self.client, statement).await {
                Ok(()) => {
                    self.progress(format!("ran {statement}"));
                    return self.read_catalog().await.map(|()| true);
                }
                Err(error) if must_succeed || error.code().is_none() => return Err(error),
                Err(_) => {}
            }
        }
        self.warn(format!("some changes cannot be captured until the table's owner runs: {statement}"));
        Ok(false)
    }

    /// Records the definitions that have changed.
    pub(super) async fn observe(&mut self) -> Result<(), Error> {
        self.read_catalog().await?;
        let mut incomplete = 0;
        for (at, (captured, table)) in self.tables.iter_mut().zip(&self.catalog.tables).enumerate() {
            let changes =
                captured.observe(table.as_ref(), self.catalog.publication.as_ref(), &mut self.writer).await?;
            for change in changes {
                (self.report)(Event::Warning(format!(
                    "{} needs an acceptance: {change}",
                    captured.options.name
                )));
            }
            self.owners.extend(table.iter().flat_map(|it| &it.members).map(|member| (member.oid, at)));
            let is_covered = captured.definition.as_ref().is_some_and(|it| it.blind_spots.is_empty());
            incomplete += usize::from(
                !is_covered || table.iter().any(|it| it.without_full_identity().next().is_some()),
            );
        }
        self.capture.metrics.set_incomplete(incomplete);
        Ok(())
    }

    /// Like [`Session::observe`], and then repairs what it can.
    pub(super) async fn inspect(&mut self) -> Result<(), Error> {
        self.observe().await?;
        if self.repair(false).await? {
            self.observe().await?;
        }
        Ok(())
    }

    /// Makes sure that there is a slot, and that the server's log includes the position. Returns what happened to the slot if it
    /// turns out to be ahead.
    async fn find_position(&mut self, replication: &mut Replication) -> Result<&'static str, Error> {
        let name = self.writer.position.slot.clone();
        let slot = Slot::read(&self.client, &name).await?;
        let (start, event) = match slot {
            Some(slot) if !slot.is_lost => (slot.confirmed, "was advanced or replaced by another process"),
            _ => {
                if slot.is_some() {
                    Slot::remove(&self.client, &name).await?;
                }
                self.progress(format!(
                    "creating the replication slot {name}, which waits for running transactions"
                ));
                let event = if slot.is_some() {
                    "was invalidated"
                } else {
                    "was dropped or did not survive a failover"
                };
                (Slot::create(&self.client, &name, self.settings.version).await?, event)
            }
        };
        let Identity { system, timeline, shared_until } =
            Identity::read(replication, &self.writer.position).await?;
        let position = &mut self.writer.position;
        (position.system, position.timeline) = (system, timeline);
        if position.batch == 0 {
            position.lsn = start;
        } else if position.lsn > shared_until {
            let lsn = show_lsn(position.lsn);
            let description = format!(
                "the server lacks the recorded log up to {lsn}: it was restored, replaced, or promoted too early"
            );
            self.break_stream(description, start.max(shared_until)).await?;
        }
        Ok(event)
    }

    async fn record_baseline(&mut self, at: usize) -> Result<(), Error> {
        let name = &self.capture.tables[at].name;
        self.progress(format!("recording the baseline of {name}, once the running transactions have ended"));
        // A transaction that changed the table before it was published would be in neither the snapshot nor the stream.
        let now: String =
            self.client.query_one("SELECT pg_current_xact_id()::text", &[]).await?.try_get(0)?;
        let query = "SELECT pg_snapshot_xmin(pg_current_snapshot()) > $1::text::xid8";
        while !self.client.query_one(query, &[&now]).await?.try_get::<_, bool>(0)? {
            tokio::time::sleep(WAIT).await;
        }
        let snapshot = postgres::begin_snapshot(&self.client, &[name]).await?;
        self.observe().await?;
        let captured = &mut self.tables[at];
        let definition = captured.definition.clone().ok_or(Error::Busy("a table has vanished"))?;
        let (mut unit, mut total) = (self.writer.new_unit(), 0_u64);
        let mut rows = pin!(postgres::rows(&self.client, (name, captured.oid()), &definition.columns).await?);
        while let Some((row, partition)) = rows.try_next().await? {
            for (key, part) in unit.add(Kind::Baseline, name, &to_json(&Change { row, was: None, partition }))
            {
                self.writer.make_room().await?;
                self.writer.pending.put(key, part);
            }
            total += 1;
        }
        self.client.batch_execute("COMMIT").await?;
        let (table, key, era) = (name.clone(), definition.key.clone(), self.writer.position.era);
        self.writer.record(Record::Baseline(Baseline { table, unit, key, era, snapshot }));
        captured.store(&mut self.writer).await?;
        captured.has_baseline = true;
        self.progress(format!("recorded {} of {name}", count(total, "row")));
        Ok(())
    }

    /// Before version 18, a slot can never decode past a change that was made while its publication did not exist.
    pub(super) async fn end(&self, replication: Replication, error: Error) -> Result<Infallible, Error> {
        if error.code() != Some(SqlState::UNDEFINED_OBJECT.code()) {
            return Err(error);
        }
        drop(replication);
        Slot::remove(&self.client, &self.writer.position.slot).await?;
        Err(Error::Busy("the publication was dropped, so the slot has to be replaced"))
    }
}
