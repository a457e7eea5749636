//! Writes to many other ledgers, which make the nodes defer signatures, also those of the ledger that is checked.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use quorate_client::{Transaction, Wait};
use quorate_tests::cluster::Cluster;
use tokio::task::JoinHandle;

use crate::history::Recorder;

/// The writes alternate with pauses of this length, so that faults meet both kinds of signing and the changes between them.
const PERIOD: Duration = Duration::from_secs(20);

/// The pause between two writes to one ledger.
const PAUSE: Duration = Duration::from_millis(200);

/// Writes until it is dropped.
#[derive(Debug)]
pub struct Neighbours(JoinHandle<()>);

impl Neighbours {
    /// Creates `count` ledgers and starts writing to them.
    ///
    /// # Panics
    /// If the cluster is not healthy.
    pub async fn start(cluster: &Cluster, count: usize, recorder: &Arc<Recorder>) -> Self {
        let (client, recorder, mut ledgers) =
            (cluster.client("neighbours"), Arc::clone(recorder), Vec::new());
        for name in (0..count).map(|number| format!("neighbour-{number}")) {
            client.create_ledger(&name).await.expect("a healthy cluster");
            ledgers.push(client.ledger(name));
        }
        let write = || Transaction::new().put("key", "value").wait(Wait::Committed);
        Self(tokio::spawn(async move {
            loop {
                let writing = async {
                    loop {
                        recorder.wait_while_idle().await;
                        // Faults make writes fail, and their outcomes are not checked.
                        join_all(ledgers.iter().map(|ledger| ledger.commit(write()))).await;
                        tokio::time::sleep(PAUSE).await;
                    }
                };
                tokio::time::timeout(PERIOD, writing).await.ok();
                tokio::time::sleep(PERIOD).await;
            }
        }))
    }
}

impl Drop for Neighbours {
    fn drop(&mut self) {
        self.0.abort();
    }
}
