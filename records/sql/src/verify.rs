//! Proves that a copy is exactly the ledger, or the trail, up to some size.
//!
//! Each step relies only on the steps before it. The first three are made for each ledger:
//!
//! 1. The leaves in `log` hash to a root that is consistent with a certified checkpoint.
//! 2. The rows of `operations` hash to the `ops_root` of each transaction, each value matches its digest, and every other column is
//!    what those bytes yield.
//! 3. `superseded_at` and `erased_at` follow from later operations, a value is absent exactly if it was erased, and the newest writes
//!    hash to the state root.
//! 4. No row belongs to another ledger, and the ledgers are [those of the trail](crate::continuity).
//! 5. The SBOM tables and their index are what the stored documents yield.
//!
//! The views are compared with their definitions. All steps read one snapshot, and stream it.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_client::report::as_checkpoint;
use quorate_client::{CertifiedCheckpoint, Checkpoint, Hash, LogIndex, OpKind, TreeSize};
use quorate_core::answer::{Contents, Meta};
use quorate_core::entry::{Leaf, Operation, TransactionLeaf, meta_digest};
use quorate_core::hash::leaf_hash;
use quorate_core::report::text;
use quorate_core::state_tree::{self, SortedBuilder, branch_hash};
use quorate_core::tree::Frontier;
use quorate_trail::Erasures;
use serde::Serialize;

use crate::cell::Cell;
use crate::database::Database;
use crate::documents::{self, Document};
use crate::error::Error;
use crate::index::{self, Audit};
use crate::mirror::Mirror;
use crate::rows::{self, Row, Transaction};
use crate::schema::{DOCUMENTS, Format, LOG, OPERATIONS, SBOM_COMPONENTS, Table};
use crate::source::{Coverage, Source};
use crate::status::{Inventory, Status};
use crate::{continuity, stand_ins};

/// A copy that passed verification, and the document `copy_verification`.
#[derive(Debug, Clone, Serialize)]
pub struct Verified {
    /// The number of leaves that the copy has of its newest ledger. The ledger may have grown since.
    #[serde(serialize_with = "text")]
    pub size: TreeSize,
    /// The number of operations in the copy.
    #[serde(serialize_with = "text")]
    pub operations: u64,
    /// The log root at that size.
    #[serde(serialize_with = "text")]
    pub log_root: Hash,
    /// The state root at that size.
    #[serde(serialize_with = "text")]
    pub state_root: Hash,
    /// The checkpoint of which that ledger's leaves are a prefix. If they are all of a dropped ledger, this is a checkpoint of
    /// `_system`, which records its final root.
    #[serde(serialize_with = "as_checkpoint")]
    pub checkpoint: Arc<CertifiedCheckpoint>,
    /// The ledgers that the copy has without a gap.
    #[serde(flatten)]
    pub coverage: Coverage,
    /// What may mislead a reader although the rows are genuine.
    pub warnings: Vec<String>,
}

impl Mirror {
    /// Verifies every ledger in the copy as it is, and that it lacks none of those that `source` selects, except at its end.
    ///
    /// # Errors
    /// [`Error::Modified`] or [`Error::Diverged`] if it differs from a ledger; [`Error::Incomplete`] or [`Error::Unlinked`].
    pub async fn verify(&mut self, source: &Source) -> Result<Verified, Error> {
        let database = &mut self.database;
        database.begin_read().await?;
        if !database.has_copy().await? {
            return Err(Error::Settings("the database holds no copy of a ledger".to_owned()));
        }
        let mut warnings = database.inspect().await?;
        let inventory = Inventory::read(database).await?;
        if inventory.format == Format::SingleLedger {
            return Err(Error::Settings("the copy has format 1: update it before you verify it".to_owned()));
        }
        database.verify_definitions(inventory.format).await?;
        inventory.verify_summary(database).await?;
        let mut verified = Box::pin(check_ledgers(database, &inventory, source)).await?;
        database.verify_json().await?;
        check_documents(database, inventory.size()).await?;
        database.run("ROLLBACK").await?;
        verified.warnings.append(&mut warnings);
        Ok(verified)
    }
}

