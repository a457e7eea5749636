//! Applies the batches of the capture and the decisions, in the order of the log.
//!
//! Any writer of the ledger can write a batch. One that does not continue its predecessor, or has another author, is therefore a gap.

use quorate_core::system::access::ANONYMOUS;
use quorate_keys::registry::{TABLE_DECISION, TABLE_LOG};
use rusqlite::{Connection, params};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::operations::{Closer, range};
use super::state::{State, Table};
use super::steps::Steps;
use crate::definition::Definition;
use crate::error::Error;
use crate::format::{Action, Batch, Decision, FORMAT, Place, Record};
use crate::name::TableName;
use crate::report::kinds;
use crate::row::to_json;

/// Brings the derived tables up to the end of the copy of these ledgers. A ledger without a capture gets none.
pub(super) fn derive(connection: &Connection, ledgers: &[String]) -> Result<State, Error> {
    let (start, end) = range(&TABLE_LOG.root());
    let has_batches = connection
        .prepare("SELECT 1 FROM main.operations WHERE key >= ? AND key < ?")?
        .exists([&start, &end])?;
    let Some((first, last)) = ledgers.first().zip(ledgers.last()).filter(|_| has_batches) else {
        return Ok(State::default());
    };
    connection.set_prepared_statement_cache_capacity(32);
    let transaction = connection.unchecked_transaction()?;
    let mut state =
        State::read(connection, first, last)?.map_or_else(|| State::create(connection, first), Ok)?;
    let decisions = range(&TABLE_DECISION.root());
    // The unary plus makes SQLite follow the log from the cursor, instead of the index of keys from the beginning.
    let query = "SELECT ledger, log_index, time, author, value, +key >= ?4 AND +key < ?5 AS is_batch FROM main.operations \
        WHERE (ledger, log_index) > (?1, ?2) AND ledger <= ?3 AND operation = 'put' AND (is_batch OR (+key >= ?6 AND +key < ?7)) \
        ORDER BY ledger, log_index, position";
    let (mut statement, cursor) = (connection.prepare(query)?, state.cursor.clone());
    let mut rows =
        statement.query(params![cursor.ledger, cursor.index, last, start, end, decisions.0, decisions.1])?;
    while let Some(row) = rows.next()? {
        state.cursor = Place { ledger: row.get(0)?, index: row.get(1)? };
        let closer = Closer { place: state.cursor.clone(), time: row.get(2)?, author: row.get(3)? };
        let (mut steps, value): (_, Option<String>) =
            (Steps { connection, state: &mut state, closer }, row.get(4)?);
        match row.get(5)? {
            true => steps.parse(value, "batch")?.map(|batch| steps.batch(batch)).transpose()?,
            false => steps.parse(value, "decision")?.map(|decision| steps.decision(decision)).transpose()?,
        };
    }
    drop(rows);
    state.write(connection)?;
    transaction.commit()?;
    Ok(state)
}

