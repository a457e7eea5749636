//! The ledgers in a copy, the position of the copy in each log, and the proof that it belongs to that log.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_client::{
    CertifiedCheckpoint, DroppedLedger, Error as ClientError, Hash, Ledger, ReadOptions, TreeSize,
};
use quorate_core::name::{LedgerName, Origin};
use quorate_core::tree::Frontier;
use quorate_verifier::edge_before;

use crate::cell::Cell;
use crate::database::Database;
use crate::error::Error;
use crate::rows::Row;
use crate::schema::{Format, LEDGERS, STATUS};

/// What a copy states about itself.
#[derive(Debug)]
pub(crate) struct Inventory {
    pub(crate) format: Format,
    /// The names of a trail's ledgers sort in the order of the trail.
    pub(crate) ledgers: BTreeMap<String, Status>,
    /// Whether erased values may remain in unused parts of the database file.
    pub(crate) needs_purge: bool,
}

/// One row of `copy_ledgers`.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Status {
    /// A valid ledger name, so it needs no escaping in a statement.
    pub(crate) ledger: String,
    pub(crate) origin: String,
    /// The right edge of the tree over the copied leaves.
    pub(crate) tree: Frontier,
    /// The signed checkpoint at this size. There is none between the batches of an update.
    pub(crate) checkpoint: Option<String>,
}

fn damaged(table: &str) -> Error {
    Error::Modified(format!("a row of {table} was changed, added or removed"))
}

impl Inventory {
    pub(crate) const fn empty() -> Self {
        Self { format: Format::CURRENT, ledgers: BTreeMap::new(), needs_purge: false }
    }

    pub(crate) async fn read(database: &mut Database) -> Result<Self, Error> {
        // The other columns may differ in another format.
        let format = match database.rows("SELECT format FROM copy_status", &[]).await?.concat()[..] {
            [Cell::Integer(number)] => Format::from_number(number).ok_or(Error::Format(number))?,
            _ => return Err(damaged(STATUS.name)),
        };
        let summary = read_summary(database).await?;
        let [_, position @ .., needs_purge] = &summary[..] else { return Err(damaged(STATUS.name)) };
        let statuses = match (format, position) {
            (Format::SingleLedger, [_, Cell::Integer(0), ..]) => Vec::new(),
            (Format::SingleLedger, _) => {
                let origin = position.first().and_then(Cell::as_str).and_then(|it| Origin::parse(it).ok());
                let status = origin.and_then(|origin| Status::parse(origin.ledger().as_str(), position));
                vec![status.ok_or_else(|| damaged(STATUS.name))?]
            }
            (Format::Trail | Format::RecordedStatus, _) => {
                let query = format!("SELECT {} FROM copy_ledgers", LEDGERS.column_list());
                let parse = |row: &Row| Status::parse(row[0].as_str()?, &row[1..]);
                let statuses = database.rows(&query, &[]).await?.iter().map(parse).collect::<Option<_>>();
                statuses.ok_or_else(|| damaged(LEDGERS.name))?
            }
        };
        let ledgers = statuses.into_iter().map(|status| (status.ledger.clone(), status)).collect();
        Ok(Self { format, ledgers, needs_purge: needs_purge.as_u64() != Some(0) })
    }

    /// The number of leaves in all ledgers.
    pub(crate) fn size(&self) -> TreeSize {
        TreeSize::new(self.ledgers.values().map(|it| it.tree.size().get()).fold(0, u64::saturating_add))
    }

    /// The position in a ledger, which is its start if the copy has nothing of it.
    pub(crate) fn status(&self, ledger: &str) -> Status {
        let empty = || Status { ledger: ledger.to_owned(), ..Status::default() };
        self.ledgers.get(ledger).cloned().unwrap_or_else(empty)
    }

    /// Stores the position in one ledger, if given, and the summary. Must be called in a transaction.
    pub(crate) async fn write(&self, database: &mut Database, ledger: Option<&str>) -> Result<(), Error> {
        if let Some(status) = ledger.and_then(|ledger| self.ledgers.get(ledger)) {
            let row = [Cell::text(&status.ledger)].into_iter().chain(status.position()).collect();
            database.run(&format!("DELETE FROM copy_ledgers WHERE ledger = '{}'", status.ledger)).await?;
            database.insert(&LEDGERS, &[row]).await?;
        }
        database.run("DELETE FROM copy_status").await?;
        database.insert(&STATUS, &[self.summary()]).await
    }

