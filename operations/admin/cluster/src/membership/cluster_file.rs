//! Compares the cluster file in an invitation with the proven records of a hardened cluster.
//!
//! The leader supplies that file, and the new node verifies the whole history against it.

use quorate_client::{Client, Error};
use quorate_config::cluster::Cluster;
use quorate_core::name::LedgerName;
use quorate_core::system::hardening::{HARDENING_KEY, HardeningRecord, RecordWrite, SystemRecords};
use quorate_core::system::nodes::NodeRecord;

/// Names the part of the file that differs, if any.
pub(super) async fn difference(
    client: &Client,
    records: &SystemRecords,
    file: &Cluster,
) -> Result<Option<&'static str>, Error> {
    // A key's name includes the cluster's origin, and its proof covers the cluster's ID.
    let keys =
        |node: &NodeRecord| (node.vkey.clone(), node.block_public_key.clone(), node.cosigner_proof.clone());
    let initial_members = records.view().nodes.values().filter(|node| node.invitation_secret.is_empty());
    if !initial_members.map(keys).eq(file.node_records().iter().map(keys)) {
        return Ok(Some("initial members"));
    }
    let first = first_hardening(client, file).await?;
    let is_same = first.is_some_and(|first| match &file.hardening {
        Some(keys) => keys.record(&file.id, first.signed_ledgers.clone()) == first,
        None => first.hardened_at != 0,
    });
    Ok((!is_same).then_some("initial administrator keys"))
}

/// The earliest record of this cluster. A restored history also has those of its predecessors.
async fn first_hardening(client: &Client, file: &Cluster) -> Result<Option<HardeningRecord>, Error> {
    let history = Box::pin(client.ledger(LedgerName::SYSTEM).history(HARDENING_KEY).all()).await?;
    let mut oldest_first = history.into_iter().rev().filter_map(|entry| {
        let mut records = SystemRecords::new(file.origin.clone());
        records
            .put(RecordWrite {
                key: HARDENING_KEY.into(),
                revision: entry.revision.get(),
                value: entry.value?.value,
            })
            .ok()?;
        records.view().hardening.cloned()
    });
    Ok(oldest_first.find(|record| *record.cluster_id == *file.id.as_bytes()))
}
