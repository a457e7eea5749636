//! Tells a restore that lost entries of a copy from a copy that belongs to another history.

use quorate_client::{Client, Continuity, LogIndex, Seen};
use quorate_core::entry::Leaf;
use quorate_core::name::Origin;

use crate::cell::Cell;
use crate::error::Error;
use crate::mirror::Mirror;
use crate::status::Status;

/// Quotes inside JSON strings are escaped, so this matches only the field itself, in both databases.
const IS_UNTRUST: &str = r#"notary LIKE '%"status":"untrusted"%'"#;

impl Mirror {
    /// Checks whether a restore has lost entries that this copy of `ledger` has. An update refuses such a copy too, but cannot say
    /// why. Every other difference is left to the update.
    ///
    /// # Errors
    /// [`Error::Lost`], or another [`Error`] if the copy or the cluster cannot be read.
    pub async fn check_for_loss(&mut self, client: &Client, ledger: &str) -> Result<(), Error> {
        let Some(seen) = self.seen_elsewhere(client, ledger).await? else { return Ok(()) };
        let Continuity::Lost(loss) = seen.continuity(client).await? else { return Ok(()) };
        if let Some(last) = loss.indexes.start.previous() {
            // The tree's edge does not cover the last leaves before the loss, but this commit leaf has the state root there.
            let kept = client.ledger(ledger).inclusion_proof(last, None).await?;
            if self.leaf(last).await? != Some(kept.proof.leaf) {
                return Ok(());
            }
        }
        let erasures = self.count_from(loss.indexes.start, "operation = 'erase'").await?;
        let untrusts = self.count_from(loss.indexes.start, IS_UNTRUST).await?;
        Err(Error::Lost { loss, erasures, untrusts })
    }

    /// The position of the copy, if it was made from this ledger in another cluster.
    async fn seen_elsewhere(&mut self, client: &Client, ledger: &str) -> Result<Option<Seen>, Error> {
        if !self.database.has_copy().await? {
            return Ok(None);
        }
        let Status { origin, tree, .. } = Status::read(&mut self.database).await?;
        let (Ok(origin), Some(last)) = (Origin::parse(&origin), tree.size().last_index()) else {
            return Ok(None);
        };
        if origin.cluster() == client.cluster() || origin.ledger().as_str() != ledger {
            return Ok(None);
        }
        Ok(match self.leaf(last).await?.map(|leaf| Leaf::decode(&leaf)) {
            Some(Ok(Leaf::Commit(commit))) => Some(Seen { origin, tree, time: commit.time }),
            _ => None,
        })
    }

    async fn leaf(&mut self, index: LogIndex) -> Result<Option<Vec<u8>>, Error> {
        let rows =
            self.database.rows(&format!("SELECT leaf FROM log WHERE log_index = {index}"), &[]).await?;
        Ok(rows.iter().flatten().find_map(Cell::as_bytes).map(<[u8]>::to_vec))
    }

    async fn count_from(&mut self, index: LogIndex, condition: &str) -> Result<u64, Error> {
        let query = format!("SELECT count(*) FROM operations WHERE log_index >= {index} AND {condition}");
        Ok(self.database.rows(&query, &[]).await?.iter().flatten().find_map(Cell::as_u64).unwrap_or_default())
    }
}