/// Everything that this reads from the cluster is read after the snapshot was taken, so it is at least as new as a genuine copy.
async fn check_ledgers(
    database: &mut Database,
    inventory: &Inventory,
    source: &Source,
) -> Result<Verified, Error> {
    let trail = source.enclosing(inventory).await?;
    let erasures = Erasures::read(&trail).await?;
    let mut checker = Checker::new(&erasures);
    let (mut whole, mut newest) = (BTreeSet::new(), None);
    for member in trail.members() {
        let Some(status) = inventory.ledgers.get(member.ledger.name()) else { continue };
        let checked = async {
            let log = check_log(database, status).await?;
            let checkpoint = status.prove(&member.ledger).await?;
            check_operations(database, &status.ledger, log.transactions, &mut checker).await?;
            if check_keys(database, &status.ledger).await? != log.state_root {
                return Err(modified("the current values do not lead to the state root"));
            }
            Ok((log.state_root, checkpoint))
        };
        let (state_root, checkpoint) = Box::pin(checked).await.map_err(|error| match error {
            Error::Modified(what) if trail.is_rotated() => {
                modified(format!("in the ledger {}, {what}", status.ledger))
            }
            error => error.in_ledger(&status.ledger),
        })?;
        whole.extend(status.reaches(checkpoint.as_deref()).then_some(status.ledger.as_str()));
        newest = Some((status, state_root, checkpoint));
    }
    for (table, rows) in [(LOG.name, inventory.size().get()), (OPERATIONS.name, checker.operations)] {
        if database.count(table).await? != rows {
            return Err(modified(format!("a row of {table} belongs to no ledger of the copy")));
        }
    }
    let mut warnings = continuity::check(database, inventory, source.split().1, &whole).await?;
    warnings.extend(checker.warnings());
    let (status, state_root, checkpoint) = newest.ok_or_else(|| modified("it has no ledger"))?;
    let mut coverage = source.coverage();
    coverage.ledgers.retain(|name| inventory.ledgers.contains_key(name));
    Ok(Verified {
        size: status.tree.size(),
        log_root: status.tree.root(),
        state_root,
        operations: checker.operations,
        checkpoint: source.or_system(checkpoint).await?,
        coverage,
        warnings,
    })
}

fn modified(what: impl Into<String>) -> Error {
    Error::Modified(what.into())
}

/// Names the first column in which a stored row differs from the derived one.
fn compare(table: &Table, index: LogIndex, stored: &[Cell], derived: &[Cell]) -> Result<(), Error> {
    match table
        .columns
        .iter()
        .zip(stored.iter().zip(derived))
        .find(|(_, (stored, derived))| stored != derived)
    {
        Some(((column, _), _)) => {
            Err(modified(format!("{}.{column} was changed at log index {index}", table.name)))
        }
        None => Ok(()),
    }
}

struct Log {
    transactions: u64,
    state_root: Hash,
}

