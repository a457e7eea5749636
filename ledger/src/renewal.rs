//! Renewals: how a restored or recovered cluster rewrites more ledger records than its first transaction can hold.
//!
//! A record under `ledgers/` is *inherited* until it is written beyond the size of `_system` in the lineage. A *renewal* comes before
//! the first transaction, replaces inherited records, and changes nothing else. The first transaction writes either all ledger
//! records, or none if earlier blocks have renewed them all. It thus does not depend on how the leaders divided the work.
//!
//! Progress is read from the state tree, so any leader can resume after a crash. [`crate::system`] validates the records.

use std::collections::BTreeSet;

use prost::Message as _;
use quorate_core::{
    name::LedgerName,
    position::TreeSize,
    system::{
        access::{CLUSTER, LEDGER_PREFIX},
        lineage::Lineage,
    },
};

use crate::{block::Request, view::ClusterState};

/// The idempotency key of a renewal begins with this. A leader could otherwise use up the key of the first transaction, and every
/// later leader would be told that it was committed.
pub const IDEMPOTENCY_PREFIX: &[u8] = b"renewal/";

/// Whether a request has the form of a renewal, in a cluster that still awaits its first transaction.
#[must_use]
pub fn is_renewal(cluster: &ClusterState, request: &Request) -> bool {
    cluster.continues.is_some()
        && request.ledger == LedgerName::SYSTEM
        && request.author == CLUSTER
        && request.idempotency_key.starts_with(IDEMPOTENCY_PREFIX)
        && request.writes.iter().all(|write| {
            write.key.starts_with(LEDGER_PREFIX)
                && write.put.as_ref().is_some_and(|put| put.attributes.is_empty())
        })
}

/// For a first transaction without ledger records: the keys that must have been renewed, and the inherited size of `_system`.
pub(crate) fn required_by(
    cluster: &ClusterState,
    request: &Request,
) -> Option<(BTreeSet<Vec<u8>>, TreeSize)> {
    let lineage = cluster.continues.as_ref()?;
    let has_lineage = request.writes.iter().flat_map(|write| &write.put).any(|put| put.value == *lineage);
    if !has_lineage || request.writes.iter().any(|write| write.key.starts_with(LEDGER_PREFIX)) {
        return None;
    }
    let lineage = Lineage::decode(lineage.clone()).ok()?;
    let keys = lineage.ledgers.iter().map(|ledger| [LEDGER_PREFIX, ledger.name.as_bytes()].concat());
    Some((keys.collect(), lineage.system_size()))
}
