//! Compares the live tables with their history while writes continue.
//!
//! 1. All tables are read in one snapshot, into temporary tables. The database's locks end here.
//! 2. A message with a random marker is committed. Once the ledger has it, it has every transaction that the snapshot sees.
//! 3. The recorded transactions that the snapshot does not see are held back, and the two multisets are subtracted.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures::TryStreamExt as _;
use quorate_base::time::clock::Stopwatch;
use quorate_core::display::count;
use quorate_mirror::Server;
use tokio_postgres::Client;

use crate::differences;
use crate::error::Error;
use crate::history::History;
use crate::name::TableName;
use crate::postgres::catalog::Catalog;
use crate::postgres::{self, slot::Slot};
use crate::report::{Accepted, ErasedRow, Finding, LISTED, Report, TableSummary, kinds};
use crate::row::{Encoded, key_of};
use crate::visibility::Snapshot;

/// How long a running erasure may take before it counts as interrupted.
const ERASURE: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(100);
/// A migration, a new table or a decision during a comparison makes it start again.
const ATTEMPTS: usize = 4;

/// The tables in one snapshot, and how they differ from the history.
pub struct Comparison {
    /// `None` if the rows were not compared.
    pub(crate) snapshot: Option<Snapshot>,
    /// How many values were erased without a decision, in each ledger.
    pub(crate) unlisted_erasures: BTreeMap<String, i64>,
    /// The result.
    pub report: Report,
}

/// A snapshot whose rows are in the temporary tables, with their number for each table.
struct Read(Snapshot, BTreeMap<TableName, i64>);

impl History {
    /// Waits for the capture as long as it makes progress, and for `timeout` otherwise.
    pub async fn compare(&mut self, server: &Server, timeout: Duration) -> Result<Comparison, Error> {
        let client = postgres::connect(server).await?;
        let read = match Box::pin(self.read_until_settled(&client, timeout)).await {
            Ok(read) => Ok(read),
            // What is recorded already is worth reporting, and a stopped capture may be a part of the tampering.
            Err(Error::NotCompared(why)) if self.state.position.is_some() => Err(why),
            Err(error) => return Err(error),
        };
        let mut report = Report {
            captured_by: self.state.author.clone(),
            not_compared: read.as_ref().err().copied(),
            ..Report::default()
        };
        let unlisted_erasures = self.unlisted_erasures()?;
        self.add_findings(self.present_findings(&unlisted_erasures)?, &mut report)?;
        if let Ok(read) = &read {
            self.add_differences(read, &mut report)?;
        }
        report.intact = read.is_ok() && report.finding_count == 0 && report.groups.is_empty();
        Ok(Comparison { snapshot: read.ok().map(|it| it.0), unlisted_erasures, report })
    }

    async fn read_until_settled(&mut self, client: &Client, timeout: Duration) -> Result<Read, Error> {
        let has_started = |history: &Self| {
            let tables = &history.state.tables;
            Ok(!tables.is_empty() && tables.values().all(|it| !it.is_new || !it.is_followed))
        };
        self.wait(client, timeout, has_started).await?;
        for _ in 0..ATTEMPTS {
            let waiting = Stopwatch::start();
            while !self.unfinished_erasure()?.is_empty() && waiting.elapsed() < ERASURE {
                tokio::time::sleep(POLL).await;
                self.refresh().await?;
            }
            let (generation, step) = (self.state.generation, self.state.step);
            let read = self.read_tables(client).await?;
            let mut nonce = [0; 16];
            getrandom::fill(&mut nonce).map_err(Error::Random)?;
            let nonce = hex::encode(nonce);
            let lsn = postgres::send_marker(client, &nonce).await?;
            let has_marker = |history: &Self| {
                let query = "SELECT 1 FROM derived_steps WHERE step > ? AND kind = 'marker' AND note = ?";
                Ok::<_, Error>(history.connection()?.prepare(query)?.exists((step, &nonce))?)
            };
            // A gap can swallow the marker.
            let has_passed = |history: &Self| history.state.position.as_ref().is_some_and(|it| it.lsn > lsn);
            let is_outdated = |history: &Self| history.state.generation != generation;
            self.wait(client, timeout, |it| Ok(has_passed(it) || has_marker(it)?)).await?;
            if !is_outdated(self) && has_marker(self)? {
                return Ok(read);
            }
        }
        Err(Error::NotCompared(
            "the capture follows another database, or the definitions of the tables keep changing",
        ))
    }