impl Steps<'_> {
    fn author(&self) -> &str {
        self.closer.author.as_deref().unwrap_or(ANONYMOUS)
    }

    fn parse<T: DeserializeOwned>(&self, value: Option<String>, what: &str) -> Result<Option<T>, Error> {
        #[derive(Deserialize)]
        struct Versioned {
            format: u32,
        }
        let problem = match value.as_deref().map(|it| (it, serde_json::from_str::<Versioned>(it))) {
            None => "was erased",
            Some((_, Ok(Versioned { format }))) if format > FORMAT => "needs a newer release",
            Some((text, _)) => match serde_json::from_str(text) {
                Ok(parsed) => return Ok(Some(parsed)),
                Err(_) => "is malformed",
            },
        };
        self.gap(&format!("a {what} of {} {problem}", self.author())).map(|()| None)
    }

    fn batch(&mut self, Batch { from, to, records, .. }: Batch) -> Result<(), Error> {
        let (author, is_same_author) = (self.author().to_owned(), self.state.author == self.closer.author);
        if self.state.batches.get(&author).is_some_and(|last| to.batch <= *last) {
            return self.gap(&format!("batch {} of {author} is out of order, and was ignored", to.batch));
        }
        self.state.batches.insert(author, to.batch);
        match &self.state.position {
            None => self.state.is_late = from.batch > 0,
            Some(last) => {
                if from != *last {
                    self.gap(&format!(
                        "batch {} does not continue its predecessor: the capture's position was changed",
                        to.batch
                    ))?;
                }
                if !is_same_author {
                    let before = self.state.author.as_deref().unwrap_or(ANONYMOUS);
                    self.gap(&format!("the capturing principal changed from {before} to {}", self.author()))?;
                    self.state.tables.values_mut().for_each(|table| table.is_in_doubt = true);
                }
            }
        }
        self.state.generation += u64::from(from.era != to.era);
        self.state.author.clone_from(&self.closer.author);
        for record in records {
            self.record(record, to.era)?;
        }
        self.state.position = Some(to);
        Ok(())
    }

    fn record(&mut self, record: Record, era: i64) -> Result<(), Error> {
        match record {
            Record::Commit(commit) => self.commit(era, &commit),
            Record::Baseline(baseline)
                if self.state.tables.get(&baseline.table).is_some_and(|it| it.is_new) =>
            {
                self.baseline(&baseline)
            }
            Record::Baseline(baseline) => self.find(
                kinds::GAP,
                Some(&baseline.table),
                "the capture recorded another baseline, which was ignored",
                None,
            ),
            Record::Following(names) => self.following(&names),
            Record::Definition { table, definition } => self.definition(&table, definition),
            Record::Gap { table, description } => self.find(kinds::GAP, table.as_ref(), &description, None),
            Record::Marker(nonce) => self.begin("marker", None, Some(&nonce)).map(drop),
        }
    }

    fn following(&mut self, names: &[TableName]) -> Result<(), Error> {
        let is_new = !std::mem::take(&mut self.state.is_late);
        for name in names {
            self.state.tables.entry(name.clone()).or_insert_with(|| Table {
                is_new,
                is_followed: true,
                ..Table::default()
            });
        }
        let mut changed = Vec::new();
        for (name, table) in
            self.state.tables.iter_mut().filter(|(name, it)| it.is_followed != names.contains(name))
        {
            table.is_followed = !table.is_followed;
            changed.extend((!table.is_new).then(|| (name.clone(), table.is_followed)));
        }
        for (name, is_followed) in changed {
            self.state.generation += 1;
            let description =
                if is_followed { "it is captured again, after a pause" } else { "it is no longer captured" };
            self.find(kinds::GAP, Some(&name), description, None)?;
        }
        Ok(())
    }

    fn definition(&mut self, name: &TableName, new: Option<Definition>) -> Result<(), Error> {
        let Some(table) = self.state.tables.get_mut(name) else { return Ok(()) };
        table.is_in_doubt = false;
        let was_missing = std::mem::replace(&mut table.is_missing, new.is_none());
        if was_missing == new.is_none() && (new.is_none() || new == table.definition) {
            return Ok(());
        }
        let mut changes = Vec::from_iter(was_missing.then(|| "a table of this name exists again".to_owned()));
        match (&table.definition, &new) {
            (_, None) => changes.push("the table was dropped or renamed".to_owned()),
            (Some(old), Some(new)) => {
                changes.extend(new.changes_since(old));
                let is_storage = |id: &&String| id.starts_with("partition ") || id.starts_with("table ");
                table.has_moved |= old.marks.keys().filter(is_storage).any(|id| !new.marks.contains_key(id));
            }
            (None, Some(_)) => {}
        }
        // Until its baseline, a table has no history that a change could contradict.
        let is_finding = !table.is_new;
        let stored = new.as_ref().map(to_json);
        table.definition = new.or(table.definition.take());
        self.state.generation += u64::from(!changes.is_empty());
        let step = self.begin("definition", None, None)?;
        self.connection.execute(
            "INSERT INTO derived_definitions VALUES (?, ?, ?)",
            params![name.to_string(), step, stored],
        )?;
        changes
            .iter()
            .filter(|_| is_finding)
            .try_for_each(|change| self.find(kinds::DEFINITION, Some(name), change, None))
    }

    /// The nodes accept these keys only from a notary or an administrator.
    fn decision(&mut self, Decision { number, reason, action, .. }: Decision) -> Result<(), Error> {
        // Without access control, everybody is the same principal and has every role.
        let is_capture = self.closer.author == self.state.author && self.author() != ANONYMOUS;
        let is_own_acceptance = is_capture && matches!(action, Action::Acceptance { .. });
        self.state.generation += 1;
        if is_own_acceptance || number <= self.state.decision.max(self.state.ignored_decision) {
            self.state.ignored_decision = self.state.ignored_decision.max(number);
            return Ok(());
        }
        self.state.decision = number;
        match action {
            Action::Erasure(unit) => self.erasure(unit, &reason),
            Action::Acceptance { through, baselines, erased, .. } => {
                let step = self.begin("acceptance", None, Some(&reason))?;
                let accept = "UPDATE derived_findings SET accepted = ? WHERE accepted IS NULL AND (ledger, log_index) <= (?, ?)";
                self.connection.execute(accept, params![step, through.ledger, through.index])?;
                self.state.accepted_erasures.extend(erased);
                baselines.iter().try_for_each(|baseline| self.baseline(baseline))
            }
        }
    }
}
