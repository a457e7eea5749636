//! The position of a copy in the log, and the proof that the copy belongs to a ledger.

use quorate_client::{CertifiedCheckpoint, Hash, Ledger, TreeSize};
use quorate_core::tree::Frontier;
use quorate_verifier::edge_before;

use crate::cell::Cell;
use crate::database::Database;
use crate::error::Error;
use crate::schema::{FORMAT, STATUS};

/// The only row of `copy_status`.
#[derive(Debug, Default)]
pub(crate) struct Status {
    pub(crate) origin: String,
    /// The right edge of the tree over the copied leaves.
    pub(crate) tree: Frontier,
    /// The signed checkpoint at this size. There is none between the batches of an update.
    pub(crate) checkpoint: Option<String>,
    /// Whether erased values may remain in unused parts of the database file.
    pub(crate) needs_purge: bool,
}

impl Status {
    pub(crate) async fn read(database: &mut Database) -> Result<Self, Error> {
        let damaged = || Error::Modified("the table copy_status does not hold one valid row".to_owned());
        // The other columns may differ in another format.
        match database.rows("SELECT format FROM copy_status", &[]).await?.concat()[..] {
            [Cell::Integer(FORMAT)] => {}
            [Cell::Integer(format)] => return Err(Error::Format(format)),
            _ => return Err(damaged()),
        }
        let rows = database.rows(&format!("SELECT {} FROM copy_status", STATUS.column_list()), &[]).await?;
        Self::parse(&rows.concat()).ok_or_else(damaged)
    }

    fn parse(row: &[Cell]) -> Option<Self> {
        let [_, origin, size, edge, checkpoint, needs_purge] = row else { return None };
        let peaks =
            edge.as_bytes()?.chunks(32).map(|peak| Hash::try_from(peak).ok()).collect::<Option<_>>()?;
        Some(Self {
            origin: origin.as_str()?.to_owned(),
            tree: Frontier::from_parts(TreeSize::new(size.as_u64()?), peaks).ok()?,
            checkpoint: checkpoint.as_str().map(str::to_owned),
            needs_purge: needs_purge.as_u64()? != 0,
        })
    }

    /// Must be called in a transaction.
    pub(crate) async fn write(&self, database: &mut Database) -> Result<(), Error> {
        let row = vec![
            Cell::Integer(FORMAT),
            Cell::text(&self.origin),
            Cell::number(self.tree.size().get()),
            Cell::Blob(self.tree.peaks().iter().flat_map(|peak| *peak.as_bytes()).collect()),
            self.checkpoint.as_deref().map(Cell::text).into(),
            Cell::Integer(self.needs_purge.into()),
        ];
        database.run("DELETE FROM copy_status").await?;
        database.insert(&STATUS, &[row]).await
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
        if is_prefix {
            return Ok(());
        }
        Err(Error::Diverged { copied: self.origin.clone(), size, origin: log.origin.clone() })
    }
}