async fn check_log(database: &mut Database, status: &Status) -> Result<Log, Error> {
    let (mut tree, mut transactions, mut state_root) = (Frontier::new(), 0, None);
    let mut visit = |row: Row| {
        let index = tree.size().next_index();
        let changed = || modified(format!("a row of log was changed, added or removed at log index {index}"));
        let [stored_index, .., encoded, meta, salt, _] = &row[..] else { return Err(changed()) };
        let encoded =
            encoded.as_bytes().filter(|_| *stored_index == Cell::index(index)).ok_or_else(changed)?;
        let leaf = Leaf::decode(encoded).map_err(|_| changed())?;
        let salt = salt.as_bytes().and_then(|salt| salt.try_into().ok());
        let meta = meta.as_bytes().zip(salt).map(|(bytes, salt)| Meta { salt, bytes: bytes.to_vec() });
        state_root = None;
        match &leaf {
            Leaf::Transaction(leaf) => {
                meta.as_ref()
                    .filter(|meta| meta_digest(&meta.salt, &meta.bytes) == leaf.meta_digest)
                    .ok_or_else(changed)?;
                transactions += 1;
            }
            Leaf::Commit(leaf) => state_root = Some(leaf.state_root),
            Leaf::Opaque(_) => {}
        }
        tree.push(leaf_hash(encoded));
        compare(&LOG, index, &row, &rows::log(&status.ledger, index, &leaf, encoded.to_vec(), meta))
    };
    let query = format!(
        "SELECT {} FROM log WHERE ledger = '{}' ORDER BY log_index",
        LOG.column_list(),
        status.ledger
    );
    database.for_each(&query, &[], &mut visit).await?;
    let body = Checkpoint { origin: status.origin.clone(), size: tree.size(), root: tree.root() }.body();
    if tree != status.tree || status.checkpoint.as_ref().is_some_and(|note| !note.starts_with(&body)) {
        return Err(modified("the table log does not lead to the size and root that the copy states"));
    }
    let state_root =
        state_root.ok_or_else(|| modified("the table log does not end with a complete block"))?;
    Ok(Log { transactions, state_root })
}

/// The transaction whose operations are being read.
struct OpenTransaction<'a> {
    columns: Transaction<'a>,
    leaf: TransactionLeaf,
    operations: Frontier,
}

impl OpenTransaction<'_> {
    fn close(self) -> Result<(), Error> {
        if self.operations.root() == self.leaf.ops_root {
            return Ok(());
        }
        Err(changed_operation(self.columns.index))
    }
}

fn changed_operation(index: LogIndex) -> Error {
    modified(format!("a row of operations was changed, added or removed at log index {index}"))
}

async fn check_operations(
    database: &mut Database,
    ledger: &str,
    transactions: u64,
    checker: &mut Checker<'_>,
) -> Result<(), Error> {
    let columns: String = OPERATIONS.columns.iter().map(|(name, _)| format!("o.{name}, ")).collect();
    let query = format!(
        "SELECT {columns}l.leaf, l.time, l.author FROM operations AS o \
         LEFT JOIN log AS l ON l.ledger = o.ledger AND l.log_index = o.log_index WHERE o.ledger = '{ledger}' \
         ORDER BY o.log_index, o.position"
    );
    let (mut open, mut opened) = (None::<OpenTransaction<'_>>, 0);
    let mut visit = |row: Row| {
        let index =
            LogIndex::new(row[0].as_u64().ok_or_else(|| modified("a row of operations has no log index"))?);
        if let Some(previous) = open.take_if(|open| open.columns.index != index) {
            previous.close()?;
        }
        let transaction = match &mut open {
            Some(transaction) => transaction,
            none => {
                let [.., leaf, time, author] = &row[..] else { return Err(changed_operation(index)) };
                let Some(Ok(Leaf::Transaction(leaf))) = leaf.as_bytes().map(Leaf::decode) else {
                    return Err(changed_operation(index));
                };
                opened += 1;
                let columns = Transaction { ledger, index, time: time.clone(), author: author.clone() };
                none.insert(OpenTransaction { columns, leaf, operations: Frontier::new() })
            }
        };
        checker.check(transaction, &row)
    };
    database.for_each(&query, &[], &mut visit).await?;
    open.map(OpenTransaction::close).transpose()?;
    if opened != transactions {
        let query = format!(
            "SELECT min(log_index) FROM log AS l WHERE ledger = '{ledger}' AND kind = 'transaction' \
             AND NOT EXISTS (SELECT 1 FROM operations AS o WHERE o.ledger = l.ledger AND o.log_index = l.log_index)"
        );
        let index = database.rows(&query, &[]).await?.iter().flatten().find_map(Cell::as_u64);
        return Err(changed_operation(LogIndex::new(index.unwrap_or_default())));
    }
    Ok(())
}

/// Derives the rows of `operations` again, and counts them.
struct Checker<'a> {
    erasures: &'a Erasures,
    at: Layout,
    operations: u64,
    /// The values that the trail has erased since the last update.
    pending_erasures: u64,
}

