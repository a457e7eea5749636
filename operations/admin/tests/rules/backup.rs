//! What a backup reads of the ledgers that it already holds.

use std::path::Path;
use std::time::Duration;

use quorate_admin::backup::{self, BackupError};
use quorate_archive::{Archive, ArchiveError, Writer};
use quorate_client::{Client, Transaction};
use quorate_memory::MemoryCluster;

fn cluster_with(ledgers: usize) -> MemoryCluster {
    let cluster = MemoryCluster::new();
    (0..ledgers).for_each(|number| cluster.create_ledger(&format!("tenant-{number}")));
    cluster
}

async fn put(client: &Client, value: &'static str) {
    client.ledger("tenant-3").commit(Transaction::new().put("key", value)).await.unwrap();
}

/// Returns the number of leaves that were added, and of calls.
async fn back_up(cluster: &MemoryCluster, client: &Client, to: &Path) -> Result<(u64, usize), BackupError> {
    let (writer, before) = (Writer::open(to, client.cluster())?, cluster.calls());
    let backup = Box::pin(backup::create(client, writer, None, |_| {})).await?;
    // The last node may still be responding.
    tokio::time::sleep(Duration::from_millis(1)).await;
    Ok((backup.published.added, cluster.calls() - before))
}

#[tokio::test(start_paused = true)]
async fn only_the_ledgers_that_have_changed_need_calls_of_their_own() {
    let mut calls = Vec::new();
    for ledgers in [17, 34] {
        let (cluster, directory) = (cluster_with(ledgers), tempfile::tempdir().unwrap());
        let run = async || back_up(&cluster, &cluster.client(), directory.path()).await.unwrap();
        run().await;
        let unchanged = run().await;
        put(&cluster.client(), "new").await;
        calls.push([unchanged, run().await]);
        let archive = Archive::open(directory.path()).unwrap();
        let verified = archive.verify(&archive.policy_over(&cluster.policy()).unwrap(), |_| {}).unwrap();
        assert_eq!(verified.ledgers().len(), ledgers + 2);
    }
    assert_eq!(calls[0], calls[1]);
    assert!(matches!(calls[0], [(0, ..=16), (1.., _)]), "{calls:?}");
}

#[tokio::test(start_paused = true)]
async fn a_ledger_is_read_if_its_root_differs_or_its_cosignatures_must_be_recent() {
    let (cluster, directory) = (cluster_with(17), tempfile::tempdir().unwrap());
    put(&cluster.client(), "true").await;
    back_up(&cluster, &cluster.client(), directory.path()).await.unwrap();

    let strict = cluster.builder().freshness(Duration::from_secs(600)).build().unwrap();
    assert!(back_up(&cluster, &strict, directory.path()).await.unwrap().1 > 17);

    let fork = cluster_with(17);
    put(&fork.client(), "false").await;
    let error = back_up(&fork, &fork.client(), directory.path()).await.unwrap_err();
    assert!(matches!(error, BackupError::Archive(ArchiveError::OtherHistory { .. })), "{error}");
    let held = Writer::open(directory.path(), strict.cluster()).unwrap();
    let notes = held.before().unwrap().ledgers.iter().map(|it| (it.name.clone(), it.note.clone()));
    let notes: Vec<_> = notes.collect();
    assert!(cluster.client().confirm_checkpoints(notes.clone()).await.unwrap().len() > 17);
    let in_fork = fork.client().confirm_checkpoints(notes).await.unwrap();
    assert!(in_fork.keys().all(|name| name.as_str() != "tenant-3"));
}
