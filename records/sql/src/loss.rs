//! Tells a restore that lost entries of a copy from a copy that belongs to another history.

use quorate_client::{Client, Continuity, LogIndex, Seen};
use quorate_core::entry::Leaf;
use quorate_core::name::Origin;
use quorate_trail::names;

use crate::cell::Cell;
use crate::error::Error;
use crate::mirror::Mirror;
use crate::schema::Format;
use crate::status::{Inventory, Status, dropped};

/// Quotes inside JSON strings are escaped, so this matches only the field itself, in both databases.
const IS_UNTRUST: &str = r#"notary LIKE '%"status":"untrusted"%'"#;

impl Mirror {
    /// Checks whether a restore has lost entries that this copy of `ledger` or its trail has. An update refuses such a copy too, but cannot say
    /// why. Every other difference is left to the update.
    ///
    /// # Errors
    /// [`Error::Lost`], or another [`Error`] if the copy or the cluster cannot be read.
    pub async fn check_for_loss(&mut self, client: &Client, ledger: &str) -> Result<(), Error> {
        if !self.database.has_copy().await? {
            return Ok(());
        }
        let Inventory { format, ledgers, .. } = Inventory::read(&mut self.database).await?;
        for status in ledgers.values().filter(|it| names::split(&it.ledger).0 == names::split(ledger).0) {
            let rows = match format {
                Format::SingleLedger => "true".to_owned(),
                Format::Trail | Format::RecordedStatus => format!("ledger = '{}'", status.ledger),
            };
            match Box::pin(self.check_ledger(client, status, &rows))
                .await
                .map_err(|it| it.in_ledger(&status.ledger))
            {
                Ok(()) | Err(Error::Archive { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// `rows` is the condition that selects the rows of the ledger.
    async fn check_ledger(&mut self, client: &Client, status: &Status, rows: &str) -> Result<(), Error> {
        let Some(seen) = self.seen_elsewhere(client, status, rows).await? else { return Ok(()) };
        let ledger = client.ledger(&status.ledger).single_ledger();
        if dropped(&ledger).await?.is_some_and(|record| *record.frontier() == status.tree) {
            return Ok(());
        }
        let Continuity::Lost(loss) = seen.continuity(client).await? else { return Ok(()) };
        if let Some(last) = loss.indexes.start.previous() {
            // The tree's edge does not cover the last leaves before the loss, but this commit leaf has the state root there.
            let kept = ledger.inclusion_proof(last, None).await?;
            if self.leaf(rows, last).await? != Some(kept.proof.leaf) {
                return Ok(());
            }
        }
        let lost = format!("operations WHERE {rows} AND log_index >= {}", loss.indexes.start);
        let erasures = self.database.count(&format!("{lost} AND operation = 'erase'")).await?;
        let untrusts = self.database.count(&format!("{lost} AND {IS_UNTRUST}")).await?;
        Err(Error::Lost { loss, erasures, untrusts })
    }

    /// The position of the copy in a ledger, if it was made in another cluster.
    async fn seen_elsewhere(
        &mut self,
        client: &Client,
        status: &Status,
        rows: &str,
    ) -> Result<Option<Seen>, Error> {
        let (Ok(origin), Some(last)) = (Origin::parse(&status.origin), status.tree.size().last_index())
        else {
            return Ok(None);
        };
        if origin.cluster() == client.cluster() || origin.ledger().as_str() != status.ledger {
            return Ok(None);
        }
        Ok(match self.leaf(rows, last).await?.map(|leaf| Leaf::decode(&leaf)) {
            Some(Ok(Leaf::Commit(commit))) => {
                Some(Seen { origin, tree: status.tree.clone(), time: commit.time })
            }
            _ => None,
        })
    }

    async fn leaf(&mut self, rows: &str, index: LogIndex) -> Result<Option<Vec<u8>>, Error> {
        let query = format!("SELECT leaf FROM log WHERE {rows} AND log_index = {index}");
        Ok(self
            .database
            .rows(&query, &[])
            .await?
            .iter()
            .flatten()
            .find_map(Cell::as_bytes)
            .map(<[u8]>::to_vec))
    }
}