impl<'a> Checker<'a> {
    fn new(erasures: &'a Erasures) -> Self {
        Self { erasures, at: Layout::new(), operations: 0, pending_erasures: 0 }
    }

    fn check(&mut self, transaction: &mut OpenTransaction<'_>, row: &[Cell]) -> Result<(), Error> {
        let Transaction { ledger, index, .. } = transaction.columns;
        let encoded = row[self.at.encoded].as_bytes().unwrap_or_default();
        let operation = Operation::decode(encoded).map_err(|_| changed_operation(index))?;
        let contents = self.at.contents(row);
        if contents.as_ref().is_some_and(|contents| !contents.opens(&operation)) {
            return Err(modified(format!("a value was changed at log index {index}")));
        }
        let position =
            u32::try_from(transaction.operations.push(leaf_hash(encoded)).get()).unwrap_or(u32::MAX);
        let stand_in = stand_ins::find(self.erasures, ledger, (index, position), &operation);
        self.operations += 1;
        self.pending_erasures += u64::from(stand_in.is_some() && contents.is_some());
        let stand_in = stand_in.filter(|_| row[self.at.erased_in] != Cell::Null);
        let mut derived = rows::operation(&transaction.columns, position, &operation, contents, stand_in);
        // `check_keys` verifies these.
        derived[self.at.superseded_at] = row[self.at.superseded_at].clone();
        if stand_in.is_none() {
            derived[self.at.erased_at] = row[self.at.erased_at].clone();
        }
        compare(&OPERATIONS, index, row, &derived)
    }

    fn warnings(&self) -> impl Iterator<Item = String> {
        let count = self.pending_erasures;
        let warning =
            format!("until the next update, values that the trail has erased remain in the copy ({count})");
        (count > 0).then_some(warning).into_iter()
    }
}

/// The positions of the columns of `operations` that are inputs of the derivation, or not always its output.
struct Layout {
    encoded: usize,
    salt: usize,
    attributes: usize,
    value: [usize; 2],
    superseded_at: usize,
    erased_at: usize,
    erased_in: usize,
}

impl Layout {
    fn new() -> Self {
        let at = |column| OPERATIONS.position(column);
        Self {
            encoded: at("encoded"),
            salt: at("salt"),
            attributes: at("encoded_attributes"),
            value: ["value", "value_bytes"].map(at),
            superseded_at: at("superseded_at"),
            erased_at: at("erased_at"),
            erased_in: at("erased_in"),
        }
    }

    fn contents(&self, row: &[Cell]) -> Option<Contents> {
        Some(Contents {
            salt: row[self.salt].as_bytes()?.try_into().ok()?,
            attributes: row[self.attributes].as_bytes()?.to_vec(),
            value: self.value.iter().find_map(|column| row[*column].as_bytes())?.to_vec(),
        })
    }
}

/// A write, with what its row states about later operations.
struct Write {
    index: LogIndex,
    operation: Operation,
    superseded_at: Cell,
    erased_at: Cell,
    has_value: bool,
    /// Its erasure in the control ledger, which the [`Checker`] has verified, or else the first operation that erases it.
    erasure: Option<LogIndex>,
}

impl Write {
    fn check(&self, successor: Option<LogIndex>) -> Result<(), Error> {
        let is_put = self.operation.kind == OpKind::Put;
        let erasure = self.erasure.filter(|_| is_put);
        let problem = if self.superseded_at != successor.map(Cell::index).into() {
            "operations.superseded_at was changed"
        } else if self.erased_at != erasure.map(Cell::index).into() {
            "operations.erased_at was changed"
        } else if self.has_value && erasure.is_some() {
            "an erased value was restored"
        } else if is_put && !self.has_value && erasure.is_none() {
            "a value is missing without an erasure"
        } else {
            return Ok(());
        };
        Err(modified(format!("{problem} at log index {}", self.index)))
    }
}