    async fn wait(
        &mut self,
        client: &Client,
        timeout: Duration,
        is_done: impl Fn(&Self) -> Result<bool, Error>,
    ) -> Result<(), Error> {
        let mut silence = Stopwatch::start();
        while !is_done(self)? {
            if silence.elapsed() > timeout {
                return Err(Error::NotCompared("no capture of this database has recorded anything in time"));
            }
            tokio::time::sleep(POLL).await;
            let batch = self.state.position.as_ref().map(|it| it.batch);
            self.refresh().await?;
            // The progress of a capture of another database is no reason to wait.
            if let Some(position) = self.state.position.as_ref().filter(|it| Some(it.batch) != batch)
                && Slot::read(client, &position.slot).await?.is_some()
            {
                silence = Stopwatch::start();
            }
        }
        Ok(())
    }

    async fn read_tables(&self, client: &Client) -> Result<Read, Error> {
        let connection = self.connection()?;
        differences::reset(connection)?;
        let active: Vec<_> =
            self.state.tables.iter().filter_map(|(name, it)| Some((name, it.key(), it.active()?))).collect();
        let names: Vec<_> = active.iter().map(|(name, ..)| *name).collect();
        let existing = Catalog::read(client, &names, "").await?.tables;
        let locked: Vec<_> =
            names.iter().zip(&existing).filter(|(_, it)| it.is_some()).map(|(name, _)| *name).collect();
        let snapshot = postgres::begin_snapshot(client, &locked).await?;
        let mut counts = BTreeMap::new();
        for ((name, key, definition), table) in
            active.into_iter().zip(Catalog::read(client, &names, "").await?.tables)
        {
            let total = counts.entry(name.clone()).or_default();
            let Some(table) = table else { continue };
            let (columns, text) = (table.columns(&definition.excluded), name.to_string());
            let mut rows = pin!(postgres::rows(client, (name, table.oid), &columns).await?);
            while let Some((row, partition)) = rows.try_next().await? {
                differences::add_live(connection, &text, &Encoded::new(&row, key), partition)?;
                *total += 1;
            }
        }
        client.batch_execute("COMMIT").await?;
        Ok(Read(snapshot, counts))
    }

    fn add_differences(&self, Read(snapshot, counts): &Read, report: &mut Report) -> Result<(), Error> {
        let connection = self.connection()?;
        differences::hold_back(connection, self.state.position.as_ref().map_or(0, |it| it.era), snapshot)?;
        for (name, rows) in counts {
            let (table, text) = (self.table(name)?, name.to_string());
            let differing =
                if table.baseline.is_some() { differences::find(connection, &text, table.key())? } else { 0 };
            let mut summary = TableSummary { table: name.clone(), rows: *rows, differing, erased: 0 };
            let placeholders =
                format!("SELECT digest {} AND row IS NULL", self.entries_at(name, self.state.step));
            let mut statement = connection.prepare(&format!(
                "SELECT row FROM temp.live WHERE name = ? AND digest IN ({placeholders})"
            ))?;
            for json in statement.query_map([&text], |row| row.get::<_, String>(0))? {
                summary.erased += 1;
                if summary.erased <= LISTED {
                    report.erased_rows.push(ErasedRow {
                        table: name.clone(),
                        key: key_of(&serde_json::from_str(&json?)?, table.key()),
                    });
                }
            }
            report.tables.push(summary);
        }
        report.groups = differences::groups(connection)?;
        differences::for_each(connection, LISTED, |json| {
            report.differences.push(serde_json::from_str(&json)?);
            Ok::<_, Error>(())
        })
    }