    /// Must be called in the transaction in which this was read.
    pub(crate) async fn verify_summary(&self, database: &mut Database) -> Result<(), Error> {
        let rows = database.count("copy_ledgers").await?;
        if rows == self.ledgers.len() as u64 && read_summary(database).await? == self.summary() {
            return Ok(());
        }
        Err(damaged("copy_status or copy_ledgers"))
    }

    /// The only row of `copy_status`. It repeats the position in the newest ledger, which users monitor.
    fn summary(&self) -> Row {
        let position = self.ledgers.values().next_back().unwrap_or(&Status::default()).position();
        let format = Cell::Integer(self.format.number());
        [format].into_iter().chain(position).chain([Cell::Integer(self.needs_purge.into())]).collect()
    }
}

async fn read_summary(database: &mut Database) -> Result<Row, Error> {
    Ok(database.rows(&format!("SELECT {} FROM copy_status", STATUS.column_list()), &[]).await?.concat())
}

/// The proven record of a drop. A client that cannot read `_system` learns of the drop when the ledger refuses its next call.
pub(crate) async fn dropped(ledger: &Ledger) -> Result<Option<Arc<DroppedLedger>>, Error> {
    match ledger.dropped().await {
        Err(ClientError::Config(_) | ClientError::Denied { .. }) => Ok(None),
        record => Ok(record?),
    }
}

impl Status {
    fn parse(ledger: &str, position: &[Cell]) -> Option<Self> {
        let [origin, size, edge, checkpoint] = position else { return None };
        let peaks =
            edge.as_bytes()?.chunks(32).map(|peak| Hash::try_from(peak).ok()).collect::<Option<_>>()?;
        Some(Self {
            ledger: LedgerName::new(ledger).ok()?.to_string(),
            origin: origin.as_str()?.to_owned(),
            tree: Frontier::from_parts(TreeSize::new(size.as_u64()?), peaks).ok()?,
            checkpoint: checkpoint.as_str().map(str::to_owned),
        })
    }

    fn position(&self) -> [Cell; 4] {
        [
            Cell::text(&self.origin),
            Cell::number(self.tree.size().get()),
            Cell::Blob(self.tree.peaks().iter().flat_map(|peak| *peak.as_bytes()).collect()),
            self.checkpoint.as_deref().map(Cell::text).into(),
        ]
    }

    /// Proves that the copied leaves are a prefix of a ledger, and returns its current checkpoint. Returns `None` if they are all
    /// of a dropped ledger, which its record proves without the archive.
    pub(crate) async fn prove(&self, ledger: &Ledger) -> Result<Option<Arc<CertifiedCheckpoint>>, Error> {
        if let Some(record) = dropped(ledger).await?.filter(|record| record.size() <= self.tree.size()) {
            return if *record.frontier() == self.tree { Ok(None) } else { Err(self.diverged(ledger)) };
        }
        let checkpoint = ledger.current_checkpoint(ReadOptions::new().linearizable()).await?;
        self.prove_prefix(ledger, &checkpoint).await?;
        Ok(Some(checkpoint))
    }

    /// Whether the copy has every leaf that the result of [`Status::prove`] covers.
    pub(crate) fn reaches(&self, proven: Option<&CertifiedCheckpoint>) -> bool {
        proven.is_none_or(|certified| certified.checkpoint().size == self.tree.size())
    }

    /// Proves that the copied leaves are a prefix of the certified log. The origins may differ, because a restored cluster
    /// continues the log of its predecessor.
    pub(crate) async fn prove_prefix(
        &self,
        ledger: &Ledger,
        certified: &CertifiedCheckpoint,
    ) -> Result<(), Error> {
        let (size, root, log) = (self.tree.size(), self.tree.root(), certified.checkpoint());
        let is_prefix = if size == TreeSize::ZERO {
            true
        } else if size >= log.size {
            (size, root) == (log.size, log.root)
        } else {
            // Unlike a consistency proof, this needs no signatures at the copy's size, which a restored cluster does not have.
            let next = ledger.inclusion_proof(size.next_index(), None).await?;
            edge_before(next.index, next.checkpoint.checkpoint().size, &next.proof.path).as_ref()
                == Ok(&self.tree)
        };
        if is_prefix { Ok(()) } else { Err(self.diverged(ledger)) }
    }

    pub(crate) fn diverged(&self, from: &Ledger) -> Error {
        let origin = format!("{}/{}", from.client().cluster(), from.name());
        Error::Diverged { copied: self.origin.clone(), size: self.tree.size(), origin }
    }
}