/// Follows the operations on each key, and returns the state root.
async fn check_keys(database: &mut Database, ledger: &str) -> Result<Hash, Error> {
    // An erasure has the revision of the write that it erases, so it follows that write directly.
    let query = format!(
        "SELECT log_index, encoded, superseded_at, erased_at, salt, erased_in FROM operations WHERE ledger = '{ledger}' \
         ORDER BY substr(encoded, {}), revision, log_index",
        Operation::FIXED_LEN + 1
    );
    let mut state = SortedBuilder::new(|depth, left: Hash, right: Hash| branch_hash(depth, &left, &right));
    let mut finish = |write: Write, successor: Option<LogIndex>| {
        write.check(successor)?;
        if successor.is_some() {
            return Ok(());
        }
        let hash = state_tree::leaf_hash(write.index, &write.operation.encode());
        state.push(&write.operation.key, hash).map_err(|_| changed_operation(write.index))
    };
    let mut last = None::<Write>;
    let mut visit = |row: Row| {
        let Ok([index, encoded, superseded_at, erased_at, salt, erased_in]) = <[Cell; 6]>::try_from(row)
        else {
            return Err(modified("the columns of operations were changed"));
        };
        let index = LogIndex::new(index.as_u64().unwrap_or_default());
        let operation = Operation::decode(encoded.as_bytes().unwrap_or_default())
            .map_err(|_| changed_operation(index))?;
        if operation.kind == OpKind::Erase {
            let is_unmarked = superseded_at == Cell::Null && erased_at == Cell::Null;
            let erased =
                last.as_mut().filter(|write| is_unmarked && Some(write.index) == operation.prev_index);
            erased.ok_or_else(|| changed_operation(index))?.erasure.get_or_insert(index);
            return Ok(());
        }
        if let Some(previous) = last.take() {
            let successor = (previous.operation.key == operation.key).then_some(index);
            finish(previous, successor)?;
        }
        let erasure = erased_at.as_u64().filter(|_| erased_in != Cell::Null).map(LogIndex::new);
        last = Some(Write {
            index,
            operation,
            superseded_at,
            erased_at,
            has_value: salt != Cell::Null,
            erasure,
        });
        Ok(())
    };
    database.for_each(&query, &[], &mut visit).await?;
    last.map(|write| finish(write, None)).transpose()?;
    Ok(state.finish().unwrap_or(Hash::ZERO))
}

async fn check_documents(database: &mut Database, size: TreeSize) -> Result<(), Error> {
    let names = documents::names(database).await?;
    // An index that is not current is built again before it is used.
    let mut audit = index::is_current(database, size).await?.then(Audit::default);
    let mut components = 0;
    for name in &names {
        let document = Document::read(database, name).await?;
        let (row, listed) = document.rows();
        components += listed.len();
        if let Some(audit) = &mut audit
            && let Some(indexed) = document.indexed()
        {
            audit.add(database, indexed).await?;
        }
        for (table, order, expected) in
            [(&DOCUMENTS, "document", vec![row]), (&SBOM_COMPONENTS, "position", listed)]
        {
            let query = format!(
                "SELECT {} FROM {} WHERE document = $1 ORDER BY {order}",
                table.column_list(),
                table.name
            );
            if database.rows(&query, &[Cell::text(name)]).await? != expected {
                return Err(modified(format!(
                    "a row of {} was changed, added or removed for {name}",
                    table.name
                )));
            }
        }
    }
    for (table, count) in [(DOCUMENTS.name, names.len()), (SBOM_COMPONENTS.name, components)] {
        if database.count(table).await? != count as u64 {
            return Err(modified(format!("a row was added to {table}")));
        }
    }
    let Some(audit) = audit else { return Ok(()) };
    audit.finish(database).await
}