    fn unlisted_erasures(&self) -> Result<BTreeMap<String, i64>, Error> {
        let query = "SELECT ledger, count(*) FROM (SELECT ledger FROM derived_erased GROUP BY key HAVING max(is_listed) = 0) GROUP BY 1";
        Ok(self
            .connection()?
            .prepare(query)?
            .query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?
            .collect::<Result<_, _>>()?)
    }

    /// The findings that follow from the present state, and not from one record.
    fn present_findings(&self, unlisted_erasures: &BTreeMap<String, i64>) -> Result<Vec<Finding>, Error> {
        let mut present = Vec::new();
        for (name, table) in &self.state.tables {
            if table.is_followed && table.is_in_doubt {
                let doubt = "another principal may have changed its definition; restart the capture";
                present.push(Finding::new(kinds::INCOMPLETE, Some(name), doubt.to_owned()));
            }
            let Some(definition) = table.active() else { continue };
            present.extend(
                definition
                    .blind_spots
                    .iter()
                    .map(|it| Finding::new(kinds::INCOMPLETE, Some(name), it.clone())),
            );
            if table.baseline.is_none() {
                present.push(Finding::new(
                    kinds::GAP,
                    Some(name),
                    "the ledgers that were read have no baseline of it".to_owned(),
                ));
            }
        }
        if !self.unfinished_erasure()?.is_empty() {
            present.push(Finding::new(
                kinds::INCOMPLETE,
                None,
                "an erasure was interrupted; repeat `quorate table erase`".to_owned(),
            ));
        }
        for (ledger, erased) in unlisted_erasures {
            let new =
                erased.saturating_sub(self.state.accepted_erasures.get(ledger).copied().unwrap_or_default());
            let description = format!(
                "{} in {ledger} erased by other means than `quorate table erase`",
                count(new, "recorded value")
            );
            present.extend((new > 0).then(|| Finding::new(kinds::ERASURE, None, description)));
        }
        Ok(present)
    }

    fn add_findings(&self, present: Vec<Finding>, report: &mut Report) -> Result<(), Error> {
        let connection = self.connection()?;
        let read = |row: &rusqlite::Row<'_>| -> Result<Finding, Error> {
            let key = row.get::<_, Option<String>>(3)?.map(|json| serde_json::from_str(&json)).transpose()?;
            Ok(Finding {
                kind: row.get(0)?,
                table: row.get(1)?,
                description: row.get(2)?,
                key,
                time: row.get(4)?,
            })
        };
        let columns = "f.kind, f.name, f.description, f.row, f.time";
        // Thousands of changes in an append-only table must not push a gap off the list.
        let order = format!("f.kind = '{}'", kinds::APPEND_ONLY);
        let open = format!(
            "SELECT {columns} FROM derived_findings AS f WHERE accepted IS NULL ORDER BY {order}, f.rowid LIMIT ?"
        );
        let recorded: i64 = connection.query_row(
            "SELECT count(*) FROM derived_findings WHERE accepted IS NULL",
            [],
            |row| row.get(0),
        )?;
        report.finding_count = present.iter().fold(recorded, |total, _| total + 1);
        report.findings = present
            .into_iter()
            .map(Ok)
            .chain(connection.prepare(&open)?.query_and_then([LISTED], read)?)
            .collect::<Result<_, _>>()?;
        let accepted = format!(
            "SELECT {columns}, s.author, s.note FROM derived_findings AS f JOIN derived_steps AS s ON s.step = f.accepted \
             ORDER BY {order}, f.rowid DESC LIMIT ?"
        );
        let with_acceptance = |row: &rusqlite::Row<'_>| {
            Ok(Accepted { finding: read(row)?, accepted_by: row.get(5)?, reason: row.get(6)? })
        };
        report.accepted = connection
            .prepare(&accepted)?
            .query_and_then([LISTED], with_acceptance)?
            .collect::<Result<_, Error>>()?;
        Ok(())
    }

    /// Visits every row that the last comparison found to differ, as the JSON of a [`Difference`](crate::Difference).
    pub fn for_each_difference<E: From<Error>>(
        &self,
        visit: impl FnMut(String) -> Result<(), E>,
    ) -> Result<(), E> {
        differences::for_each(self.connection()?, -1, visit)
    }
}
