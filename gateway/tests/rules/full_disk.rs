//! A trust store that fails does not hide a write, and a write that fails because of it was not sent.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use quorate_client::{
    Checkpoint, Error, MemoryTrust, ReadOptions, SignedNote, Swap, Transaction, TrustError, TrustStore,
};
use quorate_memory::MemoryCluster;
use serde_json::json;

use crate::harness::{Server, config};

#[derive(Debug, Default)]
struct Disk {
    stored: MemoryTrust,
    is_full: AtomicBool,
}

impl Disk {
    fn set_full(&self, is_full: bool) {
        self.is_full.store(is_full, Ordering::SeqCst);
    }
}

impl TrustStore for Disk {
    fn load(&self, origin: &str) -> Result<Option<SignedNote>, TrustError> {
        self.stored.load(origin)
    }

    fn compare_and_swap(&self, expected: Option<&Checkpoint>, new: &SignedNote) -> Result<Swap, TrustError> {
        if self.is_full.load(Ordering::SeqCst) {
            return Err(TrustError::Io { action: "write", path: "trust".into(), reason: "no space".into() });
        }
        self.stored.compare_and_swap(expected, new)
    }
}

#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the key is the user's own")]
async fn a_client_returns_its_write_and_sends_no_other_until_the_checkpoint_is_stored() {
    let (cluster, disk) = (MemoryCluster::new(), Arc::<Disk>::default());
    let warnings = Arc::<Mutex<Vec<String>>>::default();
    let log = Arc::clone(&warnings);
    let builder = cluster.builder().on_warning(move |message| log.lock().unwrap().push(message.to_owned()));
    let client = builder.trust(Arc::<Disk>::clone(&disk)).build().unwrap();
    let ledger = client.ledger("default");
    let put = async || ledger.commit(Transaction::new().put("k", "v")).await;
    put().await.unwrap();

    disk.set_full(true);
    let committed = put().await.unwrap();
    assert!(committed.receipt().is_some());
    assert!(matches!(put().await, Err(Error::TrustStore(_))));
    assert!(matches!(ledger.get("k", ReadOptions::new()).await, Err(Error::TrustStore(_))));
    assert!(matches!(client.flush().await, Err(Error::TrustStore(_))));
    client.finish().await.unwrap();
    let changes = client.changes();
    assert_eq!((changes.count, changes.last_commit), (2, Some(("default".into(), committed.index))));
    let warned = warnings.lock().unwrap().clone();
    assert!(matches!(&warned[..], [one] if one.contains("the change is done") && one.contains("no space")));

    assert!(client.create_ledger("other").await.unwrap().verified);
    disk.set_full(false);
    assert_eq!(put().await.unwrap().revisions[0].get(), 3);
    let origin = client.cluster().to_string() + "/default";
    assert!(disk.load(&origin).unwrap().unwrap().checkpoint().size > committed.size);
}

#[tokio::test]
async fn an_exporter_that_retries_stores_each_record_once() {
    let (cluster, disk) = (MemoryCluster::new(), Arc::<Disk>::default());
    let gateway = Server::start(cluster.builder().trust(Arc::<Disk>::clone(&disk)), config()).await;
    let logs = json!({"resourceLogs": [{"scopeLogs": [{"logRecords": [{"body": {"intValue": 1}}]}]}]});
    for (is_full, status) in [(false, 200), (true, 200), (true, 503), (false, 200)] {
        disk.set_full(is_full);
        gateway.post("POST /v1/logs", &logs).await.json(status);
    }
    let page = gateway.call("GET keys?prefix=events/&single_ledger=true").await.json(200);
    assert_eq!(page["items"].as_array().unwrap().len(), 3);
}
