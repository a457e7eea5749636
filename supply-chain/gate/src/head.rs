//! Finds the state of a ledger that a gate decides on.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quorate_base::time::clock;
use quorate_client::{CertifiedCheckpoint, Client, Distrust, Error as ClientError, Ledger, ReadOptions};

use crate::deadline::Deadline;
use crate::error::Error;
use crate::failover::on_any_node;

/// Any key will do: only the checkpoint of the read is used.
const PROBE: &str = "gate";

/// The newest certified checkpoint of a ledger, and when a quorum last signed it or an earlier one.
pub(crate) struct Head {
    pub(crate) checkpoint: Arc<CertifiedCheckpoint>,
    pub(crate) proven_at: SystemTime,
}

impl Head {
    /// Makes a linearizable read within the age limit of `ledger`, and then asks all nodes whether they have a newer state.
    pub(crate) async fn read(client: &Client, ledger: &Ledger, deadline: Deadline) -> Result<Self, Error> {
        // Each attempt is limited, so that the deadline does not turn an earlier false response into an outage.
        let head = on_any_node(client, || deadline.limit(Self::read_once(ledger))).await;
        head.map_err(|error| name_ledger_if_stale(error, ledger))
    }

    async fn read_once(ledger: &Ledger) -> Result<Self, Error> {
        // On a busy ledger each response has a newer checkpoint. The gate flushes the client before it allows anything.
        let ledger = ledger.until_flush();
        let options = ReadOptions::new().linearizable();
        let fresh = match ledger.get(PROBE, options).await?.checkpoint {
            Some(checkpoint) => checkpoint,
            None => ledger.current_checkpoint(options).await?,
        };
        // The time is that of the read: a newer state is at least as fresh, whichever cosignatures a node sends with it.
        // A trust policy that requires no cosignature proves no time, and then only the time of the response is known.
        let signed = fresh.effective_time().map(Duration::from_secs);
        let signed = signed.and_then(|since| SystemTime::UNIX_EPOCH.checked_add(since));
        let proven_at = signed.into_iter().fold(clock::system_time(), SystemTime::min);
        let newer =
            ledger.newest_of_all(None).await?.filter(|it| it.checkpoint().size > fresh.checkpoint().size);
        Ok(Self { checkpoint: newer.unwrap_or(fresh), proven_at })
    }
}

fn name_ledger_if_stale(error: Error, ledger: &Ledger) -> Error {
    if let Error::Client(ClientError::Untrusted { what, .. }) = &error
        && let Distrust::NotFresh { age_secs, .. } = **what
    {
        return Error::Stale { ledger: ledger.name().to_owned(), age: Duration::from_secs(age_secs) };
    }
    error
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the test writes a key as another client would")]
mod tests {
    use quorate_client::{MemoryTrust, Transaction, TrustStore as _};
    use quorate_memory::MemoryCluster;

    use super::*;

    #[tokio::test]
    async fn the_head_is_stored_only_by_the_flush() {
        let cluster = MemoryCluster::new();
        cluster.ledger().await.commit(Transaction::new().put("key", "value")).await.unwrap();
        let store = Arc::new(MemoryTrust::default());
        let client = cluster.builder().trust(store.clone()).build().unwrap();
        let head = Head::read(&client, &client.ledger("default"), Deadline::NEVER).await.unwrap();
        let head = head.checkpoint.checkpoint();
        let stored = || store.load(&head.origin).unwrap().map(|note| note.checkpoint().size);
        assert_eq!(stored(), None);
        client.flush().await.unwrap();
        assert_eq!(stored(), Some(head.size));
    }
}
