//! Neither a replica nor an archive is believed about a dropped ledger.

use std::sync::Arc;

use futures::TryStreamExt as _;
use prost::Message as _;
use quorate_client::{
    ArchiveSource, ArchivedLog, CheckpointOptions, Client, DroppedLedger, Error, LogEntry, LogIndex,
    MemoryTrust, ReadOptions, TrustStore,
};
use quorate_core::hash::leaf_hash;
use quorate_core::name::LedgerName;
use quorate_core::system::dropped::DropRecord;
use quorate_model::put;
use quorate_proto::v1;

use crate::support::model::policy;
use crate::support::{Cluster, Node, client, client_with};

#[derive(Debug, Clone)]
struct InMemory(Vec<LogEntry>);

impl ArchiveSource for InMemory {
    fn location(&self, ledger: &DroppedLedger) -> String {
        ledger.location().to_owned()
    }

    fn open(
        &self,
        _: &DroppedLedger,
    ) -> Result<Box<dyn ArchivedLog>, Box<dyn std::error::Error + Send + Sync>> {
        Ok(Box::new(self.clone()))
    }
}

impl ArchivedLog for InMemory {
    fn entry(&self, index: LogIndex) -> std::io::Result<LogEntry> {
        Ok(self.0[usize::try_from(index.get()).unwrap()].clone())
    }
}

async fn archive_of(node: &Node) -> InMemory {
    InMemory(client(&[node]).ledger("default").entries(LogIndex::new(0), None).try_collect().await.unwrap())
}

fn record_drop(cluster: &Cluster) {
    let record = cluster.with(|ledger| {
        let log = ledger.leaves.iter().map(|leaf| leaf_hash(leaf)).collect();
        DropRecord::new(
            &LedgerName::new("default").unwrap(),
            &log,
            ledger.leaf_proof(ledger.last_index()),
            "/archive",
        )
    });
    let mut model = cluster.model.lock().unwrap();
    model
        .ledgers
        .get_mut("_system")
        .unwrap()
        .next_block(&[vec![put("dropped/default", record.encode_to_vec())]]);
}

async fn get(node: &Node, archive: &InMemory, trust: Arc<dyn TrustStore>) -> Result<Vec<u8>, Error> {
    let builder = Client::builder().endpoints([node.endpoint()]).policy(policy(2)).trust(trust);
    let client = builder.archives(archive.clone()).build().unwrap();
    Ok(client.ledger("default").get("a", ReadOptions::new()).await?.value.unwrap().value.to_vec())
}

async fn distrusted(node: &Node, archive: &InMemory, words: &str) {
    let error = get(node, archive, Arc::new(MemoryTrust::new())).await.unwrap_err();
    assert!(error.is_untrusted() && error.to_string().contains(words), "{words}: {error}");
}

#[tokio::test]
async fn a_live_ledger_cannot_be_passed_off_as_dropped() {
    let cluster = Cluster::start().await;
    let node = &cluster.nodes[0];
    cluster.put("a", "old");
    let archive = archive_of(node).await;
    cluster.put("a", "new");
    node.state().says_dropped = Some("default");
    distrusted(node, &archive, "_system proves that it was not").await;
    node.state().says_dropped = Some("_system");
    distrusted(node, &archive, "_system proves that it was not").await;
}

#[tokio::test]
async fn only_the_recorded_log_and_location_are_believed() {
    let (cluster, fork) = (Cluster::start().await, Cluster::start().await);
    let node = &cluster.nodes[0];
    cluster.put("a", "old");
    let earlier = cluster.with(|ledger| ledger.note(ledger.size(), &[1, 2, 3], 2_000_000_000).to_string());
    cluster.put("a", "new");
    fork.put("a", "old");
    fork.put("a", "forged");
    let (archive, forged) = (archive_of(node).await, archive_of(&fork.nodes[0]).await);
    record_drop(&cluster);
    node.state().says_dropped = Some("default");
    assert_eq!(get(node, &archive, Arc::new(MemoryTrust::new())).await.unwrap(), b"new");
    let error = client(&[node]).ledger("default").get("a", ReadOptions::new()).await.unwrap_err();
    assert!(error.is_dropped() && error.to_string().ends_with("at /archive"), "{error}");

    distrusted(node, &forged, "the archive at /archive").await;
    let altered = |change: fn(&mut v1::Content)| {
        let mut archive = archive.clone();
        archive.0.iter_mut().flat_map(|entry| &mut entry.contents).for_each(change);
        archive
    };
    distrusted(node, &altered(|content| content.value = "wen".into()), "the archive at /archive").await;
    let without = altered(|content| *content = v1::Content::default());
    let error = get(node, &without, Arc::new(MemoryTrust::new())).await.unwrap_err();
    assert!(
        error.is_missing_from_archive() && error.to_string().contains("the archive at /archive lacks"),
        "{error}"
    );

    // A client that has seen another history does not accept the archive.
    let trust = Arc::new(MemoryTrust::new());
    client_with(&[&fork.nodes[0]], trust.clone())
        .ledger("default")
        .checkpoint(CheckpointOptions::latest())
        .await
        .unwrap();
    assert!(get(node, &archive, trust).await.unwrap_err().evidence().is_some());

    let rewind = move |response: &mut v1::GetCheckpointResponse| {
        response.checkpoint.as_mut().unwrap().note.clone_from(&earlier)
    };
    node.alter(|alter| alter.checkpoint = Some(Arc::new(rewind)));
    distrusted(node, &archive, "not the final one").await;
}
